// JSON without loss. `JSON.parse` rounds integers above 2^53, and `JSON.stringify` writes null for NaN and {} for a Map.

import { EngramError, invalid } from "./errors.js";
import { JSON_DEPTH_MAX } from "./limits.js";

/** A number that is a float even if it is whole: `new Float(3)` is sent as `3.0`, and `3` as an integer. */
export class Float {
  constructor(readonly value: number) {}

  valueOf(): number {
    return this.value;
  }

  toString(): string {
    return String(this.value);
  }

  toJSON(): number {
    return this.value;
  }
}

/** A stored value. An integer is a bigint only if a number cannot hold it. A `Float` needs `exactFloats`. */
export type Json = null | boolean | number | bigint | string | Float | Json[] | { [key: string]: Json };

/** A value to store. An object must be plain or have `toJSON`, as a Date has; undefined members are left out. */
export type JsonInput = null | undefined | boolean | number | bigint | string | object;

export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  // Not compared with Object.prototype, because a frame or a test runner has its own.
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** The name of a built-in class. Unlike `instanceof`, it also holds for objects of another frame. */
export function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Throws an error that names the place of a value which JSON cannot hold. */
export function stringify(root: unknown): string {
  const path: (string | number)[] = [];

  function refuse(reason: string): never {
    const steps = path.slice(0, 8).map((it) => (typeof it === "number" ? `[${it}]` : `.${it.slice(0, 80)}`));
    const field = steps.join("").replace(/^\./, "");
    throw new EngramError("INVALID_FIELD", field ? `${field}: ${reason}` : reason, { field });
  }

  function member(key: string | number, value: unknown): string {
    if (path.push(key) > JSON_DEPTH_MAX)
      refuse(`it has more than ${JSON_DEPTH_MAX} levels, or contains itself`);
    const text = write(value);
    path.pop();
    return text;
  }

  function number(value: number, isFloat: boolean): string {
    if (!Number.isFinite(value)) refuse(`${value} is not a finite number`);
    if (Object.is(value, -0)) return "-0.0";
    if (!Number.isInteger(value)) return String(value);
    // Such a number stands for several integers, and is stored as the float that it is.
    if (!Number.isSafeInteger(value)) return value.toExponential();
    return isFloat ? `${value}.0` : String(value);
  }

  function write(value: unknown): string {
    if (typeof value === "string") return JSON.stringify(value);
    if (typeof value === "number") return number(value, false);
    if (typeof value === "boolean" || typeof value === "bigint" || value === null) return String(value);
    if (value instanceof Float) return number(value.value, true);
    if (Array.isArray(value)) return `[${Array.from(value, (it, index) => member(index, it)).join(",")}]`;
    if (isPlainObject(value)) {
      const given = Object.entries(value).filter(([, it]) => it !== undefined);
      return `{${given.map(([key, it]) => `${JSON.stringify(key)}:${member(key, it)}`).join(",")}}`;
    }
    const kind = classOf(value);
    if (kind === "Float32Array" || kind === "Float64Array") {
      return write(Array.from(value as Float64Array, (it) => new Float(it)));
    }
    if (kind === "Date" && Number.isNaN(Number(value))) refuse("the date is invalid");
    const { toJSON } = (value ?? {}) as { toJSON?: unknown };
    if (typeof toJSON === "function") return member("toJSON()", toJSON.call(value));
    const name =
      value === undefined ? "undefined" : `a value of the class ${Object(value).constructor?.name}`;
    return refuse(`JSON cannot hold ${name}; use a plain object, an array, a string or a number`);
  }

  return write(root);
}

const LONG_INTEGER = /(?:^|[:,[\s])-?\d{16}/;
const SCALAR = /true|false|null|-?(?:0|[1-9]\d*)((?:\.\d+)?(?:[eE][+-]?\d+)?)/y;
const WORDS: Record<string, Json> = { true: true, false: false, null: null };

/** Below the keys in `floatFields`, a whole float becomes a `Float`. Throws a SyntaxError. */
export function parse(text: string, floatFields?: ReadonlySet<string>): Json {
  if (!floatFields && !LONG_INTEGER.test(text)) return JSON.parse(text);
  let at = 0;

  function fail(): never {
    throw new SyntaxError(`unexpected text at position ${at}`);
  }

  function peek(): string | undefined {
    while (text[at] === " " || text[at] === "\n" || text[at] === "\r" || text[at] === "\t") at++;
    return text[at];
  }

  function take(mark: string): boolean {
    if (peek() !== mark) return false;
    at++;
    return true;
  }

  function string(): string {
    if (peek() !== '"') fail();
    const start = at++;
    while (at < text.length && text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
    return JSON.parse(text.slice(start, ++at));
  }

  function scalar(keepsFloats: boolean): Json {
    SCALAR.lastIndex = at;
    const [token, fraction] = SCALAR.exec(text) ?? fail();
    at = SCALAR.lastIndex;
    if (fraction === undefined) return WORDS[token as string] ?? null;
    const value = Number(token);
    if (fraction === "") return Number.isSafeInteger(value) ? value : BigInt(token as string);
    return keepsFloats && Number.isSafeInteger(value) ? new Float(value) : value;
  }

  function members<T>(end: string, read: () => T): T[] {
    const all: T[] = [];
    if (take(end)) return all;
    do all.push(read());
    while (take(","));
    return take(end) ? all : fail();
  }

  function value(depth: number, keepsFloats: boolean): Json {
    if (depth > JSON_DEPTH_MAX) fail();
    if (take("[")) return members("]", () => value(depth + 1, keepsFloats));
    if (!take("{")) return peek() === '"' ? string() : scalar(keepsFloats);
    const entries = members("}", () => {
      const key = string();
      return take(":") ? [key, value(depth + 1, keepsFloats || floatFields?.has(key) === true)] : fail();
    });
    // Unlike an assignment, this keeps a key `__proto__` as data.
    return Object.fromEntries(entries);
  }

  const result = value(0, false);
  return peek() === undefined ? result : fail();
}

export function toBase64(bytes: Iterable<number>): string {
  return btoa(Array.from(bytes, (it) => String.fromCharCode(it)).join(""));
}

export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (it) => it.charCodeAt(0));
}

/** Refuses what is iterable but not meant as a list, such as one string. */
export function checkList(what: string, list: unknown): void {
  const isList =
    typeof list === "object" && list && (Symbol.iterator in list || Symbol.asyncIterator in list);
  if (!isList) throw invalid(`${what} must be an array or another iterable; put a single one in [ ]`);
}
