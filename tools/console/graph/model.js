// The memories and associations on screen, and the spread that is shown on them.

import { excerpt, marksOf, passage, relationName, withoutMarkup } from "../format.js";

const CAPTION_CHARS = 28;
/** A shorter first clause, such as "Dr." or "Q:", says too little to be the caption. */
const CLAUSE_CHARS_MIN = 5;
const GOLDEN_ANGLE = Math.PI * (3 - Math.sqrt(5));

export class Graph {
  /** @type {Vertex[]} */
  vertices = [];
  /** @type {Link[]} One for each pair of memories, whatever their relations. */
  links = [];
  /** Length of the longest path of the spread. */
  hops = 0;
  /** @type {Map<string, Vertex>} */
  byId = new Map();
  /** @type {Map<string, Link>} */
  #pairs = new Map();

  /**
   * Returns the vertex of a memory. A new one starts beside `near`.
   * @param {string} id
   * @param {Vertex} [near]
   */
  vertex(id, near) {
    const known = this.byId.get(id);
    if (known) return known;
    const index = this.vertices.length;
    const [angle, distance] = [index * GOLDEN_ANGLE, near ? 24 : 10 * Math.sqrt(index)];
    const [x, y] = [(near?.x ?? 0) + distance * Math.cos(angle), (near?.y ?? 0) + distance * Math.sin(angle)];
    const caption = excerpt(id, CAPTION_CHARS);
    /** @type {Vertex} */
    const vertex = { id, caption, labels: [], colour: -1, loops: [], index, x, y, degree: 0, activation: 0, heat: 0, hop: -1, path: [] };
    this.vertices.push(vertex);
    this.byId.set(id, vertex);
    return vertex;
  }

  /** @param {Pick<Memory, "id" | "content" | "labels" | "properties">} memory */
  describe(memory) {
    const vertex = this.vertex(memory.id);
    const { title, text: whole } = passage(memory);
    const text = withoutMarkup(whole.slice(0, 8 * CAPTION_CHARS));
    const name = [memory.properties.name, memory.properties.title, marksOf(memory).chunk === 0 && (title || null)].find((it) => typeof it === "string");
    // A message begins with its speaker, which alone would not tell two apart.
    const [clause] = text.trimStart().split(memory.labels.includes("engram:message") ? "\n" : /[:;.]\s|\n/, 1);
    const caption = String(name ?? (clause.length < CLAUSE_CHARS_MIN ? text || title : clause));
    vertex.caption = excerpt(caption, CAPTION_CHARS) || vertex.caption;
    vertex.labels = memory.labels;
  }

  /**
   * Records an association from `source` to `target`.
   * @param {Vertex} source
   * @param {Vertex} target
   * @param {string} relation
   */
  link(source, target, relation) {
    const name = relationName(relation);
    if (source === target) {
      if (!source.loops.includes(name)) source.loops.push(name);
      return undefined;
    }
    const pair = `${Math.min(source.index, target.index)} ${Math.max(source.index, target.index)}`;
    let link = this.#pairs.get(pair);
    if (!link) {
      link = { source, target, hop: Infinity, heads: [], relations: [] };
      this.#pairs.set(pair, link);
      this.links.push(link);
      source.degree++;
      target.degree++;
    }
    if (!link.heads.includes(target)) link.heads.push(target);
    if (!link.relations.includes(name)) link.relations.push(name);
    return link;
  }

  /**
   * Adds the activated memories and the strongest path to each.
   * @param {SpreadResult} result
   */
  activate({ activated }) {
    const scores = activated.map((it) => it.score).filter((score) => score > 0);
    const [least, most] = [Math.log(Math.min(...scores)), Math.log(Math.max(...scores))];
    for (const { id, score, path, path_reversed } of activated) {
      /** @type {Vertex | undefined} */
      let source;
      for (const [hop, step] of path.entries()) {
        const target = this.vertex(step.id, source);
        const link = source && (path_reversed[hop] ? this.link(target, source, step.relation) : this.link(source, target, step.relation));
        if (link && hop < link.hop) Object.assign(link, { source, target, hop });
        source = target;
      }
      const vertex = this.vertex(id);
      vertex.activation = score;
      vertex.heat = most > least ? Math.max(0, (Math.log(score) - least) / (most - least)) : 1;
      vertex.hop = Math.max(0, path.length - 1);
      vertex.path = path.map((step, n) => ({ ...step, reversed: path_reversed[n] }));
      this.hops = Math.max(this.hops, vertex.hop);
    }
  }

  /** The most activated first, then the best connected. */
  ranked() {
    return [...this.vertices].sort((a, b) => b.activation - a.activation || b.degree - a.degree);
  }
}
