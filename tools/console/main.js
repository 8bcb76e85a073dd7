// The frame around the views: navigation, the choice of space and theme, and signing in.

import { call, session } from "./api.js";
import { button, fill, h, selectField } from "./dom.js";
import { currentRoute, href, navigate, rootOf } from "./route.js";
import { clusterView } from "./views/cluster.js";
import { graphView } from "./views/graph.js";
import { historyView } from "./views/history.js";
import { memoriesView } from "./views/memories.js";
import { searchView } from "./views/search.js";
import { signInView } from "./views/sign-in.js";
import { emptyState, errorState } from "./widgets.js";

const THEME_ITEM = "engram.theme";
const THEMES = [["system", "System"], ["light", "Light"], ["dark", "Dark"]];

/** @type {{name: string, title: string, open: (context: Context) => Child}[]} */
const VIEWS = [
  { name: "search", title: "Search", open: searchView },
  { name: "graph", title: "Graph", open: graphView },
  { name: "memories", title: "Memories", open: memoriesView },
  { name: "history", title: "History", open: historyView },
  { name: "cluster", title: "Cluster", open: clusterView },
];

const main = h("main", { tabindex: -1 });
const links = h("nav", { "aria-label": "Views" });
const spacePicker = h("div");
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
  const { view: name, params } = currentRoute();
  const view = VIEWS.find((it) => it.name === name) ?? VIEWS[0];
  const space = params.get("space") ?? spaces[0]?.name ?? "";
  const settings = spaces.find((it) => it.name === rootOf(space));
  const focused = document.activeElement?.id;
  if (view.name !== name) history.replaceState(null, "", href(view.name, { space }));
  showFrame(view.name, space, spaces);
  document.title = [view.title, view.name !== "cluster" && space, "Engram"].filter(Boolean).join(" · ");
  main.className = view.name;
  fill(main, space || view.name === "cluster" ? view.open({ space, settings, params, signal }) : noSpaces());
  main.scrollTop = 0;
  const question = view.name === "search" && main.querySelector("input");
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

/**
 * @param {string} view
 * @param {string} space
 * @param {Space[]} listed
 */
function showFrame(view, space, listed) {
  fill(links, VIEWS.map(({ name, title }) => {
    const attributes = { id: `view-${name}`, href: href(name, { space }), "aria-current": name === view && "page" };
    return h("a", attributes, title);
  }));
  const names = [...new Set([...listed.map((it) => it.name), space])].filter(Boolean);
  fill(spacePicker, names.length > 0 && selectField("Space", "space", space, names.map((it) => [it, it])));
  fill(account, session.key && button("Sign out", signOut));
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

/**
 * @param {HTMLElement} field
 * @param {(value: string) => void} action
 */
function onChoice(field, action) {
  field.addEventListener("change", ({ target }) => target instanceof HTMLSelectElement && action(target.value));
}

const themePicker = selectField("Theme", "theme", localStorage.getItem(THEME_ITEM) ?? "system", THEMES);
onChoice(themePicker, (theme) => {
  localStorage.setItem(THEME_ITEM, theme);
  applyTheme();
});
onChoice(spacePicker, (space) => navigate(currentRoute().view, { space }));
prefersDark.addEventListener("change", applyTheme);
addEventListener("hashchange", open);
addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof HTMLInputElement || event.target instanceof HTMLSelectElement;
  if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  main.querySelector("input")?.select();
});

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
);
open();
