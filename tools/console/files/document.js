// Makes the document of a text or Markdown file, as `engram add` does (tools/add).

import { decode } from "./decode.js";

const FILE_BYTES_MAX = 8 << 20;
const TITLE_BYTES_MAX = 1024;
const FRONT_MATTER_CHARS_MAX = 16 << 10;
const SNIFFED_BYTES = 4 << 10;

/** @type {[string, RegExp, RegExp][]} What only the command line reads, by the file's name or by its beginning. */
const FOREIGN = [
  ["a PDF file", /\.pdf$/, /^\s*%PDF-/],
  ["an EPUB book", /\.epub$/, /^PK\x03\x04.*epub\+zip/s],
  ["a Word document", /\.(docx|docm|dotx|doc)$/, /^PK\x03\x04.*word\//s],
  ["a spreadsheet", /\.(xlsx|xlsm|xltx|xlsb|xls|ods)$/, /^PK\x03\x04.*(xl\/work|opendocument\.spreadsheet)/s],
  ["a presentation", /\.(pptx|pptm|ppsx|ppt|odp)$/, /^PK\x03\x04.*(ppt\/slide|opendocument\.presentation)/s],
  ["an RTF document", /\.rtf$/, /^\s*\{\\rtf/],
  ["an HTML page", /\.(html|htm|xhtml)$/, /^\s*<(!doctype html|html|head>|body)/i],
  ["a Jupyter notebook", /\.ipynb$/, /^\s*\{\s*"(cells|metadata|nbformat).*"(cell_type|nbformat)"/s],
  ["a file of records", /\.(jsonl|ndjson)$/, /^\s*(\[\s*)?\{.*"text"\s*:/s],
  ["a compressed file", /\.gz$/, /^\x1f\ufffd/],
];

/** A file that `engram add` reads, and the console does not. */
export class NeedsCommand extends Error {}

/**
 * Throws the reason why the file cannot be added.
 * @param {File} file
 * @param {string} encoding That of a file without a byte order mark.
 * @returns {Promise<TextDocument>}
 */
export async function documentOfFile(file, encoding) {
  const name = file.name.toLowerCase();
  const head = await file.slice(0, SNIFFED_BYTES).text().catch(() => {
    throw new NeedsCommand("it is a directory, or cannot be read");
  });
  const isMarkdown = /\.(md|markdown|mdx)$/.test(name);
  const isNamedText = isMarkdown || name.endsWith(".txt");
  // With another extension, what begins like HTML is a template or source code.
  const foreign = FOREIGN.find(([, extension]) => extension.test(name))
    ?? FOREIGN.find(([kind, , start]) => start.test(head) && !(kind.includes("HTML") ? name.includes(".") : isNamedText && /records|notebook/.test(kind)));
  if (foreign) throw new NeedsCommand(`it is ${foreign[0]}`);
  const tooLarge = new Error(`it is larger than ${FILE_BYTES_MAX >> 20} MiB; split it`);
  if (file.size > FILE_BYTES_MAX) throw tooLarge;
  const text = decode(new Uint8Array(await file.arrayBuffer()), encoding).trimEnd();
  if (new Blob([text]).size > FILE_BYTES_MAX) throw tooLarge;
  if (!text) throw new Error("it is empty");
  return { id: file.name, ...(isMarkdown ? markdownDocument(text) : { text }) };
}

/**
 * Takes the title from the front matter or the first heading. Blank lines replace the front matter, so that line
 * numbers stay those of the file.
 * @param {string} text
 */
export function markdownDocument(text) {
  const lines = text.split("\n");
  const { matter, end } = frontMatter(lines);
  const body = lines.slice(end);
  const title = matter.map(titleField).find(Boolean) ?? topHeading(body);
  const others = matter.filter((line) => !titleField(line)).join("\n").trim();
  const { read } = new TextEncoder().encodeInto(title, new Uint8Array(TITLE_BYTES_MAX));
  const properties = others ? { front_matter: others } : {};
  return { title: title.slice(0, read), text: "\n".repeat(end) + body.join("\n"), format: "markdown", properties };
}

/**
 * YAML between lines of `---`, or TOML between lines of `+++`, and the number of the line after it.
 * @param {string[]} lines
 */
function frontMatter(lines) {
  const start = lines.findIndex((it) => it.trim());
  const ends = new Map([["---", ["---", "..."]], ["+++", ["+++"]]]).get(lines[start]?.trim()) ?? [];
  const last = lines.findIndex((it, n) => n > start && ends.includes(it.trimEnd()));
  const matter = lines.slice(start + 1, Math.max(last, 0));
  const key = /^([^:=]*)[:=]/.exec(matter.map((it) => it.trim()).find((it) => it && !it.startsWith("#")) ?? "")?.[1];
  const isMatter = key !== undefined && !key.trim().includes(" ") && matter.join("\n").length < FRONT_MATTER_CHARS_MAX;
  return isMatter ? { matter, end: last + 1 } : { matter: [], end: 0 };
}

/** @param {string} line */
function titleField(line) {
  const value = /^title\s*[:=](.*)/i.exec(line)?.[1].trim() ?? "";
  if (/^[>|]/.test(value)) return "";
  if (/^'.*'$/.test(value)) return value.slice(1, -1).replaceAll("''", "'");
  if (!/^".*"$/.test(value)) return value;
  try {
    return String(JSON.parse(value));
  } catch {
    return value.slice(1, -1);
  }
}

/**
 * The first heading of level 1 outside of code.
 * @param {string[]} lines
 */
function topHeading(lines) {
  let [fence, previous] = ["", ""];
  for (const whole of lines) {
    const line = whole.trim();
    const marker = /^(```|~~~)/.exec(line)?.[0] ?? "";
    if (fence || marker || /^( {4}|\t)/.test(whole)) [fence, previous] = [fence === marker ? "" : fence || marker, ""];
    else if (/^#[ \t]/.test(line)) return line.slice(2).replace(/ #+$/, "").trim();
    else if (previous && /^=+$/.test(line)) return previous;
    else previous = line;
  }
  return "";
}
