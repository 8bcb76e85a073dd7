//! How many nodes a lookup finds, for the planner. Counting visits each match, so a common value is estimated from the
//! first nodes in the order of hashes.
//!
//! What must hold: an estimate is the same with and without columns.

use engram_core::partition::GraphQuestion;
use engram_core::transaction::{Lookup, ValueTest};
use engram_cypher::{Result, Store as _};

use super::EngineStore;
use super::lookups::COUNTS_KEPT;
use super::pushdown::Subject;

pub const TESTED_NODES: usize = 512;
/// A lookup with fewer matches among them is counted.
pub const SAMPLED_MATCHES_MIN: u64 = 12;
/// So is one with more values.
const SAMPLED_VALUES_MAX: usize = 16;
/// What the planner is told while it only collects its questions: a key finds one node, and anything else many.
pub const GUESSED_COUNT: u64 = 1 << 20;

/// The key and the test of a lookup whose matches may be estimated.
pub fn sampled_test(lookup: &Lookup) -> Option<(&str, &ValueTest)> {
    match &lookup.property {
        Some((_, ValueTest::OneOf(values))) if values.len() > SAMPLED_VALUES_MAX => None,
        // The index takes a key with a dot for a path.
        Some((key, test)) if !key.contains('.') => Some((key, test)),
        _ => None,
    }
}

impl EngineStore {
    pub(super) fn estimate_matches(&self, lookup: Lookup) -> Result<u64> {
        if let Some((_, excerpt)) = self.snapshot().excerpt() {
            return Ok(excerpt.nodes.len() as u64);
        }
        if self.postpones(|| Subject::Matches(lookup.clone())) {
            return Ok(match lookup.property {
                Some((_, ValueTest::OneOf(_))) => 1,
                _ => GUESSED_COUNT,
            });
        }
        let is_surveyed = self.surveyed(&lookup)?.is_some();
        if lookup.property.is_none() {
            return self.count(lookup);
        }
        if let Some(known) = self.known_matches(&lookup) {
            return Ok(known);
        }
        let matches = if is_surveyed || self.direct.is_some() && self.may_be_common(&lookup)? {
            (self.sampled_matches(&lookup)?).map_or_else(|| self.count(lookup.clone()), Ok)?
        } else {
            match self.count(lookup.clone())? {
                count @ ..SAMPLED_MATCHES_MIN => return Ok(count),
                count => self.sampled_matches(&lookup)?.unwrap_or(count),
            }
        };
        let kept = &mut self.caches.borrow_mut().matches;
        kept.truncate(COUNTS_KEPT - 1);
        kept.push_front((lookup, matches));
        Ok(matches)
    }

    /// For a scan. 0 if the matches are few, or not worth finding out.
    pub(super) fn expected_matches(&self, lookup: &Lookup) -> Result<u64> {
        if let Some(known) = self.known_matches(lookup) {
            return Ok(known);
        }
        // A statement may look up other values for each row.
        if self.caches.borrow().narrow_scans >= COUNTS_KEPT
            || matches!(lookup.property, Some((_, ValueTest::OneOf(_))))
        {
            return Ok(0);
        }
        let matches = self.sampled_matches(lookup)?;
        self.caches.borrow_mut().narrow_scans += usize::from(matches.is_none());
        Ok(matches.unwrap_or(0))
    }

    fn known_matches(&self, lookup: &Lookup) -> Option<u64> {
        let caches = self.caches.borrow();
        caches
            .matches
            .iter()
            .find(|it| it.0 == *lookup)
            .map(|it| it.1)
    }

    /// Spares the lookup of a key its sample.
    pub(super) fn may_be_common(&self, lookup: &Lookup) -> Result<bool> {
        let anywhere = Lookup {
            property: lookup.property.clone(),
            ..Lookup::default()
        };
        Ok(self.sum(&GraphQuestion::Entries(anywhere))? >= SAMPLED_MATCHES_MIN)
    }

    /// `None` if they have to be counted.
    fn sampled_matches(&self, lookup: &Lookup) -> Result<Option<u64>> {
        let Some((key, test)) = sampled_test(lookup) else {
            return Ok(None);
        };
        let all = Lookup {
            property: None,
            ..lookup.clone()
        };
        let nodes = self.count(all.clone())?;
        if nodes <= TESTED_NODES as u64 {
            return Ok(None);
        }
        let passed = if self.direct.is_some() {
            let mut first = self.labelled(lookup, None, TESTED_NODES).0;
            first.truncate(TESTED_NODES);
            self.passing(&first, self.token(key)?, test)?.len()
        } else {
            let found = match self.surveyed(lookup)? {
                Some(parts) => Vec::from_iter(parts.iter().flat_map(|it| &it.leading).copied()),
                None => Vec::from_iter(
                    self.page(lookup, None, TESTED_NODES)?
                        .0
                        .iter()
                        .map(|it| it.0),
                ),
            };
            if (found.len() as u64) < SAMPLED_MATCHES_MIN {
                return Ok(None);
            }
            let first = self.page(&all, None, TESTED_NODES)?.0;
            let last = first.get(TESTED_NODES - 1).map(|it| it.0);
            found.into_iter().filter(|it| Some(*it) <= last).count()
        } as u64;
        // The planner takes the size of the label to mean that the values were not compared.
        let most = nodes - u64::from(*test != ValueTest::Exists);
        Ok((passed >= SAMPLED_MATCHES_MIN).then(|| most.min(nodes * passed / TESTED_NODES as u64)))
    }
}
