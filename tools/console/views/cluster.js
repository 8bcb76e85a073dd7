// The views of the whole cluster, read again every two seconds: its nodes, partitions and moves, and its running work.

import { ApiError, call } from "../api.js";
import { button, fill, h } from "../dom.js";
import { bytes, count, decimal, enumName, excerpt, integer, json, sentence } from "../format.js";
import { badge, bar, emptyState, errorState, heading, notice, section, table, tiles } from "../widgets.js";
import { UNTIL_ANSWERED, announce, confirmed, reportFailure } from "../writing.js";

const REFRESH_MILLIS = 2000;
const PARTITIONS_SHOWN = 200;
const TRANSACTIONS_SHOWN = 200;
const SHAPES_SHOWN = 50;

/** @param {Context} context */
export function clusterView({ signal }) {
  const { actions, body } = live(signal, read, overview, "the cluster");
  return [heading("Cluster", `Nodes, partitions and moves, read every ${REFRESH_MILLIS / 1000} seconds.`, actions), body];
}

/** @param {Context} context */
export function workView({ signal }) {
  const { actions, body } = live(signal, readWork, (work) => workTables(work, signal), "running work");
  const text = `Transactions, jobs and statements in all spaces, read every ${REFRESH_MILLIS / 1000} seconds.`;
  return [heading("Work", `${text} Only an admin sees the statements of other callers.`, actions), body];
}

/**
 * A body that shows the latest reading, and the controls that pause it.
 * @template T
 * @param {AbortSignal} signal
 * @param {(signal: AbortSignal) => Promise<T>} readState
 * @param {(state: T) => Child} present
 * @param {string} subject Named to a key that is refused.
 */
function live(signal, readState, present, subject) {
  let isPaused = false;
  const pause = button("Pause", () => {
    isPaused = !isPaused;
    pause.textContent = isPaused ? "Resume" : "Pause";
  });
  const body = h("div", { class: "stack loose" }, h("p", { class: "loading" }, "Loading…"));
  const readAt = h("span", { class: "figure" });
  let shown = "";

  /**
   * Leaves the page alone if nothing has changed, so that a text selection survives. A control with an id keeps the focus.
   * @param {string} state
   * @param {() => Child} build
   */
  const show = (state, build) => {
    if (state === shown) return;
    const focused = body.contains(document.activeElement) && document.activeElement?.id;
    fill(body, build());
    if (focused) document.getElementById(focused)?.focus({ preventScroll: true });
    shown = state;
  };
  const refresh = async () => {
    try {
      if (!isPaused && !document.hidden) {
        const state = await readState(signal);
        show(json(state), () => present(state));
        readAt.textContent = `Last read at ${new Date().toLocaleTimeString()}`;
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof ApiError && error.status === 403) {
        pause.remove();
        const text = "It can still use its spaces in the other views. To see this one, sign in with another key.";
        return fill(body, emptyState(`This key may not see ${subject}`, text), h("p", { class: "muted centre" }, error.message));
      }
      show(String(error), () => errorState(error));
    }
    setTimeout(() => signal.aborted || refresh(), REFRESH_MILLIS);
  };
  refresh();
  return { actions: h("div", { class: "row wide-gaps" }, readAt, pause), body };
}

/** @param {string} text Stands in for a table without rows. */
const noRows = (text) => h("p", { class: "card padded muted" }, text);

/** @param {AbortSignal} signal */
async function read(signal) {
  const [status, { nodes }, { partitions }, { moves }] = await Promise.all([
    call("Cluster/Status", {}, signal),
    call("Cluster/ListNodes", {}, signal),
    call("Cluster/ListPartitions", {}, signal),
    call("Cluster/ListMoves", {}, signal),
  ]);
  return { status, nodes, partitions, moves };
}

/** @param {Awaited<ReturnType<typeof read>>} cluster */
function overview({ status, nodes, partitions, moves }) {
  const rated = partitions.map(rate).sort((a, b) => b.trouble - a.trouble);
  const findings = status.verification_events.filter((it) => it.kind !== "KIND_REBUILT");
  const isDegraded =
    !status.control_leader || status.nodes_alive < status.nodes || findings.length > 0 || rated.some((it) => it.trouble > 0);
  const health = status.partitions_without_primary > 0
    ? badge(`${count(status.partitions_without_primary, "partition")} without a primary`, "bad")
    : badge(isDegraded ? "Degraded" : "Healthy", isDegraded ? "warn" : "good");
  return [
    tiles([
      ["State", health],
      ["Nodes alive", `${status.nodes_alive} of ${status.nodes}`],
      ["Spaces and branches", integer(status.spaces)],
      ["Partitions", integer(status.partitions)],
      ["Greatest lag", count(rated.reduce((most, it) => Math.max(most, it.lag), 0), "entry", "entries")],
    ]),
    findings.map((it) => notice(`Verification of partition ${it.partition} of ${it.space} on node ${it.node}: ${it.reason}`)),
    section("Nodes", nodeTable(nodes, status)),
    section("Moves", moves.length > 0 ? moveTable(moves) : noRows("No replica is moving.")),
    section(
      "Partitions",
      rated.length > 0 ? partitionTable(rated.slice(0, PARTITIONS_SHOWN)) : noRows("None yet."),
      rated.length > PARTITIONS_SHOWN && notice(`These are ${PARTITIONS_SHOWN} of ${integer(rated.length)}, those in trouble first.`),
    ),
  ];
}

