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

export class Ranges {
  /** The size of the file; 0 while it is unknown. */
  size = 0;
  requests = 0;
  bytes = 0;
  #source;
  #fetch;
  #multipart;

  /** @param {Source} source @param {import("./engram.js").OpenOptions} options */
  constructor(source, options) {
    this.#source = source;
    this.#fetch = options.fetch ?? fetch;
    this.#multipart = (typeof source === "string" || source instanceof URL) && options.multipart !== false;
    if (source instanceof Blob) this.size = source.size;
  }

  /**
   * The bytes of each range; fewer where the file ends.
   * @param {Range[]} ranges
   */
  async read(ranges) {
    const parts = merged(ranges, PART_GAP_BYTES);
    let pieces = this.#multipart && parts.length > 1 ? await this.#readTogether(parts) : null;
    if (!pieces) {
      pieces = await mapLimited(merged(ranges, REQUEST_GAP_BYTES), (range) => this.#readOne(range));
      // Only now, because a failure of both ways says nothing about the server.
      if (parts.length > 1) this.#multipart = false;
    }
    return slices(pieces, ranges);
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
    const response = await this.#request(ranges);
    const isMultipart = /^multipart\/byteranges/i.test(response.headers.get("content-type") ?? "");
    const most = ranges.reduce((sum, [start, end]) => sum + end - start + PART_HEADER_BYTES, PART_HEADER_BYTES);
    return partsOf(await this.#body(response, response.status === 206 && isMultipart ? most : 0));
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
    const response = await this.#request([[start, end]]);
    const { status } = response;
    const hasRange = status === 206 || (status === 200 && start === 0);
    const bytes = await this.#body(response, hasRange ? end - start : 0);
    if (!hasRange && status !== 416) {
      throw new Error(status === 200 ? "the server ignores range requests; use one that supports them" : `the server answered ${status}`);
    }
    this.size ||= Number(response.headers.get("content-range")?.split("/")[1]) || 0;
    return { start, bytes };
  }

  /** @param {Range[]} ranges */
  async #request(ranges) {
    const send = this.#fetch;
    for (let attempt = 1; ; attempt++) {
      this.requests += 1;
      const response = await send(String(this.#source), {
        headers: { range: `bytes=${ranges.map(([start, end]) => `${start}-${end - 1}`).join(",")}` },
        // TypeScript knows `timeout` only from 4.9 on.
        signal: /** @type {any} */ (AbortSignal).timeout(REQUEST_MILLIS_MAX),
      });
      const asked = response.headers.get("retry-after") ?? "";
      const pause = /^\d+$/.test(asked) ? 1_000 * Number(asked) : FIRST_PAUSE_MILLIS * 4 ** (attempt - 1);
      if (!BUSY_STATUSES.includes(response.status) || attempt === ATTEMPTS_MAX || pause > PAUSE_MILLIS_MAX) return response;
      await response.body?.cancel();
      await new Promise((resolve) => setTimeout(resolve, pause));
    }
  }

  /**
   * At most so many bytes, because a server may answer with the whole file.
   * @param {Response} response @param {number} most
   */
  async #body(response, most) {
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

/** @template T, R @param {T[]} items @param {(item: T) => Promise<R>} run */
async function mapLimited(items, run) {
  /** @type {R[]} */
  const results = [];
  const entries = items.entries();
  const work = async () => {
    for (const [at, item] of entries) results[at] = await run(item);
  };
  await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, work));
  return results;
}
