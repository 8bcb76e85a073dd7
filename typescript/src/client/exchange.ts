// One HTTP request to one node, and the messages of its reply.

import { VALUE_FIELDS } from "../api.js";
import { EngramError, protocolError } from "../errors.js";
import { isPlainObject, parse } from "../json.js";
import { ATTEMPT_MILLIS_MIN, REPLY_CHARACTERS_MAX } from "../limits.js";
import { errorIn, networkError, statusError, timedOut } from "./failures.js";
import { cancelled, onAbort } from "./signals.js";

export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

/** What all requests of a connection share. */
export interface Transport {
  fetch: Fetch;
  headers: Record<string, string>;
  exactFloats: boolean;
  /** Whether each attempt of a write gets a ticket first. */
  tickets: boolean;
}

export class Exchange {
  readonly endpoint: string;
  readonly #transport: Transport;
  readonly #controller = new AbortController();
  readonly #decoder = new TextDecoder();
  readonly #removeListener: () => void;
  #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  /** Text that has arrived and was not returned yet. */
  #rest = "";
  #isComplete = false;
  #failure: EngramError | undefined;
  #interrupt: (error: EngramError) => void = () => {};

  constructor(transport: Transport, endpoint: string, signal: AbortSignal | undefined) {
    this.endpoint = endpoint;
    this.#transport = transport;
    this.#removeListener = onAbort(signal, () => this.#fail(cancelled(signal, "unknown")));
  }

  /** Runs a step, which fails if it takes longer or is cancelled. After any failure the exchange is closed. */
  async within<T>(millis: number, step: () => Promise<T>): Promise<T> {
    const timer = setTimeout(() => this.#fail(timedOut(this.endpoint, millis)), millis);
    try {
      if (this.#failure) throw this.#failure;
      return await new Promise<T>((resolve, reject) => {
        this.#interrupt = reject;
        step().then(resolve, reject);
      });
    } catch (cause) {
      this.close();
      throw cause instanceof EngramError ? cause : networkError(this.endpoint, cause);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Sends the request, and waits for the head of the reply. The node is told to answer within `millis`. */
  async send(method: string, body: string, millis?: number): Promise<void> {
    const { fetch } = this.#transport;
    const headers: Record<string, string> = {
      ...this.#transport.headers,
      "content-type": "application/json",
    };
    if (millis !== undefined) {
      // The node's own error says more than a timeout here, so it must come first.
      const margin = Math.min(millis / 10, ATTEMPT_MILLIS_MIN);
      headers["engram-timeout-millis"] = String(Math.max(Math.floor(millis - margin), 1));
    }
    const { signal } = this.#controller;
    // A redirect would send the request to a place that the caller did not name.
    const init = { method: "POST", headers, body, signal, redirect: "manual" } as const;
    const response = await fetch(`${this.endpoint}/engram.v1.${method}`, init);
    this.#reader = response.body?.getReader();
    const isJson = /^application\/(x-nd)?json\b/.test(response.headers.get("content-type") ?? "");
    if (response.status === 200 && isJson) return;
    const message = isJson ? this.#parse(await this.#read()) : undefined;
    throw errorIn(message, response.status) ?? statusError(this.endpoint, response);
  }

  /** Returns the only message of the reply. */
  async whole(): Promise<object> {
    return this.#message(await this.#read());
  }

  /** Returns the next message of a stream, or nothing at its end. */
  async next(): Promise<object | undefined> {
    const line = await this.#read("\n");
    return line ? this.#message(line) : undefined;
  }

  close(): void {
    this.#removeListener();
    // An abort would also close the connection, which the next call can use.
    if (!this.#isComplete) this.#controller.abort();
  }

  #fail(error: EngramError): void {
    this.#failure ??= error;
    this.#interrupt(error);
    this.#controller.abort();
  }

  /** Returns the text up to and with `end`, or all that is left. */
  async #read(end?: string): Promise<string> {
    let text = "";
    for (;;) {
      const found = end === undefined ? -1 : this.#rest.indexOf(end);
      const length = found < 0 ? this.#rest.length : found + 1;
      if (text.length + length > REPLY_CHARACTERS_MAX) {
        const message = `${this.endpoint} sent a message of more than ${REPLY_CHARACTERS_MAX} characters`;
        throw new EngramError("MESSAGE_TOO_LARGE", message, {
          outcome: "unknown",
          hint: "ask for less at once",
        });
      }
      text += this.#rest.slice(0, length);
      this.#rest = this.#rest.slice(length);
      if (found >= 0 || this.#isComplete) return text;
      const chunk = (await this.#reader?.read())?.value;
      this.#isComplete = chunk === undefined;
      this.#rest = this.#decoder.decode(chunk, { stream: !this.#isComplete });
    }
  }

  #parse(text: string): unknown {
    try {
      return parse(text, this.#transport.exactFloats ? VALUE_FIELDS : undefined);
    } catch {
      return undefined;
    }
  }

  #message(text: string): object {
    const message = this.#parse(text);
    // A node ends each message with a line feed, so a proxy has cut this one.
    if (message === undefined && !text.endsWith("\n")) throw new Error("the reply ended too early");
    if (!isPlainObject(message))
      throw protocolError(`${this.endpoint} sent a message that is no JSON object`);
    if (!("error" in message)) return message;
    throw errorIn(message, 200) ?? protocolError(`${this.endpoint} sent an error that is not a node's`);
  }
}
