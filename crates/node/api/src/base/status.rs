//! From a [`Failure`] to a gRPC status: the only place that knows codes. The details of the status
//! are a `google.rpc.Status` that holds an `engram.v1.ErrorDetail`.

mod message;

use std::time::Duration;

use engram_cluster::control::{ClusterMap, ControlRefusal};
use engram_cluster::routing::{LocalWriteError, ReadError, Reason, WriteError};
use engram_core::command::Rejection;
use engram_core::device_sync::SyncRefusal;
use engram_core::types::{EmbeddingError, MemoryError, NodeId};
use engram_cypher::ErrorKind;
use engram_proto::v1::ErrorDetail;
use engram_proto::v1::error_detail::Outcome;
use tonic::{Code, Status};

use super::access::AccessFailure;
use super::failure::{
    Failure, HistoryFailure, InputError, QueryFailure, SpreadFailure, SyncFailure,
};
use super::packed::PackFailure;
use crate::embedding::EmbedErrorKind;

/// What a client is told besides the text.
pub struct Verdict {
    grpc: Code,
    /// Stable.
    code: &'static str,
    outcome: Outcome,
    retryable: bool,
    leader: Option<NodeId>,
    hint: &'static str,
    retry_after: Duration,
}

/// The status of a failed call. `map` turns the leader into an address.
#[must_use]
pub fn status(failure: &Failure, map: &ClusterMap) -> Status {
    let verdict = judge(failure);
    let leader = verdict.leader.and_then(|node| map.nodes.get(&node));
    let leader = leader.map(|node| node.client_address.clone());
    encode(&verdict, &failure.to_string(), leader)
}

/// The status of a request that its service did not answer within the node's request timeout.
pub fn request_timed_out(limit: Duration) -> Status {
    let verdict = Verdict {
        outcome: Outcome::Unknown,
        ..passing(Code::DeadlineExceeded, "OUTCOME_UNKNOWN", REPEAT)
    };
    let message =
        format!("the request exceeded the node's limit of {limit:?} (--request-timeout-millis)");
    encode(&verdict, &message, None)
}

/// The status of a request that may be the second copy of one that has run.
pub fn ticket_refused(cause: &str) -> Status {
    let verdict = Verdict {
        outcome: Outcome::Unknown,
        ..refused(Code::Aborted, "TICKET_REFUSED", "read before writing again")
    };
    let message = format!("an earlier copy of this request may have been applied: {cause}");
    encode(&verdict, &message, None)
}

/// The status of calls on a pipeline that were not started because its connection is closing.
pub fn connection_closing() -> Status {
    let code = engram_proto::errors::CONNECTION_CLOSING;
    let verdict = passing(
        Code::Unavailable,
        code,
        "repeat the call on a new connection",
    );
    let message = "the node is closing this idle connection";
    encode(&verdict, message, None)
}

/// The status that ends a stream. Writes that were sent on it and not answered may have been applied.
pub(crate) fn interrupted(failure: &Failure) -> Status {
    let verdict = Verdict {
        outcome: Outcome::Unknown,
        ..judge(failure)
    };
    encode(&verdict, &failure.to_string(), None)
}

pub(super) fn encode(verdict: &Verdict, message: &str, leader: Option<String>) -> Status {
    let detail = ErrorDetail {
        code: verdict.code.to_owned(),
        outcome: verdict.outcome.into(),
        retryable: verdict.retryable,
        leader_hint: leader.unwrap_or_default(),
        hint: verdict.hint.to_owned(),
        retry_after_millis: u64::try_from(verdict.retry_after.as_nanos().div_ceil(1_000_000))
            .unwrap_or(u64::MAX),
    };
    let message = message::abbreviated(message);
    let detail = prost::Message::encode_to_vec(&detail);
    let details = engram_proto::errors::rpc_status(verdict.grpc, &message, &detail);
    Status::with_details(verdict.grpc, message, details.into())
}

/// The stable name of a failure, for rejected items of a batch.
#[must_use]
pub fn code(failure: &Failure) -> &'static str {
    judge(failure).code
}

/// Whether the failed write has certainly changed nothing.
pub fn is_not_applied(failure: &Failure) -> bool {
    judge(failure).outcome == Outcome::NotApplied
}

