// The frame around the views: navigation, the choice of space and theme, and signing in.

import { call, keyMayWrite, session } from "./api.js";
import { button, fill, h, icon, onChange, selectField, textField } from "./dom.js";
import { currentRoute, href, inScope, navigate, partsOf, withoutPoint } from "./route.js";
import { activityView } from "./views/activity.js";
import { addView } from "./views/add.js";
import { clusterView, workView } from "./views/cluster.js";
import { conflictsView } from "./views/conflicts.js";
import { contentsView } from "./views/contents.js";
import { graphView } from "./views/graph.js";
import { historyView } from "./views/history.js";
import { memoriesView } from "./views/memories.js";
import { overviewView } from "./views/overview.js";
import { queryView } from "./views/query.js";
import { searchView } from "./views/search.js";
import { signInView } from "./views/sign-in.js";
import { badge, emptyState, errorState } from "./widgets.js";
import { messages } from "./writing.js";

const THEME_ITEM = "engram.theme";
const THEMES = [["system", "System"], ["light", "Light"], ["dark", "Dark"]];

/** @type {{name: string, title: string, open: (context: Context) => Child, writes?: boolean, spansSpaces?: boolean, outline: string}[]} */
const VIEWS = [
  { name: "overview", title: "Overview", open: overviewView, outline: "M3 3h6v6H3zM12 3h5v6h-5zM3 12h6v5H3zM12 12h5v5h-5z" },
  { name: "search", title: "Search", open: searchView, outline: "M14 9A5 5 0 1 1 4 9a5 5 0 0 1 10 0M13 13l4 4" },
  { name: "query", title: "Query", open: queryView, outline: "M4 5l5 5-5 5M11 15h6" },
  { name: "graph", title: "Graph", open: graphView, outline: "M3 8h4v4H3zM13 3h4v4h-4zM13 13h4v4h-4zM7 9l6-3M7 11l6 3" },
  { name: "memories", title: "Memories", open: memoriesView, outline: "M5 3h10v14H5zM8 7h4M8 10h4M8 13h2" },
  { name: "contents", title: "Contents", open: contentsView, outline: "M3 5h1M7 5h10M3 10h1M7 10h10M3 15h1M7 15h10" },
  { name: "add", title: "Add", open: addView, writes: true, outline: "M10 4v12M4 10h12" },
  { name: "activity", title: "Activity", open: activityView, outline: "M2 10h4l2-6 4 12 2-6h4" },
  { name: "history", title: "History", open: historyView, outline: "M17 10a7 7 0 1 1-14 0 7 7 0 0 1 14 0M10 6v4l3 2" },
  { name: "conflicts", title: "Conflicts", open: conflictsView, writes: true, outline: "M5 3v2c0 4 5 3 5 7v5M15 3v2c0 4-5 3-5 7M7 14l3 3 3-3" },
  { name: "work", title: "Work", open: workView, spansSpaces: true, outline: "M3 5h9M3 10h14M3 15h6" },
  { name: "cluster", title: "Cluster", open: clusterView, spansSpaces: true, outline: "M3 4h14v5H3zM3 11h14v5H3zM6 6.5h1M6 13.5h1" },
];

const main = h("main", { tabindex: -1 });
const links = h("nav", { "aria-label": "Views" });
const spacePicker = h("div", { class: "place" });
const account = h("div");
const prefersDark = matchMedia("(prefers-color-scheme: dark)");

let visit = new AbortController();
/** @type {Space[] | undefined} The last listing, with which the views open while the node does not answer. */
let spaces;

async function open() {
  takeSecret();
  const signal = leave();
  try {
    spaces = (await call("Spaces/ListSpaces", {}, signal)).spaces.sort((a, b) => a.name.localeCompare(b.name));
  } catch (error) {
    if (signal.aborted) return;
    if (!spaces) {
      fill(account, session.key && button("Sign out", signOut));
      return fill(main, errorState(error, open));
    }
  }
  const isWriter = await keyMayWrite(signal);
  if (signal.aborted) return;
  const { view: name, params } = currentRoute();
  const view = VIEWS.find((it) => it.name === name) ?? VIEWS[0];
  const space = params.get("space") ?? spaces[0]?.name ?? "";
  const { root, point } = partsOf(space);
  const settings = spaces.find((it) => it.name === root);
  const context = { space, settings, params, signal, mayWrite: isWriter && !point };
  const focused = document.activeElement?.id;
  if (view.name !== name) history.replaceState(null, "", href(view.name, { space }));
  showFrame(view.name, context, spaces);
  document.title = [view.title, !view.spansSpaces && space, "Engram"].filter(Boolean).join(" · ");
  main.className = view.name;
  if (!space && !view.spansSpaces) fill(main, noSpaces());
  else fill(main, view.writes && !context.mayWrite ? readOnly(space) : view.open(context));
  main.scrollTop = 0;
  const question = ["search", "query"].includes(view.name) && firstField();
  const target = (focused && document.getElementById(focused)) || question || main;
  target.focus({ preventScroll: true });
  if (target instanceof HTMLInputElement && target.type === "text") target.setSelectionRange(target.value.length, target.value.length);
}

