// Where the bytes of a pack come from: HTTP range requests, a Blob, or a function.

/** @typedef {[start: number, end: number]} Range */
/** @typedef {{start: number, bytes: Uint8Array}} Piece */
/** @typedef {import("./engram.js").Source} Source */

/** Apache's default limit, and about half of the header size that servers accept. */
const RANGES_PER_REQUEST_MAX = 200;
const REQUESTS_AT_ONCE = 16;
/** Ranges with so few bytes between them are read as one: as parts of a request, and as requests. */
const PART_GAP_BYTES = 256;
const REQUEST_GAP_BYTES = 16 << 10;
/** Room for the headers of a part. */
const PART_HEADER_BYTES = 512;
const REQUEST_MILLIS_MAX = 60_000;
/** A busy server is asked again, as by `engram --pack`: after the pause that it names, or one that grows fourfold. */
const BUSY_STATUSES = [429, 500, 502, 503, 504];
const ATTEMPTS_MAX = 4;
const FIRST_PAUSE_MILLIS = 100;
const PAUSE_MILLIS_MAX = 5_000;
/** A browser that forbids several ranges in a request reports that like a dropped connection. */
const MULTIPART_DROPS_MAX = 2;
/** Under `requestsMax`, a step of a query aims for this share of the requests that are left, because more steps may follow. */
const STEP_SHARE = 1 / 3;
/** Bytes between ranges that one step may read in order to save requests. */
const BRIDGED_BYTES_MAX = 16 << 20;

/** A query needs more requests than `requestsMax`. */
export class OverBudget extends Error {}

/** A failure of the connection, which another attempt may not meet. */
class Dropped extends Error {}

export class Ranges {
  /** The size of the file; 0 while it is unknown. */
  size = 0;
  requests = 0;
  bytes = 0;
  #source;
  #fetch;
  #multipart;
  #requestsMax;
  /** The value that `requests` may reach in this query. */
  #ceiling = Infinity;
  /**
   * Where the last redirect led. Requests go there until one fails, as when a signed URL expires.
   * @type {string | undefined}
   */
  #target;
  /** A caller's `fetch` may add credentials, which must not reach another origin. */
  #mayLeaveOrigin;

  /** @param {Source} source @param {import("./engram.js").OpenOptions} options */
  constructor(source, options) {
    this.#source = source;
    this.#fetch = options.fetch ?? fetch;
    this.#mayLeaveOrigin = !options.fetch;
    this.#multipart = (typeof source === "string" || source instanceof URL) && options.multipart !== false;
    this.#requestsMax = options.requestsMax ?? Infinity;
    if (source instanceof Blob) this.size = source.size;
  }

  /** Gives a query its own budget of requests. */
  begin() {
    this.#ceiling = this.requests + this.#requestsMax;
  }

