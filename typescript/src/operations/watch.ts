// The change feed. The cursor advances only together with the changes that are handed out, so a stream that is
// opened again from it, at any node, has neither a gap nor a duplicate.

import type { Change, WatchRequest, WatchResponse } from "../api.js";
import type { Client } from "../client/client.js";
import { backoff } from "../client/retries.js";
import { onAbort, sleep } from "../client/signals.js";
import { EngramError } from "../errors.js";
import { WATCH_OUTAGE_MILLIS_MAX, WATCH_SILENCE_MILLIS_MAX } from "../limits.js";

/** The changes of a space, until it is closed. Leaving a `for await` loop closes it. */
export interface Watch extends AsyncIterable<Change> {
  /** A watch from here misses nothing. Before the last change of a batch, it repeats that batch's changes. */
  readonly cursor: string;
  /** Returns the next changes, after which `cursor` is exact. After some idle seconds there are none. */
  nextBatch(): Promise<Change[]>;
  /** Ends the iteration, also one that is waiting. */
  close(): void;
}

/** A stream that lasts this long ends an outage. */
const RECOVERED_MILLIS = 1_000;

class OpenWatch implements Watch {
  readonly #client: Client;
  readonly #request: WatchRequest;
  readonly #closing = new AbortController();
  readonly #removeListener: () => void;
  #stream: AsyncGenerator<WatchResponse, void> | undefined;
  #fetching: Promise<void> | undefined;
  #isClosed = false;
  /** The next one is last. */
  #pending: Change[] = [];
  /** The points before and after the pending changes. */
  #before = "";
  #after: string;

  constructor(client: Client, request: WatchRequest) {
    const { signal } = client.options;
    this.#client = client.with({ signal: this.#closing.signal });
    this.#request = request;
    this.#after = request.from ?? "";
    this.#removeListener = onAbort(signal, () => this.#closing.abort(signal?.reason));
  }

  get cursor(): string {
    return this.#pending.length > 0 ? this.#before : this.#after;
  }

  async nextBatch(): Promise<Change[]> {
    await this.#fill();
    if (this.#isClosed) {
      throw new EngramError("CLOSED", "the watch has been closed", { hint: "watch from its cursor" });
    }
    return this.#pending.splice(0).reverse();
  }

  close(): void {
    this.#isClosed = true;
    this.#removeListener();
    this.#closing.abort();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Change, void> {
    try {
      for (await this.#fill(); !this.#isClosed; await this.#fill()) {
        const change = this.#pending.pop();
        if (change) yield change;
      }
    } finally {
      this.close();
    }
  }

  /** Receives one message, and returns false if the stream has ended. The first turns a tag or a time into a cursor. */
  async receive(): Promise<boolean> {
    const request = { ...this.#request, from: this.#after };
    const stream = this.#stream ?? this.#client.stream("History/Watch", request, WATCH_SILENCE_MILLIS_MAX);
    this.#stream = undefined;
    const { value } = await stream.next();
    if (!value) return false;
    this.#stream = stream;
    [this.#before, this.#pending, this.#after] = [this.#after, value.changes.reverse(), value.cursor];
    return true;
  }

  async #fill(): Promise<void> {
    if (this.#pending.length > 0 || this.#isClosed) return;
    this.#fetching ??= this.#fetch().finally(() => {
      this.#fetching = undefined;
    });
    await this.#fetching;
  }

  /** Receives one message of an open stream. The first of a new one does not prove that the outage is over. */
  async #fetch(): Promise<void> {
    const patience = this.#client.options.timeout ?? WATCH_OUTAGE_MILLIS_MAX;
    let [deadline, failures, openedAt] = [0, 0, Number.NEGATIVE_INFINITY];
    while (!this.#isClosed) {
      const wasOpen = this.#stream !== undefined;
      try {
        // A node ends a watch only with an error, but a proxy may close it.
        if (!(await this.receive())) throw closedByProxy();
        if (wasOpen || this.#pending.length > 0) return;
        openedAt = performance.now();
      } catch (error) {
        if (this.#isClosed) return;
        const now = performance.now();
        if (!deadline || (wasOpen && now - openedAt > RECOVERED_MILLIS))
          [deadline, failures] = [now + patience, 0];
        if (!(error instanceof EngramError && error.retryable) || now >= deadline) throw error;
        await sleep(backoff(failures++) + error.retryAfterMillis, this.#closing.signal);
      }
    }
  }
}

function closedByProxy(): EngramError {
  return new EngramError("CONNECTION", "the watch was closed", { retryable: true });
}

export async function watch(client: Client, request: WatchRequest): Promise<Watch> {
  const opened = new OpenWatch(client, request);
  try {
    if (!(await opened.receive())) throw closedByProxy();
  } catch (error) {
    opened.close();
    throw error;
  }
  return opened;
}
