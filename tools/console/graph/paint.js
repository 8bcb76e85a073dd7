// Draws one frame of a graph.

import { excerpt } from "../format.js";
import { LABEL_COLOURS } from "./colours.js";

const HEAT_LEVELS = 5;
/** While a graph moves, only about this many of the links outside the spread are drawn. */
const MOVING_LINKS_MAX = 2500;
const CAPTIONS_MAX = 32;
/** Captions are tried for this many of the highest ranked vertices on screen. */
const CAPTION_CANDIDATES = 200;
/** With more links on screen than these, only those of the marked vertices get arrows, or names. */
const ARROWS_MAX = 600;
const RELATIONS_MAX = 80;
const RELATION_CHARS = 24;
const ARROW_PIXELS = 7;

/**
 * @typedef {object} Scene
 * @property {import("./model.js").Graph} graph
 * @property {Vertex[]} ranked
 * @property {{x: number, y: number, scale: number}} camera The point in the middle, and pixels per unit.
 * @property {number} width
 * @property {number} height
 * @property {number} progress Hops that the spread has travelled.
 * @property {boolean} isMoving
 * @property {boolean} showsHeat Whether colours show activation instead of labels.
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
    muted: read("muted"),
    accent: read("accent"),
    vertex: read("vertex"),
    link: read("link"),
    flow: read("flow"),
    heat: Array.from({ length: HEAT_LEVELS }, (_, level) => read(`heat-${level}`)),
    labels: Array.from({ length: LABEL_COLOURS }, (_, colour) => read(`label-${colour}`)),
    font: `12px ${style.fontFamily}`,
    smallFont: `10.5px ${style.fontFamily}`,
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
  const size = Math.min(Math.max(Math.sqrt(camera.scale), 0.5), 1.9);
  /** @param {Vertex} vertex */
  const radius = (vertex) => size * (isLit(vertex) ? 3.5 + 8 * vertex.heat ** 2 : 3 + Math.min(Math.sqrt(vertex.degree), 8) / 2);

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

  const marked = [...new Set([hovered, selected])].flatMap((it) => it ?? []);
  /** @param {Link} link */
  const isMarked = (link) => marked.includes(link.source) || marked.includes(link.target);
  const onScreen = graph.links.filter((it) => isVisible(it.source) || isVisible(it.target));
  /** @param {number} most */
  const detailed = (most) => (onScreen.length <= most ? onScreen : onScreen.filter(isMarked).slice(0, most));
  for (const link of detailed(ARROWS_MAX)) {
    const isSelected = link.source === selected || link.target === selected;
    pen.fillStyle = isSelected ? palette.accent : progress >= link.hop ? palette.flow : palette.vertex;
    for (const head of link.heads) {
      const tail = head === link.source ? link.target : link.source;
      arrowhead(pen, [left(tail), top(tail)], [left(head), top(head)], radius(head) + 1.5, Math.min(5 * size, ARROW_PIXELS));
    }
  }

  const visible = scene.ranked.filter(isVisible);
  pen.lineWidth = 1;
  pen.strokeStyle = palette.vertex;
  for (const vertex of visible.filter((it) => it.loops.length > 0)) {
    pen.beginPath();
    pen.arc(left(vertex), top(vertex) - radius(vertex) - 4, 7, 0, 2 * Math.PI);
    pen.stroke();
  }
  let colour = "";
  for (let n = visible.length - 1; n >= 0; n--) {
    const vertex = visible[n];
    const heat = isLit(vertex) ? palette.heat[Math.round(vertex.heat * (HEAT_LEVELS - 1))] : undefined;
    const own = (scene.showsHeat ? heat : palette.labels[vertex.colour]) ?? palette.vertex;
    if (own !== colour) pen.fillStyle = colour = own;
    circle(vertex, radius(vertex));
    pen.fill();
  }
  pen.lineWidth = 2;
  pen.strokeStyle = palette.accent;
  for (const vertex of marked) {
    circle(vertex, radius(vertex) + 3);
    pen.stroke();
  }

  pen.textBaseline = "middle";
  pen.font = palette.font;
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

  pen.font = palette.smallFont;
  // Places and sizes of what the name of a relation must not hide.
  const covered = visible.slice(0, CAPTION_CANDIDATES).map((it) => [left(it), top(it), radius(it)]);
  /** @param {number[]} point */
  const isFree = ([x, y]) =>
    !placed.some((it) => Math.abs(it.y - y) < 13 && x > it.x - 4 && x < it.x + it.width + 4) &&
    !covered.some((it) => Math.hypot(it[0] - x, it[1] - y) < it[2] + 6);
  for (const link of [...detailed(RELATIONS_MAX)].sort((a, b) => Number(isMarked(b)) - Number(isMarked(a)))) {
    const name = excerpt(link.relations.join(", "), RELATION_CHARS);
    const [x, y] = [left(link.source), top(link.source)];
    const [across, down] = [left(link.target) - x, top(link.target) - y];
    const [length, half] = [Math.hypot(across, down), pen.measureText(name).width / 2];
    const slack = length / 2 - half - Math.max(radius(link.source), radius(link.target)) - ARROW_PIXELS;
    /** @param {number} offset Pixels from the middle. */
    const at = (offset) => [x + across * (0.5 + offset / length), y + down * (0.5 + offset / length)];
    /** @param {number} offset */
    const points = (offset) => [-1, -0.66, -0.33, 0, 0.33, 0.66, 1].map((it) => at(offset + it * half));
    const offset = (slack < 0 ? [] : [0, slack / 2, -slack / 2, slack, -slack]).find((it) => points(it).every(isFree));
    if (offset === undefined) continue;
    covered.push(...points(offset).map((it) => [...it, 6]));
    writeTurned(pen, name, at(offset), Math.atan(down / across), palette);
  }
  for (const vertex of (visible.length <= RELATIONS_MAX ? visible : marked).filter((it) => it.loops.length > 0)) {
    writeTurned(pen, excerpt(vertex.loops.join(", "), RELATION_CHARS), [left(vertex), top(vertex) - radius(vertex) - 19], 0, palette);
  }
}

/**
 * @param {CanvasRenderingContext2D} pen
 * @param {number[]} tail
 * @param {number[]} head
 * @param {number} gap Pixels by which the tip stays away from `head`.
 * @param {number} pixels
 */
function arrowhead(pen, [tailX, tailY], [headX, headY], gap, pixels) {
  const length = Math.hypot(headX - tailX, headY - tailY);
  if (length < gap + 2 * pixels) return;
  const [x, y] = [(headX - tailX) / length, (headY - tailY) / length];
  const [back, side] = [gap + pixels, pixels / 2.2];
  pen.beginPath();
  pen.moveTo(headX - gap * x, headY - gap * y);
  pen.lineTo(headX - back * x - side * y, headY - back * y + side * x);
  pen.lineTo(headX - back * x + side * y, headY - back * y - side * x);
  pen.fill();
}

/**
 * @param {CanvasRenderingContext2D} pen
 * @param {string} text
 * @param {number[]} middle
 * @param {number} angle
 * @param {ReturnType<typeof readPalette>} palette
 */
function writeTurned(pen, text, [x, y], angle, palette) {
  const { width } = pen.measureText(text);
  pen.save();
  pen.translate(x, y);
  pen.rotate(angle);
  pen.fillStyle = palette.surface;
  pen.fillRect(-width / 2 - 2, -6, width + 4, 12);
  pen.fillStyle = palette.muted;
  pen.fillText(text, -width / 2, 0);
  pen.restore();
}
