//! Released methods that the product no longer calls.

use super::Partition;
use crate::history::HistoryCommand;
use crate::types::IndexCodes;

impl Partition {
    /// The command that gives the index the codes which the cluster map of this index names, if it has others.
    #[must_use]
    pub fn due_codes_command(&self, codes: IndexCodes, map_index: u64) -> Option<HistoryCommand> {
        self.lacks_codes(codes, map_index)
            .then_some(HistoryCommand::SetCodes { codes, map_index })
    }
}
