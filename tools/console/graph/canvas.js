// The canvas of a graph: its camera, pointer and keys. It draws only after a change.

import { h } from "../dom.js";
import { paint, readPalette } from "./paint.js";

const SCALE_MIN = 0.03;
const SCALE_MAX = 8;
const FITTED_SCALE_MAX = 3.5;
const MARGIN_PIXELS = 56;
const PICK_PIXELS = 14;
const DRAG_PIXELS = 4;
const PAN_PIXELS = 60;
/** A graph counts as moving for this long after a change of position. */
const MOTION_MILLIS = 250;
export const ZOOM_STEP = 1.3;

export class GraphCanvas {
  element = h("canvas", {
    tabindex: 0,
    role: "img",
    "aria-label": "The graph. Arrow keys pan, plus and minus zoom, 0 fits. The list beside it has the same memories.",
  });
  #palette = readPalette();
  #isDrawPending = false;
  #motionTimer = 0;
  /** The camera keeps the whole graph in view until the user moves it. */
  #isFitting = true;

  /**
   * @param {import("./model.js").Graph} graph
   * @param {AbortSignal} signal
   * @param {(vertex: Vertex) => void} onSelect
   * @param {(vertex: Vertex) => void} onExpand
   */
  constructor(graph, signal, onSelect, onExpand) {
    const camera = { x: 0, y: 0, scale: 1 };
    /** @type {import("./paint.js").Scene} */
    this.scene = {
      graph, ranked: [], camera, width: 0, height: 0, progress: 0, isMoving: false, showsHeat: false,
      selected: undefined, hovered: undefined,
    };
    const resized = new ResizeObserver(([{ contentRect }]) => {
      this.scene.width = contentRect.width;
      this.scene.height = contentRect.height;
      this.element.width = Math.round(contentRect.width * devicePixelRatio);
      this.element.height = Math.round(contentRect.height * devicePixelRatio);
      this.#draw();
    });
    resized.observe(this.element);
    signal.addEventListener("abort", () => resized.disconnect());
    addEventListener("themechange", () => {
      this.#palette = readPalette();
      this.redraw();
    }, { signal });
    this.#listenToPointer(onSelect, onExpand);
    this.#listenToKeys();
  }

  redraw() {
    if (this.#isDrawPending) return;
    this.#isDrawPending = true;
    requestAnimationFrame(() => {
      this.#isDrawPending = false;
      this.#draw();
    });
  }

  /** Draws one of a series of frames, and the graph in full once the series ends. */
  animate() {
    this.scene.isMoving = true;
    this.redraw();
    clearTimeout(this.#motionTimer);
    this.#motionTimer = setTimeout(() => {
      this.scene.isMoving = false;
      this.redraw();
    }, MOTION_MILLIS);
  }

  fit() {
    this.#isFitting = true;
    this.redraw();
  }

  /**
   * Zooms about a point, given in pixels from the middle.
   * @param {number} factor
   */
  zoom(factor, x = 0, y = 0) {
    const { camera } = this.scene;
    this.#pan(x, y);
    camera.scale = Math.min(Math.max(camera.scale * factor, SCALE_MIN), SCALE_MAX);
    this.#pan(-x, -y);
  }

  /**
   * Marks a vertex, and brings it into view.
   * @param {Vertex} vertex
   */
  select(vertex) {
    const { camera, width, height } = this.scene;
    const [x, y] = [(vertex.x - camera.x) * camera.scale, (vertex.y - camera.y) * camera.scale];
    if (!this.#isFitting && (Math.abs(x) > width / 2 || Math.abs(y) > height / 2)) this.#pan(x, y);
    this.scene.selected = vertex;
    this.redraw();
  }

  /**
   * @param {number} x
   * @param {number} y
   */
  #pan(x, y) {
    const { camera } = this.scene;
    camera.x += x / camera.scale;
    camera.y += y / camera.scale;
    this.#isFitting = false;
    this.animate();
  }

