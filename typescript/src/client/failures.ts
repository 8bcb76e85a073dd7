// Turns a failed exchange into an error that says whether the request may have been applied.

import { EngramError, type Outcome } from "../errors.js";
import { isPlainObject } from "../json.js";

/** What a proxy answers if it lost the node or gave up on it. The node may have got the request. */
const BROKEN_STATUSES = [408, 429, 500, 502, 503, 504];
const REFUSING_STATUSES: Record<number, string> = {
  401: "UNAUTHENTICATED",
  403: "PERMISSION_DENIED",
  404: "NOT_FOUND",
  413: "MESSAGE_TOO_LARGE",
};
/** Failures of TLS that last until a setting or a certificate changes. */
const TLS_CODES =
  /CERT|^UNABLE_TO_VERIFY_LEAF_SIGNATURE$|^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)$/;

/** Returns the error that a node has sent as `{"error": ...}`, if the message is one. */
export function errorIn(message: unknown, status: number): EngramError | undefined {
  const error = isPlainObject(message) ? message.error : undefined;
  if (!isPlainObject(error) || typeof error.code !== "string" || typeof error.outcome !== "string") {
    return undefined;
  }
  const text = (key: string) => String(error[key] ?? "");
  // On a busy node the transport may notice the deadline first, and it cancels the call.
  const hasExpired = error.code === "CANCELLED";
  return new EngramError(hasExpired ? "DEADLINE_EXCEEDED" : error.code, text("message"), {
    outcome: ["not_applied", "applied"].includes(error.outcome) ? (error.outcome as Outcome) : "unknown",
    // Each attempt has a new ticket, so a refused one is like a lost answer.
    retryable: error.retryable === true || hasExpired || error.code === "TICKET_REFUSED",
    hint: text("hint"),
    field: text("field"),
    leaderHint: text("leader_hint"),
    retryAfterMillis: Number(error.retry_after_millis ?? 0),
    status,
  });
}

/** For a reply that does not come from a node. */
export function statusError(endpoint: string, { status, headers }: Response): EngramError {
  const message = `${endpoint} answered with ${status ? `HTTP status ${status}` : "a redirect"}, and not as a node`;
  const hint = "check that the endpoint is the client port of a node, and any proxy before it";
  if (BROKEN_STATUSES.includes(status)) {
    const retryAfterMillis = 1000 * Math.max(Number(headers.get("retry-after")) || 0, 0);
    const details = { outcome: "unknown", retryable: true, retryAfterMillis, status, hint } as const;
    return new EngramError("CONNECTION", message, details);
  }
  const code = REFUSING_STATUSES[status];
  return new EngramError(code ?? "PROTOCOL", message, {
    outcome: code ? "not_applied" : "unknown",
    status,
    hint,
  });
}

interface Cause {
  message?: string;
  code?: unknown;
  syscall?: string;
  cause?: Cause;
  /** One for each address of a name. */
  errors?: Cause[];
}

/** For what `fetch` throws. Node says why it failed; a browser does not, so there the outcome is unknown. */
export function networkError(endpoint: string, cause: unknown): EngramError {
  const inner = (cause as Cause | undefined)?.cause ?? (cause as Cause | undefined) ?? {};
  const all = inner.errors?.length ? inner.errors : [inner];
  const message = `${endpoint}: ${all[0]?.message ?? cause}`;
  if (inner.message === "bad port") {
    return new EngramError("BAD_ENDPOINT", `${endpoint}: fetch does not connect to this port`, { cause });
  }
  if (TLS_CODES.test(String(inner.code))) {
    const hint =
      "NODE_EXTRA_CA_CERTS with the cluster's ca.crt and a name of the certificate; http:// without TLS";
    return new EngramError("TLS_FAILED", message, { retryable: true, hint, cause });
  }
  const isUnsent = all.every(
    (it) => it.syscall === "connect" || it.syscall === "getaddrinfo" || it.code === "UND_ERR_CONNECT_TIMEOUT",
  );
  const isRefused = isUnsent && all.some((it) => it.code === "ECONNREFUSED");
  return new EngramError(isRefused ? "CONNECTION_REFUSED" : "CONNECTION", message, {
    outcome: isUnsent ? "not_applied" : "unknown",
    retryable: true,
    hint: "check the address and that the node runs; a web page reaches only its own origin",
    cause,
  });
}

export function timedOut(endpoint: string, millis: number): EngramError {
  return new EngramError("DEADLINE_EXCEEDED", `${endpoint} gave no answer within ${Math.round(millis)} ms`, {
    outcome: "unknown",
    retryable: true,
    hint: "a longer timeout, or engram cluster health",
  });
}

/** Whether another node is more likely to answer. */
export function rulesOutNode({ code, status }: EngramError): boolean {
  const codes = ["CONNECTION", "CONNECTION_REFUSED", "DEADLINE_EXCEEDED", "TLS_FAILED", "WATCH_INTERRUPTED"];
  return status === 503 || status === 504 || codes.includes(code);
}