  /**
   * The bytes of each range; fewer where the file ends.
   * @param {Range[]} ranges
   */
  async read(ranges) {
    const parts = merged(ranges, PART_GAP_BYTES);
    let pieces = this.#multipart && parts.length > 1 ? await this.#readTogether(parts) : null;
    if (!pieces) {
      const left = this.#ceiling - this.requests;
      const singles = bridged(merged(ranges, REQUEST_GAP_BYTES), Math.ceil(left * STEP_SHARE));
      this.#require(singles.length);
      pieces = await mapLimited(singles, (range) => this.#readOne(range));
      // Only now, because a failure of both ways says nothing about the server.
      if (parts.length > 1) this.#multipart = false;
    }
    return slices(pieces, ranges);
  }

  /** @param {number} count */
  #require(count) {
    if (this.requests + count <= this.#ceiling) return;
    const next = "raise requestsMax, ask for less, or use a server that takes several ranges in a request";
    throw new OverBudget(`the query needs more than ${this.#requestsMax} requests; ${next}`);
  }

  /**
   * Null if the server, or the browser's rules for other origins, do not allow several ranges in a request.
   * @param {Range[]} ranges
   */
  async #readTogether(ranges) {
    // Every group has at least two, because the answer to one range has another form.
    const count = Math.ceil(ranges.length / RANGES_PER_REQUEST_MAX);
    const edge = (/** @type {number} */ number) => Math.floor((number * ranges.length) / count);
    const groups = Array.from({ length: count }, (_, number) => ranges.slice(edge(number), edge(number + 1)));
    const answers = await mapLimited(groups, (group) => this.#readParts(group).catch(() => []));
    const pieces = answers.flat().sort((one, other) => one.start - other.start);
    const isWhole = slices(pieces, ranges).every((it, at) => it.length === ranges[at][1] - ranges[at][0]);
    return isWhole ? pieces : null;
  }

  /** @param {Range[]} ranges */
  async #readParts(ranges) {
    const most = ranges.reduce((sum, [start, end]) => sum + end - start + PART_HEADER_BYTES, PART_HEADER_BYTES);
    const { bytes } = await this.#request(ranges, ({ status, headers }) => {
      const isMultipart = /^multipart\/byteranges/i.test(headers.get("content-type") ?? "");
      return status === 206 && isMultipart && !compression(headers) ? most : 0;
    });
    return partsOf(bytes);
  }

  /** @param {Range} range @returns {Promise<Piece>} */
  async #readOne([start, end]) {
    const source = this.#source;
    if (typeof source === "function" || source instanceof Blob) {
      const read = source instanceof Blob ? source.slice(start, end).arrayBuffer() : source(start, end);
      const bytes = new Uint8Array(await read);
      this.requests += 1;
      this.bytes += bytes.length;
      return { start, bytes };
    }
    // A whole file can be decoded, but not a part of it.
    const hasRange = (/** @type {Response} */ it) => (it.status === 206 && !compression(it.headers)) || (it.status === 200 && start === 0);
    const { response, bytes } = await this.#request([[start, end]], (it) => (hasRange(it) ? end - start : 0));
    const { status, headers } = response;
    if (!hasRange(response) && status !== 416) {
      if (response.ok && compression(headers)) {
        throw new Error(`the server compresses the pack (Content-Encoding: ${compression(headers)}); switch compression off for it`);
      }
      throw new Error(status === 200 ? "the server ignores range requests; use one that supports them" : `the server answered ${status}`);
    }
    this.size ||= Number(headers.get("content-range")?.split("/")[1]) || 0;
    return { start, bytes };
  }

  /**
   * Repeats a request that meets a dropped connection, a busy server or an expired redirect.
   * @param {Range[]} ranges @param {(response: Response) => number} wanted How many bytes of the body to read.
   */
  async #request(ranges, wanted) {
    let target = this.#target;
    for (let attempt = 1; ; target = undefined) {
      const answer = await this.#send(target, ranges, wanted).catch((error) => {
        if (error instanceof Dropped) return error;
        throw error;
      });
      let pause = FIRST_PAUSE_MILLIS * 4 ** (attempt - 1);
      if (target && (answer instanceof Dropped || answer.response.status !== 206)) this.#target = undefined;
      if (answer instanceof Dropped) {
        if (attempt >= (ranges.length > 1 ? MULTIPART_DROPS_MAX : ATTEMPTS_MAX)) throw answer;
      } else if (BUSY_STATUSES.includes(answer.response.status)) {
        const asked = answer.response.headers.get("retry-after") ?? "";
        if (/^\d+$/.test(asked)) pause = 1_000 * Number(asked);
        if (attempt >= ATTEMPTS_MAX || pause > PAUSE_MILLIS_MAX) return answer;
      } else if (target && answer.response.status !== 206) {
        continue;
      } else {
        return answer;
      }
      await new Promise((resolve) => setTimeout(resolve, pause));
      attempt += 1;
    }
  }

  /** @param {string | undefined} target @param {Range[]} ranges @param {(response: Response) => number} wanted */
  async #send(target, ranges, wanted) {
    this.#require(1);
    this.requests += 1;
    const [send, url] = [this.#fetch, String(this.#source)];
    // TypeScript knows `timeout` only from 4.9 on.
    const signal = /** @type {any} */ (AbortSignal).timeout(REQUEST_MILLIS_MAX);
    let response;
    try {
      response = await send(target ?? url, {
        headers: { range: `bytes=${ranges.map(([start, end]) => `${start}-${end - 1}`).join(",")}` },
        // Chromium's cache runs the requests for one URL in turn, and keeps the ranges of a file that was replaced.
        cache: "no-store",
        signal,
      });
      if (response.redirected) {
        this.requests += 1;
        const mayKeep = this.#mayLeaveOrigin || url.startsWith(`${new URL(response.url).origin}/`);
        if (response.status === 206 && mayKeep) this.#target = response.url;
      }
      return { response, bytes: await this.#body(response, wanted(response)) };
    } catch (cause) {
      if (signal.aborted) throw cause;
      const message = cause instanceof Error ? cause.message : String(cause);
      // A browser hides the encoding of another origin's answer, and fails to decode it.
      throw new Dropped(response ? `the answer broke off (${message}); check the connection, and that the server does not compress the pack` : message, { cause });
    }
  }

  /**
   * At most so many bytes, because a server may answer with the whole file.
   * @param {Response} response @param {number} most
   */
  async #body(response, most) {
    if (most === 0) {
      await response.body?.cancel().catch(() => {});
      return new Uint8Array();
    }
    const [reader, bytes] = [response.body?.getReader(), new Uint8Array(most)];
    let length = 0;
    while (reader) {
      const { value } = await reader.read();
      if (!value) break;
      bytes.set(value.subarray(0, most - length), length);
      length += value.length;
      if (length > most) {
        await reader.cancel();
        break;
      }
    }
    this.bytes += length;
    return bytes.subarray(0, length);
  }
}

