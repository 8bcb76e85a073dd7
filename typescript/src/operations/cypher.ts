// Statements. One has no request id, so one that may write is never repeated after an unknown outcome.

import type { PlanOperator, QueryRequest, QueryResponse } from "../api.js";
import type { Client } from "../client/client.js";
import { checkOptions, checkText, protocolError } from "../errors.js";
import { type CypherMap, decode, encodeParameters } from "../values.js";

export interface QueryOptions {
  /** Refuse a statement that can write. One with CALL is retried after a lost answer only with this. */
  read_only?: boolean | undefined;
}

export interface QueryResult<Row = CypherMap> {
  columns: string[];
  /** Each row has its values under the names of their columns. */
  rows: Row[];
  /** What the statement changed, such as `nodes_created`. Zeros are left out. */
  changes: Record<string, number>;
  /** The operators of EXPLAIN and PROFILE. */
  plan: PlanOperator[];
}

/** A word inside a string or a comment counts too, which only costs the retries. */
const WRITING_WORD = /(?<![a-z_])(?:create|merge|set|delete|remove|drop|foreach|call)(?![a-z_])/i;

export function statement(
  space: string,
  text: string,
  parameters: object,
  options: QueryOptions,
): QueryRequest {
  checkOptions(options, ["read_only"]);
  const read_only = options.read_only || !WRITING_WORD.test(checkText("the statement", text));
  return { space, text, parameters: encodeParameters(parameters), read_only };
}

function rowsOf<Row>(columns: string[], { rows }: QueryResponse): Row[] {
  const entries = ({ values }: (typeof rows)[number]) =>
    values.map((it, index) => [columns[index], decode(it)]);
  return rows.map((row) => Object.fromEntries(entries(row)));
}

export async function query<Row>(client: Client, request: QueryRequest): Promise<QueryResult<Row>> {
  const answer = await client.call("Cypher/Query", request);
  const { columns, changes, plan } = answer;
  return { columns, rows: rowsOf(columns, answer), changes, plan };
}

export async function* streamRows<Row>(client: Client, request: QueryRequest): AsyncGenerator<Row, void> {
  let columns: string[] | undefined;
  for await (const part of client.stream("CypherStreams/StreamQuery", request)) {
    columns ??= part.columns;
    for (const row of rowsOf<Row>(columns, part)) yield row;
  }
  if (!columns) throw protocolError("the result of the statement has no message");
}
