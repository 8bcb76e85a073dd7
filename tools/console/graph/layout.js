// Moves the vertices of a graph to where the layout's worker puts them.

const WORKER_URL = new URL("worker.js", import.meta.url).href;

// The content security policy allows this one policy, which can make no other address.
const policy = /** @type {any} */ (window).trustedTypes?.createPolicy("layout-worker", {
  createScriptURL: () => WORKER_URL,
});

export const prefersStill = () => matchMedia("(prefers-reduced-motion: reduce)").matches;

/**
 * Returns a function that lays the graph out again, from its present positions.
 * @param {import("./model.js").Graph} graph
 * @param {AbortSignal} signal
 * @param {(isSettled: boolean) => void} onMove
 */
export function startLayout(graph, signal, onMove) {
  const worker = new Worker(policy?.createScriptURL("") ?? WORKER_URL, { type: "module" });
  signal.addEventListener("abort", () => worker.terminate());
  worker.addEventListener("message", ({ data: { positions, isSettled } }) => {
    // Steps of the layout before the last change can still arrive.
    if (positions.length !== 2 * graph.vertices.length) return;
    for (const vertex of graph.vertices) {
      vertex.x = positions[2 * vertex.index];
      vertex.y = positions[2 * vertex.index + 1];
    }
    onMove(isSettled);
  });
  return () => {
    /** @type {LayoutRequest} */
    const request = {
      positions: Float32Array.from(graph.vertices.flatMap(({ x, y }) => [x, y])),
      links: Uint32Array.from(graph.links.flatMap(({ source, target }) => [source.index, target.index])),
      animate: !prefersStill(),
    };
    worker.postMessage(request);
  };
}
