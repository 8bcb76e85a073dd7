// The cases in Chromium. The page's server passes calls on to a node, which serves no other origin.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { connect } from "engram-graph";
import { all } from "./cases/check.js";
import { CASES } from "./cases/run.js";
import { loseAnswer, Node, PATIENT, report, scratch, start, startRelay } from "./nodes.mjs";

const FLAGS = [
  "--headless=new",
  "--disable-gpu",
  "--disable-dev-shm-usage",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-domain-reliability",
  "--disable-breakpad",
  "--disable-sync",
  "--no-pings",
  "--no-first-run",
  "--no-proxy-server",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
  // Chromium's sandbox does not start as root.
  ...(process.getuid() === 0 ? ["--no-sandbox"] : []),
];
const PAGE = `<!doctype html>
<script type="importmap">{"imports": {"engram-graph": "/node_modules/engram-graph/dist/index.js"}}</script>
<script>addEventListener("error", (it) => fetch("/done", {method: "POST", body: JSON.stringify({error: it.message ?? "a script was not loaded"})}), true)</script>
<script type="module" src="/cases/page.js"></script>`;

test("in Chromium", { timeout: 240_000 }, async (t) => {
  const node = await Node.start();
  const relay = await startRelay(t, node, async (incoming, reply) => {
    const { pathname } = new URL(incoming.url, relay.url);
    const body = async () => JSON.parse(Buffer.concat(await all(incoming)));
    if (pathname === "/done") relay.emit("done", await body());
    if (pathname === "/lose") for (const method of await body()) relay.fail(method, loseAnswer);
    const isScript = pathname.endsWith(".js");
    reply.writeHead(200, { "content-type": isScript ? "text/javascript" : "text/html" });
    reply.end(isScript ? readFileSync(`.${pathname}`) : PAGE);
  });
  const profile = scratch();
  const log = `${profile}/log`;
  const browser = start(
    "chromium",
    [...FLAGS, `--user-data-dir=${profile}`, `${relay.url}/?node=${node.url}`],
    log,
  );
  const exited = once(browser, "exit");
  const crashed = exited.then(() => [{ error: `Chromium has ended: ${readFileSync(log, "utf8")}` }]);
  const [found] = await Promise.race([once(relay, "done"), crashed]);
  browser.ref();
  browser.kill();
  await exited;
  assert.equal(found.error, undefined);
  await report(t, found.outcomes, CASES);

  await t.test("a standard Temporal value is a parameter", () => assert.equal(found.next, "2024-02-29"));
  await t.test("a page cannot call a node of another origin", () => {
    assert.equal(found.otherOrigin, "CONNECTION not_applied");
  });
  await t.test("a request that the browser repeats by itself applies once", async () => {
    const space = (await connect(node.url, PATIENT)).space("lost");
    assert.equal(found.created, true);
    assert.equal((await space.call("Memories/Neighbors", { id: "a" })).edges[0].evidence, 1);
    for (const label of ["Committed", "Alone", "Within"])
      assert.equal(await space.count(`label = "${label}"`), 1, label);
    // Chromium repeats a request only on a connection that it has used before.
    for (const failure of [found.commit, found.statement])
      assert.match(failure, /^(TICKET_REFUSED|CONNECTION) unknown$/);
  });
});
