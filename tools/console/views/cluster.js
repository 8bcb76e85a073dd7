// Nodes, partitions, lag and moves, read again every two seconds.

import { ApiError, call } from "../api.js";
import { button, fill, h } from "../dom.js";
import { bytes, count, enumName, integer, json, sentence } from "../format.js";
import { badge, bar, emptyState, errorState, heading, notice, section, table, tiles } from "../widgets.js";

const REFRESH_MILLIS = 2000;
const PARTITIONS_SHOWN = 200;

/** @param {Context} context */
export function clusterView({ signal }) {
  let isPaused = false;
  const pause = button("Pause", () => {
    isPaused = !isPaused;
    pause.textContent = isPaused ? "Resume" : "Pause";
  });
  const body = h("div", { class: "stack loose" }, h("p", { class: "loading" }, "Loading…"));
  const readAt = h("span", { class: "figure" });
  let shown = "";

  /**
   * Leaves the page alone if nothing has changed, so that a text selection survives.
   * @param {string} state
   * @param {() => Child} build
   */
  const show = (state, build) => {
    if (state !== shown) fill(body, build());
    shown = state;
  };
  const refresh = async () => {
    try {
      if (!isPaused && !document.hidden) {
        const cluster = await read(signal);
        show(json(cluster), () => overview(cluster));
        readAt.textContent = `Last read at ${new Date().toLocaleTimeString()}`;
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error instanceof ApiError && error.status === 403) {
        pause.remove();
        const text = "It can still use its spaces in the other views. To see nodes and partitions, sign in with another key.";
        return fill(body, emptyState("This key may not see the cluster", text), h("p", { class: "muted centre" }, error.message));
      }
      show(String(error), () => errorState(error));
    }
    setTimeout(() => signal.aborted || refresh(), REFRESH_MILLIS);
  };
  refresh();
  const actions = h("div", { class: "row wide-gaps" }, readAt, pause);
  return [heading("Cluster", `Nodes, partitions and moves, read every ${REFRESH_MILLIS / 1000} seconds.`, actions), body];
}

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
    section("Moves", moves.length > 0 ? moveTable(moves) : h("p", { class: "card padded muted" }, "No replica is moving.")),
    section(
      "Partitions",
      rated.length > 0 ? partitionTable(rated.slice(0, PARTITIONS_SHOWN)) : h("p", { class: "card padded muted" }, "None yet."),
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
