// One memory: its record, its associations and its history.

import { call, hasCode } from "./api.js";
import { comparison } from "./compare.js";
import { button, fill, h } from "./dom.js";
import { decimal, enumName, json, marksOf, passage, relationName, sentence, time } from "./format.js";
import { markdown, plain } from "./markdown.js";
import { href, inScope, withoutPoint } from "./route.js";
import { badge, load, loaded, section, switcher } from "./widgets.js";

const ASSOCIATIONS_SHOWN = 50;
const VERSIONS_PER_PAGE = 20;
/** Turns that are shown before the message from which a session is opened. */
const TURNS_BEFORE = 2;
/** Extensions of files that are Markdown, or that `engram add` converts to it. */
const MARKDOWN_SOURCES = "md markdown mdx pdf docx docm dotx doc html htm xhtml rtf epub ipynb xlsx xlsm xltx xls ods pptx pptm ppsx odp".split(" ");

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
  const name = h("bdi", {}, relationName(relation));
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
 * @returns {Promise<Memory | undefined>}
 */
export const readMemory = async (space, id, signal) => (await call("Memories/Get", { space, ids: [id] }, signal)).memories[0];

/**
 * The id of the document that a memory is a chunk of, or else its own.
 * @param {Memory} memory
 */
export function documentOf(memory) {
  const { document } = marksOf(memory);
  return typeof document === "string" && memory.id.startsWith(`${document}#`) ? document : memory.id;
}

/**
 * Whether a memory is one of several chunks of a document.
 * @param {Memory} memory
 */
export const isOfLongDocument = (memory) => documentOf(memory) !== memory.id || Number(marksOf(memory).chunks) > 1;

/**
 * A text of a memory, formatted unless it comes from a file that is not Markdown.
 * @param {Memory | undefined} memory
 * @param {string} text
 */
export function formatted(memory, text) {
  const { document, heading, format } = marksOf(memory);
  const extension = /\.([a-z]\w{0,5})$/i.exec(String(document))?.[1].toLowerCase();
  const isPlain = extension && !heading && !format && !MARKDOWN_SOURCES.includes(extension);
  return isPlain ? plain(text) : markdown(text, !extension);
}

/**
 * Where a chunk or a message stands, for a reader.
 * @param {Memory | undefined} memory
 * @returns {[string, string][]}
 */
export function provenance(memory) {
  const { title, heading, page, session, speaker, role, time: said, origin } = marksOf(memory);
  const section = typeof heading === "string" && heading.split(" > ").filter((it, n) => n > 0 || it !== title).join(" › ");
  const facts = { Section: section, Page: page, File: origin, Speaker: speaker, Session: session, Role: role, Said: typeof said === "number" && time(said) };
  return Object.entries(facts).flatMap(([name, value]) => (value && typeof value !== "object" ? [[name, String(value)]] : []));
}

/**
 * A link to the conversation around a message. Nothing for another memory.
 * @param {string} space
 * @param {Memory | undefined} memory
 */
export function sessionLink(space, memory) {
  const { session, position, turn } = marksOf(memory);
  if (typeof session !== "string" || typeof position !== "number" || typeof turn !== "string") return null;
  // Only a call on the whole space shows the scope's tag.
  const [, scope = ""] = /^\{([^}]*)\}/.exec(turn) ?? [];
  const from = position > TURNS_BEFORE ? String(position - TURNS_BEFORE) : "";
  return h("a", { href: href("contents", { space: inScope(space, scope), kind: "messages", session, from }) }, "Read the conversation");
}

/**
 * The properties of a memory without Engram's own notes on a chunk or a message.
 * @param {Memory} memory
 */
export function ownProperties(memory) {
  const { document, session } = marksOf(memory);
  return Object.entries(memory.properties).filter(([key]) => key !== "engram" || !(document || session));
}

/**
 * @param {string} space
 * @param {Memory | undefined} memory
 * @returns {Child}
 */
export function record(space, memory) {
  if (!memory) return h("p", { class: "muted" }, "No memory has this id. It may have been forgotten.");
  /** @type {(name: string, value: Child) => Child} */
  const fact = (name, value) => [h("dt", { class: "stored" }, name), h("dd", { class: "stored" }, value)];
  const properties = ownProperties(memory).map(([key, value]) => fact(key, json(value)));
  const document = documentOf(memory);
  return [
    memory.content ? content(memory) : h("p", { class: "muted" }, "No content."),
    memory.labels.length > 0 && h("p", { class: "row" }, labels(memory)),
    sessionLink(space, memory),
    properties.length > 0 && section("Properties", h("dl", { class: "facts code" }, properties)),
    h(
      "dl",
      { class: "facts" },
      document !== memory.id && fact("Document", memoryLink(space, document)),
      provenance(memory).map(([name, value]) => fact(name, value)),
      fact("Created", time(memory.created_millis)),
      fact("Updated", time(memory.updated_millis)),
      memory.expires_at_millis !== undefined && fact("Expires", time(memory.expires_at_millis)),
      fact("Confidence", String(Number(memory.confidence ?? 1))),
      fact("Version", String(memory.version)),
    ),
  ];
}

/**
 * The title and the text, with a switch to the source if formatting has changed it.
 * @param {Memory} memory
 */
function content(memory) {
  const { title, text } = passage(memory);
  const body = formatted(memory, text);
  const reading = [title && h("h3", { class: "title stored" }, title), body];
  const shown = h("div", { class: "stack tight" }, reading);
  if (!title && body.textContent === text) return shown;
  const toggle = switcher("Content", ["Formatted", "Source"], (it) => fill(shown, it === "Source" ? plain(memory.content) : reading));
  return [shown, h("div", { class: "row small" }, toggle)];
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
      if (!hasCode(error, "NO_HISTORY")) throw error;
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
