// Search in words, with the reason for each hit.

import { call } from "../api.js";
import { chosen, form, h, selectField, textField } from "../dom.js";
import { count, decimal, marksOf, passage, time } from "../format.js";
import { clipToMatch, highlight, matcher } from "../matches.js";
import { formatted, labels, memoryLink, pathOf, provenance, sessionLink } from "../memory.js";
import { href, navigate, partsOf } from "../route.js";
import { bar, emptyState, heading, loaded, notice } from "../widgets.js";

const MODES = [
  ["graph", "Everything"],
  ["fused", "Meaning and keywords"],
  ["vector", "Meaning"],
  ["keyword", "Keywords"],
];
const LIMITS = ["10", "50", "200"].map((it) => [it, it]);
const EXCERPT_CHARS = 420;
/** Of a longer content, only this much around its first match is formatted. */
const FORMATTED_CHARS = 4000;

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
    return [title, emptyState("This space has no keyword index", text, `engram space alter ${partsOf(space).root} --keywords`)];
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
    const matches = matcher(query);
    const greatest = SIGNALS.map(({ field }) => Math.max(...hits.map((hit) => hit.explanation?.[field] ?? 0)));
    return [
      truncated && notice("The question is longer than the model's limit. Only its beginning was compared by meaning."),
      h("p", { class: "muted", role: "status" }, `${count(hits.length, "hit")}. Each bar is relative to the best of its kind.`),
      h("ol", { class: "stack tight hits" }, hits.map((hit) => hitCard(space, hit, greatest, matches))),
    ];
  });
  return [title, controls, results];
}

/**
 * @param {string} space
 * @param {SearchHit} hit
 * @param {number[]} greatest The best value of each signal in the answer.
 * @param {import("../matches.js").Matcher} matches
 */
function hitCard(space, { id, score, memory, explanation }, greatest, matches) {
  const signals = SIGNALS.map(({ name, title, field }, n) => {
    const value = explanation?.[field] ?? 0;
    const figure = h("dd", {}, bar(value / greatest[n], field), h("span", {}, decimal(value)));
    return greatest[n] > 0 && [h("dt", { title }, name), figure];
  });
  const { title, text } = passage(memory);
  const [first] = text.length > FORMATTED_CHARS ? matches(text) : [];
  const start = Math.max((first?.start ?? 0) - FORMATTED_CHARS / 2, 0);
  const body = formatted(memory, text.slice(start, start + FORMATTED_CHARS));
  clipToMatch(highlight(body, matches), EXCERPT_CHARS);
  const place = provenance(memory).flatMap(([name, value]) => (name === "File" ? [] : name === "Page" ? `page ${value}` : value));
  // A chunk that opens a section begins with its heading.
  if (body.firstElementChild?.matches("h4") && place[0]?.endsWith(body.firstElementChild.textContent ?? "")) body.firstElementChild.remove();
  const path = explanation?.path ?? [];
  return h(
    "li",
    { class: "card hit" },
    h(
      "div",
      { class: "stack tight" },
      h("p", { class: "row" }, memoryLink(space, memory?.id ?? id), labels(memory), storedAt(memory)),
      (title || place.length > 0) && highlight(h(
        "p",
        { class: "row source" },
        title && h("strong", { class: "title stored" }, title),
        place.length > 0 && h("span", { class: "muted stored" }, place.join(" · ")),
      ), matches),
      body,
      path.length > 1 && h("div", { class: "reason" }, h("span", { class: "muted" }, "Reached by"), pathOf(space, path)),
      explanation?.support ? h("p", { class: "muted" }, `Summarises ${count(explanation.support, "episode")}.`) : null,
    ),
    h(
      "div",
      { class: "why stack tight" },
      h("dl", {}, h("dt", {}, "Score"), h("dd", {}, h("strong", {}, decimal(score))), signals),
      h("a", { href: href("graph", { space, seed: memory?.id ?? id }) }, "Spread from here"),
      sessionLink(space, memory),
    ),
  );
}

/**
 * A message shows when it was said instead.
 * @param {Memory | undefined} memory
 */
function storedAt(memory) {
  return memory && !marksOf(memory).turn && h("span", { class: "muted end" }, `Stored ${time(memory.created_millis)}`);
}
