// The field for a statement: a transparent text area over a copy of its text, which has the colours and the error's mark.

import { fill, h } from "../dom.js";

/** A longer statement gets no colours. */
const COLOURED_CHARS_MAX = 20_000;
const KEYWORDS = `all and as asc by call case collect constraint contains count create delete desc detach distinct drop else end ends
  exists explain false foreach in index is limit match merge not null on optional or order profile remove return set show skip starts
  then true union unwind when where with xor yield`.split(/\s+/).join("|");
const KINDS = ["comment", "string", "name", "keyword", "numeral"];
const TOKENS = new RegExp([
  /(\/\/.*|\/\*[^]*?(?:\*\/|$))/.source,
  /('(?:[^'\\]|\\[^])*'?|"(?:[^"\\]|\\[^])*"?)/.source,
  /([:$]?`[^`]*`?|[:$][a-z_]\w*)/.source,
  `(?<![.\\w])(${KEYWORDS})\\b`,
  /\b(\d+(?:\.\d+)?)\b/.source,
].join("|"), "gi");

/** @param {string} text */
export function statementEditor(text) {
  const input = h("textarea", {
    id: "statement", name: "q", spellcheck: "false", autocapitalize: "off", required: true, "aria-label": "Statement",
    placeholder: "MATCH (n)-[r]->(m) RETURN n, r, m LIMIT 50",
  }, text);
  const copy = h("div", { "aria-hidden": "true" });
  /** Marks the characters from `start` to `end`. */
  const paint = (start = 0, end = 0) => {
    // The space gives a last empty line its height, and an error at the end something to mark.
    const text = `${input.value} `;
    const tokens = text.length > COLOURED_CHARS_MAX ? [] : [...text.matchAll(TOKENS)];
    const cuts = [0, start, end, text.length, ...tokens.flatMap(({ 0: token, index = 0 }) => [index, index + token.length])];
    const places = [...new Set(cuts)].sort((a, b) => a - b);
    let next = 0;
    fill(copy, places.slice(0, -1).map((from, n) => {
      while (tokens[next] && (tokens[next].index ?? 0) + tokens[next][0].length <= from) next++;
      const kind = tokens[next] && (tokens[next].index ?? 0) <= from && KINDS[tokens[next].slice(1).findIndex(Boolean)];
      return h(from >= start && from < end ? "mark" : "span", { class: kind }, text.slice(from, places[n + 1]));
    }));
    input.setAttribute("aria-invalid", String(end > start));
  };
  input.addEventListener("input", () => paint());
  paint();

  /**
   * Marks the word at a place, and puts the cursor there. Both count from 1, and a column counts code points.
   * @param {number} line
   * @param {number} column
   */
  const markError = (line, column) => {
    const lines = input.value.split("\n");
    const before = [...lines.slice(0, line - 1), [...lines[line - 1] ?? ""].slice(0, column - 1).join("")].join("\n");
    const start = Math.min(before.length, input.value.length);
    const [word = " "] = /^(?:[\p{L}\p{N}_$]+|[^])/u.exec(input.value.slice(start)) ?? [];
    paint(start, start + word.length);
    input.focus();
    input.setSelectionRange(start, start);
    copy.querySelector("mark")?.scrollIntoView({ block: "nearest" });
  };
  return { input, markError, clearError: () => paint(), element: h("div", { class: "editor code" }, h("div", {}, copy, input)) };
}
