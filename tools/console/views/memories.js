// Browses the memories of a space, and shows one with its associations and history.

import { call } from "../api.js";
import { button, fill, form, h, textField } from "../dom.js";
import { editForm, forget } from "../edit.js";
import { integer, memories, passage, plainExcerpt, shellWord } from "../format.js";
import { associations, isOfLongDocument, labels, readMemory, record, versions } from "../memory.js";
import { amendRoute, href, navigate } from "../route.js";
import { Listbox, emptyState, heading, load, loaded, section, signals } from "../widgets.js";

const PAGE_MEMORIES = 100;
const EXCERPT_CHARS = 140;

/** @param {Context} context */
export function memoriesView({ space, params, signal, mayWrite }) {
  const filter = params.get("filter") ?? "";
  const detail = h("article", { class: "card padded stack detail", "aria-label": "Memory" });
  const nextSelection = signals(signal);

  /** @param {string} id */
  const show = (id) => {
    const signal = nextSelection();
    const actions = h("div", { class: "row" }, h("a", { class: "button", href: href("graph", { space, seed: id }) }, "Spread from here"));
    const body = loaded(signal, async () => {
      const memory = await readMemory(space, id, signal);
      const listed = items.findIndex((it) => it.key === id);
      if (memory && listed >= 0 && items[listed].version !== memory.version) {
        items[listed] = listItem(memory);
        list.set(items);
      }
      if (memory && mayWrite) actions.append(...writeControls(memory));
      return record(space, memory);
    });
    /** @param {Memory} memory */
    const writeControls = (memory) => {
      const edit = () => {
        actions.hidden = true;
        fill(body, editForm(space, memory, () => signal.aborted || show(id)));
        body.querySelector("textarea")?.focus();
      };
      const forgotten = () => signal.aborted || navigate("memories", { space, filter });
      const remove = button("Forget", () => forget(space, memory, signal, forgotten), { class: "danger" });
      const why = "A document of several chunks changes by adding it again";
      return [button("Edit", edit, isOfLongDocument(memory) ? { disabled: true, title: why } : {}), remove];
    };
    fill(
      detail,
      h("div", { class: "row" }, h("h2", { class: "id stored" }, id), actions),
      body,
      section("Associations", loaded(signal, () => associations(space, id, signal))),
      section("History", versions(space, id, signal)),
    );
  };
  const list = new Listbox("Memories", (id) => {
    amendRoute({ id });
    show(id);
  });

  /** @type {ReturnType<typeof listItem>[]} */
  const items = [];
  const footer = h("div", { class: "footer row" });
  let pageToken = "";
  /** @returns {Promise<Child>} */
  const nextPage = async () => {
    const [page, { count }] = await Promise.all([
      call("Lookup/List", { space, filter, limit: PAGE_MEMORIES, page_token: pageToken }, signal),
      call("Lookup/Count", { space, filter }, signal),
    ]);
    pageToken = page.next_page_token;
    items.push(...page.memories.map(listItem));
    list.set(items);
    list.element.hidden = items.length === 0;
    if (items.length === 0 && !pageToken) {
      return filter
        ? emptyState("No memory passes this filter", "Labels and texts are compared exactly, including their case.")
        : emptyState("This space is empty", "Store a first memory:", `engram remember ${shellWord(space)} "tea at four"`);
    }
    return [
      h("span", { class: "muted", role: "status" }, `${integer(items.length)} of ${memories(count)}`),
      pageToken && button("Show more", () => load(footer, signal, nextPage), { class: "end" }),
    ];
  };

  const id = params.get("id");
  if (id) show(id);
  else fill(detail, emptyState("No memory is selected", "Choose one to see its properties, associations and history."));
  load(footer, signal, nextPage).then(() => list.select(id ?? undefined));
  return [
    heading("Memories", "What this space holds, and how each memory has changed."),
    form(
      { class: "toolbar" },
      (values) => navigate("memories", { space, ...values }),
      textField("Filter", "filter", filter, { class: "code", placeholder: 'label = "note" and property.year > 2020' }),
      textField("Open by id", "id", "", { class: "code" }),
      h("button", { id: "submit", class: "primary" }, "Show"),
    ),
    h("div", { class: "split" }, h("div", { class: "card column" }, list.element, footer), detail),
  ];
}

/** @param {Memory} memory */
function listItem(memory) {
  const title = h("p", { class: "row" }, h("span", { class: "id stored" }, memory.id), labels(memory));
  const chunk = passage(memory);
  const name = memory.properties.name ?? memory.properties.title;
  const summary = plainExcerpt(chunk.text || chunk.title || (typeof name === "string" ? name : ""), EXCERPT_CHARS);
  return { key: memory.id, version: memory.version, content: [title, h("p", { class: "muted line stored" }, summary)] };
}
