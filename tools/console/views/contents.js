// Lists the sessions, documents and scopes of a space, and shows a session in order.

import { call } from "../api.js";
import { button, chosen, fill, form, h, selectField, textField } from "../dom.js";
import { count, excerpt, integer, plainExcerpt, shellWord, time } from "../format.js";
import { memoryLink } from "../memory.js";
import { href, inScope, navigate, partsOf } from "../route.js";
import { badge, emptyState, heading, load, table } from "../widgets.js";

const KINDS = [["sessions", "Sessions"], ["documents", "Documents"], ["scopes", "Scopes"]];
const PAGE_ENTRIES = 100;
const EXCERPT_CHARS = 80;

/** @param {Context} context */
export function contentsView({ space, params, signal }) {
  const kind = params.get("kind");
  if (kind === "messages") return sessionView(space, params, signal);
  const [shown, prefix] = [chosen(kind, KINDS, "sessions"), params.get("prefix") ?? ""];
  const list = shown === "scopes" ? scopes : shown === "documents" ? documents : sessions;
  return [
    heading("Contents", "The conversations, documents and scopes of this space."),
    form(
      { class: "toolbar" },
      (values) => navigate("contents", { space, ...values }),
      textField("Name begins with", "prefix", prefix, { class: "code" }),
      selectField("List", "kind", shown, KINDS),
      h("button", { id: "submit", class: "primary" }, "Show"),
    ),
    list({ space, prefix, limit: PAGE_ENTRIES }, signal),
  ];
}

/**
 * The entries of all pages so far, and a button for the next page.
 * @template T
 * @param {AbortSignal} signal
 * @param {(token: string) => Promise<[T[], string]>} readPage Returns the entries and the next token.
 * @param {(entries: T[]) => Child} show
 * @param {(shown: number) => string} status
 * @param {Child} ifEmpty
 */
function paged(signal, readPage, show, status, ifEmpty) {
  const [body, footer] = [h("div"), h("div", { class: "row" })];
  /** @type {T[]} */
  const entries = [];
  let token = "";
  /** @returns {Promise<Child>} */
  const nextPage = async () => {
    const [found, next] = await readPage(token);
    entries.push(...found);
    token = next;
    fill(body, entries.length > 0 ? show(entries) : ifEmpty);
    return entries.length > 0 && [
      h("span", { class: "muted", role: "status" }, status(entries.length)),
      token && button("Show more", () => load(footer, signal, nextPage), { class: "end" }),
    ];
  };
  load(footer, signal, nextPage);
  return [body, footer];
}

/** @typedef {{space: string, prefix: string, limit: number}} Listing */

/** @param {string} text */
const stored = (text) => h("span", { class: "stored" }, text);

/**
 * @param {Listing} listing
 * @param {string} what
 * @param {string} text
 * @param {string} command
 */
function nothing({ prefix }, what, text, command) {
  return prefix ? emptyState(`No ${what} begins like this`, "Names are compared exactly, including their case.") : emptyState(`No ${what}s`, text, command);
}

/**
 * @param {Listing} listing
 * @param {AbortSignal} signal
 */
function sessions(listing, signal) {
  const { space } = listing;
  /** @param {SessionSummary} it */
  const row = (it) => {
    const target = href("contents", { space: inScope(space, it.scope), kind: "messages", session: it.name });
    const name = h("p", { class: "row" }, h("a", { class: "id stored", href: target }, it.name || "(unnamed)"), it.scope && badge(it.scope));
    return [name, integer(it.messages), time(it.first_millis), time(it.last_millis), stored(excerpt(it.preview, EXCERPT_CHARS))];
  };
  return paged(
    signal,
    (page_token) => call("Contents/ListSessions", { ...listing, page_token }, signal).then((it) => [it.sessions, it.next_page_token]),
    (/** @type {SessionSummary[]} */ all) => table(["Session", "#Messages", "First", "Last", "Begins with"], all.map(row)),
    (shown) => count(shown, "session"),
    nothing(listing, "session", "Store a first conversation:", `engram add ${shellWord(space)} --messages chat.jsonl`),
  );
}

