// The parts that need no node.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { connect, Float, filter, TemporalValue } from "engram-graph";
import { eventually, range, refused } from "./cases/check.js";
import { Endpoints, parseEndpoint } from "./node_modules/engram-graph/dist/client/endpoints.js";
import { RequestIds } from "./node_modules/engram-graph/dist/client/ids.js";
import { joinOverlays, Session } from "./node_modules/engram-graph/dist/client/session.js";
import { parse, stringify } from "./node_modules/engram-graph/dist/json.js";

test("the installed package has a licence and no dependency", () => {
  const read = (name) => readFileSync(`node_modules/engram-graph/${name}`, "utf8");
  assert.deepEqual(
    Object.keys(JSON.parse(read("package.json"))).filter((it) => /dependencies/i.test(it)),
    [],
  );
  assert.match(read("LICENSE"), /Apache License/);
});

test("the parser agrees with JSON.parse, also on damaged text", () => {
  const sample = ' {"a":[1,-0.5e-3,true,false,null,[],{}],"\\"\\\\":"\\u00e9\\n😀","__proto__":{"b": 10}}\n';
  const attempt = (read) => {
    try {
      return read();
    } catch (error) {
      return error.name;
    }
  };
  for (const at of range(sample.length + 1)) {
    for (const replacement of ["", ...'"\\,:[]{}0-.e x\n']) {
      const text = sample.slice(0, at) + replacement + sample.slice(at + 1);
      assert.deepEqual(
        attempt(() => parse(text, new Set())),
        attempt(() => JSON.parse(text)),
        text,
      );
    }
  }
  assert.throws(() => parse("[".repeat(100_000), new Set()), SyntaxError);
});

test("numbers keep their digits and their kind", () => {
  const text = '{"n":[9007199254740991,9007199254740992,-9007199254740993,1e+18],"values":[3,3.0,-0.0]}';
  const n = [2 ** 53 - 1, 2n ** 53n, -(2n ** 53n) - 1n, 1e18];
  assert.deepEqual(parse(text), { n, values: [3, 3, -0] });
  const exact = parse(text, new Set(["values"]));
  assert.deepEqual(exact, { n, values: [3, new Float(3), new Float(-0)] });
  assert.equal(stringify(exact), text);
});

test("values of another realm are written like our own", () => {
  const foreign = runInNewContext("({ a: [{}], b: new Date(0), c: new Float32Array([2]), d: undefined })");
  assert.equal(stringify(foreign), '{"a":[{}],"b":"1970-01-01T00:00:00.000Z","c":[2.0]}');
});

test("a filter and a date refuse what they cannot hold", () => {
  for (const it of [undefined, Number.NaN, {}, [[1]]])
    assert.throws(() => filter`label = ${it}`, { code: "INVALID_REQUEST" });
  assert.throws(() => new TemporalValue("localdatetime", "2026-05-01T12:00").toDate(), /use its text/);
  assert.equal(
    new TemporalValue("date", "-0001-02-03").toDate().toISOString(),
    "-000001-02-03T00:00:00.000Z",
  );
});

