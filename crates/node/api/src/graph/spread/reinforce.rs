//! Hebbian reinforcement: what carried the activation of an answer is strengthened, if the query
//! asks for it.
//!
//! A contribution of weight 1 for each association on the strongest path to a memory of the answer,
//! through the log, or by one replica alone in a space that allows that; bounded per query. It never
//! fails the query: the answer says how many associations took it.

use std::collections::BTreeMap;

use engram_cluster::control::{LocalFallback, PartitionRecord, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::command::{Associate, Op};
use engram_core::spread::Activated;
use engram_core::types::{MemoryId, PartitionId, Relation, Unit};
use engram_proto::v1;

use crate::base::failure::{Failure, InputError};
use crate::base::input::{self, Requester};
use crate::base::token::Positions;
use crate::base::writes::{home_of, write_of};
use crate::graph::GraphRoom;

/// Confidence for the association that carried most, where the query names none: 0.05.
const CONFIDENCE_DEFAULT: u64 = (1 << 32) / 20;
const EDGES_DEFAULT: u32 = 32;
const EDGES_MAX: usize = 1_024;

/// What a query asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reinforcement {
    pub confidence: Unit,
    pub edges_max: usize,
}

impl Reinforcement {
    /// # Errors
    /// When a number is out of range.
    pub fn of(message: &v1::Reinforcement) -> Result<Self, InputError> {
        let default = Unit::from_bits(CONFIDENCE_DEFAULT).unwrap_or(Unit::ONE);
        let confidence = input::unit_or("the reinforcement", message.confidence, default)?;
        if confidence == Unit::ZERO {
            return Err(InputError::OutOfRange {
                what: "the reinforcement",
                actual: message.confidence.unwrap_or(0.0),
                min: Unit::from_bits(1).unwrap_or(Unit::ONE).to_f64(),
                max: 1.0,
            });
        }
        let edges_max = input::or_default(message.limit, EDGES_DEFAULT) as usize;
        input::at_most("the reinforcement", "associations", edges_max, EDGES_MAX)?;
        Ok(Self {
            confidence,
            edges_max,
        })
    }

    /// The contributions: each association once, those first that carried most.
    /// `reversed` marks the steps of each path that ran against their association; it may be empty.
    fn associations(self, activated: &[Activated], reversed: &[Vec<bool>]) -> Vec<Associate> {
        let mut carried: BTreeMap<(&MemoryId, &MemoryId, &Relation), u64> = BTreeMap::new();
        for (index, memory) in activated.iter().enumerate() {
            for (step, pair) in (1..).zip(memory.path.windows(2)) {
                let [from, to] = pair else { continue };
                let Some(relation) = &to.relation else {
                    continue;
                };
                let edge = match reversed.get(index).is_some_and(|steps| steps[step]) {
                    true => (&to.id, &from.id, relation),
                    false => (&from.id, &to.id, relation),
                };
                let most = carried.entry(edge).or_default();
                *most = to.share.max(*most);
            }
        }
        let mut carried: Vec<_> = carried.into_iter().collect();
        // Stable: those that carried the same stay in the order of their names.
        carried.sort_by_key(|(_, share)| std::cmp::Reverse(*share));
        carried.truncate(self.edges_max);
        let most = carried.first().map_or(1, |(_, share)| (*share).max(1));
        let associate =
            |((from, to, relation), share): ((&MemoryId, &MemoryId, &Relation), u64)| {
                let bits =
                    u128::from(self.confidence.bits()) * u128::from(share) / u128::from(most);
                let confidence = Unit::from_bits((bits as u64).max(1)).unwrap_or(Unit::ONE);
                Associate {
                    from: from.clone(),
                    to: to.clone(),
                    relation: relation.clone(),
                    weight: Unit::ONE,
                    confidence,
                }
            };
        carried.into_iter().map(associate).collect()
    }
}

/// Its index within the request, by its name alone: a repeated query counts once for each association, in
/// whatever order it finds them.
fn index_of(edge: &Associate) -> u32 {
    let mut hash = blake3::Hasher::new();
    for name in [edge.from.as_str(), edge.to.as_str(), edge.relation.as_str()] {
        hash.update(&(name.len() as u64).to_le_bytes());
        hash.update(name.as_bytes());
    }
    let [a, b, c, d, ..] = *hash.finalize().as_bytes();
    u32::from_le_bytes([a, b, c, d])
}

