import type { TransactionRequest } from "../api.js";
import type { Client } from "../client/client.js";
import { backoff } from "../client/retries.js";
import { sleep } from "../client/signals.js";
import { EngramError } from "../errors.js";
import { ATTEMPT_MILLIS, LONG_TIMEOUT_MILLIS } from "../limits.js";
import type { CypherMap } from "../values.js";
import { type QueryOptions, type QueryResult, query, statement, streamRows } from "./cypher.js";

/**
 * A serializable transaction. Its statements run one after another, at the node that began it.
 * A statement that fails rolls it back. The node ends it after 60 seconds without a call, or after 10 minutes.
 */
export interface Transaction {
  /** Runs a statement, which sees the changes of those before it. */
  query<Row = CypherMap>(
    text: string,
    parameters?: object,
    options?: QueryOptions,
  ): Promise<QueryResult<Row>>;
  /** Yields the rows of a statement that only reads. Until the last has been read, only a rollback is possible. */
  queryStream<Row = CypherMap>(text: string, parameters?: object): AsyncGenerator<Row, void>;
  /** Applies all changes or none. It fails with TRANSACTION_CONFLICT if what was read has changed. */
  commit(): Promise<void>;
  /** Discards all changes. A transaction that has ended already is no error. */
  rollback(): Promise<void>;
}

function ended(reason: string): EngramError {
  return new EngramError("TRANSACTION_ENDED", `the transaction has ended: ${reason}`, {
    hint: "a new transaction",
  });
}

class OpenTransaction implements Transaction {
  readonly #client: Client;
  readonly #names: TransactionRequest & { space: string };
  #queue: Promise<unknown> = Promise.resolve();
  /** What any further statement or commit throws. */
  endedBy: unknown;
  /** Whether it has been committed or rolled back on request. */
  isFinished = false;

  constructor(client: Client, space: string, transaction: string) {
    this.#client = client;
    this.#names = { space, transaction };
  }

  async query<Row>(
    text: string,
    parameters: object = {},
    options: QueryOptions = {},
  ): Promise<QueryResult<Row>> {
    // Encoded at once, because the caller may change the parameters while the statement waits for its turn.
    const request = settled(() => ({
      ...statement(this.#names.space, text, parameters, options),
      ...this.#names,
    }));
    return this.#inTurn(() => query<Row>(this.#client, request()).catch(notCommitted));
  }

  async *queryStream<Row>(text: string, parameters: object = {}): AsyncGenerator<Row, void> {
    const unread = ended("the result of a statement was not read to its end");
    const request = await this.#inTurn(async () => {
      this.endedBy = unread;
      return { ...statement(this.#names.space, text, parameters, { read_only: true }), ...this.#names };
    });
    try {
      yield* streamRows<Row>(this.#client, request);
    } catch (error) {
      this.endedBy = error;
      notCommitted(error);
    }
    if (!this.isFinished) this.endedBy = undefined;
  }

  commit(): Promise<void> {
    return this.#inTurn(async () => {
      await this.#client.call("Cypher/Commit", this.#names);
      [this.endedBy, this.isFinished] = [ended("it has been committed"), true];
    });
  }

  rollback(): Promise<void> {
    const done = this.#queue.then(async () => {
      if (this.isFinished) return;
      this.isFinished = true;
      this.endedBy ??= ended("it has been rolled back");
      const timeout = Math.min(this.#client.options.timeout ?? ATTEMPT_MILLIS, ATTEMPT_MILLIS);
      const client = this.#client.with({ timeout, signal: undefined });
      // A node that is not told discards the transaction by itself.
      await client.call("Cypher/Rollback", this.#names).catch(() => {});
    });
    this.#queue = done;
    return done;
  }

  /** Runs a step after all earlier ones. If it fails, so does every later one. */
  #inTurn<T>(step: () => Promise<T>): Promise<T> {
    const done = this.#queue.then(async () => {
      if (this.endedBy) throw this.endedBy;
      try {
        return await step();
      } catch (error) {
        this.endedBy = error;
        throw error;
      }
    });
    this.#queue = done.catch(() => {});
    return done;
  }
}

/** Computes a value now, and returns a function that gives it, or throws its error. */
function settled<T>(compute: () => T): () => T {
  try {
    const value = compute();
    return () => value;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

/** Before the commit nothing is applied, so the whole transaction may run again if its node was lost. */
function notCommitted(error: unknown): never {
  if (error instanceof EngramError && error.outcome !== "not_applied") {
    error.outcome = "not_applied";
    error.retryable ||= ["CONNECTION", "DEADLINE_EXCEEDED", "TICKET_REFUSED"].includes(error.code);
  }
  throw error;
}

async function open(client: Client, space: string): Promise<OpenTransaction> {
  const { answer, endpoint } = await client.callAny("Cypher/Begin", { space }).catch(notCommitted);
  return new OpenTransaction(client.pinnedTo(endpoint), space, answer.transaction);
}

export const begin: (client: Client, space: string) => Promise<Transaction> = open;

export async function transact<T>(
  client: Client,
  space: string,
  work: (transaction: Transaction) => Promise<T>,
): Promise<T> {
  const deadline = performance.now() + (client.options.timeout ?? LONG_TIMEOUT_MILLIS);
  for (let attempt = 0; ; attempt++) {
    const transaction = await open(client, space);
    try {
      const result = await work(transaction);
      if (!transaction.isFinished) await transaction.commit();
      return result;
    } catch (error) {
      await transaction.rollback();
      // An error of another call in `work` says nothing about this transaction.
      if (!(error instanceof EngramError && error === transaction.endedBy && error.retryable)) throw error;
      const wait = backoff(attempt) + error.retryAfterMillis;
      if (performance.now() + wait >= deadline) throw error;
      await sleep(wait, client.options.signal);
    }
  }
}