/// Whether the request itself is refused, so that waiting cannot help.
pub(crate) fn is_permanent(failure: &Failure) -> bool {
    let verdict = judge(failure);
    // A rejection depends on what is stored, which another attempt reads again.
    let may_pass = verdict.retryable || matches!(failure, Failure::Rejected(_));
    !may_pass
        && matches!(
            verdict.grpc,
            Code::InvalidArgument | Code::FailedPrecondition
        )
}

/// A failure that changed nothing, and for which nobody else is to be asked.
pub(super) fn refused(grpc: Code, code: &'static str, hint: &'static str) -> Verdict {
    Verdict {
        grpc,
        code,
        outcome: Outcome::NotApplied,
        retryable: false,
        leader: None,
        hint,
        retry_after: Duration::ZERO,
    }
}

/// A failure that may pass.
fn passing(grpc: Code, code: &'static str, hint: &'static str) -> Verdict {
    Verdict {
        retryable: true,
        ..refused(grpc, code, hint)
    }
}

const WITHOUT_OFFER: &str = "send the records again, without an offer";
const SEE_PARTITIONS: &str = "engram cluster partitions";
const REPEAT: &str = "repeat the call with the same request id; it is applied at most once";
const ASK_FOR_LESS: &str =
    "ask for fewer ids or a lower limit, or leave out content and embeddings";
const ANOTHER_NODE: &str = "use another node with --endpoint, and stop this one";
const SEE_SPACES: &str = "engram space list";
const SEE_NODES: &str = "engram cluster nodes";

fn disk_full() -> Verdict {
    refused(
        Code::ResourceExhausted,
        "DISK_FULL",
        "free space on that disk, drop spaces, or shorten the retention with engram space alter --history",
    )
}

fn judge_local(error: &LocalWriteError) -> Verdict {
    match error {
        LocalWriteError::NotAccepted { open, .. } => Verdict {
            outcome: if *open {
                Outcome::Unknown
            } else {
                Outcome::NotApplied
            },
            ..passing(Code::Unavailable, "NO_REPLICA_REACHED", SEE_PARTITIONS)
        },
        LocalWriteError::Invalid(_) => refused(Code::InvalidArgument, "INVALID_REQUEST", ""),
    }
}

