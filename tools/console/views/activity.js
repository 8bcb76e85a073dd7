// Follows the changes of a space.

import { ApiError, call, stream } from "../api.js";
import { button, chosen, fill, h, onChange, selectField } from "../dom.js";
import { count, integer, passage, plainExcerpt, time } from "../format.js";
import { arrow, labels, memoryLink } from "../memory.js";
import { navigate, partsOf, withoutPoint } from "../route.js";
import { badge, emptyState, errorState, heading, loaded } from "../widgets.js";

const CHANGES_SHOWN = 200;
const EXCERPT_CHARS = 160;
const DRAW_MILLIS = 200;
const RETRY_MILLIS = 2000;
/** A node sends a line every 5 seconds. After a longer silence the connection is taken for lost. */
const SILENCE_MILLIS = 20_000;
/** With a longer history, the feed starts now unless the user asks for more. */
const REPLAYED_CHANGES_MAX = 20_000;
const PERIODS = [["0", "Now"], ["60", "An hour ago"], ["1440", "A day ago"]];

/** @type {Record<string, [string, Parameters<typeof badge>[1]] | undefined>} */
const KINDS = {
  MEMORY_CREATED: ["Created", "good"],
  MEMORY_UPDATED: ["Updated", "accent"],
  MEMORY_FORGOTTEN: ["Forgotten", "bad"],
  MEMORY_PURGED: ["Purged", "bad"],
  EDGE_CHANGED: ["Associated", ""],
  EDGE_REMOVED: ["Dissociated", ""],
  MERGE_CONFLICT: ["Conflict", "warn"],
};

/** @param {Context} context */
export function activityView({ space: revision, params, signal }) {
  const space = withoutPoint(revision);
  const controls = h("div", { class: "toolbar" });
  const body = loaded(signal, async () => {
    const history = await call("History/DescribeHistory", { space }, signal);
    if (history.retention_millis === 0) {
      const command = `engram space alter ${partsOf(space).root} --history 24h`;
      return emptyState("This space keeps no history", "The feed reads the history. To turn it on:", command);
    }
    const since = chosen(params.get("since"), PERIODS, history.changes > REPLAYED_CHANGES_MAX ? "0" : "60");
    const feed = new Feed(space, signal);
    fill(controls, onChange(selectField("Since", "since", since, PERIODS), (since) => navigate("activity", { space: revision, since })), feed.pause);
    const start = Math.max(Date.now() - 60_000 * Number(since), history.oldest_millis);
    feed.start(since === "0" ? "" : new Date(start).toISOString());
    return feed.element;
  });
  return [heading("Activity", "The changes of this space as they happen, without the names that documents link to.", controls), body];
}

