//! How many relationships there are, for the planner. The first nodes in the order of hashes are a random sample that is
//! the same on every layout, so the plan is too.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_core::transaction::Heading;
use engram_cypher::Result;
use engram_cypher::store::{Direction, Token};

use super::EngineStore;

/// A sample doubles from so many nodes until it has enough edges, or the most nodes.
const SAMPLE_NODES_FIRST: usize = 32;
const SAMPLE_NODES_MAX: usize = 2_048;
const SAMPLE_EDGES: usize = 4_096;

/// The estimated relationships of each type that was seen.
pub struct Sample {
    by_type: BTreeMap<String, u64>,
    /// What a type may have that was not seen.
    unseen: u64,
}

impl EngineStore {
    pub(super) fn estimate_all(&self, kind: Option<Token>) -> Result<u64> {
        self.estimate_at(None, Direction::Outgoing, kind)
    }

    pub(super) fn estimate_at(
        &self,
        label: Option<Token>,
        direction: Direction,
        kind: Option<Token>,
    ) -> Result<u64> {
        let of = |heading| {
            let sample = self.sample(label, heading)?;
            Ok(match kind {
                Some(kind) => {
                    let seen = sample.by_type.get(&**self.handles.borrow().name(kind));
                    seen.copied().unwrap_or(sample.unseen)
                }
                None => sample.by_type.values().sum::<u64>().max(sample.unseen),
            })
        };
        match direction {
            Direction::Outgoing => of(Heading::Out),
            Direction::Incoming => of(Heading::In),
            Direction::Both => Ok(of(Heading::Out)? + of(Heading::In)?),
        }
    }

    fn sample(&self, label: Option<Token>, heading: Heading) -> Result<Arc<Sample>> {
        if let Some(sample) = self.caches.borrow().samples.get(&(label, heading)) {
            return Ok(Arc::clone(sample));
        }
        let sample = Arc::new(self.take_sample(label, heading)?);
        (self.caches.borrow_mut().samples).insert((label, heading), Arc::clone(&sample));
        Ok(sample)
    }

    fn take_sample(&self, label: Option<Token>, heading: Heading) -> Result<Sample> {
        let lookup = self.lookup_of(label.as_slice());
        let found = self.page(&lookup, None, SAMPLE_NODES_MAX)?.0.into_iter();
        let places = Vec::from_iter(
            found
                .take(SAMPLE_NODES_MAX)
                .map(|(hash, part)| (part, hash)),
        );
        let (mut by_type, mut sampled, mut edges) = (BTreeMap::<String, u64>::new(), 0, 0);
        while sampled < places.len() && edges < SAMPLE_EDGES {
            let end = (2 * sampled).max(SAMPLE_NODES_FIRST).min(places.len());
            for (_, relation, _) in self
                .ends_of(&places[sampled..end], heading, &[])?
                .iter()
                .flatten()
            {
                edges += 1;
                match by_type.get_mut(relation.type_name()) {
                    Some(count) => *count += 1,
                    None => drop(by_type.insert(relation.type_name().to_owned(), 1)),
                }
            }
            sampled = end;
        }
        let (nodes, sampled) = (self.count(lookup)?, sampled.max(1) as u64);
        by_type
            .values_mut()
            .for_each(|it| *it = *it * nodes / sampled);
        let unseen = (nodes / sampled / 2).max(1);
        Ok(Sample { by_type, unseen })
    }
}
