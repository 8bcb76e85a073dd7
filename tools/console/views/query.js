// Runs Cypher. A statement is first sent as read-only, so the node itself says whether it needs the user's consent.

import { ApiError, call, hasCode } from "../api.js";
import { button, fill, form, h, textField } from "../dom.js";
import { Literal } from "../format.js";
import { statementEditor } from "../query/editor.js";
import { resultView } from "../query/result.js";
import { amendRoute, href } from "../route.js";
import { emptyState, errorState, heading, signals } from "../widgets.js";
import { announce, confirmed, reportFailure } from "../writing.js";

const EXAMPLES = [
  ["Some associations", "MATCH (a)-[r]->(b)\nRETURN a, r, b LIMIT 50"],
  ["The best connected memories", "MATCH (n)\nRETURN n, COUNT { (n)--() } AS links\nORDER BY links DESC LIMIT 20"],
  ["Which labels are related how", "MATCH (a)-[r]->(b)\nRETURN labels(a) AS from, type(r) AS relation, labels(b) AS to, count(*) AS count\nORDER BY count DESC"],
];
/** A statement that already asks for its plan, after any comments. */
const PLAN_PREFIX = /^((?:\s|\/\/.*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*)(explain|profile)\b/i;

/** @param {Context} context */
export function queryView({ space, settings, params, signal, mayWrite }) {
  const editor = statementEditor(params.get("q") ?? "");
  const output = h("div", { class: "stack tight output" });
  const nextRun = signals(signal);
  /** @type {AbortController | undefined} */
  let running;

  /**
   * @param {"" | "EXPLAIN" | "PROFILE"} mode
   * @param {boolean} isAsked False for the statement of an address, which anybody may have written.
   */
  const run = async (mode, isAsked) => {
    if (running || !controls.reportValidity()) return;
    const [typed, given] = [editor.input.value, parameters.value.trim()];
    amendRoute({ q: typed, parameters: given });
    // Both keywords have seven letters, and a line of its own keeps the columns of errors right.
    const addsLine = Boolean(mode) && !PLAN_PREFIX.test(typed);
    const text = addsLine ? `${mode}\n${typed}` : typed.replace(PLAN_PREFIX, (_, before, own) => before + (mode || own));
    const request = { space, text, parameters: given ? new Literal(given) : undefined };
    const [shown, cancel] = [nextRun(), (running = new AbortController())];
    let isWriting = false;
    shown.addEventListener("abort", () => isWriting || cancel.abort());
    editor.clearError();
    setBusy(true);
    fill(output, h("p", { class: "loading", role: "status" }, "Running…"));
    try {
      let began = performance.now();
      const result = await call("Cypher/Query", { ...request, read_only: true }, cancel.signal).catch(async (error) => {
        if (!hasCode(error, "READ_ONLY") || !isAsked || !mayWrite || !(await mayRun(space, typed, shown))) throw error;
        [isWriting, began] = [true, performance.now()];
        return call("Cypher/Query", request, cancel.signal);
      });
      const onlyPlans = PLAN_PREFIX.exec(text)?.[2].toUpperCase() === "EXPLAIN";
      if (!shown.aborted) fill(output, resultView(result, { space, millis: performance.now() - began, onlyPlans }, shown));
      else if (isWriting) announce("The statement has finished.");
    } catch (error) {
      const place = error instanceof ApiError && /^line (\d+), column (\d+): /.exec(error.message);
      if (place && !shown.aborted) {
        const line = Math.max(Number(place[1]) - Number(addsLine), 1);
        error.message = error.message.replace(/\d+/, String(line));
        if (editor.input.value === typed) editor.markError(line, Number(place[2]));
      }
      if (isWriting) reportFailure(cancel.signal.aborted ? new Error("the statement was cancelled before the node answered") : error, output);
      else if (cancel.signal.aborted) fill(output, emptyState("Cancelled", "Nothing was changed."));
      else if (hasCode(error, "READ_ONLY")) fill(output, emptyState("This statement writes, and was not run", mayWrite ? "Run asks before it changes anything." : "Here you can only read."));
      else fill(output, errorState(error));
    }
    running = undefined;
    setBusy(false);
  };

  const starters = [
    h("button", { id: "submit", class: "primary", title: "Ctrl+Enter" }, "Run"),
    button("Explain", () => run("EXPLAIN", true), { title: "Show the plan without running it" }),
    button("Profile", () => run("PROFILE", true), { title: "Run it, and count the rows of each step" }),
  ];
  const stop = button("Cancel", () => running?.abort(), { id: "cancel", hidden: true });
  /** @param {boolean} isBusy */
  const setBusy = (isBusy) => {
    for (const it of starters) it.setAttribute("aria-disabled", String(isBusy));
    stop.hidden = !isBusy;
  };
  const parameterField = textField("Parameters, as JSON", "parameters", params.get("parameters"), { class: "code", placeholder: '{"name": "Ann"}' });
  const parameters = /** @type {HTMLInputElement} */ (parameterField.querySelector("input"));
  const check = () => parameters.setCustomValidity(isObject(parameters.value) ? "" : 'Write one JSON object, such as {"name": "Ann"}.');
  parameters.addEventListener("input", check);
  check();
  const controls = form({ class: "stack tight" }, () => run("", true), editor.element, h("div", { class: "toolbar" }, parameterField, stop, starters));
  controls.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    run("", true);
  });

  // With a refractory period, even a statement that only reads can affect other clients.
  if (editor.input.value && !settings?.refractory_millis) queueMicrotask(() => run("", false));
  else fill(output, examples(space));
  return [heading("Query", "Ask in Cypher. Memories are nodes, and associations are relationships."), controls, output];
}

/** @param {string} text */
function isObject(text) {
  try {
    return !text.trim() || (text.trim().startsWith("{") && Boolean(JSON.parse(text)));
  } catch {
    return false;
  }
}

/**
 * @param {string} space
 * @param {string} text
 * @param {AbortSignal} signal
 */
function mayRun(space, text, signal) {
  const body = [h("pre", { class: "quoted" }, h("code", { class: "stored" }, text)), h("p", {}, "It can change or delete data in ", h("strong", { class: "stored" }, space), ".")];
  return confirmed({ title: "Run a statement that writes?", body, action: "Run and write" }, signal);
}

/** @param {string} space */
function examples(space) {
  const state = emptyState("Write a statement", "Ctrl+Enter runs it. Or start with one of these:");
  state.append(h("ul", { class: "rows suggestions" }, EXAMPLES.map(([title, q]) =>
    h("li", {}, h("a", { href: href("query", { space, q }) }, title), h("p", { class: "code muted line" }, q)))));
  return state;
}