impl GraphRoom {
    /// How many associations took it.
    pub(super) async fn reinforce(
        &self,
        space: &SpaceRecord,
        (reinforcement, requester): (Reinforcement, Requester),
        (activated, reversed): (&[Activated], &[Vec<bool>]),
        deadline: Deadline,
        positions: &mut Positions,
    ) -> u32 {
        let mut by_place: BTreeMap<PartitionId, (PartitionRecord, BTreeMap<u32, Op>)> =
            BTreeMap::new();
        for edge in reinforcement.associations(activated, reversed) {
            let index = index_of(&edge);
            let op = Op::Associate(edge);
            let place = home_of(space, &op);
            let (_, ops) = by_place
                .entry(place.id)
                .or_insert_with(|| (place, BTreeMap::new()));
            ops.insert(index, op);
        }
        let mut reinforced = 0;
        for (place, ops) in by_place.into_values() {
            let count = ops.len() as u32;
            let write = write_of(requester, ops.into_iter().collect());
            let written = match space.local_fallback == LocalFallback::Allowed {
                true => (self
                    .base
                    .router()
                    .write_local(place, &write, deadline)
                    .await)
                    .map(|position| positions.note(place.id, &position))
                    .map_err(Failure::from),
                false => (Box::pin(self.base.write_to(place, write, deadline)).await)
                    .map(|written| positions.join(&written.positions))
                    .map_err(Failure::from),
            };
            match written {
                Ok(()) => {
                    reinforced += count;
                }
                Err(error) => {
                    tracing::debug!(%error, "a spread reinforced less than it was asked to")
                }
            }
        }
        metrics::counter!("engram_spread_reinforced_total").increment(u64::from(reinforced));
        reinforced
    }
}

#[cfg(test)]
mod tests {
    use engram_core::spread::PathStep;

    use super::*;

    fn step(id: &str, relation: &str, share: u64) -> PathStep {
        let id = MemoryId::new(id).unwrap();
        PathStep {
            memory: id.hash(),
            id,
            relation: Relation::new(relation),
            share,
        }
    }

    fn activated(path: Vec<PathStep>) -> Activated {
        let last = path.last().unwrap();
        Activated {
            memory: last.memory,
            id: last.id.clone(),
            total: last.share,
            path,
        }
    }

    fn names(edges: &[Associate]) -> Vec<(String, String, u64)> {
        let name = |edge: &Associate| {
            let (from, to) = (edge.from.to_string(), edge.to.to_string());
            (from, to, edge.confidence.bits())
        };
        edges.iter().map(name).collect()
    }

    #[test]
    fn what_carried_most_gets_most_and_each_association_once() {
        let seed = || step("seed", "", 100);
        let answer = [
            activated(vec![seed()]),
            activated(vec![seed(), step("a", "r", 40)]),
            activated(vec![seed(), step("a", "r", 40), step("b", "r", 10)]),
            activated(vec![seed(), step("c", "r", 20)]),
        ];
        let message = v1::Reinforcement {
            confidence: Some(0.5),
            limit: 2,
            request: None,
        };
        let two = Reinforcement::of(&message).unwrap();
        let expected = [
            ("seed".into(), "a".into(), 1 << 31),
            ("seed".into(), "c".into(), 1 << 30),
        ];
        assert_eq!(names(&two.associations(&answer, &[])), expected);
        let all = Reinforcement {
            edges_max: 9,
            ..two
        };
        assert_eq!(
            names(&all.associations(&answer, &[]))[2],
            ("a".into(), "b".into(), 1 << 29)
        );
        assert!(all.associations(&answer[..1], &[]).is_empty());
    }

    #[test]
    fn each_association_has_a_number_of_its_own() {
        let seed = || step("seed", "", 100);
        let to = |id| activated(vec![seed(), step(id, "r", 40)]);
        let all = Reinforcement::of(&v1::Reinforcement::default()).unwrap();
        let edges = all.associations(&[to("a"), to("b"), to("c")], &[]);
        let numbers: std::collections::BTreeSet<u32> = edges.iter().map(index_of).collect();
        assert_eq!(numbers.len(), 3);
        let fewer = all.associations(&[to("c")], &[]);
        assert!(
            numbers.contains(&index_of(&fewer[0])),
            "whatever else is found"
        );
    }

    #[test]
    fn what_is_not_said_has_a_default_and_what_cannot_be_is_refused() {
        let default = Reinforcement::of(&v1::Reinforcement::default()).unwrap();
        assert_eq!(default.edges_max, 32);
        assert_eq!(default.confidence.bits(), CONFIDENCE_DEFAULT);
        for confidence in [0.0, -0.1, 1.1, f64::NAN] {
            let message = v1::Reinforcement {
                confidence: Some(confidence),
                ..Default::default()
            };
            assert!(Reinforcement::of(&message).is_err(), "{confidence}");
        }
        let many = v1::Reinforcement {
            limit: 1_025,
            ..Default::default()
        };
        assert!(Reinforcement::of(&many).is_err());
    }
}
