/** A URL whose server answers range requests, a Blob or File, all bytes, or a function that reads the bytes from `start` up to `end`. */
export type Source = string | URL | Blob | ArrayBuffer | Uint8Array | ((start: number, end: number) => Promise<ArrayBuffer | Uint8Array>);

export interface OpenOptions {
  /** Memory for decoded blocks: 40 MiB by default, 80 MiB at most. */
  cacheBytes?: number;
  /** The compiled `engram.wasm`. By default it is loaded from beside this file. */
  module?: WebAssembly.Module;
  /** Replaces the global `fetch`, for example to add a header. */
  fetch?: (url: string, init: RequestInit) => Promise<Response>;
  /** `false` saves the one attempt to ask for several ranges in a request, which object stores do not support. */
  multipart?: boolean;
  /** Most requests of one query, and of `open`. Nearby ranges are read as one to fit; a query that still needs more fails with `TOO_LARGE`. */
  requestsMax?: number;
}

/** Reads the directory of a file that `engram pack` wrote. */
export function open(source: Source, options?: OpenOptions): Promise<Pack>;

export class EngramError extends Error {
  code: "INVALID_REQUEST" | "PACK_UNREADABLE" | "TOO_LARGE" | "NOT_INDEXED" | "UNKNOWN_SYMBOL" | "AMBIGUOUS_SYMBOL";
}

/** Its queries run one after the other. On Cloudflare Workers, lend it to one request at a time, as worker.js does. */
export interface Pack {
  readonly info: Info;
  /** What it has read since it was opened, and the size of the module's memory. */
  usage(): { requests: number; bytes: number; memoryBytes: number };
  get(ids: string | string[], options?: { withEmbedding?: boolean }): Promise<{ memories: Memory[]; missing: string[] }>;
  /** The memories nearest to a vector of the model `info.embedding_model`. */
  recall(vector: ArrayLike<number>, options?: Choice & { effort?: number }): Promise<Hit[]>;
  /** By keywords, among the memories that are valid now. */
  search(query: string, options?: Choice): Promise<Hit[]>;
  /** A seed without a number has the activation 1. */
  spread(seeds: string | string[] | Record<string, number>, options?: SpreadOptions): Promise<Spread>;
  neighbors(id: string, options?: Along & { limit?: number }): Promise<{ edges: Edge[]; truncated: boolean }>;
  reaches(from: string, to: string, options?: { relations?: string[] }): Promise<{ reaches: boolean; missing: string[] }>;
  /** A symbol is an id, a qualified name, a name, or `PATH:LINE`. */
  callers(symbol: string, options?: { limit?: number }): Promise<Callers>;
  callees(symbol: string, options?: { limit?: number }): Promise<Callees>;
  impact(symbol: string, options?: { limit?: number; depth?: number; minConfidence?: number }): Promise<Impact>;
}

export interface Choice {
  limit?: number;
  /** Such as `label = "note" and property.year >= 2024`. */
  filter?: string;
}

export interface Along {
  direction?: "out" | "in" | "both";
  relations?: string[];
}

export interface SpreadOptions extends Choice, Along {
  hops?: number;
  decay?: number;
  threshold?: number;
  /** Adds the strongest path to each memory. */
  explain?: boolean;
}

export interface Info {
  /** A random number that tells this pack from others. */
  id: number;
  space: string;
  /** What was packed, with its branch, point and scope. */
  revision: string;
  state_millis: number;
  memories: number;
  edges: number;
  dimension: number;
  embedding_model: string;
  keywords: boolean;
}

export interface Memory {
  id: string;
  content: string;
  labels: string[];
  /** As with any JSON, integers above 2^53 are rounded. */
  properties: Record<string, unknown>;
  confidence: number;
  version: number;
  created_millis: number;
  updated_millis: number;
  expires_at_millis?: number;
  embedding?: number[];
  embedding_model?: string;
}

export interface Hit {
  id: string;
  score: number;
  memory: Memory;
}

export interface Edge {
  from: string;
  to: string;
  relation: string;
  weight: number;
  evidence: number;
  updated_millis: number;
  properties?: Record<string, unknown>;
}

export interface Spread {
  activated: { id: string; score: number; path?: { id: string; relation: string }[] }[];
  activated_total: number;
  missing_seeds: string[];
}

/** A file or a symbol. */
export interface Item {
  id: string;
  kind: string;
  path: string;
  start_line: number;
  end_line: number;
  signature?: string;
}

export interface Call extends Item {
  line: number | null;
  how: string;
  confidence: number;
  via?: string;
}

/** The answers about code are those of `engram code ... --output json`. */
export interface CodeAnswer {
  index: { commit: string | null; git_branch: string | null; indexed_millis: number; complete: boolean; warnings: string[] };
  symbol: Item;
  truncated: boolean;
}

/** Places that may use the symbol too, and reasons not to trust an empty answer. */
export interface Doubts {
  unresolved: (Item & { names: string[]; lines: number[] })[];
  unresolved_truncated: boolean;
  unresolved_references: Doubts["unresolved"];
  unresolved_references_truncated: boolean;
  caveats: { kind: string; text: string }[];
}

export interface Callers extends CodeAnswer, Doubts {
  callers: Call[];
  references: (Call & { relation: string })[];
  references_truncated: boolean;
}

export interface Callees extends CodeAnswer {
  callees: Call[];
  unresolved: string[];
  external: string[];
}

export interface Impact extends CodeAnswer, Doubts {
  dependents: (Item & { confidence: number; distance: number; path_to_change: { from: string; relation: string; to: string; via?: string }[] })[];
  depth_reached: boolean;
}
