//! How many relationships there are, for the planner. The first nodes in the order of hashes are a random sample that is
//! the same on every layout, so the plan is too.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use engram_core::partition::EdgeSample;
use engram_core::transaction::{Heading, Lookup};
use engram_core::types::{MemoryHash, SpaceId};
use engram_cypher::Result;
use engram_cypher::store::{Direction, Token};
use parking_lot::Mutex;

use super::EngineStore;
use super::matches::GUESSED_COUNT;
use super::pushdown::Subject;

/// A sample doubles from so many nodes until it has enough edges, or the most nodes.
const SAMPLE_NODES_FIRST: usize = 32;
const SAMPLE_NODES_MAX: usize = 2_048;
const SAMPLE_EDGES: usize = 4_096;

const SHARED_SAMPLES_MAX: usize = 256;

/// The samples that no columns on this node can keep. Each serves until its space changes.
#[derive(Default)]
pub struct SharedSamples(Mutex<VecDeque<SharedSample>>);

struct SharedSample {
    subject: (SpaceId, Lookup, Heading),
    fingerprints: Vec<u128>,
    sample: Arc<EdgeSample>,
}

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
            let subjects: [&dyn Fn() -> Subject; 2] = [
                &|| Subject::Sample(self.sample_subject(label, heading)),
                &|| Subject::Matches(self.lookup_of(label.as_slice())),
            ];
            if subjects.map(|it| self.postpones(it)).contains(&true) {
                return Ok(GUESSED_COUNT);
            }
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
        let take = || self.sample_edges(&lookup, heading);
        let sample = match &self.direct {
            Some(direct) => {
                let names = self.names_in(direct, label.as_slice()).clone();
                direct.view.sample((&names, heading), take)?
            }
            None => match self.kept_sample(self.sample_subject(label, heading), take)? {
                Some(sample) => sample,
                None => self.shared_sample(&lookup, heading)?,
            },
        };
        let (nodes, sampled) = (self.estimate_matches(lookup)?, sample.nodes.max(1) as u64);
        let mut by_type = sample.by_type.clone();
        by_type
            .values_mut()
            .for_each(|it| *it = *it * nodes / sampled);
        let unseen = (nodes / sampled / 2).max(1);
        Ok(Sample { by_type, unseen })
    }

    fn shared_sample(&self, lookup: &Lookup, heading: Heading) -> Result<Arc<EdgeSample>> {
        let (snapshot, kept) = (self.snapshot(), &self.link.queries().samples.0);
        let fingerprints: Option<Vec<_>> = snapshot
            .parts
            .iter()
            .map(|it| it.summary.fingerprint)
            .collect();
        let Some(fingerprints) = fingerprints.filter(|_| snapshot.space.as_of.is_none()) else {
            return self.sample_edges(lookup, heading).map(Arc::new);
        };
        let subject = (snapshot.space.config.space, lookup.clone(), heading);
        if let Some(known) = kept
            .lock()
            .iter()
            .find(|it| it.subject == subject && it.fingerprints == fingerprints)
        {
            return Ok(Arc::clone(&known.sample));
        }
        let sample = Arc::new(self.sample_edges(lookup, heading)?);
        snapshot.check().map_err(|it| self.link.fail(it))?;
        let mut kept = kept.lock();
        kept.retain(|it| it.subject != subject);
        kept.truncate(SHARED_SAMPLES_MAX - 1);
        kept.push_front(SharedSample {
            subject,
            fingerprints,
            sample: Arc::clone(&sample),
        });
        Ok(sample)
    }

    fn sample_edges(&self, lookup: &Lookup, heading: Heading) -> Result<EdgeSample> {
        let found = self.page(lookup, None, SAMPLE_NODES_MAX)?.0.into_iter();
        let places = Vec::from_iter(
            found
                .take(SAMPLE_NODES_MAX)
                .map(|(hash, part)| (part, hash)),
        );
        let (mut sample, mut edges) = (EdgeSample::default(), 0);
        let counted = self.count_types_in_parts(&places, heading)?;
        while sample.nodes < places.len() && edges < SAMPLE_EDGES {
            let end = (2 * sample.nodes).max(SAMPLE_NODES_FIRST).min(places.len());
            let step = sample.nodes..end;
            let mut add = |kind: &str, count| {
                edges += count;
                match sample.by_type.get_mut(kind) {
                    Some(total) => *total += count as u64,
                    None => drop(sample.by_type.insert(kind.to_owned(), count as u64)),
                }
            };
            match &counted {
                Some(all) => {
                    (all.iter().filter(|it| step.contains(&it.0))).for_each(|it| add(&it.1, it.2))
                }
                None => self.count_types(&places[step], heading, &mut add)?,
            }
            sample.nodes = end;
        }
        let is_full = sample.nodes < places.len() || sample.nodes == SAMPLE_NODES_MAX;
        sample.last = is_full.then(|| places[sample.nodes - 1].1);
        Ok(sample)
    }

    /// Tells `add` how many relationships of each type these nodes have.
    fn count_types(
        &self,
        places: &[(usize, MemoryHash)],
        heading: Heading,
        add: &mut dyn FnMut(&str, usize),
    ) -> Result<()> {
        let Some(view) = self.direct.as_ref().map(|it| &it.view) else {
            (self.ends_of(places, heading, &[])?.iter().flatten())
                .for_each(|it| add(it.1.type_name(), 1));
            return Ok(());
        };
        let nodes = places
            .iter()
            .map(|(part, hash)| self.handles.borrow_mut().node(*part, *hash).0 as u32);
        view.count_types(&Vec::from_iter(nodes), heading, add);
        Ok(())
    }
}
