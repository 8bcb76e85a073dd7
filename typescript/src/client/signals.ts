import { EngramError } from "../errors.js";

const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Returns a function that removes the listener. A signal gets one for all calls, or Node would warn of a leak. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (!signal) return () => {};
  const all = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) {
    listeners.set(signal, all);
    signal.addEventListener("abort", () => {
      for (const it of all) it();
    });
  }
  all.add(listener);
  if (signal.aborted) listener();
  return () => all.delete(listener);
}

export function cancelled(signal: AbortSignal | undefined, outcome: "not_applied" | "unknown"): EngramError {
  return new EngramError("CANCELLED", "the call was cancelled", { outcome, cause: signal?.reason });
}

/** Ends early, and without an error, if the signal is aborted. */
export async function sleep(millis: number, signal?: AbortSignal): Promise<void> {
  let [timer, remove] = [0, () => {}];
  await new Promise<void>((wake) => {
    timer = setTimeout(wake, millis);
    remove = onAbort(signal, wake);
  });
  clearTimeout(timer);
  remove();
}
