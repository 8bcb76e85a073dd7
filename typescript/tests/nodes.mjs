// Real nodes on loopback, and a proxy that fails on demand.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { createServer, request } from "node:http";
import { join } from "node:path";
import { connect } from "engram-graph";
import { eventually } from "./cases/check.js";

export const BINARY = process.env.ENGRAM_BINARY;
/** The checkout. */
export const ROOT = process.env.ENGRAM_ROOT;
export const PATIENT = { timeout: 60_000 };

const children = new Set();
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

/** Starts a process that ends with this one, and does not keep it alive. */
export function start(command, args, log) {
  const child = spawn(command, args, { stdio: ["ignore", "ignore", openSync(log, "a")] });
  children.add(child);
  child.unref();
  return child;
}

export const scratch = () => mkdtempSync(join(process.cwd(), "scratch-"));
export const engram = (...words) => execFileSync(BINARY, words, { encoding: "utf8" }).trim();

export class Node {
  directory = join(scratch(), "data");

  static async start(...options) {
    const node = new Node();
    const ports = ["listen", "peer-listen", "http-listen"].map((flag) => `--${flag}=127.0.0.1:0`);
    const [addresses, log] = [join(node.directory, "addresses.json"), `${node.directory}.log`];
    node.process = start(BINARY, ["start", `--data-dir=${node.directory}`, ...ports, ...options], log);
    await eventually("the node starts", () => {
      assert.equal(node.process.exitCode, null, readFileSync(log, "utf8"));
      return existsSync(addresses);
    });
    node.addresses = JSON.parse(readFileSync(addresses, "utf8"));
    node.url = `http://${node.addresses.client}`;
    return node;
  }

  async kill() {
    if (!this.process.kill("SIGKILL")) return;
    this.process.ref();
    await once(this.process, "exit");
    rmSync(this.directory, { recursive: true });
  }
}

/** Returns three nodes that vote and see each other. */
export async function startCluster() {
  const first = await Node.start();
  const join = () => Node.start(`--join=${first.addresses.peer}`);
  const nodes = [first, await join(), await join()];
  for (const node of nodes) {
    const db = await connect(node.url, PATIENT);
    await eventually("the cluster is formed", async () => {
      const listed = (await db.call("Cluster/ListNodes", {})).nodes;
      return listed.filter((it) => it.votes && it.liveness.endsWith("ALIVE")).length === nodes.length;
    });
  }
  return nodes;
}

/** Starts an HTTP server that ends with the test, and returns it with its `url`. */
export async function serve(test, handler) {
  const server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  const stop = () => {
    server.close();
    server.closeAllConnections();
  };
  test.after(stop);
  return Object.assign(server, { url: `http://127.0.0.1:${server.address().port}`, stop });
}

/** A fault that lets the node work, and cuts the connection in place of its answer. */
export const loseAnswer = async (reply, forward) => {
  await once(await forward(), "data");
  reply.destroy();
};

/** A `fetch` that acts as a browser after a broken connection: it sends the next call of each method in the set twice. */
export const repeating =
  (methods, secondUrl = (url) => url) =>
  async (url, init) => {
    if (!methods.delete(url.split("/engram.v1.")[1])) return fetch(url, init);
    await (await fetch(url, init)).text();
    return fetch(await secondUrl(url), init);
  };

/**
 * Passes calls below /engram to a node, and records them in `calls`. `fail(method, ...faults)` gives the next calls of
 * a method to the faults, which get the reply and a function that asks the node. Other paths go to `otherwise`.
 */
export async function startRelay(test, node, otherwise) {
  const [faults, calls] = [new Map(), []];
  const relay = await serve(test, async (incoming, reply) => {
    const [, method] = incoming.url.split("/engram/engram.v1.");
    if (!method) return otherwise(incoming, reply);
    const chunks = [];
    for await (const chunk of incoming) chunks.push(chunk);
    const body = Buffer.concat(chunks);
    calls.push({ method, body: String(body), headers: incoming.headers });
    const forward = () =>
      new Promise((resolve, reject) => {
        const outgoing = request(`${node.url}/engram.v1.${method}`, {
          method: "POST",
          headers: incoming.headers,
        });
        reply.on("close", () => outgoing.res?.complete || outgoing.destroy());
        outgoing
          .on("error", reject)
          .on("response", (answer) => resolve(answer.on("error", () => reply.destroy())));
        outgoing.end(body);
      });
    const pass = async () => {
      const answer = await forward();
      answer.pipe(reply.writeHead(answer.statusCode, answer.headers));
    };
    await Promise.resolve((faults.get(method)?.shift() ?? pass)(reply, forward)).catch(() => reply.destroy());
  });
  return Object.assign(relay, {
    endpoint: `${relay.url}/engram`,
    fail: (method, ...more) => faults.set(method, more),
    /** Returns the bodies of a method's calls since the last time. */
    taken: (method) => calls.splice(0).flatMap((it) => (it.method === method ? JSON.parse(it.body) : [])),
  });
}

/** Makes a subtest of each outcome of `runCases`. */
export async function report(test, outcomes, cases) {
  for (const name of Object.keys(cases))
    await test.test(name, () => assert.ok(outcomes[name] === "", outcomes[name]));
}
