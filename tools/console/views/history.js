// The branches and tags of a space, and the difference between two revisions.

import { call, stream } from "../api.js";
import { comparison } from "../compare.js";
import { form, h, textField } from "../dom.js";
import { bytes, count, duration, integer, time } from "../format.js";
import { arrow, memoryLink } from "../memory.js";
import { href, inScope, navigate, partsOf, withoutPoint } from "../route.js";
import { badge, emptyState, heading, loaded, notice, section, table, tiles } from "../widgets.js";

const DIFFERENCES_SHOWN = 500;

/** @param {Context} context */
export function historyView({ space: revision, params, signal, mayWrite }) {
  const space = withoutPoint(revision);
  const { branch, scope } = partsOf(space);
  const [base, target] = [params.get("base"), params.get("target")];
  const overview = loaded(signal, async () => {
    const history = await call("History/DescribeHistory", { space }, signal);
    if (history.retention_millis === 0) {
      const text = "With a history you can read the past, branch and compare. To turn it on:";
      return emptyState("This space keeps no history", text, `engram space alter ${partsOf(space).root} --history 24h`);
    }
    return [
      tiles([
        ["Retention", history.retention_millis < 0 ? "For ever" : duration(history.retention_millis)],
        ["Changes", integer(history.changes)],
        ["Size", bytes(history.bytes)],
        ["Readable since", history.oldest_millis ? time(history.oldest_millis) : "–"],
      ]),
      section("Branches", branches(space, history, mayWrite && !scope)),
      section("Tags", tags(space, history)),
    ];
  }, "stack loose");
  const controls = form(
    { class: "toolbar" },
    (values) => navigate("history", { space, ...values }),
    textField("From", "base", base, { class: "code", required: true, placeholder: `${inScope(`${branch}:TAG`, scope)} or ${inScope(`${branch}:2026-05-01T12:00:00Z`, scope)}` }),
    textField("To", "target", target ?? space, { class: "code", required: true }),
    h("button", { id: "submit", class: "primary" }, "Compare"),
  );
  const compare = section("Compare", controls, base && target && loaded(signal, () => diff(base, target, signal)));
  const back = base && h("a", { class: "button", href: href("history", { space }) }, "All branches and tags");
  return [heading("History", "Branches, tags, and what differs between two revisions.", back), !base && overview, compare];
}

/**
 * @param {string} space
 * @param {HistoryDescription} history
 * @param {boolean} mayMerge
 */
function branches(space, history, mayMerge) {
  const { branch, scope } = partsOf(space);
  if (history.branches.length === 0) return none(`engram branch create ${branch} NAME`);
  return table(["Branch", "Parent", "Forked", "Compare"], history.branches.map(({ name, parent, cursor, millis }) => [
    h("a", { class: "id", href: href("memories", { space: inScope(name, scope) }) }, name),
    h("span", { class: "id" }, parent),
    time(millis),
    h(
      "span",
      { class: "row wide-gaps" },
      h("a", { href: href("history", { space, base: inScope(`${parent}:${cursor}`, scope), target: inScope(name, scope) }) }, "Since the fork"),
      h("a", { href: href("history", { space, base: inScope(parent, scope), target: inScope(name, scope) }) }, "With the parent"),
      mayMerge && h("a", { href: href("conflicts", { space, source: name, target: parent }) }, "Merge…"),
    ),
  ]));
}

/**
 * @param {string} space
 * @param {HistoryDescription} history
 */
function tags(space, history) {
  const { branch, scope } = partsOf(space);
  if (history.tags.length === 0) return none(`engram tag create ${branch} NAME`);
  return table(["Tag", "Time", "Compare"], history.tags.map(({ name, millis }) => [
    h("a", { class: "id", href: href("memories", { space: inScope(`${branch}:${name}`, scope) }) }, name),
    time(millis),
    h("a", { href: href("history", { space, base: inScope(`${branch}:${name}`, scope), target: space }) }, "Since the tag"),
  ]));
}

/** @param {string} command */
const none = (command) => h("p", { class: "card padded muted" }, "None yet. To create one: ", h("code", {}, command));

/**
 * @param {string} base
 * @param {string} target
 * @param {AbortSignal} signal
 */
async function diff(base, target, signal) {
  /** @type {Difference[]} */
  let found = [];
  for await (const batch of stream("History/Diff", { base, target }, signal)) {
    found = found.concat(batch.differences);
    if (found.length > DIFFERENCES_SHOWN) break;
  }
  if (found.length === 0) return emptyState("No differences", "Both revisions hold the same memories and associations.");
  const entries = found.slice(0, DIFFERENCES_SHOWN).map((it) => entry(it, base, target));
  entries.sort((a, b) => a.order.localeCompare(b.order));
  const summary = ["added", "changed", "removed"]
    .map((kind) => `${integer(entries.filter((it) => it.kind === kind).length)} ${kind}`)
    .join(", ");
  return [
    found.length > DIFFERENCES_SHOWN
      ? notice(`There are more than these ${DIFFERENCES_SHOWN} differences. `, h("code", {}, "engram diff"), " lists them all.")
      : h("p", { class: "muted", role: "status" }, `${count(found.length, "difference")}: ${summary}.`),
    h("ul", { class: "card differences" }, entries.map((it) => it.element)),
  ];
}

/**
 * @param {Difference} difference
 * @param {string} base
 * @param {string} target
 */
function entry({ base_memory, target_memory, base_edge, target_edge }, base, target) {
  const [before, after] = [base_memory ?? base_edge, target_memory ?? target_edge];
  const kind = before && after ? "changed" : after ? "added" : "removed";
  const space = after ? target : base;
  const [id, edge] = [(target_memory ?? base_memory)?.id ?? "", target_edge ?? base_edge];
  const name = edge ? [memoryLink(space, edge.from), arrow(edge.relation), memoryLink(space, edge.to)] : memoryLink(space, id);
  const title = h("p", { class: "row" }, badge(kind, before && after ? "warn" : after ? "good" : "bad"), name);
  const element = h("li", { class: "stack tight" }, title, comparison(before, after));
  return { kind, element, order: edge ? `1${edge.from} ${edge.to}` : `0${id}` };
}
