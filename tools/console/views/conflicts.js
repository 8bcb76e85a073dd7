// The conflicts of a device's sync, and the merges of a space's branches.

import { ApiError, call } from "../api.js";
import { chooser, tally } from "../conflicts/chooser.js";
import { baseOf, deviceConflicts, resolveOnDevice } from "../conflicts/device.js";
import { mergePanel } from "../conflicts/merge.js";
import { button, h } from "../dom.js";
import { count, json, time } from "../format.js";
import { href, partsOf } from "../route.js";
import { emptyState, heading, load, loaded, notice, section, table } from "../widgets.js";
import { announce, beforeWrite, confirmed, write } from "../writing.js";

/** The others follow once these are decided. */
const SYNC_CONFLICTS_SHOWN = 100;

/** @param {Context} context */
export function conflictsView({ space, params, signal }) {
  const { scope, revision } = partsOf(space);
  if (scope) {
    const whole = h("a", { href: href("conflicts", { space: revision }) }, "Leave the scope");
    return emptyState("Merges and syncs concern a whole space", [whole, "."]);
  }
  const [source, target] = [params.get("source"), params.get("target")];
  if (source && target) {
    const links = h(
      "div",
      { class: "row" },
      h("a", { class: "button", href: href("history", { space, base: target, target: source }) }, "All differences"),
      h("a", { class: "button", href: href("conflicts", { space }) }, "Other merges"),
    );
    return [heading("Merge", `From ${source} into ${target}.`, links), mergePanel(source, target, signal)];
  }
  return [
    heading("Conflicts", "Decide what two sides have changed differently."),
    section("Sync", syncPanel(space, signal)),
    section("Merges", loaded(signal, () => merges(space, signal))),
  ];
}

/** @param {Child[]} text */
const none = (...text) => h("p", { class: "card padded muted" }, text);

/**
 * @param {string} space
 * @param {AbortSignal} signal
 */
async function merges(space, signal) {
  const { branch, branches } = await call("History/DescribeHistory", { space }, signal);
  const all = [branch ?? [], branches].flat();
  if (all.length === 0) return none("This space has no branches. To create one: ", h("code", {}, `engram branch create ${space} NAME`));
  /** @type {(source: string, target: string, text: string) => Child} */
  const link = (source, target, text) => h("a", { href: href("conflicts", { space, source, target }) }, text);
  return table(["Branch", "Parent", "Forked", "Preview a merge"], all.map(({ name, parent, millis }) => [
    h("span", { class: "id" }, name),
    h("span", { class: "id" }, parent),
    time(millis),
    h("span", { class: "row wide-gaps" }, link(name, parent, "Into the parent"), link(parent, name, "From the parent")),
  ]));
}

/**
 * @param {string} space
 * @param {AbortSignal} signal
 */
function syncPanel(space, signal) {
  const panel = h("div", { class: "stack" });
  const read = () => deviceConflicts(space, SYNC_CONFLICTS_SHOWN, signal);
  /** @param {Child} [news] */
  const reload = (news) => load(panel, signal, async () => {
    const found = await read().catch((error) => {
      if (!(error instanceof ApiError && error.status === 403)) throw error;
    });
    if (!found) return none("If this space is a device, its conflicts need a key of the role admin.");
    if (found.conflicts.length === 0) return [news, none("No conflict is open here. Each device keeps its own, which you see with ", h("code", {}, "engram console --local"), ".")];
    const conflicts = [];
    for (const conflict of found.conflicts) conflicts.push({ ...conflict, base: await baseOf(space, conflict, signal) });
    const outcome = h("div");
    const resolve = button("Resolve", () => write(resolve, outcome, apply), { id: "resolve", class: "primary" });
    const choices = chooser(conflicts, { ours: "this device", theirs: "the cluster" }, (chosen) => (resolve.disabled = chosen === 0));
    const apply = async () => {
      const decisions = choices.decisions();
      const body = [h("p", {}, tally(decisions)), h("p", {}, "The next sync sends the result to the cluster.")];
      if (!(await confirmed({ title: `Resolve ${count(decisions.length, "conflict")}?`, body, action: "Resolve" }, signal))) return;
      // A resolution names no version, and a sync may have brought a newer one.
      const now = await read().catch((error) => Promise.reject(beforeWrite(error)));
      const isCurrent = decisions.every(([shown]) => json(now.conflicts.find((it) => it.id === shown.id)?.counters) === json(shown.counters));
      if (!isCurrent) return reload(notice("Not resolved: the conflicts have changed since they were shown. Decide them again."));
      announce(`Resolved ${count(await resolveOnDevice(space, decisions), "conflict")}.`);
      await reload();
    };
    return [
      news,
      found.hasMore && notice(`These are the first ${SYNC_CONFLICTS_SHOWN} conflicts. More follow once they are resolved.`),
      choices.element,
      h("div", { class: "commit stack tight" }, outcome, h("div", { class: "row actions" }, resolve)),
    ];
  });
  reload();
  return panel;
}
