// Changing and forgetting a memory. Both name the version that the user saw, so neither overrides another write.

import { call, hasCode } from "./api.js";
import { comparison } from "./compare.js";
import { button, field, fill, form, h } from "./dom.js";
import { Literal, count, json, marksOf, passage, plainExcerpt } from "./format.js";
import { documentOf, ownProperties, readMemory } from "./memory.js";
import { UNTIL_ANSWERED, announce, beforeWrite, confirmed, reportFailure, write } from "./writing.js";

const EXCERPT_CHARS = 200;

/**
 * Sends only the fields that the user has changed.
 * @param {string} space
 * @param {Memory} memory
 * @param {() => void} done
 */
export function editForm(space, memory, done) {
  const content = h("textarea", { id: "content", rows: 8 }, memory.content);
  const labels = h("textarea", { id: "labels", rows: 2, spellcheck: "false" }, memory.labels.join("\n"));
  const confidence = h("input", { id: "confidence", type: "number", min: 0, max: 1, step: "any", required: true, value: Number(memory.confidence ?? 1) });
  const properties = propertyRows(memory);
  // A control changes line ends, so its first value is the one to compare with.
  const first = { content: content.value, labels: labels.value, confidence: confidence.value };
  const outcome = h("div");
  const save = h("button", { class: "primary" }, "Save");
  let { version } = memory;

  const changes = () => {
    const wanted = labels.value === first.labels ? memory.labels : labels.value.split("\n").filter((it) => it.trim());
    const [added, removed] = [wanted.filter((it) => !memory.labels.includes(it)), memory.labels.filter((it) => !wanted.includes(it))];
    return {
      content: content.value === first.content ? undefined : content.value,
      confidence: confidence.value === first.confidence ? undefined : confidence.valueAsNumber,
      add_labels: added.length > 0 ? added : undefined,
      remove_labels: removed.length > 0 ? removed : undefined,
      ...properties.changes(),
    };
  };
  const submit = () => write(save, outcome, async () => {
    const update = changes();
    if (Object.values(update).every((it) => it === undefined)) return done();
    try {
      const { truncated } = await call("Edits/Update", { space, id: memory.id, expected_version: version, ...update }, UNTIL_ANSWERED);
      announce(truncated ? "Saved. The content is so long that only its beginning is searched." : "Saved.");
      done();
    } catch (error) {
      const newer = hasCode(error, "VERSION_MISMATCH") && await readMemory(space, memory.id, UNTIL_ANSWERED).catch(() => undefined);
      if (!newer || !outcome.isConnected) throw error;
      version = newer.version;
      save.textContent = "Save over it";
      fill(outcome, h(
        "div",
        { class: "card padded stack tight", role: "alert" },
        h("strong", {}, "Not saved: the memory has changed since you opened it"),
        comparison(memory, newer),
        h("p", { class: "muted" }, "Saving again replaces the fields that you have edited, and keeps the others."),
      ));
      outcome.scrollIntoView({ block: "nearest" });
    }
  });
  return form(
    { class: "stack", "aria-label": "Edit" },
    submit,
    field("Content", content),
    h("div", { class: "toolbar top" }, field("Labels, one on each line", labels), field("Confidence", confidence)),
    properties.element,
    outcome,
    h("div", { class: "row" }, save, button("Cancel", done)),
  );
}

/** @param {Memory} memory */
function propertyRows(memory) {
  const stored = new Map(ownProperties(memory).map(([key, value]) => [key, json(value)]));
  /** @type {Set<() => [string, string]>} */
  const readers = new Set();
  const list = h("div", { class: "stack tight" });
  /** @type {(key: string, value: string) => HTMLElement} */
  const add = (key, value) => {
    const [name, text] = [["Key", key], ["Value", value]].map(([label, value]) =>
      h("input", { class: "code", value, required: true, spellcheck: "false", placeholder: label, "aria-label": label }));
    text.addEventListener("input", () => text.setCustomValidity(isJson(text.value) ? "" : 'Write JSON, such as "text" in quotes, 3 or [1, 2].'));
    const shownKey = name.value;
    /** @type {() => [string, string]} */
    const read = () => [name.value === shownKey ? key : name.value, text.value];
    /** @type {HTMLElement} */
    const row = h("div", { class: "property" }, name, text, button("Remove", () => (readers.delete(read), row.remove())));
    readers.add(read);
    list.append(row);
    return name;
  };
  for (const [key, value] of stored) add(key, value);
  list.addEventListener("input", () => {
    const keys = [...readers].map((read) => read()[0]);
    [...list.children].forEach((row, n) => row.querySelector("input")?.setCustomValidity(keys.indexOf(keys[n]) < n ? "This key is given twice." : ""));
  });
  const changes = () => {
    const wanted = new Map([...readers].map((read) => read()));
    const set = [...wanted].filter(([key, value]) => stored.get(key) !== value).map(([key, value]) => [key, new Literal(value)]);
    const unset = [...stored.keys()].filter((key) => !wanted.has(key));
    return { set_properties: set.length > 0 ? Object.fromEntries(set) : undefined, unset_properties: unset.length > 0 ? unset : undefined };
  };
  const more = h("div", {}, button("Add a property", () => add("", "").focus()));
  return { changes, element: h("fieldset", { class: "stack tight" }, h("legend", {}, "Properties, as JSON"), list, more) };
}

/** @param {string} text */
function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Asks, and forgets a memory. Of a chunk it forgets the whole document.
 * @param {string} space
 * @param {Memory} shown
 * @param {AbortSignal} signal
 * @param {() => void} done
 */
export async function forget(space, shown, signal, done) {
  const id = documentOf(shown);
  const memory = id === shown.id ? shown : await readMemory(space, id, signal).then((it) => it ?? shown, (error) => void reportFailure(beforeWrite(error)));
  if (!memory) return;
  const chunks = Number(marksOf(memory).chunks);
  const purge = h("input", { id: "purge", type: "checkbox" });
  const { title, text } = passage(memory);
  const body = [
    h("div", { class: "quoted" }, h("p", { class: "id stored" }, memory.id), h("p", { class: "muted stored" }, plainExcerpt(title || text, EXCERPT_CHARS))),
    h("p", {}, `It is removed with ${chunks > 1 ? `its ${count(chunks, "chunk")} and ` : ""}its outgoing associations.`),
    h("label", { class: "row" }, purge, "Also erase it from history, tags and branches, for good"),
  ];
  if (!(await confirmed({ title: `Forget this ${chunks > 1 ? "document" : "memory"}?`, body, action: "Forget" }, signal))) return;
  try {
    await call("Memories/Forget", { space, id: memory.id, expected_version: memory.version, purge: purge.checked }, UNTIL_ANSWERED);
    announce(purge.checked ? "Forgotten. The replicas erase it in the background." : "Forgotten.");
    done();
  } catch (error) {
    reportFailure(error);
  }
}
