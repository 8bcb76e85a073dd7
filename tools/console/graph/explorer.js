// A graph on screen: the canvas, the list of the same memories, the selected one, and the replay of a spread.

import { call } from "../api.js";
import { button, fill, h } from "../dom.js";
import { count, decimal, integer, memories } from "../format.js";
import { memoryLink, pathOf, readMemory, record } from "../memory.js";
import { Listbox, bar, load, loaded, signals, switcher } from "../widgets.js";
import { GraphCanvas, ZOOM_STEP } from "./canvas.js";
import { colourByLabel, dot } from "./colours.js";
import { prefersStill, startLayout } from "./layout.js";

const HOP_MILLIS = 900;
const NEIGHBOURS_ADDED = 100;
const VERTICES_MAX = 5000;
const CAPTIONS_PER_CALL = 250;

/**
 * @param {import("./model.js").Graph} graph
 * @param {string} space
 * @param {AbortSignal} signal
 * @param {(seed: string) => void} spreadFrom
 */
export function explorer(graph, space, signal, spreadFrom) {
  const detail = h("div", { class: "selection stack tight" }, h("p", { class: "muted" },
    "Select a memory to read it. Enter or a double click adds its neighbours."));
  const outcome = h("div", { role: "status", class: "muted" });
  const size = h("h2");
  const legend = h("ul", { class: "overlay labels", "aria-label": "Colours of the labels" });
  /** @type {Map<string, number>} */
  const colours = new Map();
  const nextSelection = signals(signal);
  let selection = nextSelection();

  /** @param {Vertex} vertex */
  const select = (vertex) => {
    const signal = (selection = nextSelection());
    canvas.select(vertex);
    list.select(vertex.id);
    fill(outcome);
    fill(
      detail,
      h("p", {}, memoryLink(space, vertex.id)),
      h("p", { class: "row" }, button("Add neighbours", () => expand(vertex)), button("Spread from here", () => spreadFrom(vertex.id))),
      outcome,
      vertex.path.length > 1 && pathOf(space, vertex.path),
      loaded(signal, async () => record(space, await readMemory(space, vertex.id, signal)), "stack tight"),
    );
  };

  /** @param {Vertex} vertex */
  const expand = (vertex) => load(outcome, selection, async () => {
    if (graph.vertices.length >= VERTICES_MAX) return `The graph is limited to ${memories(VERTICES_MAX)}. Spread from here to start again.`;
    const request = { space, id: vertex.id, direction: "both", limit: NEIGHBOURS_ADDED };
    const { edges, truncated } = await call("Memories/Neighbors", request, signal);
    const before = graph.vertices.length;
    for (const edge of edges) graph.link(graph.vertex(edge.from, vertex), graph.vertex(edge.to, vertex), edge.relation);
    update();
    await describe(graph, graph.vertices.slice(before), space, signal);
    showList();
    const limit = truncated ? `, from its ${NEIGHBOURS_ADDED} strongest associations` : "";
    return `Added ${memories(graph.vertices.length - before)}${limit}.`;
  });

  const canvas = new GraphCanvas(graph, signal, select, expand);
  const list = new Listbox("Memories in the graph", (id) => select(graph.vertex(id)), (id) => expand(graph.vertex(id)));
  const arrange = startLayout(graph, signal, (isSettled) => {
    if (isSettled) canvas.element.removeAttribute("aria-busy");
    canvas.animate();
  });
  const showList = () => {
    fill(legend, colourByLabel(graph.vertices, colours).map(({ name, colour, count }) =>
      h("li", {}, dot(colour), h("span", { class: "line stored", title: name }, name), h("span", { class: "figure" }, integer(count)))));
    canvas.scene.ranked = graph.ranked();
    canvas.redraw();
    list.set(canvas.scene.ranked.map(listItem));
    size.textContent = `${memories(graph.vertices.length)}, ${count(graph.links.length, "link")}`;
  };
  const update = () => {
    canvas.element.setAttribute("aria-busy", "true");
    arrange();
    showList();
  };
  update();

  const zoom = h(
    "div",
    { class: "overlay zoom" },
    button("+", () => canvas.zoom(ZOOM_STEP), { "aria-label": "Zoom in" }),
    button("−", () => canvas.zoom(1 / ZOOM_STEP), { "aria-label": "Zoom out" }),
    button("Fit", () => canvas.fit()),
  );
  const isSpread = graph.vertices.some((it) => it.hop >= 0);
  const colouring = isSpread && switcher("Colour by", ["Activation", "Label"], (choice) => {
    legend.hidden = canvas.scene.showsHeat = choice === "Activation";
    canvas.redraw();
  });
  zoom.prepend(colouring || "");
  return [
    h("div", { class: "card stage" }, canvas.element, legend, zoom, graph.hops > 0 && player(graph.hops, canvas, signal)),
    h("aside", { class: "card column" }, size, list.element, detail),
  ];
}

/**
 * Gives vertices the beginning of their content as a caption.
 * @param {import("./model.js").Graph} graph
 * @param {Vertex[]} vertices
 * @param {string} space
 * @param {AbortSignal} signal
 */
export async function describe(graph, vertices, space, signal) {
  for (let start = 0; start < vertices.length; start += CAPTIONS_PER_CALL) {
    const ids = vertices.slice(start, start + CAPTIONS_PER_CALL).map((it) => it.id);
    // If the contents are too large for one reply, the ids stay as captions.
    const reply = await call("Memories/Get", { space, ids }, signal).catch(() => undefined);
    signal.throwIfAborted();
    if (!reply) return;
    for (const memory of reply.memories) graph.describe(memory);
  }
}

/** @param {Vertex} vertex */
function listItem({ id, caption, colour, hop, heat, activation, degree }) {
  const figure = hop >= 0
    ? [bar(heat, "activation"), h("span", { class: "figure" }, decimal(activation))]
    : h("span", { class: "figure" }, count(degree, "link"));
  return { key: id, content: [dot(colour), h("span", { class: "line stored", title: id }, caption), figure] };
}

/**
 * Plays the spread hop by hop, and lets the user stop at any point.
 * @param {number} hops
 * @param {GraphCanvas} canvas
 * @param {AbortSignal} signal
 */
function player(hops, canvas, signal) {
  const slider = h("input", { id: "progress", type: "range", min: 0, max: hops, step: 0.25, "aria-label": "Hop" });
  const position = h("span", { class: "figure" });
  let frame = 0;
  /** @param {number} progress */
  const seek = (progress) => {
    const text = `Hop ${integer(Math.floor(progress))} of ${hops}`;
    if (position.textContent !== text) position.textContent = text;
    slider.valueAsNumber = canvas.scene.progress = progress;
    canvas.animate();
  };
  const play = () => {
    cancelAnimationFrame(frame);
    const began = performance.now();
    const advance = () => {
      const progress = Math.min((performance.now() - began) / HOP_MILLIS, hops);
      seek(progress);
      if (progress < hops && !signal.aborted) frame = requestAnimationFrame(advance);
    };
    advance();
  };
  slider.addEventListener("input", () => {
    cancelAnimationFrame(frame);
    seek(slider.valueAsNumber);
  });
  if (prefersStill()) seek(hops);
  else play();
  const legend = h("span", { class: "legend muted" }, "weak", h("span", { class: "ramp" }), "strong");
  return h("div", { class: "overlay player" }, button("Replay", play), slider, position, legend);
}
