// Calls and streams: adds the request id and the session's token, and runs the attempts.

import {
  type Calls,
  type SessionToken,
  STREAMS,
  type Streams,
  WITH_CONSISTENCY,
  WITH_REQUEST_ID,
} from "../api.js";
import { checkOptions, EngramError, invalid } from "../errors.js";
import { isPlainObject, stringify } from "../json.js";
import { LONG_TIMEOUT_MILLIS, REQUEST_BYTES_MAX, TIMEOUT_MILLIS, TIMEOUT_MILLIS_MAX } from "../limits.js";
import type { Endpoints } from "./endpoints.js";
import { Exchange, type Transport } from "./exchange.js";
import { networkError } from "./failures.js";
import { RequestIds } from "./ids.js";
import { type Attempt, type Plan, withRetries } from "./retries.js";
import { ruleOf } from "./rules.js";
import { Session } from "./session.js";
import { getTicket } from "./tickets.js";
import { Turns } from "./turns.js";

export interface CallOptions {
  /** Milliseconds for a call with its retries. Default: 10 seconds, and 60 for a statement or a batch. */
  timeout?: number | undefined;
  /** Which replicas may answer a read. With `session`, it sees at least what this connection wrote and read. */
  consistency?: "linearizable" | "session" | "stale" | undefined;
  /** Cancels the calls. A write that was sent may still be applied. */
  signal?: AbortSignal | undefined;
}

export type Methods = Calls & Streams;
export type RequestOf<M extends keyof Methods> = Methods[M]["request"];
export type ResponseOf<M extends keyof Methods> = Methods[M]["response"];

/** What the clients of one connection share. */
interface Shared {
  transport: Transport;
  endpoints: Endpoints;
  ids: RequestIds;
  session: Session;
  turns: Turns;
}

/** The node would end any other stream at the deadline of its first message. */
const STREAMS_WITH_DEADLINE = ["CypherStreams/StreamQuery", "Memories/Spread"];

export class Client {
  readonly #shared: Shared;
  readonly options: CallOptions;
  /** The only node that gets this client's calls. */
  readonly #pinned: string | undefined;

  private constructor(shared: Shared, options: CallOptions, pinned?: string) {
    this.#shared = shared;
    this.options = options;
    this.#pinned = pinned;
  }

  static create(transport: Transport, endpoints: Endpoints): Client {
    return new Client(
      { transport, endpoints, ids: new RequestIds(), session: new Session(), turns: new Turns() },
      {},
    );
  }

  get endpoints(): Endpoints {
    return this.#shared.endpoints;
  }