/** Ends the calls of the open view. */
function leave() {
  visit.abort();
  visit = new AbortController();
  return visit.signal;
}

/** `engram console --local` passes a secret in the fragment. It is removed from the address at once. */
function takeSecret() {
  const secret = /^#secret=([0-9a-f]+)$/.exec(location.hash)?.[1];
  if (!secret) return;
  session.key = secret;
  history.replaceState(null, "", location.pathname);
}

/** @returns {HTMLInputElement | null} */
const firstField = () => main.querySelector("input:not([type=file], [type=radio], [type=range]), textarea");

/**
 * @param {string} view
 * @param {Context} context
 * @param {Space[]} listed
 */
function showFrame(view, { space, mayWrite }, listed) {
  fill(links, VIEWS.filter((it) => mayWrite || !it.writes).map(({ name, title, outline }) => {
    const attributes = { id: `view-${name}`, href: href(name, { space }), "aria-current": name === view && "page" };
    return h("a", attributes, icon(outline), title);
  }));
  const { branch, revision, scope } = partsOf(space);
  const names = [...new Set([...listed.map((it) => it.name), branch, revision])].filter(Boolean);
  /** @param {string} space */
  const choose = (space) => navigate(view, { space });
  const scopeField = textField("Scope", "scope", scope, { placeholder: "All", pattern: "[^\\{\\}]*", title: "A name without braces" });
  fill(spacePicker, names.length > 0 && [
    onChange(selectField("Space", "space", revision, names.map((it) => [it, it])), choose),
    onChange(scopeField, (name) => scopeField.querySelector("input")?.reportValidity() && choose(inScope(revision, name))),
    !mayWrite && h("p", {}, badge(branch === revision ? "Read only" : "The past · read only", "warn")),
  ]);
  fill(account, session.key && button("Sign out", signOut));
}

/** @param {string} space */
function readOnly(space) {
  if (!partsOf(space).point) return emptyState("This key may only read", "To change this space, sign in with a key of the role write.");
  const present = h("a", { href: href(currentRoute().view, { space: withoutPoint(space) }) }, "Go to the present");
  return emptyState("The past cannot be changed", [present, "."]);
}

function noSpaces() {
  const text = session.key
    ? "The database has none yet, or this key may read none. To create one from your documents:"
    : "A space holds memories and their associations. To create one from your documents:";
  return emptyState("No spaces", text, "engram add notes ./docs");
}

/** Loading the page again drops all that the key has read. */
function signOut() {
  session.key = "";
  history.replaceState(null, "", location.pathname);
  location.reload();
}

session.refused = (error) => {
  const hadKey = Boolean(session.key);
  leave();
  session.key = "";
  spaces = undefined;
  for (const part of [links, spacePicker, account]) fill(part);
  document.title = "Sign in · Engram";
  main.className = "sign-in";
  fill(main, signInView(error, hadKey, (key) => {
    session.key = key;
    open();
  }));
  main.querySelector("input")?.focus();
};

function applyTheme() {
  const theme = localStorage.getItem(THEME_ITEM) ?? "system";
  const isDark = theme === "dark" || (theme !== "light" && prefersDark.matches);
  document.documentElement.dataset.theme = isDark ? "dark" : "light";
  dispatchEvent(new Event("themechange"));
}

const themePicker = selectField("Theme", "theme", localStorage.getItem(THEME_ITEM) ?? "system", THEMES);
onChange(themePicker, (theme) => {
  localStorage.setItem(THEME_ITEM, theme);
  applyTheme();
});
prefersDark.addEventListener("change", applyTheme);
addEventListener("hashchange", open);
addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof Element && event.target.matches("input, select, textarea");
  if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  firstField()?.focus();
  firstField()?.select();
});
// A file that misses its target would replace the page.
for (const name of /** @type {const} */ (["dragover", "drop"])) {
  addEventListener(name, (event) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
}

applyTheme();
fill(
  document.body,
  button("Skip to content", () => main.focus(), { class: "skip" }),
  h(
    "header",
    { class: "sidebar" },
    h("p", { class: "brand" }, h("img", { src: "icon.svg", alt: "", width: 26, height: 26 }), "Engram"),
    spacePicker,
    links,
    h("div", { class: "settings" }, themePicker, account),
  ),
  main,
  messages,
);
open();