/**
 * Object stores also repeat encodings that leave the bytes unchanged, such as `aws-chunked`.
 * @param {Headers} headers
 */
function compression(headers) {
  return /\b(gzip|deflate|br|zstd|compress)\b/i.exec(headers.get("content-encoding") ?? "")?.[0];
}

/**
 * The parts of a multipart/byteranges body. Each is taken by its stated length, so its bytes are never searched.
 * @param {Uint8Array} body
 */
function partsOf(body) {
  /** @type {Piece[]} */
  const pieces = [];
  for (let at = 0; ; ) {
    const text = String.fromCharCode(...body.subarray(at, at + PART_HEADER_BYTES));
    const found = /content-range: *bytes (\d+)-(\d+)[^]*?\r\n\r\n/i.exec(text);
    if (!found) return pieces;
    const [start, first] = [Number(found[1]), at + found.index + found[0].length];
    at = first + Math.max(0, Number(found[2]) + 1 - start);
    pieces.push({ start, bytes: body.subarray(first, at) });
  }
}

/** @param {Range[]} ranges @param {number} gap */
function merged(ranges, gap) {
  /** @type {Range[]} */
  const all = [];
  for (const [start, end] of [...ranges].sort((one, other) => one[0] - other[0])) {
    const last = all[all.length - 1];
    if (last && start <= last[1] + gap) last[1] = Math.max(last[1], end);
    else all.push([start, end]);
  }
  return all;
}

/**
 * Closes the smallest gaps until `count` ranges are left, or the next gap would cost too many bytes.
 * @param {Range[]} ranges Ascending and apart. @param {number} count
 */
function bridged(ranges, count) {
  if (ranges.length <= count) return ranges;
  const gaps = ranges.slice(1).map(([start], at) => /** @type {Range} */ ([ranges[at][1], start]));
  gaps.sort((one, other) => one[1] - one[0] - (other[1] - other[0]));
  let bytes = 0;
  const closed = gaps.slice(0, ranges.length - count).filter(([start, end]) => (bytes += end - start) <= BRIDGED_BYTES_MAX);
  return merged([...ranges, ...closed], 0);
}

/** @param {Piece[]} pieces Ascending. @param {Range[]} ranges */
function slices(pieces, ranges) {
  return ranges.map(([start, end]) => {
    let [low, high] = [0, pieces.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (pieces[middle].start <= start) low = middle + 1;
      else high = middle;
    }
    const piece = pieces[low - 1];
    return piece ? piece.bytes.subarray(start - piece.start, end - piece.start) : new Uint8Array();
  });
}

/**
 * After a failure it starts nothing, and waits for what has started, so that no request outlives its query.
 * @template T, R @param {T[]} items @param {(item: T) => Promise<R>} run
 */
async function mapLimited(items, run) {
  /** @type {R[]} */
  const results = [];
  /** @type {unknown[]} */
  const failures = [];
  const entries = items.entries();
  const work = async () => {
    for (const [at, item] of entries) {
      if (failures.length === 0) results[at] = await run(item);
    }
  };
  await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, () => work().catch((error) => failures.push(error))));
  if (failures.length > 0) throw failures[0];
  return results;
}
