// One memory: its record, its associations and its history.

import { ApiError, call } from "./api.js";
import { comparison } from "./compare.js";
import { button, h } from "./dom.js";
import { decimal, enumName, json, sentence, time } from "./format.js";
import { href, withoutPoint } from "./route.js";
import { badge, load, loaded, section } from "./widgets.js";

const ASSOCIATIONS_SHOWN = 50;
const VERSIONS_PER_PAGE = 20;

/**
 * @param {string} space
 * @param {string} id
 */
export const memoryLink = (space, id) => h("a", { class: "id stored", href: href("memories", { space, id }) }, id);

/** @param {Memory | undefined} memory */
export const labels = (memory) => memory?.labels.map((label) => badge(label));

/**
 * @param {string} relation
 * @param {boolean} [isReversed]
 */
export function arrow(relation, isReversed) {
  const name = h("bdi", {}, relation);
  return h("span", { class: "arrow" }, isReversed ? ["← ", name] : [name, " →"]);
}

/**
 * @param {string} space
 * @param {Step[]} steps
 */
export function pathOf(space, steps) {
  const items = steps.map((step, n) => [n > 0 && arrow(step.relation, step.reversed), memoryLink(space, step.id)]);
  return h("p", { class: "row path" }, items);
}

/**
 * @param {string} space
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Promise<Child>}
 */
export async function record(space, id, signal) {
  const [memory] = (await call("Memories/Get", { space, ids: [id] }, signal)).memories;
  if (!memory) return h("p", { class: "muted" }, "No memory has this id. It may have been forgotten.");
  /** @type {(name: string, value: string) => Child} */
  const fact = (name, value) => [h("dt", { class: "stored" }, name), h("dd", { class: "stored" }, value)];
  const properties = Object.entries(memory.properties).map(([key, value]) => fact(key, json(value)));
  return [
    memory.content ? h("p", { class: "content stored" }, memory.content) : h("p", { class: "muted" }, "No content."),
    memory.labels.length > 0 && h("p", { class: "row" }, labels(memory)),
    h(
      "dl",
      { class: "facts" },
      fact("Created", time(memory.created_millis)),
      fact("Updated", time(memory.updated_millis)),
      memory.expires_at_millis !== undefined && fact("Expires", time(memory.expires_at_millis)),
      fact("Confidence", String(memory.confidence ?? 1)),
      fact("Version", String(memory.version)),
    ),
    properties.length > 0 && section("Properties", h("dl", { class: "facts code" }, properties)),
  ];
}

/**
 * @param {string} space
 * @param {string} id
 * @param {AbortSignal} signal
 */
export async function associations(space, id, signal) {
  const request = { space, id, direction: "both", limit: ASSOCIATIONS_SHOWN };
  const { edges, truncated } = await call("Memories/Neighbors", request, signal);
  if (edges.length === 0) return h("p", { class: "muted" }, "None.");
  const rows = edges.map((edge) => {
    const isIncoming = edge.from !== id;
    const weight = h("span", { class: "muted end" }, `weight ${decimal(edge.weight)}`);
    const other = memoryLink(space, isIncoming ? edge.from : edge.to);
    return h("li", { class: "row" }, arrow(edge.relation, isIncoming), other, weight);
  });
  return [
    h("ul", { class: "rows" }, rows),
    truncated && h("p", { class: "muted" }, `These are the ${ASSOCIATIONS_SHOWN} strongest.`),
  ];
}

/**
 * The kept changes of a memory, newest first, each compared with the one before.
 * @param {string} revision
 * @param {string} id
 * @param {AbortSignal} signal
 */
export function versions(revision, id, signal) {
  /** @type {Change[]} */
  const changes = [];
  let until = "0";
  /** @returns {Promise<Child>} */
  const nextPage = async () => {
    const request = { space: withoutPoint(revision), id, limit: VERSIONS_PER_PAGE, until };
    try {
      const page = await call("History/ListVersions", request, signal);
      changes.push(...page.changes);
      until = String(page.next_until);
    } catch (error) {
      if (!(error instanceof ApiError && error.code === "NO_HISTORY")) throw error;
      return h("p", { class: "muted" }, "This space keeps no history.");
    }
    return [
      changes.length === 0 && h("p", { class: "muted" }, "No change of it is kept."),
      h("ol", { class: "timeline" }, changes.map((change, n) => version(change, changes.slice(n + 1)))),
      until !== "0" && button("Show older changes", () => load(target, signal, nextPage)),
    ];
  };
  const target = loaded(signal, nextPage);
  return target;
}

/**
 * @param {Change} change
 * @param {Change[]} older
 */
function version(change, older) {
  const before = change.kind === "MEMORY_UPDATED" ? older.find((it) => it.memory)?.memory : undefined;
  const isUnknown = change.kind === "MEMORY_UPDATED" && !before;
  return h(
    "li",
    { class: "stack tight" },
    h(
      "p",
      { class: "row" },
      h("strong", {}, sentence(enumName(change.kind, "MEMORY_"))),
      ["MERGE", "REVERT"].includes(change.origin) && badge(`by a ${change.origin.toLowerCase()}`),
      h("span", { class: "muted" }, time(change.millis)),
    ),
    isUnknown ? h("p", { class: "stored" }, change.memory?.content) : change.memory && comparison(before, change.memory),
  );
}
