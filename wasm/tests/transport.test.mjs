// How the JavaScript reads from web servers on loopback. A stand-in replaces the WebAssembly module, so nothing is built.

import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import test from "node:test";
import { gzipSync } from "node:zlib";

const files = mkdtempSync(`${tmpdir()}/engram-`);
process.on("exit", () => rmSync(files, { recursive: true }));
for (const folder of ["../js", "../examples/worker"]) cpSync(new URL(folder, import.meta.url), files, { recursive: true });
writeFileSync(`${files}/engram.wasm`, "\0asm\x01\0\0\0");
const { open } = await import(`${files}/engram.js`);

const FILE = Buffer.alloc(48 << 20, Buffer.from(Array.from({ length: 251 }, (_, at) => at)));
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** The exports of src/host.rs. The text of a search lists the ranges of each step, and its answer lists their bytes. */
function standIn() {
  const memory = new WebAssembly.Memory({ initial: 4 });
  let [length, steps, found] = [0, [], []];
  const input = () => new Uint8Array(memory.buffer, 0, length);
  return {
    memory,
    input: (count) => ((length = count), 0),
    output: () => 0,
    output_length: () => length,
    open: () => ([steps, found] = [[[[0, 4]]], []]),
    begin: () => ([steps, found] = [JSON.parse(JSON.parse(decoder.decode(input())).search.query), []]),
    supply: () => found.push([...input()]),
    step() {
      const ranges = steps.shift();
      length = encoder.encodeInto(JSON.stringify(ranges ?? { answer: found }), new Uint8Array(memory.buffer)).written;
      return ranges ? 0 : 1;
    },
  };
}
const instantiate = WebAssembly.instantiate;
// Node's own HTTP parser is a module too, and has imports.
WebAssembly.instantiate = async (module, imports) => (imports ? instantiate(module, imports) : { exports: standIn() });

const spaced = (count, gap, first = 100) => Array.from({ length: count }, (_, at) => [first + at * gap, first + at * gap + 4]);
const bytesOf = (steps) => steps.flat().map(([start, end]) => [...FILE.subarray(start, end)]);
const reads = async (pack, ...steps) => assert.deepEqual(await pack.search(JSON.stringify(steps)), bytesOf(steps));

