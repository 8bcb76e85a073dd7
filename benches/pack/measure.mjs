// The WebAssembly module on a pack behind nginx. docs/reference/benchmarks/packs.md has the method.

import { execFileSync, spawn } from "node:child_process";
import { statSync } from "node:fs";
import { basename } from "node:path";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

import { call } from "../../wasm/tests/call.mjs";

const QUERIES = 100;
const WARM_RUNS = 3;
const CACHE_BYTES = 40 << 20;

const [release, directory, file] = process.argv.slice(2);
const { open } = await import(pathToFileURL(`${directory}/engram.js`));
const url = `${process.env.ENGRAM_FILES_URL}/${basename(file)}`;
const pack = await open(url);
const isCode = (await pack.get("engram:code-index")).memories.length > 0;

// A listing is in the order of hashes, so its start is a random sample.
const list = ["list", pack.info.space, "--pack", file, "--limit", `${QUERIES}`, "-o", "json", "--deadline", "1m"];
const filter = isCode ? ["--filter", "property.kind in ('function', 'method')"] : [];
const ids = JSON.parse(execFileSync(`${release}/engram`, [...list, ...filter], { maxBuffer: 1 << 28 })).memories.map((it) => it.id);
const { memories } = await pack.get(ids, { withEmbedding: true });

const kinds = {
  get: ({ id }) => ({ ids: [id] }),
  neighbors: ({ id }) => ({ id, direction: "both" }),
  spread: ({ id }) => ({ seeds: { [id]: 1 } }),
  reaches: ({ id }, at) => ({ from: id, to: ids.at(at - 1) }),
  ...(pack.info.keywords && { search: ({ content }) => ({ query: content.match(/\w+/g).slice(-3).join(" ") }) }),
  ...(pack.info.dimension && { recall: ({ embedding }) => ({ vector: embedding }) }),
  ...(isCode && { callers: ({ id }) => ({ symbol: id }), impact: ({ id }) => ({ symbol: id }) }),
};

const native = spawn(`${release}/examples/native_times`, [file, `${CACHE_BYTES}`], { stdio: ["pipe", "pipe", "inherit"] });
const nativeLines = createInterface(native.stdout)[Symbol.asyncIterator]();

async function nativeMillis(request) {
  native.stdin.write(`${JSON.stringify(request)}\n`);
  return Number((await nativeLines.next()).value) / 1e6;
}

async function moduleMillis(request) {
  const began = performance.now();
  await call(pack, request);
  return performance.now() - began;
}

/** The first run fills the cache. */
async function warm(run, request) {
  const times = [];
  for (let turn = 0; turn <= WARM_RUNS; turn++) times.push(await run(request));
  return quantile(times.slice(1), 0.5);
}

async function cold(request, options) {
  const fresh = await open(url, options);
  await call(fresh, request);
  return fresh.usage();
}

const quantile = (values, share) => values.toSorted((one, other) => one - other)[Math.round(share * (values.length - 1))];

console.log(`${basename(file)}: ${statSync(file).size} bytes, ${pack.info.memories} memories, ${pack.info.edges} associations\n`);
console.log("| Query | Cold requests: median, p95, most | One range each: median, p95 | Cold kB | Warm ms | Native ms | Ratio |");
console.log(`|${" --- |".repeat(7)}`);
for (const [method, argumentsOf] of Object.entries(kinds)) {
  const rows = [];
  for (const request of memories.map((it, at) => ({ [method]: argumentsOf(it, at) }))) {
    const [{ requests, bytes }, single] = [await cold(request), await cold(request, { multipart: false })];
    rows.push({ requests, bytes, single: single.requests, module: await warm(moduleMillis, request), native: await warm(nativeMillis, request) });
  }
  const at = (key, ...shares) => shares.map((share) => quantile(rows.map((it) => it[key]), share));
  const [[bytes], [module], [base]] = ["bytes", "module", "native"].map((key) => at(key, 0.5));
  const requests = [at("requests", 0.5, 0.95, 1), at("single", 0.5, 0.95)].map((it) => it.join(", "));
  console.log(`| ${[method, ...requests, Math.round(bytes / 1e3), module.toFixed(3), base.toFixed(3), (module / base).toFixed(1)].join(" | ")} |`);
}
console.log(`\nThe module's memory after all queries: ${Math.round(pack.usage().memoryBytes / 1e6)} MB`);
native.stdin.end();
