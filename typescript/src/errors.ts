/** Whether a failed write happened. After `partial`, the first batches of a list were stored, and no others. */
export type Outcome = "not_applied" | "applied" | "partial" | "unknown";

/** What an error knows besides its code and message. */
export interface ErrorDetails {
  outcome?: Outcome;
  retryable?: boolean;
  hint?: string;
  field?: string;
  status?: number;
  retryAfterMillis?: number;
  leaderHint?: string;
  cause?: unknown;
}

/** A failed call. Branch on `code`; the manual lists the codes. */
export class EngramError extends Error {
  override readonly name = "EngramError";
  /** A stable name, such as `WRONG_DIMENSION`. */
  readonly code: string;
  /** Whether the write happened. It is `not_applied` for every read. */
  outcome: Outcome;
  /** Whether the same call may succeed later. The client has already retried within its timeout. */
  retryable: boolean;
  /** The step to try next, or an empty text. */
  readonly hint: string;
  /** The path of the field that the node could not read, or an empty text. */
  readonly field: string;
  /** The HTTP status, or 0 if there was none. */
  readonly status: number;
  /** How long the node asked to wait before the next attempt. */
  readonly retryAfterMillis: number;
  /** The address of a better node to ask, or an empty text. */
  readonly leaderHint: string;

  constructor(code: string, message: string, details: ErrorDetails = {}) {
    super(message, details.cause === undefined ? {} : { cause: details.cause });
    this.code = code;
    this.outcome = details.outcome ?? "not_applied";
    this.retryable = details.retryable ?? false;
    this.hint = details.hint ?? "";
    this.field = details.field ?? "";
    this.status = details.status ?? 0;
    this.retryAfterMillis = details.retryAfterMillis ?? 0;
    this.leaderHint = details.leaderHint ?? "";
  }
}

export function invalid(message: string): EngramError {
  return new EngramError("INVALID_REQUEST", message);
}

export function protocolError(message: string): EngramError {
  const hint = "check that the endpoint is the client port of an Engram node";
  return new EngramError("PROTOCOL", message, { outcome: "unknown", hint });
}

/** JavaScript callers have no compiler, and `undefined` must not become a name. */
export function checkText(what: string, value: unknown): string {
  if (typeof value !== "string") throw invalid(`${what} must be a string, not ${typeof value}`);
  return value;
}

/** A misspelt option must not be ignored. */
export function checkOptions(options: object, known: readonly string[]): void {
  const unknown = Object.keys(options).find((it) => !known.includes(it));
  if (unknown !== undefined) throw invalid(`there is no option "${unknown}"; use ${known.join(", ")}`);
}

/** Corrects the error of an operation of several requests, of which earlier ones have written. */
export function afterWrites(error: unknown, outcome: "partial" | "unknown", note: string): unknown {
  if (error instanceof EngramError) {
    if (error.outcome === "not_applied") error.outcome = outcome;
    error.message += `; ${note}`;
  }
  return error;
}
