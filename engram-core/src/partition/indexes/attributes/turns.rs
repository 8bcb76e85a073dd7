//! What the attribute index knows of messages and validity, at a cost that does not grow with a conversation.

use super::Attributes;
use super::compile::rows_of;
use super::properties::ANY_KEY;
use super::rows::Row;
use crate::conversation::{MESSAGE_LABEL, TURN_PATH};
use crate::scope::Scope;
use crate::text::document::PROPERTY;
use crate::time::{VALID_FROM, VALID_TO};
use crate::types::MemoryHash;

impl Attributes {
    pub fn has_messages(&self, scope: Option<&Scope>) -> bool {
        match scope {
            None => self.labels.get(MESSAGE_LABEL).is_some(),
            Some(scope) => {
                self.has_messages(None)
                    && rows_of(&self.scopes, scope.name()).any(|row| self.is_message(row))
            }
        }
    }

    /// False only if no memory has a validity.
    pub(crate) fn may_have_validity(&self) -> bool {
        let unindexed = &self.properties.unindexed;
        let may_have =
            |key| self.properties.paths.contains_key(key) || unindexed.get(key).is_some();
        [VALID_FROM, VALID_TO, ANY_KEY].into_iter().any(may_have)
    }

    /// The messages whose turn key is indexed and within the bounds, the greatest first.
    pub fn turns(&self, (low, high): (&str, &str)) -> impl Iterator<Item = MemoryHash> + use<'_> {
        let keys = self.properties.paths.get(TURN_PATH);
        let rows = keys.map(|it| &it.values.texts).map(|keys| {
            let from = keys.before(low);
            keys.rows(from, keys.after(high).max(from))
        });
        let rows = rows.into_iter().flatten().flatten().rev();
        rows.map(|row| self.hash(row))
    }

    /// The messages whose turn key may be missing from the index, because that has reached a limit.
    pub(crate) fn unindexed_turns(&self) -> impl Iterator<Item = MemoryHash> + '_ {
        let keys = [PROPERTY, ANY_KEY].into_iter();
        let rows = keys.flat_map(|key| rows_of(&self.properties.unindexed, key));
        (rows.filter(|row| self.is_message(*row))).map(|row| self.hash(row))
    }

    fn is_message(&self, row: Row) -> bool {
        self.labels.contains(MESSAGE_LABEL, row)
    }
}
