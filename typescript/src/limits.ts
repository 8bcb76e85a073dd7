// Bounds and default times of the client. They equal those of the Rust and Python clients, where those have them.

/** A call with its retries. */
export const TIMEOUT_MILLIS = 10_000;
/** A statement, or one request of a batch: the longest time that a node grants. */
export const LONG_TIMEOUT_MILLIS = 60_000;
/** The greatest value of the header `engram-timeout-millis`. */
export const TIMEOUT_MILLIS_MAX = 99_999_999;
/** Time after which an attempt is given up in favour of another node. */
export const ATTEMPT_MILLIS = 5_000;
/** Time that must be left for a further attempt. */
export const ATTEMPT_MILLIS_MIN = 100;
/** Attempts of one connection that run at the same time, without those of transactions. Others wait. */
export const ATTEMPTS_AT_ONCE_MAX = 128;
export const BACKOFF_FIRST_MILLIS = 15;
export const BACKOFF_MILLIS_MAX = 400;
/** A longer pause for the rate limit of an embedding provider is not waited for. */
export const EMBEDDER_PAUSE_MILLIS_MAX = 120_000;
/** All such pauses of one request. */
export const EMBEDDER_PAUSES_MILLIS_MAX = 1_800_000;
/** An idle watch has a message every 5 seconds. One that is silent for this long is given up. */
export const WATCH_SILENCE_MILLIS_MAX = 15_000;
/** How long a watch tries to resume, unless a timeout was given. */
export const WATCH_OUTAGE_MILLIS_MAX = 60_000;

/** A partition remembers this many counters of each identity. */
export const REQUESTS_PER_CLIENT = 1_024;
/** A partition forgets an identity that has not written for long, and then refuses it. */
export const IDENTITY_MILLIS = 600_000;

/** What a node accepts. */
export const REQUEST_BYTES_MAX = 16 << 20;
/** One message of a reply. It has at most 16 MiB as protobuf, which is several times smaller. */
export const REPLY_CHARACTERS_MAX = 256 << 20;
/** Levels of a request or a reply. A node allows fewer; this one ends a cycle. */
export const JSON_DEPTH_MAX = 128;

export const BATCH_DOCUMENTS_MAX = 256;
export const BATCH_MESSAGES_MAX = 4096;
export const BATCH_MESSAGE_CHARACTERS_MAX = 2 << 20;
export const BATCH_CHARACTERS_MAX = 512 << 10;
/** Requests of `add` in a row that may store nothing. */
export const ADD_STALLS_MAX = 3;
/** Messages that one request reads. */
export const PAGE_MESSAGES = 200;