  #draw() {
    const { graph, camera, width, height } = this.scene;
    const pen = this.element.getContext("2d", { alpha: false });
    if (!pen || width === 0) return;
    if (this.#isFitting && graph.vertices.length > 0) {
      const [xs, ys] = [graph.vertices.map((it) => it.x), graph.vertices.map((it) => it.y)];
      const [left, right, top, bottom] = [Math.min(...xs), Math.max(...xs), Math.min(...ys), Math.max(...ys)];
      const scale = Math.min((width - 2 * MARGIN_PIXELS) / (right - left), (height - 2 * MARGIN_PIXELS) / (bottom - top));
      camera.scale = Math.min(Math.max(scale || 1, SCALE_MIN), FITTED_SCALE_MAX);
      [camera.x, camera.y] = [(left + right) / 2, (top + bottom) / 2];
    }
    paint(pen, this.scene, this.#palette, this.element.width / width);
  }

  /**
   * The vertex nearest to the pointer, if one is near.
   * @param {MouseEvent} event
   */
  #pick({ offsetX, offsetY }) {
    const { graph, camera, width, height } = this.scene;
    const [x, y] = [camera.x + (offsetX - width / 2) / camera.scale, camera.y + (offsetY - height / 2) / camera.scale];
    let nearest;
    let reach = PICK_PIXELS / camera.scale;
    for (const vertex of graph.vertices) {
      const distance = Math.hypot(vertex.x - x, vertex.y - y);
      if (distance < reach) [nearest, reach] = [vertex, distance];
    }
    return nearest;
  }

  /**
   * @param {(vertex: Vertex) => void} onSelect
   * @param {(vertex: Vertex) => void} onExpand
   */
  #listenToPointer(onSelect, onExpand) {
    const { element, scene } = this;
    /** @type {PointerEvent | undefined} */
    let held;
    let isDragging = false;
    element.addEventListener("pointerdown", (event) => {
      [held, isDragging] = [event, false];
      element.setPointerCapture(event.pointerId);
    });
    element.addEventListener("lostpointercapture", () => (held = undefined));
    element.addEventListener("pointermove", (event) => {
      if (!held) return hover(this.#pick(event));
      const [x, y] = [held.clientX - event.clientX, held.clientY - event.clientY];
      isDragging ||= Math.hypot(x, y) > DRAG_PIXELS;
      if (!isDragging) return;
      held = event;
      this.#pan(x, y);
    });
    /** @param {Vertex | undefined} vertex */
    const hover = (vertex) => {
      if (vertex === scene.hovered) return;
      scene.hovered = vertex;
      element.classList.toggle("pointing", Boolean(vertex));
      this.redraw();
    };
    element.addEventListener("pointerleave", () => hover(undefined));
    element.addEventListener("click", (event) => {
      const vertex = !isDragging && this.#pick(event);
      if (vertex) (event.detail > 1 ? onExpand : onSelect)(vertex);
    });
    element.addEventListener("wheel", (event) => {
      event.preventDefault();
      const pixels = event.deltaMode === WheelEvent.DOM_DELTA_PIXEL ? event.deltaY : 30 * event.deltaY;
      this.zoom(Math.exp(-pixels / 400), event.offsetX - scene.width / 2, event.offsetY - scene.height / 2);
    }, { passive: false });
  }

  #listenToKeys() {
    const actions = new Map([
      ["ArrowLeft", () => this.#pan(-PAN_PIXELS, 0)],
      ["ArrowRight", () => this.#pan(PAN_PIXELS, 0)],
      ["ArrowUp", () => this.#pan(0, -PAN_PIXELS)],
      ["ArrowDown", () => this.#pan(0, PAN_PIXELS)],
      ["+", () => this.zoom(ZOOM_STEP)],
      ["=", () => this.zoom(ZOOM_STEP)],
      ["-", () => this.zoom(1 / ZOOM_STEP)],
      ["0", () => this.fit()],
    ]);
    this.element.addEventListener("keydown", (event) => {
      const action = actions.get(event.key);
      if (!action || event.ctrlKey || event.metaKey || event.altKey) return;
      event.preventDefault();
      action();
    });
  }
}