class Feed {
  #state = h("span");
  #summary = h("span", { class: "muted" });
  #list = h("ol", { class: "card feed" });
  #problem = h("div");
  element = h("div", { class: "stack tight" }, h("p", { class: "row", role: "status" }, this.#state, this.#summary), this.#problem, this.#list);
  pause = button("Pause", () => {
    this.#isPaused = !this.#isPaused;
    this.pause.textContent = this.#isPaused ? "Resume" : "Pause";
    this.#connect();
  });
  /** @type {{change: Change, row?: HTMLElement}[]} The newest first. */
  #entries = [];
  #seen = 0;
  #from = "";
  #hasCursor = false;
  #isPaused = false;
  #drawing = 0;
  #connection = new AbortController();
  #space;
  #signal;

  /**
   * @param {string} space
   * @param {AbortSignal} signal
   */
  constructor(space, signal) {
    this.#space = space;
    this.#signal = signal;
  }

  /** @param {string} from */
  start(from) {
    this.#from = from;
    // Browsers open only six connections to a node without TLS, so a hidden tab gives its own back.
    document.addEventListener("visibilitychange", () => this.#connect(), { signal: this.#signal });
    this.#signal.addEventListener("abort", () => this.#connection.abort());
    this.#draw();
    this.#connect();
  }

  /**
   * Ends the stream, and unless the feed rests, starts another at the last cursor.
   * @returns {Promise<void>}
   */
  async #connect() {
    this.#connection.abort();
    const { signal } = (this.#connection = new AbortController());
    if (this.#isPaused || document.hidden || this.#signal.aborted) return fill(this.#state, badge("Paused"));
    fill(this.#state, badge(this.#hasCursor ? "Reconnecting" : "Connecting", "warn"));
    let timer = 0;
    /** @param {number} millis */
    const reconnectIn = (millis) => {
      clearTimeout(timer);
      timer = setTimeout(() => signal.aborted || this.#connect(), millis);
    };
    try {
      reconnectIn(SILENCE_MILLIS);
      for await (const { changes, cursor } of stream("History/Watch", { space: this.#space, from: this.#from }, signal)) {
        if (signal.aborted) return;
        reconnectIn(SILENCE_MILLIS);
        [this.#from, this.#hasCursor] = [cursor, true];
        if (this.#state.textContent !== "Live") fill(this.#state, badge("Live", "good"));
        fill(this.#problem);
        this.#take(changes);
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ApiError && error.isRetryable)) return this.#stop(error);
    }
    fill(this.#state, badge("Reconnecting", "warn"));
    reconnectIn(RETRY_MILLIS);
  }

  /** @param {unknown} error */
  #stop(error) {
    this.#connection.abort();
    // The first point follows this machine's clock, and the history may not have it.
    if (!this.#hasCursor && this.#from) {
      this.#from = "";
      this.element.prepend(h("p", { class: "notice" }, "The history does not have that point, so the feed starts now."));
      return void this.#connect();
    }
    fill(this.#state, badge("Stopped", "bad"));
    fill(this.#problem, errorState(error), h("p", { class: "centre" }, button("Start again", () => navigate("activity", { space: this.#space }))));
  }

  /** @param {Change[]} changes */
  #take(changes) {
    // What is purged must not stay on the screen.
    const purged = new Set(changes.filter((it) => it.kind === "MEMORY_PURGED").map((it) => it.id_hash));
    const kept = this.#entries.filter(({ change }) => !purged.has(change.id_hash) && !purged.has(change.to_hash));
    const fresh = changes.filter((it) => KINDS[it.kind] && ![it.id, it.edge?.to].some((id) => /^(\{[^}]*\})?name:/.test(id ?? "")));
    if (fresh.length === 0) return;
    this.#seen += fresh.length;
    const all = [...fresh.reverse().map((change) => ({ change })), ...kept];
    this.#entries = all.sort((a, b) => b.change.millis - a.change.millis).slice(0, CHANGES_SHOWN);
    if (!this.#drawing) this.#drawing = setTimeout(() => this.#draw(), DRAW_MILLIS);
  }

  #draw() {
    this.#drawing = 0;
    const rows = this.#entries.map((it) => (it.row ??= row(this.#space, it.change)));
    // Rows that stay are not moved, so they keep the focus and a selection.
    for (const old of [...this.#list.children]) if (!rows.some((it) => it === old)) old.remove();
    rows.forEach((it, n) => it.parentNode || this.#list.insertBefore(it, this.#list.children[n] ?? null));
    this.#list.hidden = rows.length === 0;
    const cut = this.#seen > CHANGES_SHOWN ? `The newest ${integer(rows.length)} of ` : "";
    this.#summary.textContent = this.#seen === 0 ? "No changes yet." : cut + count(this.#seen, "change");
  }
}

/**
 * @param {string} space
 * @param {Change} change
 */
function row(space, { kind, id, memory, edge, millis, origin, resolved }) {
  const [name, tone] = KINDS[kind] ?? ["", ""];
  const subject = edge ? [memoryLink(space, edge.from), arrow(edge.relation), memoryLink(space, edge.to)] : id ? memoryLink(space, id) : "A memory";
  const { title, text } = passage(memory);
  return h(
    "li",
    {},
    h("span", {}, badge(name, tone)),
    h(
      "div",
      {},
      h("p", { class: "row" }, subject, labels(memory), ["MERGE", "REVERT"].includes(origin) && badge(`by a ${origin.toLowerCase()}`), resolved && badge("resolved")),
      (text || title) && h("p", { class: "muted line stored" }, plainExcerpt(text || title, EXCERPT_CHARS)),
    ),
    h("time", { class: "figure" }, time(millis)),
  );
}
