//! A partition's part in background work: purges, folding, scrubs, counting usage, and changes of the model
//! (`reembed`, `switch`) or of the index's codes.

mod codes;
pub(super) mod folding;
pub(super) mod purges;
pub(super) mod reembed;
pub(super) mod scrub;
pub(super) mod switch;
pub(super) mod usage;
