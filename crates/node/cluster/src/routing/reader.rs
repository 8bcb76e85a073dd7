//! What routing knows of a read that the server defines (ADR 0037).

use engram_core::partition::{Locks, Partition};
use engram_core::transaction::TransactionId;

use super::refusal::Refusal;
use super::wire::{Answer, Query};

/// Answers one kind of query. The answer must follow from the partition's replicated state alone, because any
/// replica that is fresh enough may give it.
pub struct Reader {
    pub name: &'static str,
    /// May block.
    pub answer: fn(&Partition, &Query) -> Result<Answer, Refusal>,
    /// The same answer, if it can be given without blocking and in so many steps of about a nanosecond.
    pub answer_within: fn(&Partition, &Query, usize) -> Option<Answer>,
    /// The holders of those locks whose writes may change the answer.
    pub awaits: fn(&Query, &Locks) -> Vec<TransactionId>,
}
