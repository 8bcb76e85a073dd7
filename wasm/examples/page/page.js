import { open } from "./engram.js";

/** @typedef {import("./engram.js").Pack} Pack */

const element = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

/**
 * An empty answer about code is qualified by these.
 * @param {import("./engram.js").Doubts} answer
 */
const doubts = (answer) => [
  ...[...answer.unresolved, ...answer.unresolved_references].map((it) => [it.id, "may use it: the name is not resolved"]),
  ...answer.caveats.map((it) => ["It may be in use", it.text]),
];

/**
 * Each result is a title and a text.
 * @type {Record<string, (pack: Pack, text: string) => Promise<string[][]>>}
 */
const questions = {
  search: async (pack, words) => (await pack.search(words)).map((it) => [it.id, it.memory.content]),
  spread: async (pack, id) => (await pack.spread(id, { limit: 20 })).activated.map((it) => [it.id, it.score.toFixed(4)]),
  async callers(pack, symbol) {
    const answer = await pack.callers(symbol);
    return [...answer.callers, ...answer.references].map((it) => [it.id, `${it.path}:${it.line ?? it.start_line}`]).concat(doubts(answer));
  },
  async impact(pack, symbol) {
    const answer = await pack.impact(symbol);
    return answer.dependents.map((it) => [it.id, `distance ${it.distance}`]).concat(doubts(answer));
  },
};

/** @type {Pack} */
let pack;

/** @param {() => Promise<string>} work Returns the status line. */
async function show(work) {
  element("results").replaceChildren();
  element("status").textContent = "Reading…";
  element("status").textContent = await work().catch((error) => `Error: ${error.message}`);
}

/** @param {string | Blob} source */
function load(source) {
  show(async () => {
    element("question").disabled = true;
    pack = await open(source);
    element("question").disabled = false;
    return `${pack.info.revision}: ${pack.info.memories} memories, ${pack.info.edges} associations`;
  });
}

/** @param {string[]} result */
function item([title, text]) {
  const [entry, heading, body] = ["li", "strong", "p"].map((name) => document.createElement(name));
  heading.textContent = title;
  body.textContent = text;
  entry.append(heading, body);
  return entry;
}

element("file").onchange = () => Array.from(element("file").files ?? [], load);
element("open").onsubmit = (event) => {
  event.preventDefault();
  load(element("url").value);
};
element("ask").onsubmit = (event) => {
  event.preventDefault();
  show(async () => {
    const before = pack.usage().requests;
    const results = await questions[element("kind").value](pack, element("text").value);
    element("results").replaceChildren(...results.map(item));
    return `Results: ${results.length}. Reads: ${pack.usage().requests - before}.`;
  });
};
