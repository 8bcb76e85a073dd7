// Previews a merge, and applies it with the user's choices.

import { call } from "../api.js";
import { button, fill, h } from "../dom.js";
import { count, integer, json, memories } from "../format.js";
import { href, partsOf } from "../route.js";
import { emptyState, load, notice, tiles } from "../widgets.js";
import { UNTIL_ANSWERED, announce, beforeWrite, confirmed, write } from "../writing.js";
import { chooser, tally } from "./chooser.js";

/**
 * @param {string} branch The side that the changes come from.
 * @param {string} target
 * @param {AbortSignal} signal
 */
export function mergePanel(branch, target, signal) {
  const panel = h("div", { class: "stack" });
  /** @param {Child} [news] */
  const reload = (news) => load(panel, signal, async () => [news, await preview()]);

  const preview = async () => {
    // The merge takes the source as it is shown here, whatever is written to it meanwhile.
    const { cursor } = await call("History/GetCursor", { revision: branch }, signal);
    const request = { source: `${partsOf(branch).branch}:${cursor}`, target };
    const dryRun = () => call("History/Merge", { ...request, dry_run: true }, signal);
    const plan = await dryRun();
    const open = plan.conflicts.filter((it) => !it.resolved);
    if (plan.memories + plan.edges + plan.open_conflict_count + plan.dropped_edge_count === 0) {
      return emptyState("Nothing to merge", `${target} has all changes of ${branch}.`);
    }
    const outcome = h("div");
    const merge = button("Merge", () => write(merge, outcome, apply), { id: "merge", class: "primary" });
    const isComplete = open.length === plan.open_conflict_count;
    const choices = chooser(open, { ours: target, theirs: branch }, (chosen) => (merge.disabled = chosen < plan.open_conflict_count));
    const apply = async () => {
      const decisions = choices.decisions();
      const body = [h("p", { class: "stored" }, `This writes the changes of ${branch} to ${target}.`), open.length > 0 && h("p", {}, tally(decisions))];
      if (!(await confirmed({ title: "Merge?", body, action: "Merge" }, signal))) return;
      // A resolution names no version, so it would also win against a write that the user has not seen.
      const now = await dryRun().catch((error) => Promise.reject(beforeWrite(error)));
      if (json(now.conflicts) !== json(plan.conflicts)) return reload(notice("Not merged: the conflicts have changed since they were shown. Decide them again."));
      const resolutions = decisions.map(([{ id }, choice]) => ({ id, choice }));
      const result = await call("History/Merge", { ...request, resolutions }, UNTIL_ANSWERED);
      const report = describe(result);
      if (signal.aborted) announce(report);
      else if (result.state === "CONFLICTS") reload(notice(report));
      else fill(panel, emptyState(result.state === "MERGED" ? "Merged" : "The merge is running", [report, " ", h("a", { href: href("memories", { space: target }) }, "Browse the result")]));
    };
    return [
      tiles([["Open conflicts", integer(plan.open_conflict_count)], ["Memories that change without a conflict", integer(plan.memories)], ["Associations that change", integer(plan.edges)]]),
      plan.dropped_edge_count > 0 && notice(`${count(plan.dropped_edge_count, "association")} will be dropped, because the other side forgot an end.`),
      !isComplete && notice(
        `Only ${integer(open.length)} of the conflicts can be listed, and a merge needs all decided. Use rules: `,
        h("code", {}, `engram merge ${branch} --into ${target} --rules FILE`),
      ),
      open.length > 0 && choices.element,
      h("div", { class: "commit stack tight" }, outcome, h("div", { class: "row actions" }, merge)),
    ];
  };
  reload();
  return panel;
}

/** @param {MergeResult} result */
function describe({ state, memories: written, edges }) {
  const changes = `${memories(written)} and ${count(edges, "association")}`;
  if (state === "MERGED") return `The merge changed ${changes}.`;
  if (state === "CONFLICTS") return `New conflicts arose, so the merge stopped after it had changed ${changes}.`;
  return "The cluster is still applying the merge, and finishes by itself.";
}
