//! Why a statement or a transaction fails.

use engram_core::limits::TRANSACTION_BYTES_MAX;
use engram_core::types::NodeId;

use crate::base::failure::Failure;

#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum QueryFailure {
    #[error("{0} ({code})", code = .0.code())]
    Statement(engram_cypher::Error),
    #[error("the statement did not finish before its deadline")]
    Timeout,
    #[error(
        "the statement did not finish before its deadline, because the space's columns are still being built; try again later"
    )]
    ColumnsPending,
    #[error("the statement can write, but the call is read-only")]
    ReadOnly,
    #[error(
        "another write has changed what the transaction read, so none of its changes were applied"
    )]
    Conflict,
    #[error(
        "the transaction is not open: it has ended, failed or expired, or its node has restarted"
    )]
    UnknownTransaction,
    #[error("the transaction is on node {0}")]
    Elsewhere(NodeId),
    #[error("the transaction is still running its previous statement")]
    InUse,
    #[error("the transaction may or may not have been committed: {0}")]
    CommitUnknown(String),
    /// Unlike other calls that fail midway, a statement cannot simply be repeated.
    #[error("{what}: {cause}")]
    PartlyCommitted { what: &'static str, cause: String },
    #[error(
        "the changes need {bytes} bytes in the log; one transaction may have {TRANSACTION_BYTES_MAX}"
    )]
    TooLarge { bytes: usize },
    #[error(
        "the statements on this node need more than the {max} bytes of memory that it has for them"
    )]
    MemoryFull { max: usize },
    #[error(
        "the statements, transactions and unread results of this key hold its share of the node's memory"
    )]
    MemoryShareFull,
    #[error(
        "the statement needs more than the {max} bytes of memory that this node has for all statements"
    )]
    ExceedsMemory { max: usize },
    #[error("the transaction was terminated on request")]
    Terminated,
    #[error(
        "the index needs more than the {max} bytes of memory that this node has for declared indexes"
    )]
    IndexMemoryFull { max: usize },
    #[error("the changes were applied, but {0}")]
    ConstraintBroken(String),
    #[error("engram.spread failed: {0}")]
    Spread(String),
}

impl From<engram_cypher::Error> for Failure {
    fn from(error: engram_cypher::Error) -> Self {
        QueryFailure::Statement(error).into()
    }
}
