// The values of Cypher. One that JSON lacks travels as an object whose only key is a tag, such as "$date".

import { EngramError, invalid } from "./errors.js";
import { classOf, Float, fromBase64, isPlainObject, type Json, toBase64 } from "./json.js";
import { JSON_DEPTH_MAX } from "./limits.js";

const TEMPORAL_KINDS = ["date", "time", "localtime", "datetime", "localdatetime", "duration"] as const;
export type TemporalKind = (typeof TEMPORAL_KINDS)[number];

/** A date, a time or a duration. It keeps its ISO 8601 text, because a Date has neither nanoseconds nor a zone. */
export class TemporalValue {
  constructor(
    readonly kind: TemporalKind,
    readonly text: string,
  ) {}

  /** The instant of a `datetime`, cut to milliseconds, or the midnight in UTC at which a `date` begins. */
  toDate(): Date {
    const text = this.text
      .replace(/\[.*\]$/, "")
      .replace(/^([+-])(\d{4,5})-/, (_, sign, year) => `${sign}${year.padStart(6, "0")}-`);
    // Old zones have offsets with seconds, which Date does not read.
    const [, moment = text, sign, seconds = 0] = /^(.*T.*([+-])\d\d:\d\d):(\d\d)$/.exec(text) ?? [];
    const date = new Date(Date.parse(moment) - (sign === "-" ? -1000 : 1000) * Number(seconds));
    if ((this.kind === "datetime" || this.kind === "date") && !Number.isNaN(date.getTime())) return date;
    throw invalid(`a Date cannot hold the ${this.kind} ${this.text}; use its text`);
  }

  toString(): string {
    return this.text;
  }

  toJSON(): Record<string, string> {
    return { [`$${this.kind}`]: this.text };
  }
}

/** A point of Cypher. In the system 4326, `x` is the longitude and `y` the latitude. */
export class Point {
  constructor(
    readonly srid: number,
    readonly x: number,
    readonly y: number,
    readonly z?: number,
  ) {}

  toJSON(): { $point: string } {
    const shape = this.z === undefined ? `(${this.x} ${this.y})` : ` Z (${this.x} ${this.y} ${this.z})`;
    return { $point: `SRID=${this.srid};POINT${shape}` };
  }
}

/** A memory in the result of a statement. */
export class GraphNode {
  constructor(
    /** What `elementId()` gives: the id of the memory. */
    readonly id: string,
    /** What `id()` gives. */
    readonly number: number | bigint,
    readonly labels: string[],
    readonly properties: CypherMap,
    readonly content: string,
  ) {}
}

/** An association in the result of a statement. */
export class Relationship {
  constructor(
    /** What `elementId()` gives. */
    readonly id: string,
    /** What `id()` gives. */
    readonly number: number | bigint,
    readonly type: string,
    /** The id of the node at which it starts. */
    readonly start: string,
    readonly end: string,
    readonly properties: CypherMap,
  ) {}
}

/** A path has one node more than it has relationships. */
export class GraphPath {
  constructor(
    readonly nodes: GraphNode[],
    readonly relationships: Relationship[],
  ) {}
}

export type CypherValue =
  | null
  | boolean
  | number
  | bigint
  | string
  | Float
  | Uint8Array
  | TemporalValue
  | Point
  | GraphNode
  | Relationship
  | GraphPath
  | CypherValue[]
  | CypherMap;

export type CypherMap = { [key: string]: CypherValue };

/** The classes of the standard `Temporal`, in the runtimes that have it. */
const TAGS_OF_CLASSES: Record<string, string> = {
  "Temporal.PlainDate": "$date",
  "Temporal.PlainTime": "$localtime",
  "Temporal.PlainDateTime": "$localdatetime",
  "Temporal.Instant": "$datetime",
  "Temporal.ZonedDateTime": "$datetime",
  "Temporal.Duration": "$duration",
};

type JsonMap = { [key: string]: Json };

function mapValues<A, B>(map: Record<string, A>, convert: (value: A, key: string) => B): Record<string, B> {
  return Object.fromEntries(Object.entries(map).map(([key, it]) => [key, convert(it, key)]));
}