fn judge(failure: &Failure) -> Verdict {
    match failure {
        Failure::Input(input) => judge_input(input),
        Failure::Access(access) => judge_access(access),
        Failure::Query(query) => judge_query(query),
        Failure::UnknownSpace { .. } => refused(Code::NotFound, "UNKNOWN_SPACE", SEE_SPACES),
        Failure::SpaceUnfinished { .. } => refused(
            Code::FailedPrecondition,
            "RESTORE_UNFINISHED",
            "wait for the restore or import, or repeat its command if it has stopped; or engram space drop SPACE --yes",
        ),
        Failure::ScopeUnfinished { .. } => refused(
            Code::FailedPrecondition,
            "RESTORE_UNFINISHED",
            "wait for the restore, or repeat its command if it has stopped; or engram forget SPACE --scope SCOPE --whole-scope --yes",
        ),
        Failure::SnapshotLost(_) => passing(
            Code::Unavailable,
            "SNAPSHOT_LOST",
            "export again; a space with history can be exported although a node fails",
        ),
        Failure::RestoreTakenOver => refused(
            Code::FailedPrecondition,
            "RESTORE_TAKEN_OVER",
            "engram space describe SPACE",
        ),
        Failure::UnknownMemory { .. } => {
            refused(Code::NotFound, "UNKNOWN_MEMORY", "engram get SPACE ID")
        }
        Failure::NoEmbedding { .. } => refused(
            Code::FailedPrecondition,
            "NO_EMBEDDING",
            "engram recall SPACE --vector-file F",
        ),
        Failure::NoKeywordIndex { .. } => refused(
            Code::FailedPrecondition,
            "NO_KEYWORD_INDEX",
            "engram space alter SPACE --keywords",
        ),
        Failure::NothingToConsolidate { .. } => refused(
            Code::FailedPrecondition,
            "NO_EMBEDDING",
            "engram space reembed SPACE --embedder builtin",
        ),
        Failure::ConsolidationTooLarge => refused(
            Code::ResourceExhausted,
            "CONSOLIDATION_TOO_LARGE",
            "consolidate a part of the space at a time, with --filter",
        ),
        Failure::NoEmbedder { .. } => refused(
            Code::FailedPrecondition,
            "NO_EMBEDDER",
            "search with --mode keyword, or run: engram space reembed SPACE --embedder builtin",
        ),
        Failure::ChunkedDocument { .. } => refused(
            Code::FailedPrecondition,
            "CHUNKED_DOCUMENT",
            "add the document again with engram add, or forget it first",
        ),
        Failure::IndexBuilding { .. } => passing(
            Code::Unavailable,
            "INDEX_BUILDING",
            "engram space alter SPACE --keywords waits for it",
        ),
        Failure::VectorsWithoutContent { .. } => refused(
            Code::FailedPrecondition,
            "VECTORS_WITHOUT_CONTENT",
            "give them a content, or pass --drop-vectors-without-content",
        ),
        failure if failure.is_model_changing() => passing(
            Code::Unavailable,
            "MODEL_CHANGING",
            "try again after a pause",
        ),
        Failure::History(error) => judge_history(error),
        Failure::Sync(error) => judge_sync(error),
        Failure::Embedder(error) => judge_embedder(error.kind),
        Failure::EmbedderPaused { cause, wait } => Verdict {
            retry_after: *wait,
            ..judge_embedder(cause.kind)
        },
        Failure::Write(error) => judge_write(error),
        Failure::NowhereAccepted { majority, local } => {
            let verdict = judge_write(majority);
            match judge_local(local).outcome {
                Outcome::Unknown => Verdict {
                    outcome: Outcome::Unknown,
                    ..verdict
                },
                _ => verdict,
            }
        }
        Failure::LocalWrite(error) => judge_local(error),
        Failure::Read(error) => judge_read(error),
        Failure::Rejected(rejection) => judge_rejection(rejection),
        Failure::Control(error) => Verdict {
            outcome: if error.unknown {
                Outcome::Unknown
            } else {
                Outcome::NotApplied
            },
            leader: error.leader,
            ..passing(
                Code::Unavailable,
                "CONTROL_UNAVAILABLE",
                "engram cluster status",
            )
        },
        Failure::Refused(refusal) => judge_refusal(refusal),
        Failure::Placement(_) => refused(Code::FailedPrecondition, "TOO_FEW_NODES", SEE_NODES),
        Failure::Busy { .. } => passing(
            Code::ResourceExhausted,
            "TOO_MANY_REQUESTS",
            "try again after a pause",
        ),
        Failure::Spread(error) => judge_spread(error),
        Failure::WalkTooLarge { .. } => refused(
            Code::ResourceExhausted,
            "WALK_TOO_LARGE",
            "use fewer hops, fewer relations or a filter",
        ),
        Failure::LoadDeclined(_) => {
            refused(Code::FailedPrecondition, "LOAD_DECLINED", WITHOUT_OFFER)
        }
        Failure::MemoryFull { .. } => refused(
            Code::ResourceExhausted,
            "MEMORY_FULL",
            "give the node more memory (see --memory-limit-bytes), add nodes, or use a quantized space",
        ),
        Failure::ReplyTooLarge { applied } => Verdict {
            outcome: if *applied {
                Outcome::Applied
            } else {
                Outcome::NotApplied
            },
            ..refused(Code::InvalidArgument, "TOO_LARGE", ASK_FOR_LESS)
        },
        Failure::Incomplete { .. } => Verdict {
            outcome: Outcome::Unknown,
            ..passing(
                Code::Unavailable,
                "INCOMPLETE",
                "repeat the call, which finishes the rest",
            )
        },
        Failure::DirectoryGone { other: None } => refused(
            Code::FailedPrecondition,
            "DIRECTORY_GONE",
            "close the database and open it again, or restart the node",
        ),
        Failure::DirectoryGone { other } => Verdict {
            leader: *other,
            ..passing(Code::Unavailable, "DIRECTORY_GONE", ANOTHER_NODE)
        },
        Failure::NodeLeft { other, .. } => Verdict {
            leader: *other,
            ..passing(Code::Unavailable, "NODE_LEFT", ANOTHER_NODE)
        },
        Failure::DiskFull { .. } | Failure::SwitchNeedsRoom { .. } => disk_full(),
        Failure::Disk(_) => passing(Code::Internal, "DISK_FAILED", SEE_NODES),
        Failure::Pack(PackFailure::NotSupported) => refused(
            Code::FailedPrecondition,
            "PACK_READ_ONLY",
            "engram restore FILE",
        ),
        Failure::Pack(PackFailure::Timeout) => refused(
            Code::FailedPrecondition,
            "PACK_UNREADABLE",
            "a longer --deadline",
        ),
        Failure::Pack(PackFailure::Unusable(_)) => refused(
            Code::FailedPrecondition,
            "PACK_UNREADABLE",
            "check the file or URL of the pack, and open it again",
        ),
        Failure::Internal(_) => passing(Code::Internal, "INTERNAL", SEE_NODES),
    }
}