/**
 * @param {ClusterNode[]} nodes
 * @param {ClusterStatus} status
 */
function nodeTable(nodes, status) {
  const headings = ["Node", "State", "Address", "Zone", "Control plane", "Version", "#Replicas", "#Primaries"];
  return table(headings, nodes.map((node) => {
    const [liveness, state] = [enumName(node.liveness, "LIVENESS_"), enumName(node.state, "NODE_STATE_")];
    const tone = liveness === "alive" ? "good" : liveness === "dead" ? "bad" : "warn";
    return [
      h("strong", {}, String(node.id)),
      h("span", { class: "row" }, badge(liveness, tone), state !== "active" && badge(state, "warn")),
      h("span", { class: "id" }, node.client_address),
      node.zone || "–",
      node.id === status.control_leader ? "Leader" : node.votes ? "Voter" : "–",
      node.version,
      integer(node.replicas),
      integer(node.primaries),
    ];
  }));
}

/**
 * Lag is the number of log entries by which a replica is behind the most advanced one that answered.
 * @param {Partition} partition
 */
function rate(partition) {
  const serving = partition.replicas.filter((it) => it.reachable && !it.stopped).sort((a, b) => b.sequence - a.sequence);
  /** @type {Replica | undefined} */
  const newest = serving[0];
  const lag = serving.length > 0 ? serving[0].sequence - serving[serving.length - 1].sequence : 0;
  return { partition, newest, lag, trouble: partition.replicas.length - serving.length + (partition.primary ? 0 : 100) };
}

/** @param {ReturnType<typeof rate>[]} rated */
function partitionTable(rated) {
  const headings = ["Space", "Partition", "Replicas", "#Lag", "#Sequence", "#Memories", "#Associations", "#Size"];
  return table(headings, rated.map(({ partition, newest, lag }) => {
    const replicas = partition.replicas.map(({ node, reachable, stopped, sequence }) => {
      if (stopped || !reachable) return badge(`node ${node} · ${stopped || "unreachable"}`, "bad");
      if (node === partition.primary) return badge(`node ${node} · primary`, "accent");
      const behind = (newest?.sequence ?? 0) - sequence;
      return behind > 0 ? badge(`node ${node} · ${integer(behind)} behind`, "warn") : badge(`node ${node}`);
    });
    return [
      h("span", { class: "id" }, partition.space),
      String(partition.id),
      h("span", { class: "row" }, replicas, !partition.primary && badge("no primary", "bad")),
      ...(newest ? [lag, newest.sequence, newest.memories, newest.edges].map(integer) : ["–", "–", "–", "–"]),
      newest ? bytes(newest.bytes) : "–",
    ];
  }));
}

/** @param {Move[]} moves */
function moveTable(moves) {
  /** @param {Wide[]} ids */
  const nodes = (ids) => ids.map((id) => `node ${id}`).join(", ") || "–";
  return table(["Partitions", "From", "To", "Cause", "Phase", "Copied", "#Entries left"], moves.map((move) => [
    move.partitions.map((it) => `${it.partition} of ${it.space}`).join(", "),
    nodes(move.from),
    nodes(move.to),
    sentence(enumName(move.cause, "CAUSE_")),
    badge(move.cancelled ? "cancelling" : enumName(move.phase, "PHASE_"), move.phase === "PHASE_UNREACHABLE" ? "bad" : "accent"),
    h("span", { class: "row" }, bar(move.bytes_sent / move.bytes), `${bytes(move.bytes_sent)} of about ${bytes(move.bytes)}`),
    integer(move.entries_left),
  ]));
}

/** @param {AbortSignal} signal */
async function readWork(signal) {
  const [running, { jobs }, costs] = await Promise.all([
    call("Activity/ListTransactions", {}, signal),
    call("Activity/ListJobs", {}, signal),
    call("Activity/ListStatementStatistics", { limit: SHAPES_SHOWN }, signal),
  ]);
  const transactions = running.transactions.slice(0, TRANSACTIONS_SHOWN);
  const total = running.transactions.length + running.omitted;
  const silentNodes = [...new Set([...running.silent_nodes, ...costs.silent_nodes])];
  return { transactions, total, jobs, statements: costs.statements, silentNodes };
}

