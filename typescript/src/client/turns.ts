import { ATTEMPTS_AT_ONCE_MAX } from "../limits.js";
import { onAbort } from "./signals.js";

/** Over HTTP/1.1 each running attempt has a connection, so a large `Promise.all` would use up those of a node. */
export class Turns {
  #free = ATTEMPTS_AT_ONCE_MAX;
  /** In the order of arrival. */
  readonly #waiting = new Set<() => void>();

  /** Resolves to false if the time passes, or the signal is aborted, before a turn is free. */
  async take(millis: number, signal: AbortSignal | undefined): Promise<boolean> {
    if (this.#free > 0) {
      this.#free--;
      return true;
    }
    let [timer, removeListener] = [0, () => {}];
    const hasTurn = await new Promise<boolean>((resolve) => {
      const grant = () => resolve(true);
      const leave = () => this.#waiting.delete(grant) && resolve(false);
      this.#waiting.add(grant);
      timer = setTimeout(leave, millis);
      removeListener = onAbort(signal, leave);
    });
    clearTimeout(timer);
    removeListener();
    return hasTurn;
  }

  release(): void {
    const [next] = this.#waiting;
    if (next && this.#waiting.delete(next)) next();
    else this.#free++;
  }
}
