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
 * Every chunk of a document begins with the document's title. This separates the two.
 * @param {Memory | undefined} memory
 */
export function passage(memory) {
  const content = memory?.content ?? "";
  const title = /** @type {{title?: unknown} | null | undefined} */ (memory?.properties.engram)?.title;
  if (typeof title !== "string") return { title: "", text: content };
  const text = content.startsWith(`${title}\n`) ? content.slice(title.length) : content;
  return { title, text: text.replace(/^\s*(#+ )?/, "") };
}

/**
 * Like `JSON.stringify`, which refuses a bigint.
 * @param {unknown} value
 * @returns {string}
 */
export function json(value) {
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return `[${value.map(json).join(", ")}]`;
  if (value === null || typeof value !== "object") return JSON.stringify(value);
  return `{${Object.entries(value).map(([key, member]) => `${json(key)}: ${json(member)}`).join(", ")}}`;
}
