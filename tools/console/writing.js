// What all writes share: asking first, and reporting the outcome, also an unknown one.

import { ApiError } from "./api.js";
import { button, fill, h } from "./dom.js";
import { sentence } from "./format.js";

const MESSAGE_MILLIS = 8000;

/** The signal of a write. Leaving its view does not end it, or its outcome would be lost. */
export const UNTIL_ANSWERED = new AbortController().signal;

/** Outcomes that outlast their view. */
export const messages = h("div", { class: "messages", "aria-live": "polite" });

/** @param {string} text */
export function announce(text) {
  const message = h("p", { class: "card message stored" }, text);
  messages.append(message);
  setTimeout(() => message.remove(), MESSAGE_MILLIS);
}

/**
 * Shows a failed write in `place`, or until it is dismissed if that has left the page.
 * @param {unknown} error
 * @param {HTMLElement} [place]
 */
export function reportFailure(error, place) {
  const report = failure(error);
  if (place?.isConnected) return fill(place, report);
  report.append(button("Dismiss", () => report.remove()));
  messages.append(report);
}

/**
 * Marks the failure of a read that comes before a write: nothing was changed.
 * @param {unknown} error
 */
export function beforeWrite(error) {
  const known = error instanceof ApiError ? error : new ApiError(0, { code: "NOT_SENT", message: error instanceof Error ? error.message : String(error) });
  return Object.assign(known, { outcome: "not_applied" });
}

/** @param {unknown} error */
export function failure(error) {
  const known = error instanceof ApiError ? error : undefined;
  const isRefused = known?.outcome === "not_applied";
  const title = isRefused ? "Nothing was changed" : known?.outcome === "applied" ? "The change was applied, with an error" : "The outcome is unknown";
  return h(
    "div",
    { class: `notice stack outcome ${isRefused ? "bad" : "warn"}`, role: "alert" },
    h("strong", {}, title),
    h("p", { class: "stored" }, sentence(error instanceof Error ? error.message : String(error)), known && [" ", h("code", {}, known.code)]),
    !isRefused && known?.outcome !== "applied" && h("p", {}, "The change may have been applied, or may still be. Look before you repeat it."),
    known?.hint && h("p", { class: "stored" }, `Next step: ${known.hint}`),
  );
}

/**
 * Runs a write with `controls` disabled, so that it is sent once.
 * @param {HTMLButtonElement | HTMLFieldSetElement} controls
 * @param {HTMLElement} place Shows a failure.
 * @param {() => Promise<void>} action
 */
export async function write(controls, place, action) {
  if (controls.disabled) return;
  controls.disabled = true;
  fill(place);
  await action().catch((error) => reportFailure(error, place));
  controls.disabled = false;
}

/**
 * Asks before a destructive action. Cancel has the focus, and leaving the view cancels.
 * @param {{title: string, body: Child, action: string}} question
 * @param {AbortSignal} signal
 * @returns {Promise<boolean>}
 */
export function confirmed({ title, body, action }, signal) {
  if (signal.aborted) return Promise.resolve(false);
  const choices = [button("Cancel", () => dialog.close(), { autofocus: true }), button(action, () => dialog.close("yes"), { class: "primary danger" })];
  /** @type {HTMLDialogElement} */
  const dialog = h(
    "dialog",
    { class: "card", "aria-labelledby": "question" },
    h("div", { class: "stack" }, h("h2", { id: "question" }, title), body, h("div", { class: "row actions" }, choices)),
  );
  document.body.append(dialog);
  dialog.showModal();
  signal.addEventListener("abort", () => dialog.close());
  return new Promise((resolve) => dialog.addEventListener("close", () => {
    dialog.remove();
    resolve(dialog.returnValue === "yes");
  }));
}