test("no unanswered request id leaves the range that a partition remembers", () => {
  const ids = new RequestIds();
  const stuck = ids.issue();
  assert.match(stuck.client, /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
  const later = range(3 * 1024).map(() => {
    const id = ids.issue();
    ids.release(id);
    return id;
  });
  assert.equal(new Set(later.map((it) => it.client + it.counter)).size, later.length);
  assert.equal(later.findLast((it) => it.client === stuck.client).counter, 1024);
  assert.equal(new Set(later.map((it) => it.client)).size, 2);
});

test("session tokens merge in any order", () => {
  const dot = (key, n) => [key, 20, 0x0a, 16, ...Buffer.alloc(16, "a"), 0x10, n];
  const overlay = (floor, ...above) =>
    Buffer.from([dot(0x0a, floor), ...above.map((n) => dot(0x12, n))].flat()).toString("base64");
  assert.equal(joinOverlays(overlay(1, 3, 5, 8), overlay(4, 8, 9)), overlay(5, 8, 9));
  const positions = [
    { partition: 1, sequence: 5, overlay: overlay(1) },
    { partition: 1, sequence: 3, overlay: overlay(1, 2, 4) },
    { partition: 1, sequence: 4, overlay: "" },
  ];
  for (const order of [positions, [...positions].reverse()]) {
    const session = new Session();
    for (const position of order) session.merge({ positions: [position] });
    assert.deepEqual(session.token.positions, [{ partition: 1, sequence: 5, overlay: overlay(2, 4) }]);
  }
});

test("bad settings are refused before any request", async () => {
  const fetch = () => assert.fail("a request was sent");
  for (const target of [
    "./memory",
    "",
    "/engram",
    "ftp://a.invalid:1",
    "http://a.invalid/?b",
    "a.invalid:99999",
  ]) {
    await refused(connect(target, { fetch }), "BAD_ENDPOINT");
  }
  const { message } = await refused(connect("http://ann:secret@a.invalid:1", { fetch }), "BAD_ENDPOINT");
  assert.doesNotMatch(message, /secret/);
  await refused(connect([], { fetch }), "NO_ENDPOINT");
  await refused(connect("a.invalid:1", { fetch, token: "dummy" }), "PLAINTEXT_TOKEN");
  await refused(connect("https://a.invalid", { fetch, token: "a\nb" }), "BAD_TOKEN");
  for (const options of [{ timeout: 0 }, { timeout: Number.NaN }, { timeout: "5" }, { timeOut: 5 }]) {
    await refused(connect("a.invalid:1", { fetch, ...options }), "INVALID_REQUEST");
  }
});

test("many calls at once take turns, and one that gets none is not applied", async () => {
  const held = [];
  const reply = () => Response.json({ nodes: [], count: 1 });
  const fetch = async (url) =>
    url.endsWith("ListNodes") ? reply() : new Promise((resolve) => held.push(() => resolve(reply())));
  const space = (await connect("a.invalid:1", { fetch, timeout: 60_000 })).space("s");
  const controller = new AbortController();
  const counts = Promise.all(range(300).map(() => space.count()));
  const cancelled = refused(space.with({ signal: controller.signal }).remember({}), "CANCELLED");
  await refused(space.with({ timeout: 50 }).remember({}), "DEADLINE_EXCEEDED");
  controller.abort();
  await cancelled;
  for (const running of [128, 128, 44]) {
    await eventually("the next calls run", () => held.length >= running);
    assert.equal(held.length, running);
    for (const answer of held.splice(0)) answer();
  }
  assert.equal((await counts).length, 300);
});

test("no attempt begins just before the deadline, also after a wait that ended late", async (t) => {
  let [now, attempts] = [0, 0];
  t.mock.method(performance, "now", () => now);
  const unsent = { cause: { syscall: "connect", code: "ECONNREFUSED" } };
  const nearDeadline = () => {
    now += 60_000 - 80;
  };
  for (const pass of [nearDeadline, () => setTimeout(nearDeadline, 0)]) {
    attempts = 0;
    const fetch = async (url) => {
      if (url.endsWith("ListNodes")) return Response.json({ nodes: [] });
      // A second attempt would run out of time, and make the outcome unknown.
      if (++attempts > 1) return new Promise(() => {});
      pass();
      throw new TypeError("fetch failed", unsent);
    };
    const space = (await connect("127.0.0.1:1", { fetch, timeout: 60_000 })).space("s");
    await refused(space.remember({}), "CONNECTION_REFUSED");
    assert.equal(attempts, 1);
  }
});

test("only advertised addresses that lead to the cluster are learned", () => {
  const endpoints = new Endpoints([parseEndpoint("https://a.invalid:7400/")]);
  const advertised = ["a.invalid:7400", "127.0.0.1:7400", "b.invalid:7400", "c.invalid:7400", "", "x/y:1"];
  endpoints.learn(advertised, (it) => !it.includes("c."));
  assert.deepEqual(endpoints.all, ["https://a.invalid:7400", "https://b.invalid:7400"]);
});
