// A result as a CSV file in which no text runs as a formula. The rule is that of `engram export`
// (tools/import-export/src/formats/delimited/formula.rs), so `engram import` restores the texts.

import { h } from "../dom.js";
import { Literal } from "../format.js";
import { cellText } from "./values.js";

/**
 * A spreadsheet that expects another separator ignores quotes, and starts a cell after a semicolon, tab or line break.
 * @param {string} text
 */
function defused(text) {
  const parts = text.split(/(?<=[;\t\n\r])/);
  return parts.map((it, n) => (/^['"\s]*[=+\-@＝＋－＠]/.test(it) || (n === 0 && /^'*\s/.test(it)) ? `'${it}` : it)).join("");
}

/** @param {unknown} value */
function cell(value) {
  if (value === null) return "";
  if (["number", "bigint", "boolean"].includes(typeof value) || value instanceof Literal) return String(value);
  return `"${defused(cellText(value)).replaceAll('"', '""')}"`;
}

/** @param {QueryResult} result */
export function downloadCsv({ columns, rows }) {
  const lines = [columns, ...rows.map((it) => it.values)].map((values) => `${values.map(cell).join(",")}\r\n`);
  // Without the byte order mark, Excel does not read UTF-8.
  const href = URL.createObjectURL(new Blob(["\ufeff", ...lines], { type: "text/csv" }));
  h("a", { href, download: "result.csv" }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
