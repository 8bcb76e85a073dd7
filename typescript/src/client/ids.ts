// Request ids, which make a retried write apply once.

import { IDENTITY_MILLIS, REQUESTS_PER_CLIENT } from "../limits.js";

export interface RequestId {
  client: string;
  counter: number;
}

function uuid7(): string {
  // Node 18 has no global `crypto`. An identity must be unique, but is no secret.
  const bytes =
    globalThis.crypto?.getRandomValues(new Uint8Array(19)) ??
    Uint8Array.from({ length: 19 }, () => Math.random() * 256);
  const time = Date.now().toString(16).padStart(12, "0");
  const random = Array.from(bytes, (it) => (it % 16).toString(16)).join("");
  const variant = (8 + ((bytes[18] as number) % 4)).toString(16);
  const digits = `${time}7${random.slice(0, 3)}${variant}${random.slice(3, 18)}`;
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

function newIdentity() {
  // The wall clock, because the monotonic one stops while a machine sleeps.
  return { client: uuid7(), born: Date.now(), next: 1, unanswered: new Set<number>() };
}

/** Issues ids so that no unanswered one falls out of the range that a partition remembers. */
export class RequestIds {
  #identity = newIdentity();

  /** When the range is full, a new identity starts, so no caller waits. */
  issue(): RequestId {
    const { born, next, unanswered } = this.#identity;
    const [oldest = next] = unanswered;
    if (next - oldest >= REQUESTS_PER_CLIENT || Math.abs(Date.now() - born) > IDENTITY_MILLIS) {
      this.#identity = newIdentity();
    }
    const counter = this.#identity.next++;
    this.#identity.unanswered.add(counter);
    return { client: this.#identity.client, counter };
  }

  /** Records that the request will not be sent again. */
  release({ client, counter }: RequestId): void {
    if (client === this.#identity.client) this.#identity.unanswered.delete(counter);
  }
}
