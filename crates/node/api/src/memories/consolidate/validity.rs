//! A semantic memory holds as long as the episodes that its text comes from.

use engram_core::derivation::semantic_filters;
use engram_core::time::{SUPERSEDED, VALID_FROM, VALID_TO, Validity};
use engram_core::types::{Value, Values};
use engram_proto::v1;

use super::stored::record_of;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

impl MemoriesRoom {
    /// The ids of the semantic memories of these episodes and documents, each with the validity that follows for it.
    pub(crate) async fn semantic_validities(
        &self,
        reading: &Reading<'_>,
        sources: &[String],
        positions: &mut Positions,
    ) -> Result<Vec<(String, Validity)>, Failure> {
        let mut validities = Vec::new();
        for filter in semantic_filters(sources.iter().map(String::as_str)) {
            let mut semantics = Vec::new();
            let mut note = |semantic| semantics.push(semantic);
            self.visit_pages(reading, (&filter, false), &mut note, positions)
                .await?;
            for semantic in semantics {
                let members = record_of(&semantic).into_iter().flat_map(|it| it.settled);
                let ids = members.map(|it| it.id.to_string()).collect();
                let episodes = self.stored_in_parts(reading, ids).await?;
                let validity = validity_of(&semantic, &Vec::from_iter(episodes.values()));
                validities.push((semantic.id, validity));
            }
        }
        Ok(validities)
    }
}

/// A text that no episode has, such as a summary, stands for all of them.
fn validity_of(semantic: &v1::Memory, episodes: &[&v1::Memory]) -> Validity {
    let has_text = |episode: &&&v1::Memory| episode.content == semantic.content;
    let is_copy = episodes.iter().any(|it| has_text(&it));
    let sources = episodes.iter().filter(|it| !is_copy || has_text(it));
    let widest = |one: Validity, other: Validity| Validity {
        from: one.from.min(other.from),
        to: one.to.zip(other.to).map(|(one, other)| one.max(other)),
        is_superseded: one.is_superseded && other.is_superseded,
    };
    let validities = sources.map(|it| it.validity());
    validities.reduce(widest).unwrap_or_default()
}

pub(crate) fn properties_of(validity: Validity) -> Values {
    let ends = [(VALID_FROM, validity.from), (VALID_TO, validity.to)].into_iter();
    let ends = ends.filter_map(|(key, millis)| Some((key, Value::Integer(millis?.into()))));
    let mark = (validity.is_superseded).then_some((SUPERSEDED, Value::Boolean(true)));
    let properties = ends.chain(mark);
    properties.map(|(key, it)| (key.to_owned(), it)).collect()
}
