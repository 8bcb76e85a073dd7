// Numbers, times and values as text.

/** @param {Wide} value */
export const integer = (value) => value.toLocaleString("en-US");

/**
 * Three significant digits.
 * @param {number} value
 */
export const decimal = (value) => String(Number(value.toPrecision(3)));

/**
 * @param {number} value
 * @param {string} one
 */
export const count = (value, one, many = `${one}s`) => `${integer(value)} ${value === 1 ? one : many}`;

/** @param {number} value */
export const memories = (value) => count(value, "memory", "memories");

/** @param {number} value */
export function bytes(value) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  return `${decimal(value / 1024 ** power)} ${units[power]}`;
}

/** @param {number} millis */
export function duration(millis) {
  /** @type {[number, string][]} */
  const units = [[86_400_000, "day"], [3_600_000, "hour"], [60_000, "minute"], [1000, "second"]];
  const [size, name] = units.find(([size]) => millis % size === 0) ?? [1, "millisecond"];
  return count(millis / size, name);
}

const TIME = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

/** @param {Wide} millis */
export function time(millis) {
  const date = new Date(Number(millis));
  return Number.isNaN(date.getTime()) ? `${millis} ms after 1970` : TIME.format(date);
}

/**
 * `catching up` for `PHASE_CATCHING_UP`.
 * @param {string} value
 * @param {string} prefix
 */
export const enumName = (value, prefix) => value.replace(prefix, "").replaceAll("_", " ").toLowerCase();

/** @param {string} text */
export const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * The beginning of a text, on one line.
 * @param {string} text
 * @param {number} length
 */
export function excerpt(text, length) {
  const letters = [...text.slice(0, 4 * length).replace(/\s+/g, " ").trim()];
  const isWhole = letters.length <= length && text.length <= 4 * length;
  return isWhole ? letters.join("") : `${letters.slice(0, length).join("").trimEnd()}…`;
}

/**
 * The property in which Engram describes a chunk or a message. A user's own value there need not have this shape.
 * @param {Pick<Memory, "properties"> | undefined} memory
 * @returns {Record<string, unknown>}
 */
export const marksOf = (memory) => Object(memory?.properties.engram);

/**
 * A chunk begins with its document's title: as a line, as a heading, or both. This separates the two.
 * @param {Pick<Memory, "content" | "properties"> | undefined} memory
 */
export function passage(memory) {
  let text = memory?.content ?? "";
  const { title } = marksOf(memory);
  if (typeof title !== "string") return { title: "", text };
  for (let lines = 0; lines < 2; lines++) {
    const [whole = "", line = ""] = /^\s*(?:#+[ \t]+)?(.*)(?:\n=+)?(?:\n+|$)/.exec(text) ?? [];
    if (line.replace(/ #+$/, "").trim() === title.trim()) text = text.slice(whole.length);
  }
  return { title, text };
}

/**
 * The beginning of a Markdown text on one line, without the commonest markup.
 * @param {string} text
 * @param {number} length
 */
export function plainExcerpt(text, length) {
  return excerpt(withoutMarkup(text.slice(0, 8 * length)), length);
}

/** @param {string} text */
export const withoutMarkup = (text) => text
  .replace(/^ *(#+ |> |[-*] |```.*|\|[-:| ]+$)|\*\*|`/gm, "")
  .replace(/^\|(.*)\|$/gm, (_, cells) => cells.replaceAll("|", "·"))
  .replace(/(?<!\S)\*(\w[^*\n]*)\*/g, "$1")
  .replace(/!?\[([^[\]]*)\]\([^()]*\)/g, "$1");

/**
 * The type of an association. Parallel ones have a suffix after it.
 * @param {string} relation
 */
export const relationName = (relation) => relation.replace(/\x1fengram#[0-9a-f]{16}$/, "");

/**
 * One word for a POSIX shell.
 * @param {string} text
 */
export const shellWord = (text) => (/^[\w@./:-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** JSON that is kept as it was written, because JavaScript's numbers would change it. */
export class Literal {
  /** @param {string} source */
  constructor(source) {
    this.source = source;
  }

  toString() {
    return this.source;
  }
}

/**
 * Like `JSON.stringify`, which refuses a bigint.
 * @param {unknown} value
 * @returns {string}
 */
export function json(value) {
  if (typeof value === "bigint" || value instanceof Literal) return String(value);
  if (Array.isArray(value)) return `[${value.map(json).join(", ")}]`;
  if (value === null || typeof value !== "object") return JSON.stringify(value);
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  return `{${members.map(([key, member]) => `${json(key)}: ${json(member)}`).join(", ")}}`;
}
