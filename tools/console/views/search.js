// Search in words, with the reason for each hit.

import { call } from "../api.js";
import { chosen, form, h, selectField, textField } from "../dom.js";
import { count, decimal, excerpt, passage } from "../format.js";
import { labels, memoryLink, pathOf } from "../memory.js";
import { href, navigate, rootOf } from "../route.js";
import { bar, emptyState, heading, loaded, notice } from "../widgets.js";

const MODES = [
  ["graph", "Everything"],
  ["fused", "Meaning and keywords"],
  ["vector", "Meaning"],
  ["keyword", "Keywords"],
];
const LIMITS = ["10", "50", "200"].map((it) => [it, it]);
const EXCERPT_CHARS = 420;

/** @type {{name: string, title: string, field: "vector" | "keyword" | "activation"}[]} */
const SIGNALS = [
  { name: "Meaning", title: "Similarity of the embeddings", field: "vector" },
  { name: "Keywords", title: "BM25 score", field: "keyword" },
  { name: "Associations", title: "Activation received from other hits and names", field: "activation" },
];

/** @param {Context} context */
export function searchView({ space, settings, params, signal }) {
  const title = heading("Search", "Ask in words, and see why each memory was found.");
  if (settings && !settings.keywords) {
    const browse = h("a", { href: href("memories", { space }) }, "browse its memories");
    const text = ["You can ", browse, " now. To search them in words, build the index:"];
    return [title, emptyState("This space has no keyword index", text, `engram space alter ${rootOf(space)} --keywords`)];
  }
  const modes = MODES.filter(([it]) => settings?.embedder !== "" || it === "graph" || it === "keyword");
  const [query, filter] = [params.get("q") ?? "", params.get("filter") ?? ""];
  const [mode, limit] = [chosen(params.get("mode"), modes, "graph"), chosen(params.get("limit"), LIMITS, "10")];
  const controls = form(
    { class: "stack tight", role: "search" },
    (values) => navigate("search", { space, ...values }),
    h(
      "div",
      { class: "toolbar large" },
      textField("Question", "q", query, { placeholder: "What do you want to recall?" }),
      h("button", { id: "submit", class: "primary" }, "Search"),
    ),
    h(
      "div",
      { class: "toolbar" },
      textField("Filter", "filter", filter, { class: "code", placeholder: 'label = "note" and property.year > 2020' }),
      selectField("Rank by", "mode", mode, modes),
      selectField("Hits", "limit", limit, LIMITS),
    ),
  );
  if (!query.trim()) {
    const ways = settings?.embedder === "" ? "keywords" : "meaning, by keywords";
    return [title, controls, emptyState("Ask a question", `Engram finds memories by ${ways} and by their associations.`)];
  }
  const results = loaded(signal, async () => {
    const request = { space, query, mode, filter, limit: Number(limit), explain: true, with_content: true };
    const { hits, truncated } = await call("Text/Search", request, signal);
    if (hits.length === 0) {
      return emptyState("Nothing found", filter ? "Try other words, or remove the filter." : "Try other words.");
    }
    const greatest = SIGNALS.map(({ field }) => Math.max(...hits.map((hit) => hit.explanation?.[field] ?? 0)));
    return [
      truncated && notice("The question is longer than the model's limit. Only its beginning was compared by meaning."),
      h("p", { class: "muted", role: "status" }, `${count(hits.length, "hit")}. Each bar is relative to the best of its kind.`),
      h("ol", { class: "stack tight hits" }, hits.map((hit) => hitCard(space, hit, greatest))),
    ];
  });
  return [title, controls, results];
}

/**
 * @param {string} space
 * @param {SearchHit} hit
 * @param {number[]} greatest The best value of each signal in the answer.
 */
function hitCard(space, { id, score, memory, explanation }, greatest) {
  const signals = SIGNALS.map(({ name, title, field }, n) => {
    const value = explanation?.[field] ?? 0;
    const figure = h("dd", {}, bar(value / greatest[n], field), h("span", {}, decimal(value)));
    return greatest[n] > 0 && [h("dt", { title }, name), figure];
  });
  const chunk = passage(memory);
  const path = explanation?.path ?? [];
  return h(
    "li",
    { class: "card hit" },
    h(
      "div",
      { class: "stack tight" },
      h("p", { class: "row" }, memoryLink(space, memory?.id ?? id), labels(memory)),
      h("p", { class: "stored" }, chunk.title && h("strong", {}, `${chunk.title} · `), excerpt(chunk.text, EXCERPT_CHARS)),
      path.length > 1 && h("div", { class: "reason" }, h("span", { class: "muted" }, "Reached by"), pathOf(space, path)),
      explanation?.support ? h("p", { class: "muted" }, `Summarises ${count(explanation.support, "episode")}.`) : null,
    ),
    h(
      "div",
      { class: "why stack tight" },
      h("dl", {}, h("dt", {}, "Score"), h("dd", {}, h("strong", {}, decimal(score))), signals),
      h("a", { href: href("graph", { space, seed: memory?.id ?? id }) }, "Spread from here"),
    ),
  );
}
