// Shows conflicts with base, ours and theirs side by side, and collects the user's choices.

import { difference, fields } from "../compare.js";
import { button, h } from "../dom.js";
import { count, integer, time } from "../format.js";
import { documentOf, isOfLongDocument } from "../memory.js";
import { badge } from "../widgets.js";

const PAGE_CONFLICTS = 50;
/** @type {Choice[]} */
const CHOICES = ["ours", "theirs"];

/**
 * @template {Conflict} T
 * @param {T[]} conflicts
 * @param {Record<Choice, string>} names What each side is.
 * @param {(chosen: number) => void} onChoice
 */
export function chooser(conflicts, names, onChoice) {
  /** @type {Map<string, Choice>} */
  const choices = new Map();
  /** @type {Map<string, T[]>} The chunks of a document are decided together. */
  const groups = new Map();
  for (const conflict of [...conflicts].sort((a, b) => (a.id < b.id ? -1 : 1))) {
    const memory = conflict.ours ?? conflict.theirs;
    const key = memory ? documentOf(memory) : conflict.id;
    groups.set(key, [...groups.get(key) ?? [], conflict]);
  }
  const decisions = () => [...groups].flatMap(([key, members]) => {
    const choice = choices.get(key);
    return choice ? members.map((it) => /** @type {[T, Choice]} */ ([it, choice])) : [];
  });

  const list = h("ol", { class: "stack conflict-list" });
  const progress = h("span", { class: "muted", role: "status" });
  const update = () => {
    progress.textContent = `${integer(decisions().length)} of ${count(conflicts.length, "conflict")} decided`;
    onChoice(decisions().length);
  };
  const showMore = () => {
    const shown = list.children.length;
    list.append(...[...groups].slice(shown, shown + PAGE_CONFLICTS).map(([key, members], n) => card(members[0], names, (choice) => {
      const radio = h("input", { type: "radio", name: `conflict-${shown + n}`, value: choice, checked: choices.get(key) === choice });
      radio.addEventListener("change", () => (choices.set(key, choice), update()));
      return radio;
    })));
    more.hidden = list.children.length === groups.size;
  };
  const more = button("Show more", showMore);
  /** @param {Choice} choice */
  const chooseAll = (choice) => {
    for (const key of groups.keys()) choices.set(key, choice);
    for (const radio of list.querySelectorAll("input")) radio.checked = radio.value === choice;
    update();
  };
  showMore();
  update();
  const all = h("span", { class: "row end" }, CHOICES.map((it) => button(`All ${it}`, () => chooseAll(it))));
  return { decisions, element: h("div", { class: "stack" }, h("div", { class: "row" }, progress, all), list, more) };
}

/** @param {[Conflict, Choice][]} decisions */
export function tally(decisions) {
  const [ours, theirs] = CHOICES.map((side) => decisions.filter(([, choice]) => choice === side).length);
  return `Ours wins ${count(ours, "conflict")}, and theirs ${integer(theirs)}. The other side's change of those fields is dropped.`;
}

/**
 * @param {Conflict} conflict
 * @param {Record<Choice, string>} names
 * @param {(choice: Choice) => HTMLElement} radio
 */
function card(conflict, names, radio) {
  const { ours, theirs } = conflict;
  const base = conflict.base_edge ?? conflict.base;
  const records = [ours ?? conflict.ours_edge, theirs ?? conflict.theirs_edge];
  const values = [base ?? undefined, ...records].map(fields);
  const contested = conflict.fields.map((it) => it.replace(/^properties\./, "property.").replace("expires_at", "expires"));
  const rows = [...new Set(values.flatMap((it) => [...it.keys()]))]
    .filter((name) => name === "content" || new Set(values.slice(base === null ? 1 : 0).map((it) => it.get(name))).size > 1);
  /** @type {(side: number, against: number) => Child} */
  const facts = (side, against) => h("dl", { class: "stack tight" }, rows.map((name) => {
    const text = values[side].get(name);
    const { head, added, tail } = difference(values[against].get(name) ?? "", text ?? "");
    const value = text === undefined ? h("span", { class: "muted" }, "Not set") : [head, added && h("ins", {}, added), tail];
    return h("div", {}, h("dt", { class: `stored ${contested.includes(name) ? "contested" : ""}` }, name), h("dd", { class: "stored" }, value));
  }));
  /** @param {string} text */
  const absent = (text) => h("p", { class: "muted" }, text);
  const sides = CHOICES.map((choice, n) => {
    const memory = conflict[choice];
    const title = h("label", { class: "row" }, radio(choice), h("strong", {}, n === 0 ? "Ours" : "Theirs"), h("span", { class: "muted stored" }, names[choice]));
    const written = memory && h("p", { class: "figure" }, time(memory.updated_millis));
    const body = records[n] ? [facts(n + 1, base ? 0 : 2 - n), written] : h("p", {}, badge(ours || theirs ? "Forgotten" : "Removed", "bad"));
    return h("div", { class: `side ${choice}` }, title, body);
  });
  const before = base ? facts(0, 0) : absent(base === null ? "No common version is kept." : "It did not exist.");
  return h(
    "li",
    { class: "card conflict" },
    h(
      "p",
      { class: "row" },
      h("strong", { class: "id stored" }, conflict.id),
      conflict.fields.map((it) => badge(it === "*" ? "whole memory" : it, "warn")),
      [ours, theirs].some((it) => it && isOfLongDocument(it)) && h("span", { class: "muted" }, "One chunk is shown, and the choice is for the whole document."),
    ),
    h("div", { class: "sides", role: "radiogroup", "aria-label": conflict.id }, h("div", { class: "side base" }, h("p", {}, h("strong", {}, "Base")), before), sides),
  );
}