fn judge_input(input: &InputError) -> Verdict {
    let invalid = |code| refused(Code::InvalidArgument, code, "");
    match input {
        InputError::MemoryId { .. } => invalid("INVALID_MEMORY_ID"),
        InputError::Relation(_) => invalid("INVALID_RELATION"),
        InputError::EdgeTwice { .. } => invalid("EDGE_TWICE"),
        InputError::Unit { .. } | InputError::OutOfRange { .. } => invalid("OUT_OF_RANGE"),
        InputError::Memory(MemoryError::Embedding(error)) | InputError::Embedding(error) => {
            judge_embedding(error)
        }
        InputError::Memory(MemoryError::TooLarge { .. }) | InputError::TooMany { .. } => {
            invalid("TOO_LARGE")
        }
        InputError::Memory(MemoryError::EmptyLabel) => invalid("EMPTY_LABEL"),
        InputError::Memory(MemoryError::PropertyNotFinite { .. }) => invalid("NOT_FINITE"),
        InputError::Value(_) | InputError::OtherSource { .. } => invalid("INVALID_PROPERTY"),
        InputError::Invalid(_) | InputError::Reserved(_) => invalid("INVALID_REQUEST"),
        InputError::OverLimit(_) | InputError::EdgeOverLimit => invalid("TOO_LARGE"),
        InputError::ModelUnnamed(_) => refused(
            Code::InvalidArgument,
            "WRONG_MODEL",
            "engram space describe SPACE",
        ),
        InputError::PageToken => invalid("INVALID_PAGE_TOKEN"),
        InputError::NoDimension => refused(
            Code::InvalidArgument,
            "WRONG_DIMENSION",
            "engram space create NAME --dimension N",
        ),
        InputError::RequestId(_) => invalid("INVALID_REQUEST_ID"),
        InputError::Missing(_) | InputError::Decode(_) => invalid("INVALID_REQUEST"),
        InputError::Filter(_) => refused(
            Code::InvalidArgument,
            "INVALID_FILTER",
            "the grammar is in docs/reference/filter.md",
        ),
        InputError::Config(_) => invalid("INVALID_CONFIGURATION"),
        InputError::Spread(_)
        | InputError::NotLinear(_)
        | InputError::CutOff
        | InputError::DirectedAsync
        | InputError::RefractoryAsync
        | InputError::ReinforcedAsync => invalid("INVALID_SPREAD"),
    }
}

fn judge_history(failure: &HistoryFailure) -> Verdict {
    match failure {
        HistoryFailure::Off => refused(
            Code::FailedPrecondition,
            "NO_HISTORY",
            "engram space alter SPACE --history 24h",
        ),
        HistoryFailure::Expired => refused(
            Code::OutOfRange,
            "CURSOR_EXPIRED",
            "engram space describe SPACE shows what is kept; to watch, list the space and start from its cursor",
        ),
        HistoryFailure::Diverged => refused(
            Code::OutOfRange,
            "CURSOR_DIVERGED",
            "list the space again, and start from its cursor",
        ),
        HistoryFailure::UnknownTag { .. } => {
            refused(Code::NotFound, "UNKNOWN_TAG", "engram tag list SPACE")
        }
        HistoryFailure::PastIsReadOnly(_) => refused(
            Code::InvalidArgument,
            "READ_ONLY_REVISION",
            "to write from that point, create a branch at it",
        ),
        HistoryFailure::Invalid(_) => refused(
            Code::InvalidArgument,
            "INVALID_REVISION",
            "see docs/guides/history.md",
        ),
        HistoryFailure::InvalidRule(_) => refused(
            Code::InvalidArgument,
            "INVALID_REQUEST",
            "see docs/guides/history.md",
        ),
        HistoryFailure::TooManyChanges => refused(
            Code::ResourceExhausted,
            "MERGE_TOO_LARGE",
            "merge an earlier point of the source first",
        ),
        HistoryFailure::WouldBeLost { .. } => refused(
            Code::FailedPrecondition,
            "HISTORY_WOULD_BE_LOST",
            "back the space up if you need its past, and pass --drop-history",
        ),
        HistoryFailure::Stopping => passing(
            Code::Unavailable,
            "WATCH_INTERRUPTED",
            "resume from the last cursor",
        ),
    }
}

