// The graph of a space, and a spread of activation over it.

import { call, stream } from "../api.js";
import { button, chosen, fill, form, h, selectField, textField } from "../dom.js";
import { count, duration, excerpt, integer, memories, shellWord } from "../format.js";
import { describe, explorer } from "../graph/explorer.js";
import { Graph } from "../graph/model.js";
import { href, navigate } from "../route.js";
import { emptyState, heading, load, notice } from "../widgets.js";

/** A space within these limits is drawn whole. */
const WHOLE_MEMORIES_MAX = 2000;
const WHOLE_EDGES_MAX = 20_000;
const SUGGESTIONS = 6;
const HOPS = ["1", "2", "3", "4", "6", "8"].map((it) => [it, it]);
const DIRECTIONS = [["out", "Forwards"], ["in", "Backwards"], ["both", "Both ways"]];
const LIMITS = [100, 500, 2000].map((it) => [String(it), integer(it)]);

/** @param {Context} context */
export function graphView({ space, settings, params, signal }) {
  const seed = params.get("seed") ?? "";
  const options = {
    hops: chosen(params.get("hops"), HOPS, "3"),
    direction: chosen(params.get("direction"), DIRECTIONS, "both"),
    limit: chosen(params.get("limit"), LIMITS, "500"),
  };
  const summary = h("div", { class: "stack tight summary", role: "status" });
  const body = h("div", { class: "explorer" });

  const build = async () => {
    const whole = await wholeSpace(space, signal);
    const graph = whole ?? new Graph();
    if (seed) {
      const result = await spread(space, seed, options, signal);
      if (result.missing_seeds.length > 0) {
        const search = h("a", { href: href("search", { space, q: seed }) }, "search for it in words");
        return emptyState("No memory has this id", ["A spread starts at the exact id of a memory. You can ", search, "."]);
      }
      const known = graph.vertices.length;
      graph.activate(result);
      await describe(graph, graph.vertices.slice(known), space, signal);
      fill(summary, account(result, Boolean(whole)));
    } else if (!whole) {
      return suggestions(space, signal);
    } else if (graph.vertices.length === 0) {
      return emptyState("This space is empty", "Store a first memory:", `engram remember ${shellWord(space)} "tea at four"`);
    }
    return explorer(graph, space, signal, (seed) => navigate("graph", { space, seed, ...options }));
  };

  if (seed && settings?.refractory_millis) {
    const text = `The memories that a spread reaches pass nothing on for ${duration(settings.refractory_millis)}, also in the spreads of other clients.`;
    const state = emptyState("This space has a refractory period", text);
    state.append(button("Spread anyway", () => load(body, signal, build)));
    fill(body, state);
  } else {
    load(body, signal, build);
  }
  return [
    heading("Graph", "Explore associations, and watch activation spread along them."),
    form(
      { class: "toolbar" },
      (values) => navigate("graph", { space, ...values }),
      textField("Start at", "seed", seed, { class: "code", placeholder: "The id of a memory" }),
      selectField("Hops", "hops", options.hops, HOPS),
      selectField("Direction", "direction", options.direction, DIRECTIONS),
      selectField("Memories", "limit", options.limit, LIMITS),
      h("button", { id: "submit", class: "primary" }, "Spread"),
    ),
    summary,
    body,
  ];
}

/**
 * All memories and associations of a space, unless there are too many.
 * @param {string} space
 * @param {AbortSignal} signal
 */
async function wholeSpace(space, signal) {
  if ((await call("Lookup/Count", { space }, signal)).count > WHOLE_MEMORIES_MAX) return undefined;
  const graph = new Graph();
  /** @type {Edge[]} */
  let edges = [];
  for await (const batch of stream("Memories/Export", { space, memories: true, edges: true }, signal)) {
    for (const memory of batch.memories) graph.describe(memory);
    edges = edges.concat(batch.edges);
    // The count leaves out the names that `add` stores.
    if (graph.vertices.length > WHOLE_MEMORIES_MAX || edges.length > WHOLE_EDGES_MAX) return undefined;
  }
  for (const edge of edges) {
    const [source, target] = [graph.byId.get(edge.from), graph.byId.get(edge.to)];
    if (source && target) graph.link(source, target, edge.relation);
  }
  return graph;
}

/**
 * @param {string} space
 * @param {string} id
 * @param {{hops: string, direction: string, limit: string}} options
 * @param {AbortSignal} signal
 */
async function spread(space, id, { hops, direction, limit }, signal) {
  const request = { space, seeds: [{ id }], hops: Number(hops), direction, limit: Number(limit), explain: true };
  for await (const { result } of stream("Memories/Spread", request, signal)) if (result) return result;
  throw new Error("the spread ended without a result");
}

/**
 * @param {SpreadResult} result
 * @param {boolean} isWhole
 */
function account({ activated, activated_total, edges_followed, accounting, refractory }, isWhole) {
  const excluded = accounting?.excluded_partitions.length ?? 0;
  return [
    h(
      "p",
      { class: "muted" },
      `Activation reached ${memories(activated_total)} in ${count(edges_followed, "step")} along associations. `,
      activated.length < activated_total && `The ${integer(activated.length)} most activated are coloured. `,
      isWhole ? "Coloured lines are the strongest paths." : "Only the strongest path to each is drawn.",
    ),
    excluded > 0 && notice(`The result is incomplete: ${count(excluded, "partition")} did not answer.`),
    refractory > 0 && notice(`${memories(refractory)} passed nothing on because of the refractory period.`),
  ];
}

/**
 * @param {string} space
 * @param {AbortSignal} signal
 */
async function suggestions(space, signal) {
  const page = await call("Lookup/List", { space, limit: SUGGESTIONS }, signal);
  const search = h("a", { href: href("search", { space }) }, "search");
  const state = emptyState("Choose where to start", ["This space is too large to draw whole. Enter an id, ", search, " for a memory, or try one of these."]);
  state.append(h("ul", { class: "rows suggestions" }, page.memories.map(({ id, content }) =>
    h("li", { class: "line" }, h("a", { class: "stored", href: href("graph", { space, seed: id }) }, excerpt(content, 70) || id)))));
  return state;
}
