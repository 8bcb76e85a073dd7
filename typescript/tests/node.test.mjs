// The cases and the guide on one node.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { promisify } from "node:util";
import * as conformance from "./cases/conformance.js";
import { CASES, runCases } from "./cases/run.js";
import { Node, ROOT, report } from "./nodes.mjs";

const node = await Node.start();

test("the cases on one partition", async (t) => {
  await report(t, await runCases(node.url, "node", { partitions: 1, replicas: 1 }), CASES);
});

test("every conformance case of the other clients is here", () => {
  const source = readFileSync(`${ROOT}/engram-node/tests/it/conformance/mod.rs`, "utf8");
  const lists = [...source.matchAll(/run_cases!\(\s*door,([^)]*)\)/g)].map((it) => it[1]).join();
  const names = [...lists.matchAll(/::(\w+)/g)].map((it) => it[1]);
  assert.deepEqual(
    Object.keys(conformance),
    names.sort(),
    "port the case to typescript/tests/cases/conformance.ts",
  );
});

test("the examples of the guide print what it shows", async () => {
  const env = { ...process.env, ENGRAM_ENDPOINT: node.url };
  const { stdout } = await promisify(execFile)(process.execPath, ["guide/examples.js"], { env });
  assert.equal(stdout, readFileSync("guide/output.txt", "utf8"));
});
