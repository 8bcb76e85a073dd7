// The result of a statement: as a table, as a graph, and its plan.

import { button, fill, h } from "../dom.js";
import { count, excerpt, integer, memories } from "../format.js";
import { describe, explorer } from "../graph/explorer.js";
import { Graph } from "../graph/model.js";
import { arrow, memoryLink } from "../memory.js";
import { navigate } from "../route.js";
import { badge, bar, emptyState, loaded, notice, signals, switcher, table } from "../widgets.js";
import { downloadCsv } from "./csv.js";
import { cellText, entitiesOf, members, pathParts, untagged } from "./values.js";

const PAGE_ROWS = 200;
const CELL_CHARS = 400;
const VERTICES_MAX = 2000;

/**
 * @param {QueryResult} result
 * @param {{space: string, millis: number, onlyPlans: boolean}} run
 * @param {AbortSignal} signal
 */
export function resultView(result, { space, millis, onlyPlans }, signal) {
  const { nodes, relationships } = entitiesOf(result);
  const hasRows = result.columns.length > 0 && !onlyPlans;
  const tabs = [
    result.plan.length > 0 && "Plan",
    relationships.length > 0 && "Graph",
    hasRows && "Table",
    relationships.length === 0 && nodes.size > 0 && "Graph",
  ].flatMap((it) => it || []);
  const changes = Object.entries(result.changes).map(([name, times]) => badge(`${name.replaceAll("_", " ")}: ${integer(times)}`, "good"));
  const body = h("div", { class: "result" });
  const nextTab = signals(signal);
  /** @param {string} tab */
  const show = (tab) => {
    const signal = nextTab();
    if (tab === "Graph") fill(body, loaded(signal, () => graphOf(nodes, relationships, space, signal), "stack drawing"));
    else fill(body, tab === "Plan" ? planTable(result.plan) : rowTable(result, space));
  };
  if (tabs.length === 0) fill(body, emptyState("Done", changes.length > 0 ? "The changes are stored." : "The statement changed nothing."));
  const summary = `${onlyPlans ? "Not run" : hasRows ? count(result.rows.length, "row") : "No rows"} · ${integer(Math.round(millis))} ms`;
  return [
    h(
      "div",
      { class: "row wide-gaps" },
      tabs.length > 0 && switcher("Result", tabs, show),
      h("p", { class: "row muted", role: "status" }, summary, changes),
      hasRows && button("Download CSV", () => downloadCsv(result), { class: "end" }),
    ),
    body,
  ];
}

/**
 * @param {QueryResult} result
 * @param {string} space
 */
function rowTable({ columns, rows }, space) {
  if (rows.length === 0) return emptyState("No rows", "Nothing matches the statement.");
  const element = table(columns.map((it) => h("span", { class: "stored" }, it)), []);
  const body = /** @type {HTMLTableSectionElement} */ (element.querySelector("tbody"));
  const footer = h("div", { class: "footer row" });
  const showMore = () => {
    const page = rows.slice(body.rows.length, body.rows.length + PAGE_ROWS);
    body.append(...page.map(({ values }) => h("tr", {}, values.map((it) => h("td", {}, cell(it, space))))));
    fill(footer, h("span", { class: "muted" }, `${integer(body.rows.length)} of ${count(rows.length, "row")}`), button("Show more", showMore, { class: "end" }));
    footer.hidden = body.rows.length === rows.length;
  };
  showMore();
  element.append(footer);
  return element;
}

/**
 * @param {unknown} value
 * @param {string} space
 * @returns {Child}
 */
function cell(value, space) {
  const [tag, inner] = untagged(value);
  /** @param {QueryNode} node */
  const title = (node) => [memoryLink(space, node.id), node.labels.map((it) => badge(it))];
  if (tag === "$path") {
    return h("p", { class: "row" }, pathParts(inner, (it) => /** @type {Child} */ (title(it.$node)), (it, isForward) => arrow(it.$relationship.type, !isForward)));
  }
  if (tag !== "$node") return value === null ? h("span", { class: "muted" }, "null") : shortened(cellText(value), typeof value === "string" ? "" : "code");
  const properties = Object.entries(inner.properties).filter(([key]) => key !== "engram");
  return [
    h("p", { class: "row" }, title(inner)),
    inner.content && h("p", { class: "stored" }, excerpt(inner.content, CELL_CHARS / 2)),
    properties.length > 0 && shortened(members(Object.fromEntries(properties)), "code muted"),
  ];
}

/**
 * @param {string} text
 * @param {string} style
 */
function shortened(text, style) {
  const element = h("p", { class: `content stored ${style}` }, text.slice(0, CELL_CHARS));
  if (text.length > CELL_CHARS) element.append("… ", button("Show all", () => fill(element, text), { class: "inline" }));
  return element;
}

/**
 * @param {Map<string, QueryNode>} nodes
 * @param {QueryRelationship[]} relationships
 * @param {string} space
 * @param {AbortSignal} signal
 */
async function graphOf(nodes, relationships, space, signal) {
  const graph = new Graph();
  const ids = new Set([...relationships.flatMap((it) => [it.start, it.end]), ...nodes.keys()]);
  for (const id of [...ids].slice(0, VERTICES_MAX)) {
    const node = nodes.get(id);
    if (node) graph.describe({ content: "", ...node });
    else graph.vertex(id);
  }
  for (const { start, end, type } of relationships) {
    const [source, target] = [graph.byId.get(start), graph.byId.get(end)];
    if (source && target) graph.link(source, target, type);
  }
  await describe(graph, graph.vertices.filter((it) => !nodes.has(it.id)), space, signal);
  return [
    ids.size > VERTICES_MAX && notice(`The graph shows ${integer(VERTICES_MAX)} of the ${memories(ids.size)}. The table has all rows.`),
    h("div", { class: "explorer" }, explorer(graph, space, signal, (seed) => navigate("graph", { space, seed }))),
  ];
}

/** @param {QueryResult["plan"]} plan */
function planTable(plan) {
  const isProfile = plan.some((it) => it.rows !== undefined);
  const amounts = plan.map((it) => Number(isProfile ? it.rows ?? 0 : it.estimated_rows));
  const most = Math.max(...amounts);
  return table(["Operator", "Details", "#Estimated rows", ...(isProfile ? ["#Rows"] : []), ""], plan.map((step, n) => {
    const name = h("strong", { class: "operator" }, step.depth > 0 && "↳ ", step.name);
    name.style.marginLeft = `${16 * step.depth}px`;
    const figures = [Math.round(Number(step.estimated_rows)), ...(isProfile ? [step.rows ?? 0] : [])];
    return [name, h("span", { class: "code stored" }, step.details), ...figures.map(integer), h("span", { class: "row" }, bar(amounts[n] / most))];
  }));
}