/**
 * @param {Awaited<ReturnType<typeof readWork>>} work
 * @param {AbortSignal} signal
 */
function workTables({ transactions, total, jobs, statements, silentNodes }, signal) {
  return [
    silentNodes.map((node) => notice(`Node ${node} did not answer, so its transactions and statements are missing.`)),
    section(
      "Transactions",
      transactions.length > 0 ? transactionTable(transactions, signal) : noRows("No transaction is open."),
      total > transactions.length && notice(`These are the oldest ${transactions.length} of ${integer(total)}.`),
    ),
    section("Background jobs", jobs.length > 0 ? jobTable(jobs) : noRows("No job is running.")),
    section(
      "Costliest statements",
      statements.length > 0 ? statementTable(statements) : noRows("No statement has ended since the nodes started."),
    ),
  ];
}

/** @param {string} text */
const storedId = (text) => h("span", { class: "id stored" }, text);

/** @param {number} value Nodes report whole MiB. */
const memoryHeld = (value) => (value > 0 ? bytes(value) : "< 1 MiB");

/** @param {number} millis */
function timeSpent(millis) {
  if (millis < 1000) return `${decimal(millis)} ms`;
  if (millis < 60_000) return `${decimal(millis / 1000)} s`;
  return millis < 3_600_000 ? `${decimal(millis / 60_000)} min` : `${decimal(millis / 3_600_000)} h`;
}

/**
 * @param {RunningTransaction[]} transactions
 * @param {AbortSignal} signal
 */
function transactionTable(transactions, signal) {
  const headings = ["Transaction", "Caller", "Space", "Statement", "Status", "#Age", "#Memory", "Action"];
  return table(headings, transactions.map((it) => [
    h("span", { class: "id" }, it.id),
    [storedId(it.caller), it.address && h("p", { class: "id muted" }, it.address)],
    storedId(it.space),
    it.statement ? storedId(it.statement) : "–",
    badge(it.status, ["running", "committing"].includes(it.status) ? "accent" : it.status === "idle" ? "" : "warn"),
    timeSpent(it.elapsed_millis),
    memoryHeld(it.memory_bytes),
    button("Terminate", () => terminate(it, signal), { id: `terminate-${it.id}`, class: "danger", "aria-label": `Terminate ${it.id}` }),
  ]));
}

/**
 * @param {RunningTransaction} transaction
 * @param {AbortSignal} signal
 */
async function terminate({ id, caller, space, statement }, signal) {
  const body = [
    h("p", {}, storedId(caller), " runs it in ", storedId(space), ". It is rolled back, but batches that it has committed stay."),
    statement && h("pre", { class: "stored" }, h("code", {}, excerpt(statement, 500))),
  ];
  if (!(await confirmed({ title: `Terminate ${id}?`, body, action: "Terminate" }, signal))) return;
  try {
    const { terminations } = await call("Activity/TerminateTransactions", { ids: [id] }, UNTIL_ANSWERED);
    const outcome = enumName(terminations[0].outcome, "TERMINATION_OUTCOME_");
    if (outcome === "terminated") announce(`Terminated ${id}.`);
    else if (outcome === "committing") announce(`The commit of ${id} was under way, and may succeed.`);
    else if (outcome === "not found") announce(`Nothing to terminate: ${id} has ended.`);
    else reportFailure(new Error(`the node of ${id} did not answer, so it may still run`));
  } catch (error) {
    reportFailure(error);
  }
}

/** @param {BackgroundJob[]} jobs */
function jobTable(jobs) {
  /** @param {BackgroundJob} job */
  const progress = ({ done, total, unit }) =>
    unit === "bytes" ? `${bytes(done)} of about ${bytes(total)}` : `${integer(done)} of ${integer(total)} ${unit}`;
  return table(["Job", "Space", "Progress", "Detail"], jobs.map((job) => [
    badge(job.kind, "accent"),
    storedId(job.space),
    job.total > 0 ? h("span", { class: "row" }, bar(job.done / job.total), progress(job)) : "–",
    h("span", { class: "stored" }, sentence(job.detail) || "–"),
  ]));
}

/** @param {StatementStatistics[]} statements */
function statementTable(statements) {
  const headings = ["Shape", "Caller", "Space", "#Calls", "#Failed", "#Total time", "#Mean", "#Longest", "#Most memory"];
  return table(headings, statements.map((it) => [
    ...[it.shape, it.caller, it.space].map(storedId),
    ...[it.calls, it.failures].map(integer),
    ...[it.total_micros, it.total_micros / Math.max(it.calls, 1), it.max_micros].map((micros) => timeSpent(micros / 1000)),
    memoryHeld(it.max_memory_bytes),
  ]));
}
