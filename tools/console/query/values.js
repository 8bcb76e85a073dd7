// The values in a result of Cypher (engram-proto/proto/engram/v1/cypher.proto): as text, and as a graph.

import { Literal, json } from "../format.js";

/** @typedef {{nodes: {$node: QueryNode}[], relationships: {$relationship: QueryRelationship}[]}} Path */

/**
 * A label, a type or a key as a statement must write it.
 * @param {string} name
 */
export const quotedName = (name) => (/^[A-Za-z_]\w*$/.test(name) ? name : `\`${name.replaceAll("`", "``")}\``);

/** @param {unknown} value */
const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Literal);

/**
 * The tag of a value that JSON lacks, and what it holds. The tag of any other value is empty.
 * @param {any} value
 * @returns {[string, any]}
 */
export function untagged(value) {
  const entries = isObject(value) ? Object.entries(value) : [];
  return entries.length === 1 && entries[0][0].startsWith("$") ? entries[0] : ["", value];
}

/**
 * A value as a cell shows it: a text without quotes, and the rest much as Cypher writes it.
 * @param {unknown} value
 */
export const cellText = (value) => (typeof value === "string" ? value : written(value));

/**
 * @param {unknown} value
 * @returns {string}
 */
function written(value) {
  const [tag, inner] = untagged(value);
  if (tag === "$node") {
    const { id, labels, properties, content } = /** @type {QueryNode} */ (inner);
    const fields = members({ _id: id, ...(content ? { _content: content } : {}), ...properties });
    return `(${labels.map((it) => `:${quotedName(it)}`).join("")}${labels.length > 0 ? " " : ""}${fields})`;
  }
  if (tag === "$relationship") {
    return `[:${quotedName(inner.type)}${Object.keys(inner.properties).length > 0 ? ` ${members(inner.properties)}` : ""}]`;
  }
  if (tag === "$path") return pathParts(inner, written, (it, isForward) => (isForward ? `-${written(it)}->` : `<-${written(it)}-`)).join("");
  if (tag && tag !== "$map") return String(inner);
  if (Array.isArray(inner)) return `[${inner.map(written).join(", ")}]`;
  return isObject(inner) ? members(inner) : json(inner);
}

/** @param {Record<string, unknown>} map */
export const members = (map) => `{${Object.entries(map).map(([key, it]) => `${quotedName(key)}: ${written(it)}`).join(", ")}}`;

/**
 * The nodes of a path with the relationships between them.
 * @template T
 * @param {Path} path
 * @param {(node: {$node: QueryNode}) => T} node
 * @param {(relationship: {$relationship: QueryRelationship}, isForward: boolean) => T} step
 */
export function pathParts({ nodes, relationships }, node, step) {
  return nodes.flatMap((it, n) => {
    const next = relationships[n];
    return next ? [node(it), step(next, next.$relationship.start === it.$node.id)] : [node(it)];
  });
}

/**
 * The nodes and relationships anywhere in a result.
 * @param {QueryResult} result
 */
export function entitiesOf({ rows }) {
  /** @type {Map<string, QueryNode>} */
  const nodes = new Map();
  /** @type {QueryRelationship[]} */
  const relationships = [];
  /** @param {unknown} value */
  const visit = (value) => {
    const [tag, inner] = untagged(value);
    if (tag === "$node") nodes.set(inner.id, inner);
    else if (tag === "$relationship") relationships.push(inner);
    else if (Array.isArray(inner) || isObject(inner)) Object.values(inner).forEach(visit);
  };
  for (const row of rows) visit(row.values);
  return { nodes, relationships };
}
