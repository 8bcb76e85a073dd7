// Calls to the node's public HTTP API, with the user's key.

import { Literal, json } from "./format.js";

const KEY_ITEM = "engram.key";
const WRITES_ITEM = "engram.writes";
/** The replies in which `3.0` must not become `3`, because the user may copy or edit it. */
const EXACT_REPLIES = ["Cypher/Query", "Memories/Get"];
/** The longest that a node allows. Without a deadline it ends a statement after 10 seconds. */
const STATEMENT_MILLIS = 60_000;
/** The calls that change something, unless the request has `read_only` or `dry_run`. */
const WRITES = [
  "Activity/TerminateTransactions", "Cypher/Query", "Edits/Update", "History/Merge",
  "Memories/Forget", "Memories/Remember", "Sync/WriteDevice", "Text/Add",
];

/** A failed call, as docs/guides/http.md describes it. Status 0 means that no reply arrived. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {{code: string, message: string, hint?: string, outcome?: string, retryable?: boolean}} error
   */
  constructor(status, error) {
    super(error.message);
    this.status = status;
    this.code = error.code;
    this.hint = error.hint ?? "";
    /** Of a write: `not_applied`, `applied` or `unknown`. Only the node can rule the last out. */
    this.outcome = error.outcome ?? "unknown";
    this.isRetryable = error.retryable ?? true;
  }
}

/**
 * @param {unknown} error
 * @param {string} code
 */
export const hasCode = (error, code) => error instanceof ApiError && error.code === code;

/** The key lives as long as the tab. `refused` is called when the node asks for another. */
export const session = {
  /** @type {(error: ApiError) => void} */
  refused: () => {},
  get key() {
    return sessionStorage.getItem(KEY_ITEM) ?? "";
  },
  set key(key) {
    sessionStorage.removeItem(WRITES_ITEM);
    if (key) sessionStorage.setItem(KEY_ITEM, key);
    else sessionStorage.removeItem(KEY_ITEM);
  },
};

/**
 * Whether the key has the role `write`. No call names a key's role, but a node checks it before it reads the body.
 * So this sends a write whose body is no request. The answer is kept, because a refusal goes to the audit log.
 * @param {AbortSignal} signal
 */
export async function keyMayWrite(signal) {
  if (sessionStorage.getItem(WRITES_ITEM) === null) {
    const refusal = await post("Edits/Update", [], signal).catch((error) => error);
    const mayWrite = hasCode(refusal, "INVALID_JSON");
    if (mayWrite || refusal.status === 403) sessionStorage.setItem(WRITES_ITEM, String(mayWrite));
  }
  return sessionStorage.getItem(WRITES_ITEM) === "true";
}

/**
 * @template {keyof Replies} M
 * @param {M} method
 * @param {object} request
 * @param {AbortSignal} signal
 * @returns {Promise<Replies[M]>}
 */
export async function call(method, request, signal) {
  const { read_only, dry_run } = /** @type {{read_only?: boolean, dry_run?: boolean}} */ (request);
  const ticket = WRITES.includes(method) && !read_only && !dry_run ? await getTicket(signal) : undefined;
  const response = await post(method, request, signal, ticket);
  return parse(await received(response.text(), signal), EXACT_REPLIES.includes(method));
}

/**
 * A browser sends a request again if its connection breaks. A ticket admits only the first copy.
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
async function getTicket(signal) {
  try {
    return (await call("Tickets/Issue", {}, signal)).ticket;
  } catch (error) {
    if (error instanceof ApiError) error.outcome = "not_applied";
    throw error;
  }
}

/**
 * Yields the lines of a streaming call. Leaving the loop ends the call.
 * @template {keyof Replies} M
 * @param {M} method
 * @param {object} request
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<Replies[M]>}
 */
export async function* stream(method, request, signal) {
  const { body } = await post(method, request, signal);
  if (!body) return;
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await received(reader.read(), signal);
      if (done) return;
      const lines = value.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? "";
      for (const line of lines) {
        const message = parse(line);
        if (message.error) throw new ApiError(200, message.error);
        yield message;
      }
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}

/**
 * @param {string} method
 * @param {object} request
 * @param {AbortSignal} signal
 * @param {string} [ticket]
 */
async function post(method, request, signal, ticket) {
  const headers = new Headers({ "content-type": "application/json" });
  if (session.key) headers.set("authorization", `Bearer ${session.key}`);
  if (ticket) headers.set("engram-ticket", ticket);
  if (method === "Cypher/Query") headers.set("engram-timeout-millis", String(STATEMENT_MILLIS));
  const body = json(request);
  const sent = fetch(`../engram.v1.${method}`, { method: "POST", headers, body, signal });
  const response = await received(sent, signal);
  if (response.ok) return response;
  const reply = await response.json().catch(() => null);
  signal.throwIfAborted();
  const { status } = response;
  const fromProxy = { code: `HTTP_${status}`, message: `the reply has status ${status} and is not Engram's` };
  const error = new ApiError(status, reply?.error?.code ? reply.error : fromProxy);
  if (status === 401) session.refused(error);
  throw error;
}

/**
 * Waits for the network, and names its failure.
 * @template T
 * @param {Promise<T>} pending
 * @param {AbortSignal} signal
 */
async function received(pending, signal) {
  try {
    return await pending;
  } catch {
    signal.throwIfAborted();
    const hint = "check that it is running and that this machine can reach it";
    throw new ApiError(0, { code: "UNREACHABLE", message: `no answer from ${location.host}`, hint });
  }
}

/**
 * Keeps all digits of large integers, in browsers that show a reviver the source text.
 * @param {string} text
 * @param {boolean} keepsFloats Whether a float without a fraction becomes a `Literal`.
 */
function parse(text, keepsFloats = false) {
  if (!/\d{16}/.test(text) && !(keepsFloats && /\.0\b/.test(text))) return JSON.parse(text);
  /** @type {(key: string, value: unknown, context?: {source?: string}) => unknown} */
  const revive = (_, value, context) => {
    if (!Number.isInteger(value) || !context?.source) return value;
    if (/^-?\d+$/.test(context.source)) return Number.isSafeInteger(value) ? value : BigInt(context.source);
    return keepsFloats ? new Literal(context.source) : value;
  };
  return JSON.parse(text, revive);
}
