//! A partition's messages, by their places in their sessions.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::view::{PartitionView, ReadError};
use crate::conversation::{HAS_MESSAGES, HAS_VALIDITY, MessageMarks, TurnKey};
use crate::partition::Partition;
use crate::partition::indexes::attributes::Attributes;
use crate::scope::Scope;
use crate::text::document::PROPERTY;
use crate::text::{Statistics, Term};
use crate::types::{Memory, MemoryHash, MemoryId};

/// Gives the terms that ask about the partition their frequencies.
pub(super) fn answer_probes(
    (attributes, scope): (&Attributes, Option<&Scope>),
    terms: &[Term],
    mut statistics: Statistics,
) -> Statistics {
    for (term, frequency) in terms.iter().zip(&mut statistics.frequencies) {
        match *term {
            HAS_MESSAGES => *frequency = attributes.has_messages(scope).into(),
            HAS_VALIDITY => *frequency = attributes.may_have_validity().into(),
            _ => {}
        }
    }
    statistics
}

/// Whether a memory is a message whose turn key is within one of the bounds.
#[must_use]
pub fn is_turn_within(memory: &Memory, bounds: &[(&str, &str)]) -> bool {
    MessageMarks::of(memory.values.get(PROPERTY)).is_some_and(|marks| {
        let key = marks.turn.at(marks.turn.position);
        bounds
            .iter()
            .any(|it| (it.0..=it.1).contains(&key.as_str()))
    })
}

fn message(view: &PartitionView, hash: MemoryHash) -> Result<Option<(TurnKey, Memory)>, ReadError> {
    Ok(view.visible(hash)?.and_then(|record| {
        let marks = MessageMarks::of(record.memory.values.get(PROPERTY))?;
        Some((marks.turn, record.memory))
    }))
}

impl Partition {
    /// The messages whose turn key is within one of the bounds, in any order.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn messages_within(&self, bounds: &[(&str, &str)]) -> Result<Vec<MemoryHash>, ReadError> {
        let (view, attributes) = self.view_and_attributes();
        let mut found = Vec::from_iter(bounds.iter().flat_map(|it| attributes.turns(*it)));
        for hash in attributes.unindexed_turns().filter(|_| !bounds.is_empty()) {
            let within = view
                .visible(hash)?
                .filter(|it| is_turn_within(&it.memory, bounds));
            found.extend(within.map(|_| hash));
        }
        self.health.check()?;
        Ok(found)
    }

    /// At least the last `limit` messages of a session up to the position of `last`, with all that share their
    /// positions, in any order.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn last_messages(&self, last: &TurnKey, limit: usize) -> Result<Vec<Memory>, ReadError> {
        let (view, attributes) = self.view_and_attributes();
        let (mut found, mut position) = (BTreeMap::new(), None);
        for hash in attributes.turns((&last.at(0), &last.at(last.position))) {
            let Some((key, memory)) = message(&view, hash)? else {
                continue;
            };
            if position.replace(key.position) != Some(key.position) && found.len() >= limit {
                break;
            }
            found.insert(hash, memory);
        }
        for hash in attributes.unindexed_turns() {
            let message = message(&view, hash)?;
            let wanted = message.filter(|(key, _)| key.session == last.session && key <= last);
            found.extend(wanted.map(|(_, memory)| (hash, memory)));
        }
        self.health.check()?;
        Ok(found.into_values().collect())
    }

    /// A stored memory, also if reads hide it.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn memory_even_if_expired(&self, id: &MemoryId) -> Result<Option<Memory>, ReadError> {
        let record = self.view().record(id.hash())?;
        self.health.check()?;
        Ok(record.map(|it| it.memory))
    }

    pub(super) fn view_and_attributes(&self) -> (PartitionView, Arc<Attributes>) {
        let published = self.published.read();
        (self.view_of(&published), Arc::clone(&published.attributes))
    }
}
