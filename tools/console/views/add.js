// Stores a text that the user types, or files.

import { ApiError, call } from "../api.js";
import { button, field, fill, form, h, selectField, textField } from "../dom.js";
import { ENCODINGS } from "../files/decode.js";
import { NeedsCommand, documentOfFile, markdownDocument } from "../files/document.js";
import { count, sentence, shellWord } from "../format.js";
import { memoryLink, readMemory } from "../memory.js";
import { partsOf } from "../route.js";
import { badge, heading, section } from "../widgets.js";
import { UNTIL_ANSWERED, announce, beforeWrite, confirmed, failure, reportFailure, write } from "../writing.js";

const FILES_MAX = 200;
/** A call of `Text/Add` works for half of its deadline, so a long document may take several. */
const CALLS_PER_DOCUMENT_MAX = 100;

/** @param {Context} context */
export function addView(context) {
  const { space, settings } = context;
  const hasIndex = settings?.keywords ?? true;
  const command = h("code", {}, `engram space alter ${partsOf(space).root} --keywords`);
  const files = hasIndex ? filePicker(context) : h("p", { class: "card padded muted" }, "Files need a keyword index. To build it: ", command);
  return [
    heading("Add", hasIndex ? "Texts are split into chunks, linked to the names in them, and indexed." : "Store a text as one memory."),
    h("div", { class: "halves" }, section("Text", textForm(context, hasIndex)), section("Files", files)),
  ];
}

/**
 * @param {Context} context
 * @param {boolean} hasIndex
 */
function textForm({ space, signal }, hasIndex) {
  const outcome = h("div", { role: "status" });
  const submit = h("button", { id: "submit", class: "primary" }, "Add text");
  // Only a text that is sent again after a failure keeps its id. One that `Text/Add` derives from the text could be
  // that of a memory which has been edited since.
  let unconfirmed = { text: "", id: "" };
  /** @param {Record<string, string>} values */
  const store = async ({ id, text, labels: listed }) => {
    const labels = listed.split(",").map((it) => it.trim()).filter(Boolean);
    const stored = id ? await readMemory(space, id, signal).catch((error) => Promise.reject(beforeWrite(error))) : undefined;
    if (stored && !(await mayReplace([id], signal))) return;
    if (unconfirmed.text !== text) unconfirmed = { text, id: randomId() };
    const memory = { id: id || unconfirmed.id, content: text, labels };
    const added = hasIndex
      ? await addDocument(space, { id: memory.id, labels, ...markdownDocument(text) })
      : await call("Memories/Remember", { space, memory, expected_version: id ? stored?.version ?? 0 : undefined }, UNTIL_ANSWERED);
    unconfirmed = { text: "", id: "" };
    element.reset();
    fill(outcome, h("p", { class: "notice good" }, "Stored as ", memoryLink(space, added.id)));
    if (signal.aborted) announce("The text is stored.");
  };
  const element = form(
    { class: "card padded stack" },
    (values) => write(submit, outcome, () => store(values)),
    field("Markdown or plain text", h("textarea", { id: "text", name: "text", rows: 12, required: true })),
    h(
      "div",
      { class: "toolbar" },
      textField("Id", "id", "", { class: "code", placeholder: "Optional" }),
      textField("Labels", "labels", "", { placeholder: "note, draft" }),
    ),
    outcome,
    h("div", {}, submit),
  );
  return element;
}

/** @param {Context} context */
function filePicker({ space, signal }) {
  const input = h("input", { id: "files", type: "file", multiple: true, hidden: true });
  const results = h("ul", { class: "rows files", "aria-live": "polite" });
  const encodings = selectField("Encoding", "encoding", ENCODINGS[0], ENCODINGS.map((it) => [it, it]));
  const zone = h(
    "div",
    { class: "drop state" },
    h("h2", {}, "Drop text or Markdown files here"),
    h("p", {}, "A file's name becomes its id. PDF, Word, HTML and other documents need the command line."),
    button("Choose files", () => input.click()),
    encodings,
    input,
  );
  let queue = Promise.resolve();
  /** @param {FileList | null | undefined} list */
  const take = (list) => {
    const files = [...list ?? []];
    const encoding = encodings.querySelector("select")?.value ?? ENCODINGS[0];
    queue = queue.then(() => addFiles(space, files, encoding, results, signal)).catch((error) => reportFailure(error));
  };
  input.addEventListener("change", () => {
    take(input.files);
    input.value = "";
  });
  for (const name of ["dragover", "dragleave", "drop"]) {
    zone.addEventListener(name, () => zone.classList.toggle("over", name === "dragover"));
  }
  addEventListener("drop", (event) => take(event.dataTransfer?.files), { signal });
  return [zone, results];
}

