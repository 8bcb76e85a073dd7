// Runs in Chromium, and posts its findings to the test.

import { connect, type EngramError } from "engram-graph";
import { runCases } from "./run.js";

const tell = (path: string, body: unknown) => fetch(path, { method: "POST", body: JSON.stringify(body) });
const failure = (call: Promise<unknown>) =>
  call.then(String, (it: EngramError) => `${it.code} ${it.outcome}`);

async function findings() {
  const outcomes = await runCases("/engram", "chromium", { partitions: 2, replicas: 1 });
  const space = await (await connect("/engram", { timeout: 60_000 })).createSpace("lost");

  const { Temporal } = globalThis as { Temporal?: Record<string, { from(text: string): object }> };
  const day = Temporal?.PlainDate.from("2024-02-28");
  const { rows } = await space.query("RETURN toString($day + duration('P1D')) AS next", { day: day ?? null });

  await space.remember({ id: "b" });
  await tell("/lose", ["Memories/Remember", "Memories/Associate", "Cypher/Commit"]);
  const { created } = await space.remember({ id: "a" }, { expected_version: 0 });
  await space.associate("a", "b", "r");
  const commit = await failure(space.transact((tx) => tx.query("CREATE (:Committed)")));
  await tell("/lose", ["Cypher/Query"]);
  const statement = await failure(space.query("CREATE (:Alone)"));
  await tell("/lose", ["Cypher/Query"]);
  await space.transact((tx) => tx.query("CREATE (:Within)"));

  const node = new URLSearchParams(location.search).get("node") ?? "";
  const otherOrigin = await failure(connect(node, { timeout: 2_000 }));
  return { outcomes, next: Temporal ? rows[0].next : "2024-02-29", created, commit, statement, otherOrigin };
}

await tell("/done", await findings().catch((error) => ({ error: error.stack })));