fn judge_sync(failure: &SyncFailure) -> Verdict {
    match failure {
        SyncFailure::Refused(SyncRefusal::Retired) => refused(
            Code::PermissionDenied,
            "DEVICE_RETIRED",
            "engram sync register joins again under a new identity",
        ),
        SyncFailure::Refused(SyncRefusal::UnknownDevice) => refused(
            Code::NotFound,
            "UNKNOWN_DEVICE",
            "engram sync devices SPACE; if the space was restored or created again: engram sync register",
        ),
        SyncFailure::Refused(SyncRefusal::TooManyDevices) => refused(
            Code::ResourceExhausted,
            "TOO_MANY_DEVICES",
            "use another space",
        ),
        SyncFailure::Refused(SyncRefusal::OtherRole) => refused(
            Code::FailedPrecondition,
            "SYNC_ROLE_CONFLICT",
            "register every device with the same space of the cluster",
        ),
        SyncFailure::Refused(_) => refused(
            Code::FailedPrecondition,
            "NOT_REGISTERED",
            "engram sync register",
        ),
        SyncFailure::OtherModel { .. } => refused(
            Code::FailedPrecondition,
            "SYNC_MODEL_MISMATCH",
            "give both spaces the same model (engram space reembed), or sync into a new directory",
        ),
        SyncFailure::Invalid(_) => refused(
            Code::InvalidArgument,
            "INVALID_REQUEST",
            "see docs/guides/sync.md",
        ),
    }
}

/// The embedder has made its own retries, so the client makes none but for a full queue or a rate limit.
fn judge_embedder(kind: EmbedErrorKind) -> Verdict {
    const SEE_EMBEDDERS: &str = "see docs/guides/embedders.md";
    match kind {
        EmbedErrorKind::Unknown => {
            refused(Code::FailedPrecondition, "UNKNOWN_EMBEDDER", SEE_EMBEDDERS)
        }
        EmbedErrorKind::Mismatch => refused(Code::FailedPrecondition, "WRONG_MODEL", SEE_EMBEDDERS),
        EmbedErrorKind::Input => refused(Code::InvalidArgument, "TEXT_REFUSED", SEE_EMBEDDERS),
        EmbedErrorKind::Busy => passing(
            Code::ResourceExhausted,
            "EMBEDDER_BUSY",
            "try again after a pause",
        ),
        EmbedErrorKind::Unavailable => refused(Code::Unavailable, "EMBEDDER_FAILED", SEE_EMBEDDERS),
        EmbedErrorKind::Deadline => passing(
            Code::DeadlineExceeded,
            "EMBEDDER_SLOW",
            "repeat the call with a longer timeout or fewer texts",
        ),
    }
}

fn judge_embedding(error: &EmbeddingError) -> Verdict {
    let code = match error {
        EmbeddingError::WrongDimension { .. } => "WRONG_DIMENSION",
        EmbeddingError::NotFinite { .. } => "NOT_FINITE",
        EmbeddingError::ZeroVector => "ZERO_VECTOR",
        EmbeddingError::WrongModel { .. } => "WRONG_MODEL",
    };
    refused(Code::InvalidArgument, code, "engram space describe SPACE")
}

fn judge_write(error: &WriteError) -> Verdict {
    match error {
        WriteError::NotApplied { leader, .. } => Verdict {
            leader: *leader,
            ..passing(Code::Unavailable, "NO_PRIMARY", SEE_PARTITIONS)
        },
        WriteError::Unknown { leader, .. } => Verdict {
            outcome: Outcome::Unknown,
            leader: *leader,
            ..passing(Code::DeadlineExceeded, "OUTCOME_UNKNOWN", REPEAT)
        },
        WriteError::Overloaded { .. } => passing(
            Code::ResourceExhausted,
            "OVERLOADED",
            "try again after a pause",
        ),
        WriteError::Invalid(Reason::DiskFull) => disk_full(),
        WriteError::Invalid(_) => refused(Code::InvalidArgument, "INVALID_REQUEST", ""),
        WriteError::Gone { .. } => refused(Code::NotFound, "UNKNOWN_SPACE", SEE_SPACES),
    }
}

