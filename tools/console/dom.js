// Builds elements. A string always becomes a text node, so stored text is never parsed as markup.

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Record<string, string | number | boolean | undefined>} attributes
 * @param {Child[]} children
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== false && value !== undefined) element.setAttribute(name, value === true ? "" : String(value));
  }
  fill(element, children);
  return element;
}

/**
 * Replaces the children of an element.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function fill(parent, ...children) {
  const fragment = document.createDocumentFragment();
  /** @param {Child} child */
  const add = (child) => {
    if (Array.isArray(child)) child.forEach(add);
    else if (child) fragment.append(child);
  };
  add(children);
  parent.replaceChildren(fragment);
}

/**
 * @param {string} text
 * @param {() => void} action
 * @param {Parameters<typeof h>[1]} attributes
 */
export function button(text, action, attributes = {}) {
  const element = h("button", { type: "button", ...attributes }, text);
  element.addEventListener("click", action);
  return element;
}

/**
 * A form whose values go to `submit`, by the names of its controls.
 * @param {Parameters<typeof h>[1]} attributes
 * @param {(values: Record<string, string>) => void} submit
 * @param {Child[]} children
 */
export function form(attributes, submit, ...children) {
  const element = h("form", { autocomplete: "off", ...attributes }, children);
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    submit(Object.fromEntries([...new FormData(element)].map(([name, value]) => [name, String(value)])));
  });
  return element;
}

/**
 * @param {string} label
 * @param {string} name
 * @param {string | null} value
 * @param {Parameters<typeof h>[1]} attributes
 */
export function textField(label, name, value, attributes = {}) {
  const input = h("input", { id: name, name, value: value ?? "", spellcheck: "false", ...attributes });
  return h("div", { class: "field wide" }, h("label", { for: name }, label), input);
}

/**
 * @param {string} label
 * @param {string} name
 * @param {string} value
 * @param {string[][]} choices Pairs of value and text.
 */
export function selectField(label, name, value, choices) {
  const options = choices.map(([it, text]) => h("option", { value: it, selected: it === value }, text));
  return h("div", { class: "field" }, h("label", { for: name }, label), h("select", { id: name, name }, options));
}

/**
 * `value` if it is one of the choices. An address can hold anything.
 * @param {string | null} value
 * @param {string[][]} choices
 * @param {string} fallback
 */
export const chosen = (value, choices, fallback) => choices.find(([it]) => it === value)?.[0] ?? fallback;
