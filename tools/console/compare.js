// Shows what differs between two versions of a memory or an association.

import { h } from "./dom.js";
import { json, marksOf, time } from "./format.js";

/** Characters of unchanged text that are shown on each side of a change. */
const CONTEXT_CHARS = 120;

/**
 * @param {Memory | Edge | undefined} record
 * @returns {Map<string, string>}
 */
export function fields(record) {
  const found = new Map();
  if (!record) return found;
  if ("content" in record) {
    if (record.content) found.set("content", record.content);
    if (record.labels.length) found.set("labels", json(record.labels));
    if (Number(record.confidence ?? 1) !== 1) found.set("confidence", String(record.confidence));
    if (record.expires_at_millis !== undefined) found.set("expires", time(record.expires_at_millis));
  } else {
    found.set("weight", String(record.weight)).set("evidence", String(record.evidence));
  }
  for (const [key, value] of Object.entries(record.properties)) found.set(`property.${key}`, json(value));
  // Digests and positions of a chunk change with its text, and say nothing more.
  if (marksOf(record).document) found.delete("property.engram");
  return found;
}

/**
 * The words between the common beginning and the common end of two texts, and those two.
 * @param {string} before
 * @param {string} after
 */
export function difference(before, after) {
  const [old, now] = [before, after].map((text) => text.split(/(\s+)/));
  const shorter = Math.min(old.length, now.length);
  let [start, end] = [0, 0];
  while (start < shorter && old[start] === now[start]) start++;
  while (start + end < shorter && old.at(-1 - end) === now.at(-1 - end)) end++;
  const [head, tail] = [old.slice(0, start).join(""), old.slice(old.length - end).join("")];
  const [removed, added] = [old, now].map((words) => words.slice(start, words.length - end).join(""));
  return { head, removed, added, tail };
}

/**
 * @param {string} before
 * @param {string} after
 */
function changedWords(before, after) {
  const { head, removed, added, tail } = difference(before, after);
  return [
    head.length > CONTEXT_CHARS ? `…${head.slice(-CONTEXT_CHARS)}` : head,
    removed && h("del", {}, removed),
    added && h("ins", {}, added),
    tail.length > CONTEXT_CHARS ? `${tail.slice(0, CONTEXT_CHARS)}…` : tail,
  ];
}

/**
 * @template {Memory | Edge} T
 * @param {T | undefined} before
 * @param {T | undefined} after
 */
export function comparison(before, after) {
  const [old, now] = [fields(before), fields(after)];
  const names = [...new Set([...old.keys(), ...now.keys()])].filter((name) => old.get(name) !== now.get(name));
  if (names.length === 0) {
    return before && after && h("p", { class: "muted" }, "No change in the fields shown here. Embeddings are not compared.");
  }
  const rows = names.map((name) => [
    h("dt", { class: "stored" }, name),
    h("dd", { class: "stored" }, changedWords(old.get(name) ?? "", now.get(name) ?? "")),
  ]);
  return h("dl", { class: "facts" }, rows);
}
