// Shows Markdown. marked only splits it into tokens; the elements are built here, and HTML in the text stays text.

import { h } from "./dom.js";
import { Lexer, Tokenizer } from "./vendor/marked.js";

/** marked needs quadratic time for some texts. One beyond these limits is shown as it is written. */
const MARKDOWN_CHARS_MAX = 20_000;
const SCANNED_CHARS_MAX = 400_000;
const DEPTH_MAX = 12;
const LINK_SCHEMES = /^(https?:\/\/|mailto:)/i;
const ENTITIES = new Map(Object.entries({
  amp: "&", lt: "<", gt: ">", quot: '"', apos: "'", nbsp: "\xa0", ndash: "–", mdash: "—", hellip: "…", copy: "©",
}));

/** @param {string} text */
export const plain = (text) => h("div", { class: "prose" }, h("p", { class: "content stored" }, text));

/**
 * @param {string} text
 * @param {boolean} keepsLines Whether a line end is a break, as in a chat. In a file it is a space.
 */
export function markdown(text, keepsLines) {
  if (text.length > MARKDOWN_CHARS_MAX) return plain(text);
  try {
    return h("div", { class: "prose stored" }, build(tokensOf(text, keepsLines)));
  } catch {
    return plain(text);
  }
}

/**
 * Throws if the text passes a limit.
 * @param {string} text
 * @param {boolean} breaks
 */
function tokensOf(text, breaks) {
  const tokenizer = new Tokenizer();
  const lexer = new Lexer({ gfm: true, breaks, tokenizer });
  let [scanned, depth] = [0, 0];
  // The first rule of each inline step. A delimiter may look for its end in all the rest of its block.
  tokenizer.escape = (/** @type {string} */ rest) => {
    if ("*_~`[<".includes(rest[0])) scanned += rest.length;
    if (scanned > SCANNED_CHARS_MAX) throw new RangeError("too many delimiters");
    return Tokenizer.prototype.escape.call(tokenizer, rest);
  };
  for (const method of ["blockTokens", "inlineTokens"]) {
    lexer[method] = (/** @type {unknown[]} */ ...given) => {
      if (++depth > DEPTH_MAX) throw new RangeError("nested too deeply");
      const tokens = Lexer.prototype[method].apply(lexer, given);
      depth--;
      return tokens;
    };
  }
  const tokens = lexer.lex(text);
  // A definition shows only in the links that use it. "[note]: remember this" would vanish.
  if (Object.values(tokens.links).some((it) => !/[/#.]/.test(it.href))) throw new RangeError("text looks like a definition");
  return tokens;
}

/**
 * @param {any[]} tokens
 * @returns {Child}
 */
const build = (tokens) => tokens.map(element);

/**
 * @param {any} token
 * @returns {Child}
 */
function element(token) {
  switch (token.type) {
    case "space": return null;
    case "heading": return h("h4", { class: `level-${token.depth}` }, build(token.tokens));
    case "paragraph": return h("p", {}, build(token.tokens));
    case "blockquote": case "strong": case "em": return h(token.type, {}, build(token.tokens));
    case "del": return h("s", {}, build(token.tokens));
    case "hr": return h("hr");
    case "br": return [h("br"), "\n"];
    case "code": return h("pre", {}, h("code", {}, token.text));
    case "codespan": return h("code", {}, unescaped(token.text));
    case "escape": return unescaped(token.text);
    case "text": return token.tokens ? build(token.tokens) : unescaped(token.raw);
    case "list": return h(token.ordered ? "ol" : "ul", { start: token.ordered && token.start }, token.items.map(element));
    case "list_item": return h("li", {}, token.task && (token.checked ? "☑ " : "☐ "), build(token.tokens));
    case "table": return table(token);
    case "link": return link(token.href, build(token.tokens));
    // Loading an image would tell its host who reads the memory.
    case "image": return link(token.href, `[Image${token.text ? `: ${unescaped(token.text)}` : ""}]`);
    default: return h("span", { class: "content code muted" }, token.raw);
  }
}

/** @param {any} token */
function table({ header, rows, align }) {
  /** @type {(tag: "th" | "td", cells: any[]) => Child} */
  const row = (tag, cells) => h("tr", {}, cells.map((it, n) => h(tag, { class: align[n] === "right" && "number" }, build(it.tokens))));
  return h("table", {}, h("thead", {}, row("th", header)), h("tbody", {}, rows.map((/** @type {any[]} */ it) => row("td", it))));
}

/**
 * Only the web and mail are linked. Any other address could run a script, or open a view of this console.
 * @param {string} address
 * @param {Child} text
 */
function link(address, text) {
  const href = unescaped(address);
  if (!LINK_SCHEMES.test(href)) return h("span", { class: "unlinked", title: href }, text);
  return h("a", { href, title: href, target: "_blank", rel: "noopener noreferrer" }, text);
}

/** @param {string} text */
function unescaped(text) {
  return text.replace(/&(?:#(\d{1,7})|#x([0-9a-f]{1,6})|([a-z]+));/gi, (whole, decimal, hex, name) => {
    if (name) return ENTITIES.get(name) ?? whole;
    const point = decimal ? Number(decimal) : parseInt(hex, 16);
    return point > 0 && point <= 0x10ffff ? String.fromCodePoint(point) : whole;
  });
}
