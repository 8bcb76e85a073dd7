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
  return field(label, h("input", { id: name, name, value: value ?? "", spellcheck: "false", ...attributes }));
}

/**
 * @param {string} label
 * @param {HTMLElement} control It needs an id.
 */
export const field = (label, control) => h("div", { class: "field wide" }, h("label", { for: control.id }, label), control);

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

/**
 * Calls `action` with the value of the control in `field` when the user has changed it.
 * @param {HTMLElement} field
 * @param {(value: string) => void} action
 */
export function onChange(field, action) {
  field.addEventListener("change", ({ target }) => action(/** @type {HTMLInputElement} */ (target).value));
  return field;
}

/** @param {string} outline A path on a grid of 20 by 20. */
export function icon(outline) {
  const [svg, path] = ["svg", "path"].map((tag) => document.createElementNS("http://www.w3.org/2000/svg", tag));
  svg.setAttribute("viewBox", "0 0 20 20");
  svg.setAttribute("aria-hidden", "true");
  path.setAttribute("d", outline);
  svg.append(path);
  return svg;
}
