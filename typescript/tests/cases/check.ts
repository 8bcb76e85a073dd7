// Assertions that also run in a browser.

import { type Database, EngramError, type Outcome, type Space } from "engram-graph";

/** What a case gets: a name for its space, and the layout to give it. */
export interface Setting {
  db: Database;
  /** The same connection with `exactFloats`. */
  exact: Database;
  name: string;
  layout: { partitions: number; replicas: number };
}

const PATIENCE_MILLIS = 60_000;

/** Shows the type of each value too, and the keys of an object in order. */
function show(value: unknown): string {
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value !== "object" || value === null) return Object.is(value, -0) ? "-0" : String(value);
  if (Array.isArray(value)) return `[${value.map(show).join(", ")}]`;
  const members = Object.entries(value).map(([key, it]) => `${JSON.stringify(key)}: ${show(it)}`);
  return `${value.constructor.name} {${members.sort().join(", ")}}`;
}

export function same(actual: unknown, expected: unknown, what = ""): void {
  if (show(actual) !== show(expected))
    throw new Error(`${what}\n  got ${show(actual)}\n  not ${show(expected)}`);
}

export function holds(condition: unknown, what: string): asserts condition {
  if (!condition) throw new Error(`it is false that ${what}`);
}

/** Compares the ids of a list with some words, in any order. */
export function sameIds(list: readonly { id: string }[], words: string, what = ""): void {
  same(list.map((it) => it.id).sort(), words.split(" ").filter(Boolean).sort(), what);
}

export async function refused(
  call: Promise<unknown>,
  code: string,
  outcome: Outcome = "not_applied",
): Promise<EngramError> {
  const error = await call.then(show, (it) => it);
  holds(error instanceof EngramError, `the call fails with ${code}; it gave ${error}`);
  same([error.code, error.outcome], [code, outcome], error.message);
  return error;
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

export async function eventually(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const end = Date.now() + PATIENCE_MILLIS;
  while (!(await condition())) {
    holds(Date.now() < end, what);
    await new Promise((wake) => setTimeout(wake, 50));
  }
}

export function range(length: number): number[] {
  return Array.from({ length }, (_, index) => index);
}

export function create({ db, name, layout }: Setting, dimension = 0): Promise<Space> {
  return db.createSpace(name, { dimension, ...layout });
}

export function createForText({ db, name, layout }: Setting): Promise<Space> {
  return db.createSpace(name, { keywords: true, ...layout });
}
