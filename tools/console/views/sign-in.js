// Asks for a key when the node has refused a call.

import { form, h, textField } from "../dom.js";
import { sentence } from "../format.js";
import { emptyState, notice } from "../widgets.js";

/**
 * @param {import("../api.js").ApiError} refusal
 * @param {boolean} hadKey
 * @param {(key: string) => void} signIn
 */
export function signInView(refusal, hadKey, signIn) {
  // A node names the cause in its code. This one comes from the port of `engram console --local`, or from a proxy.
  if (refusal.code === "UNAUTHENTICATED") {
    return emptyState("Open the console by its link", `${sentence(refusal.message)}. ${sentence(refusal.hint)}.`);
  }
  const key = { type: "password", required: true, pattern: "\\s*[!-~]+\\s*", title: "One word of ASCII characters" };
  return form(
    { class: "card padded stack" },
    (values) => signIn(values.key.trim()),
    h("h1", {}, "Sign in"),
    h("p", { class: "muted" }, "This node needs an API key or a token. It is kept in this tab until you close it."),
    hadKey && h("p", { class: "notice bad", role: "alert" }, `The key was refused: ${refusal.message}`),
    !isSecureContext && notice("This connection has no TLS. Anyone on the network path can read the key."),
    textField("Key", "key", "", key),
    h("button", { class: "primary" }, "Sign in"),
  );
}
