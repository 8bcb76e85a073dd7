//! When memories fired last, for the refractory period across spreads (ADR 0031).
//!
//! A pure table: the caller supplies the time and decides which node keeps it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::wire::QueryId;
use crate::limits::FIRINGS_MAX;
use crate::types::{Hlc, MemoryHash, SpaceId};

/// A spread's request to let some memories fire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Claim {
    pub space: SpaceId,
    pub period_millis: u64,
    pub query: QueryId,
    pub memories: Vec<MemoryHash>,
}

impl Claim {
    /// A claim without memories yet.
    #[must_use]
    pub fn new(space: SpaceId, period_millis: u64, query: QueryId) -> Self {
        Self {
            space,
            period_millis,
            query,
            memories: Vec::new(),
        }
    }

    fn firing(&self, at: Hlc) -> Firing {
        let until = Hlc(at.0.saturating_add(Hlc::from_millis(self.period_millis).0));
        let query = self.query;
        Firing { at, until, query }
    }
}

/// The last firing of a memory.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Firing {
    at: Hlc,
    until: Hlc,
    query: QueryId,
}

/// The firings whose period is not over, at most [`FIRINGS_MAX`].
#[derive(Debug)]
pub struct Firings {
    last: BTreeMap<(SpaceId, MemoryHash), Firing>,
    by_end: BTreeSet<(Hlc, (SpaceId, MemoryHash))>,
    capacity: usize,
}

impl Default for Firings {
    fn default() -> Self {
        Self {
            last: BTreeMap::new(),
            by_end: BTreeSet::new(),
            capacity: FIRINGS_MAX,
        }
    }
}

impl Firings {
    /// Records a firing of each memory that may fire, and returns the others. A query is not held back
    /// by its own firings, so a claim can be repeated. Also returns how many firings were evicted to
    /// make room: those whose period ends first.
    pub fn claim(&mut self, claim: &Claim, now: Hlc) -> (Vec<MemoryHash>, u64) {
        self.expire(now);
        let (mut refractory, mut evicted) = (Vec::new(), 0);
        for memory in &claim.memories {
            let key = (claim.space, *memory);
            match self.last.get(&key) {
                Some(last) if last.query == claim.query => {}
                // The period may have been shortened since.
                Some(last) if now < claim.firing(last.at).until => refractory.push(*memory),
                _ => evicted += self.record(key, claim.firing(now)),
            }
        }
        (refractory, evicted)
    }

    /// Records firings that another table has granted.
    pub fn note(&mut self, claim: &Claim, now: Hlc) {
        let firings = claim.memories.iter().map(|it| (*it, claim.firing(now)));
        self.adopt(claim.space, firings, now);
    }

    /// Takes over those firings that are later than its own.
    pub fn adopt(
        &mut self,
        space: SpaceId,
        firings: impl IntoIterator<Item = (MemoryHash, Firing)>,
        now: Hlc,
    ) {
        self.expire(now);
        for (memory, firing) in firings {
            let own = self.last.get(&(space, memory));
            if now < firing.until && own.is_none_or(|own| own.at < firing.at) {
                self.record((space, memory), firing);
            }
        }
    }

    /// The firings of a space behind a memory, in the order of the hashes.
    pub fn after(
        &self,
        space: SpaceId,
        after: Option<MemoryHash>,
    ) -> impl Iterator<Item = (MemoryHash, Firing)> {
        let first = (space, after.unwrap_or(MemoryHash([0; 16])));
        let own = (self.last.range(first..)).take_while(move |((of, _), _)| *of == space);
        own.map(|((_, memory), firing)| (*memory, *firing))
            .filter(move |(memory, _)| Some(*memory) != after)
    }

    /// Returns how many firings it evicted.
    fn record(&mut self, key: (SpaceId, MemoryHash), firing: Firing) -> u64 {
        if let Some(last) = self.last.remove(&key) {
            self.by_end.remove(&(last.until, key));
        }
        let is_full = self.last.len() == self.capacity;
        if is_full {
            self.remove_first();
        }
        self.last.insert(key, firing);
        self.by_end.insert((firing.until, key));
        u64::from(is_full)
    }

    fn expire(&mut self, now: Hlc) {
        while self.by_end.first().is_some_and(|(until, _)| *until <= now) {
            self.remove_first();
        }
    }

    fn remove_first(&mut self) {
        if let Some((_, key)) = self.by_end.pop_first() {
            self.last.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The refractory memories of a claim, and the number of evictions.
    fn claim(
        table: &mut Firings,
        (query, millis, period): (u8, u64, u64),
        memories: &[u8],
    ) -> (Vec<u8>, u64) {
        let mut claim = Claim::new(SpaceId(1), period, QueryId([query; 16]));
        claim.memories = memories.iter().map(|it| MemoryHash([*it; 16])).collect();
        let (refractory, evicted) = table.claim(&claim, Hlc::from_millis(millis));
        (refractory.iter().map(|it| it.0[0]).collect(), evicted)
    }

    #[test]
    fn a_memory_rests_for_one_period_after_it_fired() {
        let table = &mut Firings::default();
        assert_eq!(claim(table, (1, 0, 100), &[1]), (vec![], 0));
        assert_eq!(
            claim(table, (1, 50, 100), &[1]),
            (vec![], 0),
            "a repetition"
        );
        assert_eq!(claim(table, (2, 99, 100), &[1, 2]), (vec![1], 0));
        assert_eq!(claim(table, (3, 100, 100), &[1, 2]), (vec![2], 0));
        assert_eq!(
            claim(table, (4, 110, 10), &[1, 2]),
            (vec![], 0),
            "a shorter period"
        );
        assert_eq!(claim(table, (5, 120, 10), &[]), (vec![], 0));
        assert!(table.last.is_empty() && table.by_end.is_empty());
    }

    #[test]
    fn a_full_table_evicts_what_ends_first() {
        let table = &mut Firings {
            capacity: 2,
            ..Firings::default()
        };
        claim(table, (1, 0, 100), &[2]);
        claim(table, (2, 1, 100), &[1]);
        assert_eq!(claim(table, (3, 2, 100), &[3]), (vec![], 1));
        assert_eq!(claim(table, (4, 3, 100), &[1, 3, 2]), (vec![1, 3], 1));
    }
}
