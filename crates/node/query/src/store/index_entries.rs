//! Lookups in the declared index of one property.

use engram_core::partition::declared::{Answer, Method, Probe, Shape};
use engram_cypher::schema::EntityKind;
use engram_cypher::store::{Test, Token};
use engram_cypher::{Result, Store as _};

use super::EngineStore;
use crate::indexes::{Located, term_of};

/// What a lookup does about an index that is not ready.
#[derive(Clone, Copy)]
pub enum Unready {
    /// It waits, and fails if the index does not fit into memory.
    Required,
    /// It waits, and does without an index that does not fit.
    Awaited,
    /// It does a step of the work, which the index's job continues.
    Skipped,
}

impl EngineStore {
    /// At least the entries whose value passes, in the order of their subjects. `None` if there are more than `most`,
    /// or the index is not ready.
    pub(super) fn index_entries(
        &self,
        (entity, label, key): (EntityKind, Token, Token),
        test: &Test,
        most: usize,
        unready: Unready,
    ) -> Result<Option<Vec<Located>>> {
        let gives_up: fn(&Answer) -> bool = match unready {
            Unready::Required => |_| false,
            // A past state would build the index for itself, which costs more than a scan.
            _ if self.snapshot().space.as_of.is_some() => return Ok(None),
            _ if self.caches.borrow().unready.contains(&(entity, label, key)) => return Ok(None),
            Unready::Awaited => |it| *it == Answer::TooLarge,
            Unready::Skipped => |it| !matches!(it, Answer::Hits { .. }),
        };
        let shape = Shape {
            scope: self.scope(),
            is_on_edges: entity == EntityKind::Relationship,
            labels: vec![self.name(label)?.to_string()],
            keys: vec![self.name(key)?.to_string()],
            method: Method::Ordered,
        };
        let terms = test.key_ranges().into_iter();
        let terms = terms.map(|it| term_of(*it.start())..=term_of(*it.end()));
        let mut request = self.index_request(shape, Vec::new(), Probe::Terms(terms.collect()));
        request.limit = most.saturating_add(1);
        let Some(answers) = self.ask_unless(&request, &|_| Ok(()), gives_up)? else {
            self.caches
                .borrow_mut()
                .unready
                .insert((entity, label, key));
            return Ok(None);
        };
        let mut entries = Vec::new();
        for (part, answer) in answers {
            let Answer::Hits { hits, .. } = answer else {
                return Err(self.unfit());
            };
            entries.extend(hits.into_iter().map(|it| (part, it.1)));
        }
        entries.sort_by(|a, b| a.1.cmp(&b.1));
        Ok(Some(entries).filter(|it| it.len() <= most))
    }
}