  with(options: CallOptions): Client {
    checkOptions(options, ["timeout", "consistency", "signal"]);
    const { timeout } = options;
    if (
      timeout !== undefined &&
      !(typeof timeout === "number" && timeout >= 1 && timeout <= TIMEOUT_MILLIS_MAX)
    ) {
      throw invalid(`timeout must be from 1 to ${TIMEOUT_MILLIS_MAX} milliseconds, not ${timeout}`);
    }
    return new Client(this.#shared, { ...this.options, ...options }, this.#pinned);
  }

  pinnedTo(endpoint: string): Client {
    return new Client(this.#shared, this.options, endpoint);
  }

  async call<M extends keyof Calls>(method: M, request: RequestOf<M>): Promise<ResponseOf<M>> {
    if (STREAMS.has(method)) throw invalid(`${method} answers with several messages; use stream()`);
    return (await this.callAny(method, request)).answer;
  }

  /** Also tells which node answered. Of a stream it returns the last message, and repeats the whole. */
  callAny<M extends keyof Methods>(
    method: M,
    request: RequestOf<M>,
  ): Promise<{ answer: ResponseOf<M>; endpoint: string }> {
    return this.#attempts(method, request, async (exchange, body, { endpoint, millis }) => {
      await exchange.send(method, body, millis);
      const answer = await (STREAMS.has(method) ? lastOf(exchange) : exchange.whole());
      exchange.close();
      return { answer: this.#noted<M>(answer), endpoint };
    });
  }

  /** Only the first message is asked for again. `silence` limits the wait for each later one. */
  async *stream<M extends keyof Streams>(
    method: M,
    request: RequestOf<M>,
    silence?: number,
  ): AsyncGenerator<ResponseOf<M>, void> {
    if (!STREAMS.has(method)) throw invalid(`${method} is not a stream; use call()`);
    const opened = await this.#attempts(method, request, async (exchange, body, { millis }, plan) => {
      await exchange.send(method, body, STREAMS_WITH_DEADLINE.includes(method) ? millis : undefined);
      return { exchange, plan, first: await exchange.next() };
    });
    const { exchange } = opened;
    const plan = { ...opened.plan, timeout: silence ?? opened.plan.timeout };
    try {
      for (let message = opened.first; message; ) {
        yield this.#noted<M>(message);
        message = await exchange
          .within(plan.timeout, () => exchange.next())
          .catch((error) => {
            throw this.#interrupted(error, exchange.endpoint, plan);
          });
      }
    } finally {
      exchange.close();
    }
  }

  /** A stream that fails after its first message may have written already. */
  #interrupted(error: EngramError, endpoint: string, { safety }: Plan): EngramError {
    if (error.retryable) this.endpoints.failed(endpoint);
    error.outcome = safety === "read" ? "not_applied" : "unknown";
    error.retryable &&= safety === "read";
    return error;
  }

  async #attempts<T>(
    method: string,
    given: unknown,
    run: (exchange: Exchange, body: string, attempt: Attempt, plan: Plan) => Promise<T>,
  ): Promise<T> {
    if (!isPlainObject(given)) throw invalid(`the request of ${method} must be a plain object`);
    const { transport, ids, session } = this.#shared;
    const { consistency, signal } = this.options;
    const request = { ...given };
    if (WITH_CONSISTENCY.has(method) && !request.transaction) {
      request.consistency ??= consistency;
      if (/session$/i.test(String(request.consistency))) request.token ??= session.token;
    }
    const holder = holderOfId(method, request);
    const issued = holder && !holder.request ? ids.issue() : undefined;
    try {
      if (holder) holder.request ??= issued;
      // Written once, so that the caller may change its objects while the call runs.
      const body = checkedBody(request);
      const id = holder && [holder.request, { ...(holder.request as object), retried: true }].map(stringify);
      const rule = ruleOf(method, request);
      const timeout = this.options.timeout ?? (rule.isLong ? LONG_TIMEOUT_MILLIS : TIMEOUT_MILLIS);
      const plan = { ...rule, timeout, signal, pinned: this.#pinned };
      // A second Begin only leaves an empty transaction to expire.
      const needsTicket = transport.tickets && rule.safety !== "read" && method !== "Cypher/Begin";
      return await withRetries(this.#shared, plan, async (attempt) => {
        const [began, headers] = [performance.now(), { ...transport.headers }];
        if (needsTicket) {
          // The write needs time too.
          headers["engram-ticket"] = await getTicket(transport, attempt.endpoint, attempt.millis / 2, signal);
        }
        const millis = attempt.millis - (performance.now() - began);
        const exchange = new Exchange({ ...transport, headers }, attempt.endpoint, signal);
        const sent =
          id && attempt.isRetry ? body.replace(`"request":${id[0]}`, () => `"request":${id[1]}`) : body;
        return exchange.within(millis, () => run(exchange, sent, { ...attempt, millis }, plan));
      });
    } finally {
      if (issued) ids.release(issued);
    }
  }

  #noted<M extends keyof Methods>(answer: object): ResponseOf<M> {
    const { token, result } = answer as { token?: SessionToken; result?: { token?: SessionToken } };
    const seen = token ?? result?.token;
    if (seen) this.#shared.session.merge(seen);
    return answer;
  }
}

/** Returns the object whose field `request` takes the id of a write. It belongs to `request`, not to the caller. */
function holderOfId(method: string, request: Record<string, unknown>): Record<string, unknown> | undefined {
  if (WITH_REQUEST_ID.has(method)) return request;
  if (method !== "Memories/Spread" || !isPlainObject(request.reinforcement)) return undefined;
  const reinforcement = { ...request.reinforcement };
  request.reinforcement = reinforcement;
  return reinforcement;
}

/** A node may close the connection while a larger body is still being sent, which would hide its refusal. */
function checkedBody(request: object): string {
  const body = stringify(request);
  const mayBeLarge = 3 * body.length > REQUEST_BYTES_MAX;
  if (body.length > REQUEST_BYTES_MAX || (mayBeLarge && new Blob([body]).size > REQUEST_BYTES_MAX)) {
    const message = `the request has more than ${REQUEST_BYTES_MAX} bytes`;
    throw new EngramError("TOO_LARGE", message, { hint: "send less at once" });
  }
  return body;
}

async function lastOf(exchange: Exchange): Promise<object> {
  let last: object | undefined;
  for (let next = await exchange.next(); next; next = await exchange.next()) last = next;
  if (!last) throw networkError(exchange.endpoint, new Error("the reply is empty"));
  return last;
}