/**
 * @param {Listing} listing
 * @param {AbortSignal} signal
 */
function documents(listing, signal) {
  const { space } = listing;
  let total = 0;
  /** @param {DocumentSummary} it */
  const row = (it) => [
    memoryLink(space, it.id),
    stored(plainExcerpt(it.title || it.preview, EXCERPT_CHARS)),
    it.chunks > 0 ? integer(it.chunks) : badge("incomplete", "warn"),
    time(it.updated_millis),
  ];
  return paged(
    signal,
    async (page_token) => {
      const page = await call("Contents/ListDocuments", { ...listing, page_token }, signal);
      total = page.total;
      return [page.documents, page.next_page_token];
    },
    (/** @type {DocumentSummary[]} */ all) => table(["Document", "Title", "#Chunks", "Updated"], all.map(row)),
    (shown) => `${integer(shown)} of ${count(total, "document")}`,
    nothing(listing, "document", "Add your files:", `engram add ${shellWord(space)} ./docs`),
  );
}

/**
 * @param {Listing} listing
 * @param {AbortSignal} signal
 */
function scopes(listing, signal) {
  const { revision } = partsOf(listing.space);
  /** @param {ScopeSummary} it */
  const row = (it) => {
    const space = inScope(revision, it.name);
    /** @type {(kind: string, value: number) => Child} */
    const listed = (kind, value) => (value > 0 ? h("a", { href: href("contents", { space, kind }) }, integer(value)) : "0");
    const name = h("a", { class: "id stored", href: href("memories", { space }) }, it.name);
    return [name, integer(it.memories), listed("documents", it.documents), listed("sessions", it.messages)];
  };
  return paged(
    signal,
    (page_token) => call("Contents/ListScopes", { ...listing, page_token }, signal).then((it) => [it.scopes, it.next_page_token]),
    (/** @type {ScopeSummary[]} */ all) => table(["Scope", "#Memories", "#Documents", "#Messages"], all.map(row)),
    (shown) => count(shown, "scope"),
    nothing(listing, "scope", "A scope holds the memories of one user or project:", `engram remember ${shellWord(revision)} "tea at four" --scope ann`),
  );
}

/**
 * @param {string} space
 * @param {URLSearchParams} params
 * @param {AbortSignal} signal
 */
function sessionView(space, params, signal) {
  const session = params.get("session") ?? "";
  const from = /^\d{1,9}$/.test(params.get("from") ?? "") ? Number(params.get("from")) : 0;
  const request = { space, session, from_position: from, limit: PAGE_ENTRIES };
  /** @param {ChatMessage} it */
  const turn = (it) => h(
    "li",
    { class: "card padded stack tight" },
    h(
      "p",
      { class: "row" },
      it.speaker && h("strong", { class: "stored" }, it.speaker),
      it.role && it.role.toLowerCase() !== it.speaker.toLowerCase() && badge(it.role),
      h("span", { class: "muted" }, time(it.time_millis)),
      h("span", { class: "end" }, memoryLink(space, it.id)),
    ),
    h("p", { class: "content stored" }, it.text),
  );
  const beginning = h("a", { class: "button", href: href("contents", { space, kind: "messages", session }) }, "From the beginning");
  return [
    heading(session || "Unnamed session", "The messages of this session, in the order spoken.", from > 0 && beginning),
    paged(
      signal,
      (page_token) => call("Contents/ReadSession", { ...request, page_token }, signal).then((it) => [it.messages, it.next_page_token]),
      (/** @type {ChatMessage[]} */ all) => h("ol", { class: "stack tight turns" }, all.map(turn)),
      (shown) => count(shown, "message"),
      emptyState("No messages", "The session may have been forgotten, or be in another scope."),
    ),
  ];
}
