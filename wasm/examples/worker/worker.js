// A worker that answers /search?q=, /callers?q= and /impact?q= from the pack at the URL in `PACK_URL`.
//
// Where a platform compiles no WebAssembly at run time, import engram.wasm and pass it to `open` as `module`.

import { EngramError, open } from "./engram.js";

const STATUSES = { INVALID_REQUEST: 400, AMBIGUOUS_SYMBOL: 400, NOT_INDEXED: 404, UNKNOWN_SYMBOL: 404, TOO_LARGE: 422, PACK_UNREADABLE: 502 };
/** Cloudflare's free plan allows 50 subrequests, and opening the pack takes some. `REQUESTS_MAX` in the environment replaces it. */
const REQUESTS_MAX = 45;
/** Requests that overlap each open the pack, and share the worker's memory. */
const CACHE_BYTES = 16 << 20;

/**
 * An open pack that no request is using, with its cache. A request takes it and gives it back, and never waits for
 * another: on Cloudflare Workers, the promises of a cancelled request never settle.
 * @type {import("./engram.js").Pack | undefined}
 */
let idle;

export default {
  /** @param {Request} request @param {{PACK_URL: string, REQUESTS_MAX?: string | number}} env */
  async fetch(request, env) {
    const url = new URL(request.url);
    const [method, text] = [url.pathname.slice(1), url.searchParams.get("q")];
    if (!text || (method !== "search" && method !== "callers" && method !== "impact")) {
      return json(404, { message: "ask /search, /callers or /impact, with ?q=TEXT" });
    }
    let pack = idle;
    idle = undefined;
    try {
      pack ??= await open(env.PACK_URL, { cacheBytes: CACHE_BYTES, requestsMax: Number(env.REQUESTS_MAX ?? REQUESTS_MAX) });
      return json(200, await pack[method](text));
    } catch (error) {
      // A new pack may have been published at the same URL.
      if (!(error instanceof EngramError) || error.code === "PACK_UNREADABLE") pack = undefined;
      if (!(error instanceof EngramError)) throw error;
      return json(STATUSES[error.code], { code: error.code, message: error.message });
    } finally {
      idle ??= pack;
    }
  },
};

/** @param {number} status @param {unknown} body */
function json(status, body) {
  return new Response(JSON.stringify(body), { status, headers: { "content-type": "application/json" } });
}
