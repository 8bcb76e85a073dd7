// Queries on an Engram pack, in a browser, a worker or Node. engram.d.ts has the types, and src/host.rs the other side.

import { OverBudget, Ranges } from "./ranges.js";

/** @typedef {import("./engram.js").Pack} Pack */
/**
 * @typedef {object} Exports
 * @property {WebAssembly.Memory} memory
 * @property {(cacheBytes: number, nowMillis: number) => void} open
 * @property {(length: number) => number} input
 * @property {(nowMillis: number) => void} begin
 * @property {() => number} step
 * @property {(fileSize: number) => void} supply
 * @property {() => number} output
 * @property {() => number} output_length
 */

const CACHE_BYTES_DEFAULT = 40 << 20;
/** The module's memory cannot grow past 120 MiB, and a query needs some of it. */
const CACHE_BYTES_MAX = 80 << 20;

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

export class EngramError extends Error {
  name = "EngramError";

  /** @param {string} code @param {string} message @param {unknown} [cause] */
  constructor(code, message, cause) {
    super(message, cause === undefined ? {} : { cause });
    this.code = code;
  }
}

/** @type {WebAssembly.Module | undefined} */
let defaultModule;

async function loadModule() {
  const url = new URL("./engram.wasm", import.meta.url);
  // Not a literal, so that bundlers for the browser leave it alone.
  const files = "node:fs/promises";
  const bytes = url.protocol === "file:" ? (await import(files)).readFile(url) : (await fetch(url)).arrayBuffer();
  return WebAssembly.compile(await bytes);
}

/** One instance of the module. It runs one query at a time. */
class Runner {
  /** @type {Exports | undefined} */
  #exports;
  /** @type {number | undefined} */
  #id;
  /** @type {Promise<unknown>} */
  #last = Promise.resolve();

  /** @param {WebAssembly.Module} module @param {Ranges} ranges @param {number} cacheBytes */
  constructor(module, ranges, cacheBytes) {
    this.module = module;
    this.ranges = ranges;
    this.cacheBytes = cacheBytes;
  }

  get memoryBytes() {
    return this.#exports?.memory.buffer.byteLength ?? 0;
  }

  async open() {
    const exports = /** @type {Exports} */ (/** @type {unknown} */ ((await WebAssembly.instantiate(this.module)).exports));
    const info = await this.#run(exports, () => exports.open(this.cacheBytes, Date.now()));
    if ((this.#id ??= info.id) !== info.id) throw new EngramError("PACK_UNREADABLE", "the pack was replaced; open it again");
    this.#exports = exports;
    return { exports, info };
  }

  /** @param {object} request */
  async call(request) {
    const bytes = encoder.encode(JSON.stringify(request));
    const answer = this.#last.then(async () => {
      const exports = this.#exports ?? (await this.open()).exports;
      return this.#run(exports, () => {
        write(exports, bytes);
        exports.begin(Date.now());
      });
    });
    this.#last = answer.catch(() => {});
    return answer;
  }

  /** @param {Exports} exports @param {() => void} start */
  async #run(exports, start) {
    this.ranges.begin();
    try {
      start();
      while (!exports.step()) {
        for (const bytes of await this.ranges.read(read(exports))) {
          write(exports, bytes);
          exports.supply(this.ranges.size);
        }
      }
    } catch (cause) {
      if (cause instanceof OverBudget) throw new EngramError("TOO_LARGE", cause.message);
      if (!(cause instanceof WebAssembly.RuntimeError)) {
        throw new EngramError("PACK_UNREADABLE", `the pack cannot be read: ${cause instanceof Error ? cause.message : cause}`, cause);
      }
      // The next query gets a new instance.
      this.#exports = undefined;
      throw new EngramError("TOO_LARGE", "the module stopped, most likely because the query needs more than its 120 MiB; ask for fewer hops or results, or use engram --pack", cause);
    }
    const { answer, error } = read(exports);
    if (error) throw new EngramError(error.code, error.message);
    return answer;
  }
}

/** @param {Exports} exports @param {Uint8Array} bytes */
function write(exports, bytes) {
  // First, because growing the memory replaces its buffer.
  const address = exports.input(bytes.length);
  new Uint8Array(exports.memory.buffer).set(bytes, address);
}

/** @param {Exports} exports */
function read(exports) {
  return JSON.parse(decoder.decode(new Uint8Array(exports.memory.buffer, exports.output(), exports.output_length())));
}

/** @param {string | string[] | Record<string, number>} seeds */
function weighted(seeds) {
  return typeof seeds === "string" || Array.isArray(seeds) ? Object.fromEntries([seeds].flat().map((id) => [id, 1])) : seeds;
}

/** @type {typeof import("./engram.js").open} */
export async function open(source, options = {}) {
  const { cacheBytes = CACHE_BYTES_DEFAULT, requestsMax = Infinity } = options;
  if (!(requestsMax >= 1)) throw new EngramError("INVALID_REQUEST", "requestsMax must be at least 1");
  if (!(cacheBytes >= 0 && cacheBytes <= CACHE_BYTES_MAX)) {
    throw new EngramError("INVALID_REQUEST", `cacheBytes must be from 0 to ${CACHE_BYTES_MAX}`);
  }
  const ranges = new Ranges(source instanceof ArrayBuffer || source instanceof Uint8Array ? new Blob([source]) : source, options);
  const runner = new Runner(options.module ?? (defaultModule ??= await loadModule()), ranges, cacheBytes);
  /** @type {Pack} */
  const pack = {
    info: (await runner.open()).info,
    usage: () => ({ requests: ranges.requests, bytes: ranges.bytes, memoryBytes: runner.memoryBytes }),
    get: (ids, rest) => runner.call({ get: { ...rest, ids: [ids].flat() } }),
    recall: (vector, rest) => runner.call({ recall: { ...rest, vector: Array.from(vector ?? [], Math.fround) } }),
    search: (query, rest) => runner.call({ search: { ...rest, query } }),
    spread: (seeds, rest) => runner.call({ spread: { ...rest, seeds: weighted(seeds) } }),
    neighbors: (id, rest) => runner.call({ neighbors: { ...rest, id } }),
    reaches: (from, to, rest) => runner.call({ reaches: { ...rest, from, to } }),
    callers: (symbol, rest) => runner.call({ callers: { ...rest, symbol } }),
    callees: (symbol, rest) => runner.call({ callees: { ...rest, symbol } }),
    impact: (symbol, rest) => runner.call({ impact: { ...rest, symbol } }),
  };
  return pack;
}
