//! What routing knows of a read that the server defines (ADR 0037).

use engram_core::partition::{Locks, Partition};
use engram_core::transaction::TransactionId;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;

use super::refusal::Refusal;

/// Answers one kind of query. The answer must follow from the partition's replicated state alone, because any
/// replica that is fresh enough may give it.
pub struct Reader {
    pub accepts: fn(&Query) -> bool,
    /// May block.
    pub answer: fn(&Partition, &Query) -> Result<Answer, Refusal>,
    /// The same answer, if it can be given without blocking and in so many steps of about a nanosecond.
    pub answer_within: fn(&Partition, &Query, usize) -> Option<Answer>,
    /// The holders of those locks whose writes may change the answer.
    pub awaits: fn(&Query, &Locks) -> Vec<TransactionId>,
}

/// All reads of the program. The server submits them at link time, because the released `Here::new` has no
/// parameter for them and must still answer reads.
pub struct Readers(pub &'static [Reader]);

inventory::collect!(Readers);

pub(super) fn submitted() -> &'static [Reader] {
    let first = inventory::iter::<Readers>.into_iter().next();
    first.map_or(&[], |readers| readers.0)
}