/** An object store, which takes one range in a request. `intercept` returns true if it has dealt with a request. */
async function serve(context, intercept = () => false) {
  const requests = [];
  const server = createServer((request, response) => {
    requests.push(request);
    if (intercept(request, response, requests.length)) return;
    const [, first, last] = /^bytes=(\d+)-(\d+)$/.exec(request.headers.range) ?? [];
    if (!first) return response.writeHead(400).end();
    response.writeHead(206, { "content-range": `bytes ${first}-${last}/${FILE.length}` }).end(FILE.subarray(Number(first), Number(last) + 1));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}/pack`, requests };
}

test("no request uses the browser's cache", async (context) => {
  const { url } = await serve(context);
  const modes = new Set();
  await reads(await open(url, { fetch: (address, init) => (modes.add(init.cache), fetch(address, init)) }), spaced(3, 1 << 20));
  assert.deepEqual([...modes], ["no-store"]);
});

test("a connection that drops before or within an answer is retried, but not without end", async (context) => {
  const before = (_, response) => response.destroy();
  const within = (_, response) => response.writeHead(206, { "content-length": 4 }).write("ab", () => response.destroy());
  for (const drop of [before, within]) {
    const { url, requests } = await serve(context, (request, response, number) => number % 2 === 1 && (drop(request, response), true));
    await reads(await open(url), spaced(1, 0));
    assert.equal(requests.length, 4);
  }
  const { url, requests } = await serve(context, (request, response) => (within(request, response), true));
  await assert.rejects(open(url), { code: "PACK_UNREADABLE", message: /broke off/ });
  assert.equal(requests.length, 4);
});

test("one dropped connection does not end the requests for several ranges", async (context) => {
  const part = (range) => {
    const [first, last] = range.split("-").map(Number);
    return [Buffer.from(`\r\n--b\r\nContent-Range: bytes ${range}/${FILE.length}\r\n\r\n`), FILE.subarray(first, last + 1)];
  };
  const { url, requests } = await serve(context, ({ headers }, response, number) => {
    if (number === 1) return false;
    if (number === 2) return response.destroy();
    const body = Buffer.concat(headers.range.slice("bytes=".length).split(",").flatMap(part));
    return response.writeHead(206, { "content-type": "multipart/byteranges; boundary=b" }).end(body);
  });
  await reads(await open(url), spaced(9, 1 << 20));
  assert.equal(requests.length, 3);
});

test("compression is named as the cause", async (context) => {
  const packed = gzipSync(FILE.subarray(0, 1 << 20));
  for (const [status, body] of [[206, packed.subarray(0, 4)], [200, packed]]) {
    const { url } = await serve(context, (_, response) => response.writeHead(status, { "content-encoding": "gzip" }).end(body));
    await assert.rejects(open(url).then((pack) => reads(pack, spaced(1, 0))), { code: "PACK_UNREADABLE", message: /compresses the pack/ });
  }
});

test("the target of a redirect is kept until it expires", async (context) => {
  let valid = 0;
  const store = await serve(context, (request, response) => request.url !== `/pack?${valid}` && response.writeHead(403).end());
  const front = await serve(context, (_, response) => response.writeHead(302, { location: `${store.url}?${valid}` }).end());
  const pack = await open(front.url, { multipart: false });
  await reads(pack, spaced(5, 1 << 20));
  assert.equal(front.requests.length, 1);
  valid += 1;
  await reads(pack, spaced(1, 0), spaced(5, 1 << 20));
  assert.equal(front.requests.length, 2);

  const withKey = (address, init) => fetch(address, { ...init, headers: { ...init.headers, authorization: "dummy" } });
  await reads(await open(front.url, { fetch: withKey }), spaced(2, 1 << 20));
  assert.ok(store.requests.every((it) => !it.headers.authorization));
});

test("ranges are merged to fit requestsMax, and a query that cannot fit says so", async (context) => {
  const { url, requests } = await serve(context);
  const pack = await open(url, { requestsMax: 20 });
  for (let query = 0; query < 2; query++) {
    requests.length = 0;
    await reads(pack, spaced(40, 20_000), spaced(40, 30_000), spaced(3, 10 << 20));
    assert.ok(requests.length <= 20, `${requests.length} requests`);
  }
  requests.length = 0;
  await assert.rejects(reads(pack, spaced(45, 1 << 20)), { code: "TOO_LARGE", message: /more than 20 requests/ });
  assert.ok(requests.length <= 20);
  await reads(pack, spaced(2, 1 << 20));
  await assert.rejects(open(url, { requestsMax: NaN }), { code: "INVALID_REQUEST" });
});

/** Each call loads the worker anew. */
async function worker(url) {
  const { default: loaded } = await import(`${files}/worker.js?${url}`);
  return async (...steps) => {
    const response = await loaded.fetch(new Request(`http://localhost/search?q=${JSON.stringify(steps)}`), { PACK_URL: url });
    assert.deepEqual(await response.json(), bytesOf(steps));
  };
}

test("the worker keeps to 50 subrequests, and keeps its pack open", async (context) => {
  const { url, requests } = await serve(context);
  const ask = await worker(url);
  await ask(spaced(60, 20_000), spaced(38, 50_000));
  assert.ok(requests.length <= 50, `${requests.length} requests`);
  requests.length = 0;
  await ask(spaced(1, 0));
  assert.equal(requests.length, 1);
});

test("a request whose promises never settle does not hold up the next", async (context) => {
  // The first read opens the pack, and the second belongs to the query.
  for (const hanging of [1, 2]) {
    let hang;
    const hangs = new Promise((resolve) => (hang = resolve));
    const { url } = await serve(context, (_, response, number) => number === hanging && (hang(response), true));
    const ask = await worker(url);
    let isSettled = false;
    const first = ask(spaced(1, 0)).catch(() => (isSettled = true));
    const response = await hangs;
    await ask(spaced(1, 0, 200));
    assert.ok(!isSettled);
    response.writeHead(404).end();
    await first;
  }
});
