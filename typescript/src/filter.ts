import { invalid } from "./errors.js";
import { classOf } from "./json.js";

type Literal = string | number | bigint | boolean | null | Date;

/**
 * Writes values into a filter as literals, so that no text can change its meaning.
 * An array becomes the list of `in`: filter`property.user = ${name} and label in ${labels}`.
 */
export function filter(parts: TemplateStringsArray, ...values: (Literal | readonly Literal[])[]): string {
  const written = values.map((it) => (Array.isArray(it) ? `(${it.map(literal).join(", ")})` : literal(it)));
  return String.raw(parts, ...written);
}

function literal(value: unknown): string {
  if (typeof value === "string") return `"${value.replace(/["\\]/g, "\\$&")}"`;
  if (classOf(value) === "Date" && Number.isFinite(Number(value)))
    return literal((value as Date).toISOString());
  const isScalar = typeof value === "boolean" || typeof value === "bigint" || Number.isFinite(value);
  if (isScalar || value === null) return String(value);
  throw invalid(`a filter takes strings, finite numbers, booleans, dates and null, not this ${typeof value}`);
}
