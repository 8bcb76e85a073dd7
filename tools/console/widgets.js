// The pieces that views share: states, tables, badges and the list that works by keyboard.

import { ApiError } from "./api.js";
import { button, fill, h } from "./dom.js";
import { sentence } from "./format.js";

/**
 * @param {string} title
 * @param {Child} text
 * @param {string} [command] What to run in a terminal.
 */
export function emptyState(title, text, command) {
  const next = command && h("pre", {}, h("code", {}, command));
  return h("div", { class: "state" }, h("h2", {}, title), h("p", {}, text), next);
}

const ERROR_TITLES = new Map([
  [0, "The node does not answer"],
  [400, "The node refused the request"],
  [403, "This key may not do that"],
  [404, "Not found"],
  [429, "A limit was reached"],
  [503, "The cluster cannot answer at the moment"],
  [504, "The request took too long"],
]);

/**
 * @param {unknown} error
 * @param {() => void} [retry]
 */
export function errorState(error, retry) {
  const known = error instanceof ApiError ? error : undefined;
  const isAddress = known?.code.startsWith("FORBIDDEN_");
  const title = isAddress ? "The node refuses this address" : ERROR_TITLES.get(known?.status ?? -1);
  if (!known) console.error(error);
  return h(
    "div",
    { class: "state error", role: "alert" },
    h("h2", {}, title ?? "The request failed"),
    h("p", { class: "stored" }, sentence(known?.message ?? String(error))),
    known?.hint && h("p", { class: "stored" }, `Next step: ${known.hint}`),
    known && h("p", {}, h("code", {}, known.code)),
    retry && ![400, 403, 404].includes(known?.status ?? 0) && button("Try again", retry),
  );
}

/**
 * Fills `target` with what `produce` returns, or with its error and a way to try again.
 * @param {HTMLElement} target
 * @param {AbortSignal} signal
 * @param {() => Promise<Child>} produce
 */
export async function load(target, signal, produce) {
  if (target.contains(document.activeElement)) {
    target.tabIndex = -1;
    target.focus();
  }
  fill(target, h("p", { class: "loading", role: "status" }, "Loading…"));
  const content = await produce().catch(
    (error) => !signal.aborted && errorState(error, () => load(target, signal, produce)),
  );
  if (!signal.aborted) fill(target, content);
}

/**
 * An element that `load` fills.
 * @param {AbortSignal} signal
 * @param {() => Promise<Child>} produce
 */
export function loaded(signal, produce, className = "stack") {
  const target = h("div", { class: className });
  load(target, signal, produce);
  return target;
}

/**
 * @param {string} title
 * @param {string} text
 * @param {Child} [actions]
 */
export function heading(title, text, actions) {
  const words = h("div", {}, h("h1", {}, title), h("p", { class: "muted" }, text));
  return h("header", { class: "heading" }, words, actions);
}

/**
 * @param {string} title
 * @param {Child[]} children
 */
export const section = (title, ...children) => h("section", { "aria-label": title }, h("h2", {}, title), children);

/**
 * @param {Child} text
 * @param {"" | "good" | "warn" | "bad" | "accent"} tone
 */
export const badge = (text, tone = "") => h("span", { class: `badge stored ${tone}` }, text);

/** @param {Child[]} children */
export const notice = (...children) => h("p", { class: "notice" }, children);

/**
 * Buttons of which one is pressed. It calls `action` for the first choice at once.
 * @template {string} T
 * @param {string} label
 * @param {T[]} choices
 * @param {(choice: T) => void} action
 */
export function switcher(label, choices, action) {
  /** @param {T} choice */
  const choose = (choice) => {
    buttons.forEach((it, n) => it.setAttribute("aria-pressed", String(choices[n] === choice)));
    action(choice);
  };
  const buttons = choices.map((choice) => button(choice, () => choose(choice)));
  choose(choices[0]);
  return h("div", { class: "switcher", role: "group", "aria-label": label }, buttons);
}

/**
 * A function that aborts the signal it returned before, and returns a new one. All end with `parent`.
 * @param {AbortSignal} parent
 */
export function signals(parent) {
  let latest = new AbortController();
  parent.addEventListener("abort", () => latest.abort());
  return () => {
    latest.abort();
    latest = new AbortController();
    if (parent.aborted) latest.abort();
    return latest.signal;
  };
}

/** @param {[string, Child][]} figures */
export function tiles(figures) {
  return h("dl", { class: "tiles" }, figures.map(([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value))));
}

/**
 * @param {(string | Node)[]} headings A string that begins with `#` is that of a column of numbers.
 * @param {Child[][]} rows
 */
export function table(headings, rows) {
  const classes = headings.map((it) => typeof it === "string" && it.startsWith("#") && "number");
  const head = headings.map((it, n) => h("th", { scope: "col", class: classes[n] }, classes[n] ? String(it).slice(1) : it));
  const body = rows.map((cells) => h("tr", {}, cells.map((cell, n) => h("td", { class: classes[n] }, cell))));
  return h("div", { class: "card table" }, h("table", {}, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)));
}

/**
 * A bar beside a figure that says the same in text.
 * @param {number} share From 0 to 1.
 */
export function bar(share, tone = "") {
  const filled = h("span");
  filled.style.width = `${100 * Math.min(Math.max(share || 0, 0), 1)}%`;
  return h("span", { class: `bar ${tone}`, "aria-hidden": "true" }, filled);
}

/** A list that is one tab stop. The arrow keys, Page Up, Page Down, Home and End move its selection. */
export class Listbox {
  /** @type {string[]} */
  #keys = [];
  #index = -1;

  /**
   * @param {string} label
   * @param {(key: string) => void} onSelect
   * @param {(key: string) => void} [onEnter]
   */
  constructor(label, onSelect, onEnter) {
    this.element = h("ul", { id: "list", class: "listbox", role: "listbox", tabindex: 0, "aria-label": label });
    /** @param {number} index */
    const choose = (index) => {
      const key = this.#keys[Math.min(Math.max(index, 0), this.#keys.length - 1)];
      if (key === undefined || key === this.#keys[this.#index]) return;
      this.select(key);
      onSelect(key);
    };
    this.element.addEventListener("click", ({ target }) => {
      const option = target instanceof Element && target.closest("li");
      if (option) choose([...this.element.children].indexOf(option));
    });
    const steps = new Map([
      ["ArrowDown", 1], ["ArrowUp", -1], ["PageDown", 10], ["PageUp", -10], ["End", Infinity], ["Home", -Infinity],
    ]);
    this.element.addEventListener("keydown", (event) => {
      const step = steps.get(event.key);
      if (step) choose(this.#index + step);
      else if (event.key === "Enter" && this.#index >= 0) onEnter?.(this.#keys[this.#index]);
      else return;
      event.preventDefault();
    });
  }

  /** @param {{key: string, content: Child}[]} items */
  set(items) {
    const selected = this.#keys[this.#index];
    this.#keys = items.map((it) => it.key);
    this.#index = -1;
    const options = items.map((it, n) => h("li", { id: `option-${n}`, role: "option" }, it.content));
    fill(this.element, options);
    this.select(selected);
  }

  /** @param {string | undefined} key */
  select(key) {
    this.element.children[this.#index]?.removeAttribute("aria-selected");
    this.#index = key === undefined ? -1 : this.#keys.indexOf(key);
    const option = this.element.children[this.#index];
    option?.setAttribute("aria-selected", "true");
    option?.scrollIntoView({ block: "nearest" });
    this.element.setAttribute("aria-activedescendant", option?.id ?? "");
  }
}
