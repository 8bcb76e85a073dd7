// What a space holds: counts, labels, relations, properties and size.

import { call } from "../api.js";
import { button, h } from "../dom.js";
import { bytes, count, integer, sentence, shellWord } from "../format.js";
import { dot } from "../graph/colours.js";
import { quotedName } from "../query/values.js";
import { href, partsOf } from "../route.js";
import { bar, emptyState, heading, load, loaded, notice, section, tiles } from "../widgets.js";

/** Opening the view reads at most this many memories and as many associations. */
const SAMPLE = 20_000;
const NAMES_SHOWN = 50;

/** @param {Context} context */
export function overviewView({ space, settings, signal, mayWrite }) {
  const { root, point, scope, revision } = partsOf(space);
  /** @type {(sample?: number) => Promise<Child>} */
  const survey = async (sample) => {
    /** @type {(text: string) => Promise<any[][]>} */
    const rows = async (text) => (await call("Cypher/Query", { space, text, read_only: true }, signal)).rows.map((it) => it.values);
    const limit = sample ? `LIMIT ${sample}` : "";
    // The null of each first row counts all that was read.
    const most = `count(*) AS count ORDER BY count DESC, name IS NOT NULL, name LIMIT ${NAMES_SHOWN + 2}`;
    const [{ count: total }, labels, properties, relations, usage] = await Promise.all([
      call("Lookup/Count", { space }, signal),
      rows(`MATCH (n) WITH n ${limit} UNWIND [null] + labels(n) AS name RETURN name, ${most}`),
      rows(`MATCH (n) WITH n ${limit} UNWIND [null] + keys(n) AS name WITH name WHERE name IS NULL OR name <> 'engram' RETURN name, ${most}`),
      rows(`MATCH ()-[r]->() WITH r ${limit} UNWIND [null, type(r)] AS name RETURN name, ${most}`),
      scope || point ? undefined : call("Usage/GetUsage", { space }, signal),
    ]);
    const [nodes, edges] = [labels, relations].map((it) => it[0]?.[1] ?? 0);
    if (nodes === 0) {
      const add = h("a", { href: href("add", { space }) }, "Add a text or files");
      const text = mayWrite ? [add, ", or store a first memory:"] : "Store a first memory:";
      return emptyState(`This ${scope ? "scope" : "space"} is empty`, text, `engram remember ${shellWord(point ? root : space)} "tea at four"`);
    }
    const allEdges = edges === sample && usage && (await call("Spaces/DescribeSpace", { name: revision }, signal)).edges;
    const parts = usage?.parts.filter((it) => it.bytes > 0) ?? [];
    const size = parts.reduce((sum, it) => sum + it.bytes, 0);
    /** @type {(name: string, q: string) => Child} */
    const link = (name, q) => h("a", { class: "line stored", title: name, href: href("query", { space, q }) }, name);
    return [
      tiles([
        ["Memories", integer(total)],
        ["Associations", allEdges ? integer(allEdges) : `${edges === sample ? "At least " : ""}${integer(edges)}`],
        ["Labels", distinct(labels, nodes === sample)],
        ["Relations", distinct(relations, edges === sample)],
        ...(usage ? [/** @type {[string, Child]} */ (["Size", bytes(size)])] : []),
      ]),
      (nodes === sample || edges === sample) && notice(
        `The lists below count only the first ${integer(sample ?? 0)} ${[nodes === sample && "memories", edges === sample && "associations"].filter(Boolean).join(" and ")}. `,
        button("Count all", () => load(body, signal, () => survey()), { class: "inline" }),
      ),
      h(
        "div",
        { class: "halves" },
        ranking("Labels", labels, (name, rank) => [dot(rank), link(name, `MATCH (n:${quotedName(name)})\nRETURN n LIMIT 100`)]),
        ranking("Relations", relations, (name) => link(name, `MATCH path = ()-[:${quotedName(name)}]->()\nRETURN path LIMIT 100`)),
        ranking("Properties", properties, (name) => link(name, `MATCH (n) WHERE n.${quotedName(name)} IS NOT NULL\nRETURN n._id, n.${quotedName(name)} LIMIT 100`)),
        usage && section("Size", h(
          "div",
          { class: "card ranking" },
          h("ul", {}, parts.map((it) => share(h("span", { class: "line" }, sentence(it.name)), it.bytes / size, bytes(it.bytes)))),
          h("p", { class: "muted" }, `One replica of ${root} with its branches, before compression.`),
        )),
      ),
    ];
  };
  const body = loaded(signal, () => survey(SAMPLE), "stack loose");
  const facts = settings && [
    settings.embedder ? `Embedder ${settings.embedder}` : "No embedder",
    settings.dimension > 0 && count(settings.dimension, "dimension"),
    settings.keywords && "keyword index",
    count(settings.partitions, "partition"),
    count(settings.replicas, "replica"),
  ];
  return [heading("Overview", facts?.filter(Boolean).join(" · ") ?? "What this space holds."), body];
}

/**
 * @param {unknown[][]} rows
 * @param {boolean} isSample
 */
const distinct = (rows, isSample) => `${isSample || rows.length > NAMES_SHOWN + 1 ? "At least " : ""}${Math.max(rows.length - 1, 0)}`;

/** @type {(name: Child, part: number, figure: string) => Child} */
const share = (name, part, figure) => h("li", {}, name, bar(part), h("span", { class: "figure" }, figure));

/**
 * @param {string} title
 * @param {any[][]} rows The total, and then names with their counts.
 * @param {(name: string, rank: number) => Child} describe
 */
function ranking(title, [total, ...rows], describe) {
  return section(title, h(
    "div",
    { class: "card ranking" },
    h("ul", {}, rows.slice(0, NAMES_SHOWN).map(([name, found], rank) => share(describe(name, rank), found / total[1], integer(found)))),
    rows.length === 0 && h("p", { class: "muted" }, "None."),
    rows.length > NAMES_SHOWN && h("p", { class: "muted" }, `These are the ${NAMES_SHOWN} commonest.`),
  ));
}