fn judge_read(error: &ReadError) -> Verdict {
    match error {
        ReadError::Unavailable { leader, .. } => Verdict {
            leader: *leader,
            ..passing(
                Code::Unavailable,
                "PARTITION_UNAVAILABLE",
                "engram cluster partitions; a stale read (--stale) needs only one replica",
            )
        },
        ReadError::Behind { .. } => passing(Code::Unavailable, "REPLICAS_BEHIND", SEE_PARTITIONS),
        ReadError::Invalid(Reason::HistoryExpired) => judge_history(&HistoryFailure::Expired),
        ReadError::Invalid(Reason::HistoryOff) => judge_history(&HistoryFailure::Off),
        ReadError::Invalid(_) => refused(Code::InvalidArgument, "INVALID_REQUEST", ""),
        ReadError::Gone { .. } => refused(Code::NotFound, "UNKNOWN_SPACE", SEE_SPACES),
    }
}

fn judge_access(failure: &AccessFailure) -> Verdict {
    const NEW_KEY: &str = "ask an administrator for a key: engram key create";
    match failure {
        AccessFailure::KeyRequired => refused(
            Code::Unauthenticated,
            "TOKEN_REQUIRED",
            "pass --token-file or ENGRAM_TOKEN",
        ),
        AccessFailure::KeyNotRecognized => refused(Code::Unauthenticated, "TOKEN_UNKNOWN", NEW_KEY),
        AccessFailure::Revoked(_) | AccessFailure::TokenWithdrawn(_) => {
            refused(Code::Unauthenticated, "KEY_REVOKED", NEW_KEY)
        }
        AccessFailure::Expired(_) => refused(Code::Unauthenticated, "KEY_EXPIRED", NEW_KEY),
        AccessFailure::Unconfirmed => passing(
            Code::Unavailable,
            "KEYS_UNCONFIRMED",
            "try another node; tokens of the token file still work here",
        ),
        AccessFailure::Role { .. } => refused(
            Code::PermissionDenied,
            "ROLE_TOO_LOW",
            "use a token with a higher role",
        ),
        AccessFailure::Space { .. } => {
            refused(Code::PermissionDenied, "SPACE_FORBIDDEN", SEE_SPACES)
        }
        AccessFailure::Cluster(_) => refused(
            Code::PermissionDenied,
            "CLUSTER_FORBIDDEN",
            "use a key for '*', or a token of the token file",
        ),
        AccessFailure::Embedder { .. } => refused(
            Code::PermissionDenied,
            "EMBEDDER_FORBIDDEN",
            "use another embedder, your own vectors or --mode keyword, or ask the operator to add the key to allowed_keys",
        ),
        AccessFailure::Rate { wait, .. } => Verdict {
            retry_after: *wait,
            ..passing(
                Code::ResourceExhausted,
                "RATE_LIMITED",
                "send fewer calls, or larger batches",
            )
        },
        AccessFailure::Quota { wait, .. } => Verdict {
            retry_after: *wait,
            ..refused(
                Code::ResourceExhausted,
                "QUOTA_EXCEEDED",
                "see what it uses with engram quota SPACE; forget with --purge, or have an admin drop tags or branches, shorten the retention or raise the quota",
            )
        },
        AccessFailure::NoTokenFile => refused(
            Code::FailedPrecondition,
            "TOKEN_FILE_REQUIRED",
            "engram token create --role admin, then start every node with --token-file",
        ),
        AccessFailure::KeyExists(_) => refused(
            Code::AlreadyExists,
            "KEY_EXISTS",
            "choose another name; if the secret is lost, run engram key revoke NAME first",
        ),
        AccessFailure::NoSuchKey(_) => refused(Code::NotFound, "UNKNOWN_KEY", "engram key list"),
        AccessFailure::Invalid(_) => refused(Code::InvalidArgument, "INVALID_REQUEST", ""),
    }
}

