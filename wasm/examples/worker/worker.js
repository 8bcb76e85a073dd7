// A worker that answers /search?q=, /callers?q= and /impact?q= from the pack at the URL in `PACK_URL`.
//
// Where a platform compiles no WebAssembly at run time, import engram.wasm and pass it to `open` as `module`.

import { EngramError, open } from "./engram.js";

const STATUSES = { INVALID_REQUEST: 400, AMBIGUOUS_SYMBOL: 400, NOT_INDEXED: 404, UNKNOWN_SYMBOL: 404, TOO_LARGE: 422, PACK_UNREADABLE: 502 };

/**
 * Kept between requests, with its cache.
 * @type {Promise<import("./engram.js").Pack> | undefined}
 */
let opened;

export default {
  /** @param {Request} request @param {{PACK_URL: string}} env */
  async fetch(request, env) {
    const url = new URL(request.url);
    const [method, text] = [url.pathname.slice(1), url.searchParams.get("q")];
    if (!text || (method !== "search" && method !== "callers" && method !== "impact")) {
      return json(404, { message: "ask /search, /callers or /impact, with ?q=TEXT" });
    }
    try {
      const pack = await (opened ??= open(env.PACK_URL));
      return json(200, await pack[method](text));
    } catch (error) {
      // A new pack may have been published at the same URL.
      if (!(error instanceof EngramError) || error.code === "PACK_UNREADABLE") opened = undefined;
      if (!(error instanceof EngramError)) throw error;
      return json(STATUSES[error.code], { code: error.code, message: error.message });
    }
  },
};

/** @param {number} status @param {unknown} body */
function json(status, body) {
  return new Response(JSON.stringify(body), { status, headers: { "content-type": "application/json" } });
}