/**
 * Adds files one at a time, and gives each a line in `results`.
 * @param {string} space
 * @param {File[]} files
 * @param {string} encoding
 * @param {HTMLElement} results
 * @param {AbortSignal} signal
 */
async function addFiles(space, files, encoding, results, signal) {
  if (files.length === 0) return;
  if (files.length > FILES_MAX) {
    return results.prepend(h("li", { class: "stack tight" }, `The console takes ${FILES_MAX} files at a time. For more:`, command(space, "DIRECTORY")));
  }
  const lines = files.map((file) => {
    const element = h("li", { class: "stack tight" });
    /** @type {(state: Child, detail?: Child, name?: Child) => void} */
    const show = (state, detail, name = h("span", { class: "id stored" }, file.name)) =>
      fill(element, h("p", { class: "row" }, name, h("span", { class: "end" }, state)), detail);
    show(badge("Waiting"));
    return { file, element, show };
  });
  results.prepend(...lines.map((it) => it.element));

  const readable = new Map();
  for (const line of lines) {
    try {
      if (readable.has(line.file.name)) throw new Error("another of these files has the same name");
      await documentOfFile(line.file, encoding);
      readable.set(line.file.name, line);
    } catch (error) {
      const reason = h("p", { class: "muted" }, `${sentence(/** @type {Error} */ (error).message)}.`, error instanceof NeedsCommand && " To add it:");
      line.show(badge("Not added", "warn"), [reason, error instanceof NeedsCommand && command(space, line.file.name)]);
    }
  }
  if (readable.size === 0) return;
  const ids = [...readable.keys()];
  const { missing } = await call("Lookup/Missing", { space, ids }, UNTIL_ANSWERED).catch((error) => {
    for (const line of readable.values()) line.show(badge("Not added", "warn"));
    throw beforeWrite(error);
  });
  const taken = ids.filter((it) => !missing.includes(it));
  const replaces = taken.length > 0 && await mayReplace(taken, signal);
  let stored = 0;
  for (const [id, { file, show }] of readable) {
    if (taken.includes(id) && !replaces) {
      show(badge("Skipped"));
      continue;
    }
    show(badge("Adding…", "accent"));
    try {
      // Read again, so that only one file is in memory at a time.
      const document = await documentOfFile(file, encoding).catch((error) => Promise.reject(beforeWrite(error)));
      const { unchanged, chunks } = await addDocument(space, document);
      show(badge(unchanged ? "Unchanged" : `Added, ${count(chunks, "chunk")}`, "good"), null, memoryLink(space, id));
      stored++;
    } catch (error) {
      show(null, failure(error));
      if (signal.aborted) reportFailure(error);
    }
  }
  if (signal.aborted) announce(`Stored ${stored} of ${count(files.length, "file")}.`);
}

/**
 * @param {string} space
 * @param {TextDocument} document
 */
async function addDocument(space, document) {
  for (let calls = 0; calls < CALLS_PER_DOCUMENT_MAX; calls++) {
    const { documents: [added] } = await call("Text/Add", { space, documents: [document] }, UNTIL_ANSWERED).catch((error) => {
      // The earlier calls have stored a part.
      throw calls > 0 ? Object.assign(error, { outcome: "unknown" }) : error;
    });
    if (added.done) return added;
  }
  throw new ApiError(0, { code: "INCOMPLETE", message: "only a part of the document is stored", hint: "add it again" });
}

/**
 * @param {string[]} ids
 * @param {AbortSignal} signal
 */
function mayReplace(ids, signal) {
  const list = h("ul", { class: "quoted" }, ids.map((id) => h("li", { class: "id stored" }, id)));
  const body = [list, h("p", {}, "The new text replaces what is stored under the same id, with its labels and properties.")];
  return confirmed({ title: `Replace ${count(ids.length, "memory", "memories")}?`, body, action: "Replace" }, signal);
}

/**
 * @param {string} space
 * @param {string} name
 */
function command(space, name) {
  const { revision, scope } = partsOf(space);
  // A terminal would act on control characters, and the command on a leading dash.
  const path = /\p{C}/u.test(name) ? "FILE" : shellWord(name.replace(/^-/, "./-"));
  return h("pre", {}, h("code", { class: "stored" }, `engram add ${shellWord(revision)} ${path}${scope && ` --scope=${shellWord(scope)}`}`));
}

/** `crypto.randomUUID` needs TLS. */
const randomId = () => [...crypto.getRandomValues(new Uint8Array(16))].map((it) => it.toString(16).padStart(2, "0")).join("");