fn judge_query(failure: &QueryFailure) -> Verdict {
    const AGAIN: &str = "run the whole transaction again";
    const BATCHES: &str = "write in batches, with CALL { ... } IN TRANSACTIONS OF 1000 ROWS";
    match failure {
        QueryFailure::Statement(error) => judge_statement(error.kind()),
        QueryFailure::Timeout | QueryFailure::ColumnsPending => {
            judge_statement(ErrorKind::Interrupted)
        }
        QueryFailure::ReadOnly => refused(
            Code::FailedPrecondition,
            "READ_ONLY",
            "use a call that may write",
        ),
        QueryFailure::Conflict => passing(Code::Aborted, "TRANSACTION_CONFLICT", AGAIN),
        QueryFailure::UnknownTransaction => passing(Code::Aborted, "UNKNOWN_TRANSACTION", AGAIN),
        QueryFailure::Elsewhere(node) => Verdict {
            leader: Some(*node),
            ..refused(
                Code::FailedPrecondition,
                "TRANSACTION_ELSEWHERE",
                "send its calls to the node that answered Begin",
            )
        },
        QueryFailure::InUse => refused(
            Code::FailedPrecondition,
            "TRANSACTION_IN_USE",
            "send one call of a transaction at a time",
        ),
        QueryFailure::CommitUnknown(_) => Verdict {
            outcome: Outcome::Unknown,
            ..refused(
                Code::DeadlineExceeded,
                "COMMIT_UNKNOWN",
                "read before writing again",
            )
        },
        QueryFailure::PartlyCommitted { .. } => Verdict {
            outcome: Outcome::Unknown,
            ..refused(
                Code::FailedPrecondition,
                "PARTLY_COMMITTED",
                "read what has changed before you run it again",
            )
        },
        QueryFailure::ConstraintBroken(_) => Verdict {
            outcome: Outcome::Unknown,
            ..refused(
                Code::FailedPrecondition,
                "CONSTRAINT_BROKEN",
                "list the pairs with CALL engram.duplicates(), and change or delete one of each",
            )
        },
        QueryFailure::TooLarge { .. } => refused(Code::ResourceExhausted, "QUERY_LIMIT", BATCHES),
        QueryFailure::MemoryFull { .. } | QueryFailure::MemoryShareFull => passing(
            Code::ResourceExhausted,
            "QUERY_LIMIT",
            "read open results to their end, or try again when fewer statements run",
        ),
        QueryFailure::ExceedsMemory { .. } => refused(
            Code::ResourceExhausted,
            "QUERY_LIMIT",
            "let the statement read less, or raise the node's --memory-limit-bytes",
        ),
        QueryFailure::Terminated => refused(
            Code::FailedPrecondition,
            "TRANSACTION_TERMINATED",
            "the audit log names who ended it",
        ),
        QueryFailure::IndexMemoryFull { .. } => refused(
            Code::ResourceExhausted,
            "QUERY_LIMIT",
            "raise the node's --memory-limit-bytes, or drop the index",
        ),
        QueryFailure::Spread(_) => refused(
            Code::FailedPrecondition,
            "SPREAD_FAILED",
            "engram spread with the same seeds",
        ),
    }
}

fn judge_statement(kind: ErrorKind) -> Verdict {
    match kind {
        ErrorKind::Syntax => refused(Code::InvalidArgument, "SYNTAX_ERROR", ""),
        ErrorKind::ParameterMissing => refused(Code::InvalidArgument, "PARAMETER_MISSING", ""),
        ErrorKind::Type => refused(Code::InvalidArgument, "TYPE_ERROR", ""),
        ErrorKind::Argument => refused(Code::InvalidArgument, "ARGUMENT_ERROR", ""),
        ErrorKind::Arithmetic => refused(Code::InvalidArgument, "ARITHMETIC_ERROR", ""),
        ErrorKind::Procedure => {
            refused(Code::InvalidArgument, "PROCEDURE_ERROR", "SHOW PROCEDURES")
        }
        ErrorKind::ConstraintVerificationFailed => {
            refused(Code::FailedPrecondition, "CONSTRAINT_VIOLATED", "")
        }
        ErrorKind::EntityNotFound => refused(Code::FailedPrecondition, "ENTITY_NOT_FOUND", ""),
        ErrorKind::Schema => refused(
            Code::FailedPrecondition,
            "SCHEMA_ERROR",
            "SHOW INDEXES, or SHOW CONSTRAINTS",
        ),
        ErrorKind::Limit => refused(Code::ResourceExhausted, "QUERY_LIMIT", ""),
        ErrorKind::Interrupted => refused(
            Code::DeadlineExceeded,
            "QUERY_TIMEOUT",
            "see its plan with EXPLAIN, or give it a longer deadline",
        ),
        _ => refused(Code::InvalidArgument, "SEMANTIC_ERROR", ""),
    }
}

