import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import test from "node:test";

const { ENGRAM_FILES: files, ENGRAM_FILES_URL: url, ENGRAM_BINARY: binary } = process.env;
const { open } = await import(`${files}/engram.js`);
const bytes = readFileSync(`${files}/words.pack`);
const ID = "breathe.v.00001740";

async function answers(pack) {
  const [{ embedding }] = (await pack.get(ID, { withEmbedding: true })).memories;
  return Promise.all([pack.recall(Float32Array.from(embedding)), pack.search("draw air"), pack.spread(ID), pack.neighbors(ID)]);
}
const expected = await answers(await open(new Blob([bytes])));

test("every kind of source gives the same answers, and several ranges share a request where they can", async () => {
  assert.equal(expected[0][0].id, ID);
  const sources = [`${url}/words.pack`, new URL(`${url}/single/words.pack`), async (start, end) => bytes.subarray(start, end), bytes];
  const packs = await Promise.all(sources.map((it) => open(it)));
  for (const pack of [...packs, await open(sources[0], { cacheBytes: 0 })]) assert.deepEqual(await answers(pack), expected);
  const [together, single] = packs.map((it) => it.usage().requests);
  assert.ok(together * 3 < single, `${together} and ${single} requests`);
  await answers(packs[0]);
  assert.equal(packs[0].usage().requests, together);
});

test("the command line reads from the same server", () => {
  const words = ["search", "words", "draw air", "--mode", "keyword", "-o", "json", "--pack"];
  const { hits } = JSON.parse(execFileSync(binary, [...words, `${url}/single/words.pack`]));
  assert.deepEqual(hits.map((it) => it.id), expected[1].map((it) => it.id));
  assert.throws(() => execFileSync(binary, ["recall", "words", "--like", ID, "--pack", `${url}/whole/words.pack`], { stdio: "pipe" }), /ignores range/);
});

test("a pack that cannot be used says why", async () => {
  writeFileSync(`${files}/cut.pack`, bytes.subarray(0, -1));
  writeFileSync(`${files}/damaged.pack`, bytes.map((byte, at) => (at > 1 << 20 && at % 100 === 0 ? ~byte : byte)));
  const reasons = { "cut.pack": /cut off/, "damaged.pack": /damaged/, "none.pack": /404/, "index.html": /not an Engram pack/, "whole/words.pack": /ignores range/ };
  for (const [name, message] of Object.entries(reasons)) {
    await assert.rejects(open(`${url}/${name}`).then(answers), { code: "PACK_UNREADABLE", message });
  }
});

test("a failed query leaves the pack usable", async () => {
  let isOffline = false;
  const pack = await open(`${url}/words.pack`, { fetch: (...it) => (isOffline ? Promise.reject(new Error("offline")) : fetch(...it)) });
  isOffline = true;
  await assert.rejects(answers(pack), /offline/);
  isOffline = false;
  const wrong = [pack.recall([1]), pack.search("air", { limt: 3 }), pack.search("air", { filter: "((" }), pack.spread(ID, { hops: 1e3 }), pack.get("")];
  await Promise.all(wrong.map((it) => assert.rejects(it, { code: "INVALID_REQUEST" })));
  await assert.rejects(pack.callers("main"), { code: "NOT_INDEXED" });
  await assert.rejects(pack.search("x".repeat(130 << 20)), { code: "TOO_LARGE" });
  assert.deepEqual(await answers(pack), expected);
});

test("several ranges still share a request after an outage", async () => {
  let [isOffline, shared] = [false, 0];
  // The outage begins with the first request for several ranges.
  const send = (address, init) => {
    if (init.headers.range.includes(",") && ++shared === 1) isOffline = true;
    return isOffline ? Promise.reject(new Error("offline")) : fetch(address, init);
  };
  const pack = await open(`${url}/words.pack`, { fetch: send });
  await assert.rejects(answers(pack), /offline/);
  isOffline = false;
  const before = shared;
  assert.deepEqual(await answers(pack), expected);
  assert.ok(shared > before);
});

test("a busy server is asked again, but not without end", async () => {
  const refusing = (count, status, pause) => ({
    fetch: async (...it) => (count-- > 0 ? new Response("busy", { status, headers: pause ? { "retry-after": pause } : {} }) : fetch(...it)),
  });
  for (const options of [refusing(1, 503), refusing(3, 429, "0")]) {
    assert.deepEqual(await answers(await open(`${url}/words.pack`, options)), expected);
  }
  for (const options of [refusing(4, 503, "0"), refusing(1, 429, "3600"), refusing(1, 403)]) {
    await assert.rejects(open(`${url}/words.pack`, options), { code: "PACK_UNREADABLE", message: /answered (503|429|403)/ });
  }
});

test("a new instance does not take another pack for the one that was opened", async () => {
  let served = bytes;
  const pack = await open(async (start, end) => served.subarray(start, end));
  await assert.rejects(pack.search("x".repeat(130 << 20)), { code: "TOO_LARGE" });
  served = readFileSync(`${files}/code.pack`);
  await assert.rejects(pack.get(ID), { code: "PACK_UNREADABLE", message: /replaced/ });
});

test("the worker answers, and recovers from a missing pack", async () => {
  const { default: worker } = await import(`${files}/worker.js`);
  const ask = (path, name = "code.pack") => worker.fetch(new Request(`http://localhost${path}`), { PACK_URL: `${url}/${name}` });
  assert.equal((await ask("/callers?q=read_directory", "none.pack")).status, 502);
  const { callers } = await (await ask("/callers?q=read_directory")).json();
  assert.deepEqual(callers.map((it) => it.id), ["src/read/mod.rs:Pack.open"]);
  assert.equal((await ask("/callers?q=no_such_symbol")).status, 404);
  assert.equal((await ask("/constructor?q=x")).status, 404);
});
