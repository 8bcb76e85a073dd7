// Calls to the node's public HTTP API, with the user's key.

const KEY_ITEM = "engram.key";

/** A failed call, as docs/guides/http.md describes it. Status 0 means that no reply arrived. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {{code: string, message: string, hint?: string}} error
   */
  constructor(status, error) {
    super(error.message);
    this.status = status;
    this.code = error.code;
    this.hint = error.hint ?? "";
  }
}

/** The key lives as long as the tab. `refused` is called when the node asks for another. */
export const session = {
  /** @type {(error: ApiError) => void} */
  refused: () => {},
  get key() {
    return sessionStorage.getItem(KEY_ITEM) ?? "";
  },
  set key(key) {
    if (key) sessionStorage.setItem(KEY_ITEM, key);
    else sessionStorage.removeItem(KEY_ITEM);
  },
};

/**
 * @template {keyof Replies} M
 * @param {M} method
 * @param {object} request
 * @param {AbortSignal} signal
 * @returns {Promise<Replies[M]>}
 */
export async function call(method, request, signal) {
  const response = await post(method, request, signal);
  return parse(await received(response.text(), signal));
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
 */
async function post(method, request, signal) {
  const headers = new Headers({ "content-type": "application/json" });
  if (session.key) headers.set("authorization", `Bearer ${session.key}`);
  const body = JSON.stringify(request);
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
 * @param {string} json
 */
function parse(json) {
  if (!/\d{16}/.test(json)) return JSON.parse(json);
  /** @type {(key: string, value: unknown, context?: {source?: string}) => unknown} */
  const revive = (_, value, context) => {
    const source = context?.source ?? "";
    return typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(source)
      ? BigInt(source)
      : value;
  };
  return JSON.parse(json, revive);
}
