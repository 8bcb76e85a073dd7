import { connect } from "engram-graph";
import type { Setting } from "./check.js";
import * as conformance from "./conformance.js";
import * as operations from "./operations.js";

export const CASES: Record<string, (setting: Setting) => Promise<void>> = { ...conformance, ...operations };

/** Runs the cases side by side, each in a space of its own, and returns for each its failure or an empty text. */
export async function runCases(endpoint: string, prefix: string, layout: Setting["layout"]) {
  const db = await connect(endpoint, { timeout: 60_000 });
  const exact = await connect(endpoint, { timeout: 60_000, exactFloats: true });
  const outcomes = Object.entries(CASES).map(([name, run]) =>
    run({ db, exact, name: `${prefix}-${name}`, layout }).then(
      () => [name, ""],
      (error) => [name, String(error.stack ?? error).slice(0, 4000)],
    ),
  );
  return Object.fromEntries(await Promise.all(outcomes));
}
