// Runs the force layout off the page's thread, and posts the positions after each step.

import "../vendor/d3-collection.js";
import "../vendor/d3-dispatch.js";
import "../vendor/d3-quadtree.js";
import "../vendor/d3-timer.js";
import "../vendor/d3-force.js";

const STEPS = 160;
const STEP_MILLIS = 16;
const SMALL_VERTICES_MAX = 80;

let timer = 0;

addEventListener("message", (/** @type {MessageEvent<LayoutRequest>} */ { data }) => {
  clearTimeout(timer);
  const { positions, links, animate } = data;
  const nodes = Array.from({ length: positions.length / 2 }, (_, n) => ({ x: positions[2 * n], y: positions[2 * n + 1] }));
  const pairs = Array.from({ length: links.length / 2 }, (_, n) => ({ source: links[2 * n], target: links[2 * n + 1] }));
  // A small graph has room for names along its links.
  const spacing = nodes.length <= SMALL_VERTICES_MAX ? 1.6 : 1;
  const simulation = d3
    .forceSimulation(nodes)
    .stop()
    .alphaDecay(1 - 0.005 ** (1 / STEPS))
    .force("links", d3.forceLink(pairs).distance(34 * spacing))
    .force("charge", d3.forceManyBody().strength(-70 * spacing ** 3).theta(1.2))
    .force("x", d3.forceX().strength(0.04))
    .force("y", d3.forceY().strength(0.06));
  /** @param {number} left */
  const step = (left) => {
    const began = performance.now();
    simulation.tick();
    if (animate || left === 0) {
      nodes.forEach(({ x, y }, n) => positions.set([x, y], 2 * n));
      postMessage({ positions, isSettled: left === 0 });
    }
    if (left > 0) timer = setTimeout(step, animate ? began + STEP_MILLIS - performance.now() : 0, left - 1);
  };
  step(STEPS);
});