/** Returns the only entry of an object, if its key is a tag. */
function tagOf<T>(map: Record<string, T>): [string, T] | undefined {
  const entries = Object.entries(map).filter(([, it]) => it !== undefined);
  return entries.length === 1 && entries[0]?.[0].startsWith("$") ? entries[0] : undefined;
}

export function encodeParameters(parameters: object): JsonMap {
  if (!isPlainObject(parameters)) throw invalid("the parameters must be a plain object");
  return mapValues(parameters, (value, name) => encode(value, name, 0) as Json);
}

/** Leaves to `stringify` what needs no tag, and what cannot be sent. */
function encode(value: unknown, name: string, depth: number): unknown {
  const refuse = (reason: string) =>
    new EngramError("INVALID_FIELD", `parameters.${name}: ${reason}`, { field: `parameters.${name}` });
  if (depth > JSON_DEPTH_MAX) throw refuse(`it has more than ${JSON_DEPTH_MAX} levels, or contains itself`);
  if (typeof value === "number" || value instanceof Float) {
    return Number.isFinite(Number(value)) ? value : { $float: String(value) };
  }
  if (typeof value === "bigint" && BigInt.asIntN(64, value) !== value) {
    throw refuse("the integer does not fit in 64 bits with a sign; pass it as a string");
  }
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof GraphNode || value instanceof Relationship || value instanceof GraphPath) {
    throw refuse("pass the `id` of a node or a relationship instead, and compare that with elementId()");
  }
  const inner = (it: unknown) => encode(it, name, depth + 1);
  if (Array.isArray(value)) return value.map(inner);
  if (isPlainObject(value)) return tagOf(value) ? { $map: mapValues(value, inner) } : mapValues(value, inner);
  switch (classOf(value)) {
    case "Date":
      return { $datetime: value };
    case "Uint8Array":
      return { $bytes: toBase64(value as Uint8Array) };
    case "Float32Array":
    case "Float64Array":
      return Array.from(value as Float64Array, (it) => inner(new Float(it)));
    default: {
      const tag = TAGS_OF_CLASSES[classOf(value)];
      return tag ? { [tag]: String(value) } : value;
    }
  }
}

export function decode(value: Json): CypherValue {
  if (Array.isArray(value)) return value.map(decode);
  if (!isPlainObject(value)) return value;
  const [tag, inner] = tagOf(value) ?? [];
  if (tag && typeof inner === "string") return decodeText(tag.slice(1), inner) ?? { [tag]: inner };
  if (tag && isPlainObject(inner)) return decodeObject(tag, inner) ?? mapValues(value, decode);
  return mapValues(value, decode);
}

function decodeText(kind: string, text: string): CypherValue | undefined {
  if (kind === "float") return Number(text);
  if (kind === "bytes") return fromBase64(text);
  const temporal = TEMPORAL_KINDS.find((it) => it === kind);
  if (temporal) return new TemporalValue(temporal, text);
  const point = kind === "point" && /^SRID=(\d+);POINT[ Z]*\((\S+) (\S+)(?: (\S+))?\)$/.exec(text);
  if (!point) return undefined;
  const [, srid, x, y, z] = point;
  return new Point(Number(srid), Number(x), Number(y), z === undefined ? undefined : Number(z));
}

function decodeObject(tag: string, it: JsonMap): CypherValue | undefined {
  const [id, number] = [it.id as string, it.number as number | bigint];
  const properties = () => mapValues(it.properties as JsonMap, decode);
  switch (tag) {
    case "$map":
      return mapValues(it, decode);
    case "$node":
      return new GraphNode(id, number, it.labels as string[], properties(), (it.content ?? "") as string);
    case "$relationship":
      return new Relationship(
        id,
        number,
        it.type as string,
        it.start as string,
        it.end as string,
        properties(),
      );
    case "$path":
      return new GraphPath(
        decode(it.nodes ?? []) as GraphNode[],
        decode(it.relationships ?? []) as Relationship[],
      );
    default:
      return undefined;
  }
}
