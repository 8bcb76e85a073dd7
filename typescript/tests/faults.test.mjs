// Lost answers, proxies, timeouts, tokens and rate limits, at real nodes.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { connect } from "engram-graph";
import { all, eventually, range, refused } from "./cases/check.js";
import { engram, loseAnswer, Node, PATIENT, repeating, scratch, serve, startRelay } from "./nodes.mjs";

const node = await Node.start();
const direct = await connect(node.url, PATIENT);
let spaces = 0;

/** Returns a new space through a relay, and the same without one. */
async function behindRelay(t) {
  const outside = await direct.createSpace(`s${spaces++}`, { keywords: true, partitions: 2 });
  const relay = await startRelay(t, node);
  const db = await connect(relay.endpoint, PATIENT);
  return { relay, db, outside, space: db.space(outside.name) };
}

const JSON_TYPE = { "content-type": "application/json" };
const silence = () => {};
const answerWith = (status, headers, body) => (reply) => reply.writeHead(status, headers).end(body);
const refuse = (status, error) =>
  answerWith(
    status,
    JSON_TYPE,
    `${JSON.stringify({ error: { message: "", outcome: "not_applied", ...error } })}\n`,
  );

/** Passes on so many lines and the start of the next one, and then calls `end` with the reply. */
const cutAfter = (lines, end) => async (reply, forward) => {
  const answer = await forward();
  reply.writeHead(200, { "content-type": answer.headers["content-type"] });
  let left = lines;
  for await (const chunk of answer.iterator({ destroyOnReturn: false })) {
    for (const piece of chunk.toString("latin1").split(/(?<=\n)/)) {
      if (left === 0) return reply.write(piece.slice(0, 5), "latin1", () => end(reply));
      reply.write(piece, "latin1");
      if (piece.endsWith("\n")) left--;
    }
  }
};

