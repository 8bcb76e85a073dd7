import type * as api from "./api.js";

export type { CallOptions, RequestOf, ResponseOf } from "./client/client.js";
export { type ConnectOptions, connect, Database } from "./database.js";
export { EngramError, type Outcome } from "./errors.js";
export { filter } from "./filter.js";
export { Float, type Json, type JsonInput } from "./json.js";
export type { QueryOptions, QueryResult } from "./operations/cypher.js";
export type { Transaction } from "./operations/transaction.js";
export type { Watch } from "./operations/watch.js";
export { type ContextOptions, type Fields, type SearchOptions, Space } from "./space.js";
export {
  type CypherMap,
  type CypherValue,
  GraphNode,
  GraphPath,
  Point,
  Relationship,
  type TemporalKind,
  TemporalValue,
} from "./values.js";
/** The messages of the API, such as `api.Memory`. */
export type { api };
