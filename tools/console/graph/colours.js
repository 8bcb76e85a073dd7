// Gives labels their colours.

import { h } from "../dom.js";

/** console.css has `--label-0` and so on. Further labels stay grey. */
export const LABEL_COLOURS = 10;

/** @param {number} colour One without a colour, such as -1, is grey. */
export const dot = (colour) => h("span", { class: `dot colour-${colour}`, "aria-hidden": "true" });

/**
 * Colours each vertex by the rarest of its labels that has a colour, which says the most. Returns the legend.
 * @param {Vertex[]} vertices
 * @param {Map<string, number>} colours Those given so far, which stay as the graph grows.
 */
export function colourByLabel(vertices, colours) {
  const counts = tally(vertices.flatMap((it) => it.labels));
  for (const label of counts.keys()) if (!colours.has(label) && colours.size < LABEL_COLOURS) colours.set(label, colours.size);
  const rarestFirst = [...counts.keys()].filter((it) => colours.has(it)).reverse();
  const groups = vertices.map((vertex) => {
    const label = rarestFirst.find((it) => vertex.labels.includes(it));
    vertex.colour = label === undefined ? -1 : colours.get(label) ?? -1;
    return label;
  });
  const legend = [...tally(groups.flatMap((it) => it ?? []))].map(([name, count]) => ({ name, count, colour: colours.get(name) ?? -1 }));
  const rest = vertices.filter((it) => it.colour < 0);
  const name = rest.some((it) => it.labels.length > 0) ? "Other" : "No label";
  return legend.length > 0 && rest.length > 0 ? [...legend, { name, count: rest.length, colour: -1 }] : legend;
}

/**
 * How often each name occurs, the commonest first.
 * @param {string[]} names
 * @returns {Map<string, number>}
 */
function tally(names) {
  const counts = new Map();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return new Map([...counts].sort((a, b) => b[1] - a[1] || a[0].localeCompare(b[0])));
}