describe("faults", { concurrency: true }, () => {
  test("a write whose answer is lost applies once", async (t) => {
    const { relay, space } = await behindRelay(t);
    await space.remember({ id: "b" });
    for (const [method, write] of Object.entries({
      "Memories/Remember": () => space.remember({ id: "a" }, { expected_version: 0 }),
      "Memories/Associate": () => space.associate("a", "b", "r"),
      "Conversations/AddMessages": () => space.addMessages([{ text: "hello $& there" }], { append: true }),
    })) {
      relay.taken();
      relay.fail(
        method,
        loseAnswer,
        cutAfter(0, (reply) => reply.end()),
      );
      await write();
      const [first, ...later] = relay.taken(method);
      const again = { ...first, request: { ...first.request, retried: true } };
      assert.deepEqual([first.request.retried, later], [undefined, [again, again]]);
    }
    const evidence = async () => (await space.call("Memories/Neighbors", { id: "a" })).edges[0].evidence;
    assert.deepEqual([await evidence(), (await space.messages()).length], [1, 1]);
    relay.fail(
      "Memories/Spread",
      cutAfter(0, (reply) => reply.destroy()),
      async (reply, forward) => {
        await all(await forward());
        reply.destroy();
      },
    );
    await space.spread({ seeds: [{ id: "a" }], reinforcement: { confidence: 1 } });
    assert.equal(await evidence(), 2);
    relay.fail("Memories/Forget", loseAnswer);
    assert.equal(await space.forget("a"), true);
  });

  test("what has no request id is repeated only if it reads, or was refused", async (t) => {
    const { relay, db, space, outside } = await behindRelay(t);
    relay.fail("Cypher/Query", loseAnswer);
    assert.equal((await refused(space.query("CREATE ()"), "CONNECTION", "unknown")).retryable, false);
    relay.fail("Cypher/Query", answerWith(504, {}, "Gateway Timeout"));
    await refused(space.query("CREATE ()"), "CONNECTION", "unknown");
    relay.fail("Cypher/Query", refuse(503, { code: "NO_PRIMARY", retryable: true }));
    await space.query("CREATE ()");
    relay.fail("Cypher/Query", loseAnswer, answerWith(502, {}, "Bad Gateway"));
    assert.deepEqual((await space.query("MATCH (n) RETURN count(n) AS created")).rows, [{ created: 2 }]);

    let runs = 0;
    relay.fail("Cypher/Begin", loseAnswer);
    relay.fail("Cypher/Query", loseAnswer);
    relay.fail("Cypher/Commit", loseAnswer);
    await refused(
      space.transact((tx) => tx.query("CREATE ({run: $run})", { run: ++runs })),
      "CONNECTION",
      "unknown",
    );
    assert.deepEqual([runs, await outside.count(), await outside.count("property.run = 2")], [2, 3, 1]);
    relay.fail("Spaces/DropSpace", loseAnswer);
    await refused(db.dropSpace(space.name), "CONNECTION", "unknown");
  });

  test("a write that fetch repeats applies once, and its outcome is not denied", async (t) => {
    const { outside } = await behindRelay(t);
    const twice = new Set();
    const db = await connect(node.url, { ...PATIENT, tickets: true, fetch: repeating(twice) });
    const space = db.space(outside.name);
    twice.add("Cypher/Query");
    assert.equal((await refused(space.query("CREATE ()"), "TICKET_REFUSED", "unknown")).retryable, false);
    twice.add("CypherStreams/StreamQuery");
    const streamed = space.stream("CypherStreams/StreamQuery", { text: "CREATE ()" });
    await refused(all(streamed), "TICKET_REFUSED", "unknown");
    assert.equal(await outside.count(), 2);

    let runs = 0;
    twice.add("Cypher/Query").add("Cypher/Commit");
    const work = (tx) => tx.query("CREATE ({run: $run})", { run: ++runs });
    await refused(space.transact(work), "TICKET_REFUSED", "unknown");
    assert.deepEqual([runs, await outside.count(), await outside.count("property.run = 2")], [2, 3, 1]);

    twice.add("Memories/Remember").add("Memories/Strengthen").add("Conversations/AddMessages");
    assert.equal((await space.remember({ id: "a" }, { expected_version: 0 })).created, true);
    await space.call("Memories/Strengthen", { edge: { from: "a", to: "b", relation: "r" } });
    await space.addMessages([{ text: "hello" }], { append: true });
    twice.add("Memories/Spread");
    await space.remember({ id: "b" });
    await space.spread({ seeds: [{ id: "a" }], reinforcement: { confidence: 1 } });
    const { edges } = await space.call("Memories/Neighbors", { id: "a" });
    assert.deepEqual([edges[0].evidence, (await space.messages()).length], [2, 1]);

    twice.add("Spaces/DropSpace");
    await refused(db.dropSpace(space.name), "TICKET_REFUSED", "unknown");
    assert.equal(twice.size, 0);
  });

  test("a write is not sent without its ticket, and a read needs none", async (t) => {
    const { relay, outside } = await behindRelay(t);
    const space = (await connect(relay.endpoint, { ...PATIENT, tickets: true })).space(outside.name);
    relay.fail("Tickets/Issue", loseAnswer, answerWith(502, {}, ""));
    await space.query("CREATE ()");
    relay.fail("Tickets/Issue", refuse(404, { code: "UNKNOWN_PATH" }));
    await refused(space.query("CREATE ()"), "UNKNOWN_PATH");
    relay.fail("Tickets/Issue", ...range(10).map(() => silence));
    await refused(space.with({ timeout: 300 }).query("CREATE ()"), "DEADLINE_EXCEEDED");
    relay.taken();
    assert.equal((await space.query("MATCH (n) RETURN n")).rows.length, 1);
    assert.deepEqual(relay.taken("Tickets/Issue"), []);
  });

  test("an error says whether any attempt may have been applied", async (t) => {
    const { relay, space, outside } = await behindRelay(t);
    relay.fail("Memories/Remember", loseAnswer, refuse(429, { code: "QUOTA_EXCEEDED" }));
    await refused(space.remember({ id: "refused later" }), "QUOTA_EXCEEDED", "unknown");
    relay.fail("Memories/Remember", loseAnswer);
    await refused(space.remember({ id: "stale" }, { expected_version: 99 }), "VERSION_MISMATCH");

    const controller = new AbortController();
    relay.fail("Memories/Remember", () => controller.abort());
    await refused(space.with({ signal: controller.signal }).remember({}), "CANCELLED", "unknown");
    const hasty = space.with({ timeout: 300 });
    for (const method of ["Memories/Remember", "Lookup/Count", "Memories/Export"])
      relay.fail(method, silence);
    await refused(hasty.remember({}), "DEADLINE_EXCEEDED", "unknown");
    await refused(hasty.count(), "DEADLINE_EXCEEDED");
    await refused(all(hasty.stream("Memories/Export", {})), "DEADLINE_EXCEEDED");

    relay.fail("Memories/Remember", async (_, forward) => {
      await once(await forward(), "data");
      relay.stop();
    });
    const brief = space.with({ timeout: 3000 });
    await refused(brief.remember({ id: "sent" }), "CONNECTION_REFUSED", "unknown");
    await refused(brief.remember({ id: "never sent" }), "CONNECTION_REFUSED");
    assert.deepEqual((await outside.call("Lookup/Missing", { ids: ["sent", "never sent"] })).missing, [
      "never sent",
    ]);
  });

  test("a silent node is left for the next, and a hint is followed", async (t) => {
    const { relay, outside } = await behindRelay(t);
    const space = (await connect([relay.endpoint, node.url], PATIENT)).space(outside.name);
    relay.fail(
      "Memories/Remember",
      refuse(409, { code: "MOVED", retryable: true, leader_hint: node.addresses.client }),
    );
    await space.remember({});
    assert.equal(relay.taken("Memories/Remember").length, 1);
    relay.fail("Memories/Remember", silence);
    await space.remember({});
    await space.remember({});
    assert.deepEqual([relay.taken("Memories/Remember").length, await outside.count()], [1, 3]);
  });

  test("a statement that takes too long is stopped by the node", async (t) => {
    const { outside } = await behindRelay(t);
    const endless = "UNWIND range(1, 100000) AS a UNWIND range(1, 100000) AS b RETURN sum(a % b)";
    await assert.rejects(outside.with({ timeout: 300 }).query(endless), {
      code: /QUERY_TIMEOUT|DEADLINE_EXCEEDED/,
    });
    const running = async () => (await outside.call("Activity/ListTransactions", {})).transactions.length;
    await eventually("the statement ends", async () => (await running()) === 0);
  });

  test("a result that is cut does not seem complete", async (t) => {
    const { relay, space } = await behindRelay(t);
    for (const end of [(reply) => reply.end(), (reply) => reply.destroy()]) {
      relay.fail("CypherStreams/StreamQuery", loseAnswer, cutAfter(1, end));
      const rows = space.queryStream("UNWIND range(1, 3000) AS i RETURN i, $pad", { pad: "x".repeat(1000) });
      assert.equal((await rows.next()).value.i, 1);
      await refused(all(rows), "CONNECTION");
    }
  });

  test("a watch resumes after a broken, a closed and a silent stream", async (t) => {
    const { relay, space, outside } = await behindRelay(t);
    const cuts = [(reply) => reply.destroy(), (reply) => reply.end(), silence].map((end) => cutAfter(2, end));
    relay.fail("History/Watch", cuts[0], answerWith(502, {}, ""), ...cuts.slice(1));
    const [watch, seen] = [await space.watch(), []];
    const ids = range(6).map((it) => `{a}${it}`);
    await outside.remember({ id: ids[0] });
    for await (const { id } of watch) {
      if (seen.push(id) === ids.length) break;
      await outside.remember({ id: ids[seen.length] });
    }
    assert.deepEqual(seen, ids);
    assert.equal(relay.taken("History/Watch").length, 5);
  });

  test("a watch reports a long outage, and goes on when it is over", async (t) => {
    const { relay, space, outside } = await behindRelay(t);
    const closeAtOnce = async (reply, forward) => {
      const [first] = await once(await forward(), "data");
      reply.writeHead(200, JSON_TYPE).end(String(first).split(/(?<=\n)/)[0], () => reply.destroy());
    };
    relay.fail("History/Watch", ...range(1000).map(() => closeAtOnce));
    const watch = await space.with({ timeout: 3000 }).watch();
    await outside.remember({ id: "meanwhile" });
    await assert.rejects(watch.nextBatch(), { retryable: true });
    assert.ok(relay.taken("History/Watch").length < 30, "it waits between attempts");
    relay.fail("History/Watch");
    for await (const { id } of watch) return assert.equal(id, "meanwhile");
  });

  test("add sends again what a node has not finished, but not for ever", async (t) => {
    const { relay, space } = await behindRelay(t);
    const answer = (...done) => {
      const documents = done.map((it) => ({ id: "first", done: it }));
      return answerWith(200, JSON_TYPE, JSON.stringify({ documents, chunks_written: 1, chunks_removed: 0 }));
    };
    relay.fail("Text/Add", answer(true, false), loseAnswer);
    assert.deepEqual(
      (await space.addMany(["one", { id: "b", text: "two" }])).map((it) => it.id),
      ["first", "b"],
    );
    assert.deepEqual(
      relay.taken("Text/Add").map((it) => it.documents.length),
      [2, 1, 1],
    );
    relay.fail("Text/Add", answer(false), answer(false), answer(false));
    await refused(space.add("three"), "NO_PROGRESS", "unknown");
  });

  test("a session sends the positions of its writes", async (t) => {
    const { relay, space } = await behindRelay(t);
    const { token } = await space.remember({ id: "a" });
    await space.with({ consistency: "session" }).get("a");
    await space.get("a");
    assert.deepEqual(
      relay.taken("Memories/Get").map((it) => it.token),
      [token, undefined],
    );
  });

  test("what is no node is reported as such", async (t) => {
    let answer;
    const { url } = await serve(t, (_, reply) => answer(reply));
    for (const [code, ...reply] of [
      ["PROTOCOL", 200, { "content-type": "text/html" }, "<html>"],
      ["PROTOCOL", 200, JSON_TYPE, "{}"],
      ["PROTOCOL", 200, JSON_TYPE, "[1]"],
      ["PROTOCOL", 307, { location: `${node.url}/engram.v1.Cluster/ListNodes` }],
      ["NOT_FOUND", 404, JSON_TYPE, '{"error": "no such page"}'],
      ["UNAUTHENTICATED", 401, {}],
    ]) {
      answer = answerWith(...reply);
      await assert.rejects(connect(url, PATIENT), { code, retryable: false });
    }
    await refused(connect(node.url.replace("http:", "https:"), PATIENT), "TLS_FAILED");
  });

  test("keys, and the rate limits of a key and of an embedder", async (t) => {
    const [tokens, config] = ["tokens", "engram.toml"].map((it) => join(scratch(), it));
    const token = engram("token", "create", "--token-file", tokens, "--name=root", "--role=admin");
    let opensAt;
    const provider = await serve(t, async (incoming, reply) => {
      const { input } = JSON.parse(Buffer.concat(await all(incoming)));
      if (String(input).includes("limited")) opensAt ??= Date.now() + 4000;
      if (Date.now() < opensAt) return answerWith(429, { "retry-after": "4" }, "{}")(reply);
      const data = input.map((it, index) => ({ index, embedding: [it.length, 1] }));
      answerWith(200, JSON_TYPE, JSON.stringify({ data }))(reply);
    });
    writeFileSync(config, `[embedders.mock]\nurl = "${provider.url}/v1"\nmodel = "mock"\n`);
    const guarded = await Node.start("--insecure", `--token-file=${tokens}`, `--config=${config}`);
    await refused(connect(guarded.url, PATIENT), "TOKEN_REQUIRED");
    await refused(connect(guarded.url, { ...PATIENT, token: "dummy" }), "TOKEN_UNKNOWN");
    const root = await connect(guarded.url, { ...PATIENT, token: `\ufeff${token}\r\n` });
    const space = await root.createSpace("notes", { embedder: "mock" });
    const { secret } = await root.call("Tenancy/CreateKey", {
      name: "k",
      role: "write",
      spaces: ["notes{ann}"],
      rate: 5,
    });

    let limited = 0;
    const counting = async (url, init) => {
      const response = await fetch(url, init);
      limited += response.status === 429;
      return response;
    };
    const tenant = (await connect(guarded.url, { ...PATIENT, token: secret, fetch: counting })).space(
      "notes",
    );
    await refused(tenant.scope("bob").count(), "SPACE_FORBIDDEN");
    await tenant.scope("ann").transact((tx) => Promise.all(range(12).map(() => tx.query("CREATE ()"))));
    await Promise.all(range(4).map(() => tenant.scope("ann").query("CREATE ()")));
    assert.equal(await space.count(), 16);
    assert.ok(limited > 0 && limited < 40, `${limited} calls were refused`);

    // The first copy takes the key's last call, so the rate limit would refuse the second as not applied.
    const slow = { name: "slow", role: "write", spaces: ["notes"], rate: 1 };
    const options = { ...PATIENT, tickets: true, fetch: repeating(new Set(["Cypher/Query"])) };
    const { secret: slowKey } = await root.call("Tenancy/CreateKey", slow);
    const page = (await connect(guarded.url, { ...options, token: slowKey })).space("notes");
    await new Promise((wake) => setTimeout(wake, 1000));
    await refused(page.query("CREATE ()"), "TICKET_REFUSED", "unknown");
    assert.equal(await space.count(), 17);

    // The pause is longer than the timeout.
    await space.with({ timeout: 3000 }).add("a limited text", { id: "late" });
    assert.equal((await space.search("text", { mode: "vector", limit: 1 })).hits[0].id, "late");
  });
});