fn judge_rejection(rejection: &Rejection) -> Verdict {
    match rejection {
        Rejection::VersionMismatch { .. } => refused(
            Code::FailedPrecondition,
            "VERSION_MISMATCH",
            "engram get SPACE ID",
        ),
        Rejection::Constraint { .. } => refused(
            Code::FailedPrecondition,
            "VERSION_MISMATCH",
            "correct the value; SHOW CONSTRAINTS lists what must hold",
        ),
        Rejection::RequestTooOld => Verdict {
            outcome: Outcome::Unknown,
            ..refused(
                Code::FailedPrecondition,
                "REQUEST_TOO_OLD",
                "read before writing again",
            )
        },
        Rejection::NotInPartition => passing(Code::Unavailable, "MOVED", SEE_PARTITIONS),
        Rejection::WrongDimension { .. } => refused(
            Code::InvalidArgument,
            "WRONG_DIMENSION",
            "engram space describe SPACE",
        ),
        Rejection::HashCollision => refused(Code::AlreadyExists, "HASH_COLLISION", ""),
        Rejection::NotFresh => refused(Code::FailedPrecondition, "NOT_FRESH", WITHOUT_OFFER),
    }
}

fn judge_refusal(refusal: &ControlRefusal) -> Verdict {
    match refusal {
        ControlRefusal::NotInitialized => passing(
            Code::Unavailable,
            "CLUSTER_NOT_FOUNDED",
            "engram cluster status",
        ),
        ControlRefusal::OtherCluster { .. } => refused(
            Code::FailedPrecondition,
            "OTHER_CLUSTER",
            "engram cluster status",
        ),
        ControlRefusal::SpaceExistsDifferent { .. } => refused(
            Code::AlreadyExists,
            "SPACE_EXISTS",
            "engram space describe NAME",
        ),
        ControlRefusal::UnknownSpace { .. } => refused(Code::NotFound, "UNKNOWN_SPACE", SEE_SPACES),
        ControlRefusal::SpaceBeingDropped { .. } => {
            passing(Code::Unavailable, "SPACE_BEING_DROPPED", SEE_PARTITIONS)
        }
        ControlRefusal::InvalidConfig { .. } => {
            refused(Code::InvalidArgument, "INVALID_CONFIGURATION", "")
        }
        ControlRefusal::InvalidPlacement { .. } => {
            passing(Code::Aborted, "PLACEMENT_OUTDATED", SEE_NODES)
        }
        ControlRefusal::InvalidNode { .. } => {
            refused(Code::InvalidArgument, "INVALID_NODE", SEE_NODES)
        }
        ControlRefusal::Limit { .. } => {
            refused(Code::ResourceExhausted, "LIMIT_REACHED", SEE_SPACES)
        }
        ControlRefusal::UnknownNode { .. } => refused(Code::NotFound, "UNKNOWN_NODE", SEE_NODES),
        ControlRefusal::Conflict { .. } => {
            refused(Code::Aborted, "ANOTHER_CHANGE", "engram cluster moves")
        }
        ControlRefusal::NotPossible { .. } => {
            refused(Code::FailedPrecondition, "NOT_POSSIBLE", SEE_PARTITIONS)
        }
    }
}

fn judge_spread(error: &SpreadFailure) -> Verdict {
    match error {
        SpreadFailure::Lost { .. } => {
            passing(Code::Unavailable, "PARTITION_UNAVAILABLE", SEE_PARTITIONS)
        }
        SpreadFailure::Slow => refused(
            Code::DeadlineExceeded,
            "SPREAD_TOO_SLOW",
            "use a longer deadline, fewer hops, a threshold or a fan limit",
        ),
        SpreadFailure::TooManyActivated { .. } | SpreadFailure::Exhausted(_) => refused(
            Code::ResourceExhausted,
            "SPREAD_TOO_LARGE",
            "use fewer hops, a threshold or a fan limit",
        ),
    }
}

#[cfg(test)]
mod tests;
