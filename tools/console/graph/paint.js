// Draws one frame of a graph.

const HEAT_LEVELS = 5;
/** While a graph moves, only about this many of the links outside the spread are drawn. */
const MOVING_LINKS_MAX = 2500;
const CAPTIONS_MAX = 24;
/** Captions are tried for this many of the highest ranked vertices on screen. */
const CAPTION_CANDIDATES = 200;

/**
 * @typedef {object} Scene
 * @property {import("./model.js").Graph} graph
 * @property {Vertex[]} ranked
 * @property {{x: number, y: number, scale: number}} camera The point in the middle, and pixels per unit.
 * @property {number} width
 * @property {number} height
 * @property {number} progress Hops that the spread has travelled.
 * @property {boolean} isMoving
 * @property {Vertex | undefined} selected
 * @property {Vertex | undefined} hovered
 */

/** The colours of the present theme. */
export function readPalette() {
  const style = getComputedStyle(document.body);
  /** @param {string} name */
  const read = (name) => style.getPropertyValue(`--${name}`).trim();
  return {
    surface: read("surface"),
    text: read("text"),
    accent: read("accent"),
    vertex: read("vertex"),
    link: read("link"),
    flow: read("flow"),
    heat: Array.from({ length: HEAT_LEVELS }, (_, level) => read(`heat-${level}`)),
    font: `12px ${style.fontFamily}`,
  };
}

/**
 * @param {CanvasRenderingContext2D} pen
 * @param {Scene} scene
 * @param {ReturnType<typeof readPalette>} palette
 * @param {number} ratio Device pixels per pixel.
 */
export function paint(pen, scene, palette, ratio) {
  const { graph, camera, width, height, progress, selected, hovered } = scene;
  /** @param {Vertex} vertex */
  const left = (vertex) => (vertex.x - camera.x) * camera.scale + width / 2;
  /** @param {Vertex} vertex */
  const top = (vertex) => (vertex.y - camera.y) * camera.scale + height / 2;
  /** @param {Vertex} vertex */
  const isLit = (vertex) => vertex.hop >= 0 && vertex.hop <= progress;
  /** @param {Vertex} vertex */
  const isVisible = (vertex) => Math.abs(left(vertex) - width / 2) < width / 2 + 20 && Math.abs(top(vertex) - height / 2) < height / 2 + 20;
  const size = Math.min(Math.max(Math.sqrt(camera.scale), 0.5), 1.6);
  /** @param {Vertex} vertex */
  const radius = (vertex) => size * (isLit(vertex) ? 3.5 + 8 * vertex.heat ** 2 : 2.5 + Math.min(Math.sqrt(vertex.degree), 8) / 2);

  // Each shape is its own path: without a GPU, one path of thousands of crossing lines is many times slower.
  /** @type {(link: Link, share?: number) => void} */
  const line = ({ source, target }, share = 1) => {
    const [x, y] = [left(source), top(source)];
    pen.beginPath();
    pen.moveTo(x, y);
    pen.lineTo(x + (left(target) - x) * share, y + (top(target) - y) * share);
    pen.stroke();
  };
  /** @type {(vertex: Vertex, radius: number) => void} */
  const circle = (vertex, radius) => {
    pen.beginPath();
    pen.arc(left(vertex), top(vertex), radius, 0, 2 * Math.PI);
  };

  pen.setTransform(ratio, 0, 0, ratio, 0, 0);
  pen.fillStyle = palette.surface;
  pen.fillRect(0, 0, width, height);

  // Lines of at most one device pixel take the rasteriser's fast path.
  pen.lineWidth = 1 / ratio;
  pen.strokeStyle = palette.link;
  const stride = scene.isMoving ? Math.ceil(graph.links.length / MOVING_LINKS_MAX) : 1;
  graph.links.forEach((link, n) => n % stride === 0 && progress < link.hop && line(link));
  pen.strokeStyle = palette.flow;
  for (const link of graph.links) if (progress > link.hop - 1) line(link, Math.min(progress - link.hop + 1, 1));
  pen.lineWidth = 1.5;
  pen.strokeStyle = palette.accent;
  if (selected) for (const link of graph.links) if (link.source === selected || link.target === selected) line(link);

  const visible = scene.ranked.filter(isVisible);
  let colour = "";
  for (let n = visible.length - 1; n >= 0; n--) {
    const vertex = visible[n];
    const own = isLit(vertex) ? palette.heat[Math.round(vertex.heat * (HEAT_LEVELS - 1))] : palette.vertex;
    if (own !== colour) pen.fillStyle = colour = own;
    circle(vertex, radius(vertex));
    pen.fill();
  }
  const marked = [...new Set([hovered, selected])].flatMap((it) => it ?? []);
  pen.lineWidth = 2;
  for (const vertex of marked) {
    circle(vertex, radius(vertex) + 3);
    pen.stroke();
  }

  pen.font = palette.font;
  pen.textBaseline = "middle";
  /** @type {{x: number, y: number, width: number}[]} */
  const placed = [];
  for (const vertex of [...marked, ...visible.slice(0, CAPTION_CANDIDATES)]) {
    if (placed.length === CAPTIONS_MAX) break;
    if (vertex.hop > progress && !marked.includes(vertex)) continue;
    const box = { x: left(vertex) + radius(vertex) + 5, y: top(vertex), width: pen.measureText(vertex.caption).width + 8 };
    if (box.x + box.width > width) box.x -= box.width + 2 * radius(vertex) + 10;
    // In a crowd, captions keep further apart, so that they hide less of it.
    const gap = visible.length > CAPTION_CANDIDATES && vertex !== visible[0] && !marked.includes(vertex) ? 44 : 18;
    const overlaps = placed.some(
      (it) => Math.abs(it.y - box.y) < gap && box.x < it.x + it.width + gap && it.x < box.x + box.width + gap,
    );
    if (overlaps) continue;
    placed.push(box);
    pen.globalAlpha = 0.82;
    pen.fillStyle = palette.surface;
    pen.fillRect(box.x, box.y - 9, box.width, 18);
    pen.globalAlpha = 1;
    pen.fillStyle = palette.text;
    pen.fillText(vertex.caption, box.x + 4, box.y);
  }
}
