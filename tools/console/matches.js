// Finds the words of a question in a text. The node does not say which words matched, so this approximates its
// analyser: it ignores case, accents, common English words and English endings.

import { h } from "./dom.js";

/** @typedef {(text: string) => Generator<{start: number, end: number}>} Matcher */

const UNSPACED = "\\p{sc=Han}\\p{sc=Hiragana}\\p{sc=Katakana}\\p{sc=Hangul}\\p{sc=Thai}";
/** A run of a script without spaces, or a word. */
const WORDS = new RegExp(`([${UNSPACED}]+)|(?:(?![${UNSPACED}])[\\p{L}\\p{N}\\p{M}])+`, "gu");
const COMMON = new Set(`a an and are as at be by did do does for from had has have how i in is it its of on or s that the
  this to was were what when where which who whom why will with`.split(/\s+/));
/** Characters that an excerpt shows before its first match. */
const LEAD_CHARS = 120;

/** @param {string} word */
function stem(word) {
  const folded = word.normalize("NFKD").replace(/[\u0300-\u036f]/g, "").toLowerCase();
  return folded.replace(/(?<=...)(?:ies|ied|ing|ed|es|(?<!s)s)$/, "").replace(/(?<=...)[ey]$/, "").replace(/(?<=..)([a-z])\1$/, "$1");
}

/**
 * The terms of a text, with their places. A script without spaces gives pairs of characters.
 * @param {string} text
 */
function* terms(text) {
  for (const { 0: word, 1: unspaced, index = 0 } of text.matchAll(WORDS)) {
    if (!unspaced) {
      yield { word, term: stem(word), start: index, end: index + word.length };
      continue;
    }
    let start = index;
    const letters = [...word];
    for (const [n, letter] of letters.entries()) {
      const term = letter + (letters[n + 1] ?? "");
      if (n === 0 || n + 1 < letters.length) yield { word: term, term, start, end: start + term.length };
      start += letter.length;
    }
  }
}

/**
 * @param {string} question
 * @returns {Matcher}
 */
export function matcher(question) {
  const all = [...terms(question)];
  const telling = all.filter((it) => !COMMON.has(it.word.toLowerCase()));
  const wanted = new Set((telling.length > 0 ? telling : all).map((it) => it.term));
  return function* (text) {
    for (const it of terms(text)) if (wanted.has(it.term)) yield it;
  };
}

/** @param {Node} root */
function textNodes(root) {
  const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  const found = [];
  while (walker.nextNode()) found.push(/** @type {Text} */ (walker.currentNode));
  return found;
}

/**
 * Wraps the matches in `mark` elements.
 * @param {HTMLElement} root
 * @param {Matcher} matches
 */
export function highlight(root, matches) {
  for (const node of textNodes(root)) {
    const parts = [];
    let done = 0;
    for (const { start, end } of matches(node.data)) {
      parts.push(node.data.slice(done, start), h("mark", {}, node.data.slice(Math.max(start, done), end)));
      done = end;
    }
    if (done > 0) node.replaceWith(...parts, node.data.slice(done));
  }
  return root;
}

/**
 * Cuts a highlighted text to about `length` characters that include its first match. Rows of tables stay whole.
 * @param {HTMLElement} root
 * @param {number} length
 */
export function clipToMatch(root, length) {
  const nodes = textNodes(root);
  const text = nodes.map((it) => it.data).join("");
  if (text.length <= length) return;
  const before = nodes.slice(0, Math.max(nodes.findIndex((it) => it.parentElement?.matches("mark")), 0));
  const match = before.reduce((sum, it) => sum + it.length, 0);
  /** @param {number} place */
  const nextWord = (place) => place + text.slice(place, place + 20).search(/\s/) + 1;
  const start = match < length - LEAD_CHARS ? 0 : nextWord(match - LEAD_CHARS);
  /** @type {(place: number, removesTail: boolean) => void} */
  const cut = (place, removesTail) => {
    const node = nodes.find((it) => place < it.length || ((place -= it.length), false));
    if (!node) return;
    const [range, row] = [new Range(), node.parentElement?.closest("tr")];
    range.selectNodeContents(root);
    if (row) range[removesTail ? "setStartAfter" : "setEndBefore"](row);
    else range[removesTail ? "setStart" : "setEnd"](node, place);
    range.deleteContents();
    if (row) root[removesTail ? "append" : "prepend"]("…");
    else node[removesTail ? "after" : "before"]("…");
  };
  cut(nextWord(start + length), true);
  if (start > 0) cut(start, false);
}
