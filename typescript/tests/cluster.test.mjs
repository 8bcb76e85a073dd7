// Three nodes, of which one dies.

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "engram-graph";
import { eventually, range, refused } from "./cases/check.js";
import { CASES, runCases } from "./cases/run.js";
import { PATIENT, repeating, report, startCluster } from "./nodes.mjs";

const nodes = await startCluster();

test("the cases on three partitions", async (t) => {
  // With one replica, most calls must be forwarded, and the nodes have little to do.
  await report(t, await runCases(nodes[1].url, "cluster", { partitions: 3, replicas: 1 }), CASES);
});

test("a session reads its own writes at any replica", async () => {
  let turn = 0;
  const rotating = (url, init) => fetch(url.replace(nodes[0].url, nodes[turn++ % 3].url), init);
  const db = await connect(nodes[0].url, { ...PATIENT, discover: false, fetch: rotating });
  await CASES.a_session_reads_its_own_writes({ db, name: "session", layout: { partitions: 1, replicas: 3 } });
});

test("behind a load balancer, a ticket admits one copy of a statement", async () => {
  const options = { ...PATIENT, discover: false, tickets: true };
  const direct = await (await connect(nodes[0].url, PATIENT)).createSpace("balanced", { replicas: 3 });
  const at = (index) => (url) => url.replace(nodes[0].url, nodes[index].url);
  const elsewhere = (url, init) => fetch(url.endsWith("Cypher/Query") ? at(1)(url) : url, init);
  await (await connect(nodes[0].url, { ...options, fetch: elsewhere })).space("balanced").query("CREATE ()");
  const twice = repeating(new Set(["Cypher/Query"]), at(2));
  const space = (await connect(nodes[0].url, { ...options, fetch: twice })).space("balanced");
  await refused(space.query("CREATE ()"), "TICKET_REFUSED", "unknown");
  assert.equal(await direct.count(), 2);
});

test("writers, a transaction and a watch lose and double nothing when their node dies", async () => {
  // The client is told of one node, and has to find the others.
  const db = await connect(nodes[0].url, PATIENT);
  const space = await db.createSpace("faults", { partitions: 3, replicas: 3 });
  for (const id of ["from", "to"]) await space.remember({ id });
  const watch = await space.watch({ filter: 'label = "written"' });
  const [seen, counts] = [[], [0, 0, 0]];
  let isStopped = false;
  const watcher = (async () => {
    for await (const change of watch) seen.push(change.id);
  })();
  const writers = counts.map(async (_, writer) => {
    for (; !isStopped; counts[writer]++) {
      // Each of these fails, or counts twice, if a retry applies again.
      await space.remember(
        { id: `${writer}-${counts[writer]}`, labels: ["written"] },
        { expected_version: 0 },
      );
      await space.call("Memories/Strengthen", { edge: { from: "from", to: "to", relation: "r" } });
    }
  });
  const progress = () => {
    const goals = counts.map((it) => it + 5);
    const reached = eventually("all write", () => counts.every((it, writer) => it >= goals[writer]));
    return Promise.race([reached, watcher, ...writers]);
  };
  try {
    await progress();
    let runs = 0;
    await space.transact(async (tx) => {
      await tx.query("CREATE (:Half)");
      if (++runs === 1) await nodes[0].kill();
      await tx.query("CREATE (:Half)");
    });
    assert.ok(runs > 1);
    await progress();
    isStopped = true;
    await Promise.all(writers);
    const written = counts.flatMap((count, writer) => range(count).map((it) => `${writer}-${it}`));
    await eventually("the watch has all changes", () => seen.length >= written.length);
    assert.deepEqual(seen.sort(), written.sort());
    assert.equal((await space.call("Memories/Neighbors", { id: "from" })).edges[0].evidence, written.length);
    assert.equal(await space.count('label = "Half"'), 2);
  } finally {
    isStopped = true;
    watch.close();
  }
  const late = await connect(
    nodes.map((it) => it.url),
    PATIENT,
  );
  assert.equal(await late.space("faults").count('label = "Half"'), 2);
});
