// Attempts at one node after another, until an answer, a refusal or the deadline.
// An attempt is repeated only if that cannot apply a change twice.

import { EngramError } from "../errors.js";
import {
  ATTEMPT_MILLIS,
  ATTEMPT_MILLIS_MIN,
  ATTEMPTS_AT_ONCE_MAX,
  BACKOFF_FIRST_MILLIS,
  BACKOFF_MILLIS_MAX,
  EMBEDDER_PAUSE_MILLIS_MAX,
  EMBEDDER_PAUSES_MILLIS_MAX,
} from "../limits.js";
import type { Endpoints } from "./endpoints.js";
import { rulesOutNode } from "./failures.js";
import type { Rule } from "./rules.js";
import { cancelled, sleep } from "./signals.js";
import type { Turns } from "./turns.js";

/** Milliseconds to wait after a failed attempt, counted from 0. */
export function backoff(attempt: number): number {
  return (Math.min(BACKOFF_FIRST_MILLIS * 2 ** attempt, BACKOFF_MILLIS_MAX) * (1 + Math.random())) / 2;
}

export interface Attempt {
  endpoint: string;
  millis: number;
  isRetry: boolean;
}

export interface Plan extends Rule {
  timeout: number;
  signal: AbortSignal | undefined;
  /** The node of a transaction, which is asked again only after a rate limit. */
  pinned: string | undefined;
}

function noTurn(): EngramError {
  const message = `the timeout passed while ${ATTEMPTS_AT_ONCE_MAX} other calls of this connection were running`;
  return new EngramError("DEADLINE_EXCEEDED", message, {
    retryable: true,
    hint: "fewer calls at once, or batches",
  });
}

export async function withRetries<T>(
  { endpoints, turns }: { endpoints: Endpoints; turns: Turns },
  plan: Plan,
  run: (attempt: Attempt) => Promise<T>,
): Promise<T> {
  const { safety, timeout, signal } = plan;
  // An attempt that runs out of time would turn a plain refusal into an unknown outcome.
  const needed = Math.min(ATTEMPT_MILLIS_MIN, Math.max(timeout / 4, BACKOFF_FIRST_MILLIS));
  let deadline = performance.now() + timeout;
  const left = () => deadline - performance.now();
  let [wasUnknown, tlsFailures, embedderPauses] = [false, 0, 0];
  let hinted: string | undefined;

  /** Gives the error of the last attempt the outcome of the whole call. */
  function judge(error: EngramError): EngramError {
    // A partition records a version mismatch for the request id, so it holds for an earlier attempt too.
    if (wasUnknown && error.code !== "VERSION_MISMATCH") error.outcome = "unknown";
    if (safety === "read") error.outcome = "not_applied";
    // This also keeps callers that look only at `retryable` from applying a write twice.
    if (safety === "once" && error.outcome !== "not_applied") error.retryable = false;
    return error;
  }

  for (let attempt = 0; ; attempt++) {
    // A transaction that waited here would keep others waiting at its node.
    const hasTurn = !plan.pinned && (await turns.take(left() - needed, signal));
    const release = () => hasTurn && turns.release();
    if (signal?.aborted || !(hasTurn || plan.pinned)) {
      release();
      throw judge(signal?.aborted ? cancelled(signal, "not_applied") : noTurn());
    }
    const endpoint = plan.pinned ?? hinted ?? endpoints.current;
    const millis = Math.min(left(), Math.max(ATTEMPT_MILLIS, left() * plan.patience));
    try {
      return await run({ endpoint, millis, isRetry: attempt > 0 }).finally(release);
    } catch (error) {
      if (!(error instanceof EngramError)) throw error;
      if (judge(error).outcome === "unknown") wasUnknown = true;
      if (rulesOutNode(error)) endpoints.failed(endpoint);
      // Waiting does not help, so each node is tried once.
      if (error.code === "TLS_FAILED") error.retryable = ++tlsFailures < endpoints.all.length;
      const pause = error.retryAfterMillis;
      // The node keeps the vectors that each attempt gets, so a batch advances, and its time starts again.
      if (plan.isLong && error.code === "EMBEDDER_BUSY" && pause > 0 && pause <= EMBEDDER_PAUSE_MILLIS_MAX) {
        embedderPauses += pause;
        if (embedderPauses <= EMBEDDER_PAUSES_MILLIS_MAX) deadline = performance.now() + pause + timeout;
      }
      // Not twice in a row: two nodes may name each other.
      hinted = hinted ? undefined : endpoints.find(error.leaderHint);
      const wait = pause + (hinted ? 0 : backoff(attempt));
      const mayRepeat = error.retryable && (!plan.pinned || error.code === "RATE_LIMITED");
      if (!mayRepeat || wait + needed >= left()) throw error;
      await sleep(wait, signal);
      // The sleep may have ended late.
      if (needed >= left()) throw error;
    }
  }
}
