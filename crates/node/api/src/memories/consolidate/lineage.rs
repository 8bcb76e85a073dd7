//! Carries what one side of a merge did to a semantic memory over to its successor (ADR 0039).
//!
//! A successor has a new id, and so have its associations. A merge takes them for additions: it brings
//! back what the other side had removed, and adds up what both sides have copied. The purge has erased
//! their base, so a successor names its predecessors, and the two sides are compared after the merge.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{Op, Remember};
use engram_core::consolidate::{INSTANCE_OF, Member};
use engram_core::derivation::{REPLACES, predecessors_in, predecessors_value, successor_filter};
use engram_core::types::{HashSlot, MemoryHash};
use engram_proto::convert::is_as_consolidated;
use engram_proto::v1;

use super::stored::record_of;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::purge::{Spared, key_of, removal_of, restoration_of};

/// Differences of evidence below this come from rounding.
const ROUNDING: f64 = 1e-6;

/// A settled semantic memory.
struct Relative {
    id: String,
    version: u64,
    created_millis: i64,
    predecessors: Vec<MemoryHash>,
    members: Vec<Member>,
}

impl Relative {
    fn of(memory: v1::Memory) -> Option<Self> {
        let members = record_of(&memory)?.settled;
        (!members.is_empty()).then(|| Self {
            predecessors: predecessors_of(&memory),
            id: memory.id,
            version: memory.version,
            created_millis: memory.created_millis,
            members,
        })
    }

    fn line(&self) -> impl Iterator<Item = MemoryHash> {
        std::iter::once(MemoryHash::of(&self.id)).chain(self.predecessors.iter().copied())
    }

    /// Whether it has had the association since its creation, as far as that can be told.
    fn has_inherited(&self, edge: &v1::Edge) -> bool {
        is_as_consolidated(edge) || edge.updated_millis <= self.created_millis
    }
}

fn predecessors_of(memory: &v1::Memory) -> Vec<MemoryHash> {
    predecessors_in(memory.exact_property(REPLACES).as_ref())
}

pub(super) fn name_predecessors(successor: &mut Remember, predecessor: &v1::Memory) {
    let line = std::iter::once(MemoryHash::of(&predecessor.id)).chain(predecessors_of(predecessor));
    (successor.values).insert(REPLACES.to_owned(), predecessors_value(line));
}

/// Finds a semantic memory by its own hash, or else by that of a predecessor.
fn by_line(relatives: &[Relative]) -> BTreeMap<MemoryHash, &Relative> {
    let mut found = BTreeMap::new();
    for relative in relatives {
        found.extend(relative.predecessors.iter().map(|hash| (*hash, relative)));
    }
    found.extend(relatives.iter().map(|it| (MemoryHash::of(&it.id), it)));
    found
}

impl MemoriesRoom {
    /// The merge has decided by a rule whether the `contested` memories exist.
    pub(crate) async fn settle_successors_merged(
        &self,
        target: &Reading<'_>,
        sides: &MergeSides<'_>,
        contested: &[String],
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        if target.space.config.dimension == 0 {
            return Ok(());
        }
        let mut successors = self.relatives(target, &[]).await?;
        let ids = Vec::from_iter(successors.iter().map(|it| it.id.clone()));
        let mut read = Positions::default();
        let common = self.base.existing(&sides.fork, ids, &mut read).await?;
        successors.retain(|it| !common.contains(&it.id));
        if successors.is_empty() {
            return Ok(());
        }
        let earlier = Vec::from_iter(successors.iter().flat_map(|it| it.predecessors.clone()));
        let ours = self.relatives(&sides.ours, &earlier).await?;
        let theirs = self.relatives(&sides.theirs, &earlier).await?;
        let lines = [by_line(&ours), by_line(&theirs)];
        for successor in &successors {
            let find = |side: usize| {
                successor
                    .line()
                    .find_map(|it| lines[side].get(&it).copied())
            };
            let ops = match (find(0), find(1)) {
                (Some(ours), Some(theirs)) => {
                    let pair = [(&sides.ours, ours), (&sides.theirs, theirs)];
                    Box::pin(self.corrections(target, successor, pair)).await?
                }
                (None, None) => continue,
                _ if contested.contains(&successor.id) => continue,
                (ours, _) => {
                    let lacking = if ours.is_none() {
                        &sides.ours
                    } else {
                        &sides.theirs
                    };
                    let points = [target, &sides.fork, lacking];
                    if !Box::pin(self.has_forgotten_predecessor(points, successor)).await? {
                        continue;
                    }
                    let version = Some(successor.version);
                    vec![Op::Forget(input::forget(&successor.id, version, false)?)]
                }
            };
            self.write_all(target.space, ops, target.deadline, positions)
                .await?;
        }
        Ok(())
    }

    /// All successors, and those of the `others` that exist.
    async fn relatives(
        &self,
        reading: &Reading<'_>,
        others: &[MemoryHash],
    ) -> Result<Vec<Relative>, Failure> {
        let (mut found, mut positions) = (Vec::new(), Positions::default());
        let mut note = |memory: v1::Memory| found.extend(Relative::of(memory));
        self.visit_matches(reading, &successor_filter(), &mut note)
            .await?;
        let ids = self.ids_of(reading, others, &mut positions).await?;
        let mut stored = self.stored_in_parts(reading, ids.clone()).await?;
        found.extend(ids.iter().filter_map(|id| Relative::of(stored.remove(id)?)));
        Ok(found)
    }

    /// Whether a `side` that has nothing of the successor's line once had, and the successor adds nothing.
    async fn has_forgotten_predecessor(
        &self,
        [target, fork, side]: [&Reading<'_>; 3],
        successor: &Relative,
    ) -> Result<bool, Failure> {
        let (now, read) = (
            self.base.space_with_id(side.space.config.space)?,
            &mut Positions::default(),
        );
        let (now, slot) = (
            linearizable(&now, side.deadline),
            HashSlot::of(&successor.id),
        );
        // A purge in the parent has erased the predecessor at the fork too, but left a marker.
        let places = Vec::from_iter(successor.predecessors.iter().map(|hash| (*hash, slot)));
        if self
            .ids_of(fork, &successor.predecessors, read)
            .await?
            .is_empty()
            && self.purged_in_history(&now, &places).await?.is_empty()
        {
            return Ok(false);
        }
        // It has forgotten the successor itself, which an earlier merge has decided.
        let (filter, spared) = (successor_filter(), Spared::default());
        if self
            .former_memories(&now, &filter, &spared)
            .await?
            .contains(&successor.id)
        {
            return Ok(false);
        }
        // A successor that has gained episodes is more than what was forgotten.
        let episodes = Vec::from_iter(successor.members.iter().map(|it| it.id.to_string()));
        let mut gained = self.base.existing(target, episodes, read).await?;
        for earlier in [fork, side] {
            gained = &gained - &self.base.existing(earlier, gained.clone(), read).await?;
        }
        Ok(gained.is_empty())
    }

    /// Removes the associations that one side had removed, and counts those once that both have copied.
    async fn corrections(
        &self,
        target: &Reading<'_>,
        successor: &Relative,
        pair: [(&Reading<'_>, &Relative); 2],
    ) -> Result<Vec<Op>, Failure> {
        let (mut edges, mut dissociated) = (Vec::new(), BTreeSet::new());
        for (side, relative) in pair {
            let own = Box::pin(self.graph.associations_of(side, &relative.id)).await?;
            let shared = relative
                .members
                .iter()
                .filter(|it| successor.members.contains(it));
            let mut missing = BTreeSet::from_iter(shared.map(|it| it.id.to_string()));
            for edge in own.iter().filter(|it| it.relation == INSTANCE_OF) {
                missing.remove(&edge.from);
            }
            dissociated.extend(
                self.base
                    .existing(side, missing, &mut Positions::default())
                    .await?,
            );
            edges.push(own);
        }
        let by_key =
            |side: usize| BTreeMap::from_iter(edges[side].iter().map(|it| (key_of(it), it)));
        let (ours, theirs, mut ops) = (by_key(0), by_key(1), Vec::new());
        for merged in Box::pin(self.graph.associations_of(target, &successor.id)).await? {
            if is_as_consolidated(&merged) && dissociated.contains(&merged.from) {
                ops.push(removal_of(&merged)?);
            } else if let Some(&one) = ours.get(&key_of(&merged))
                && let Some(&two) = theirs.get(&key_of(&merged))
                && (merged.evidence - one.evidence - two.evidence).abs() < ROUNDING
                && (pair[0].1.has_inherited(one) || pair[1].1.has_inherited(two))
            {
                // The one that its user has changed, and then the one with more evidence.
                let rank =
                    |it: &v1::Edge| (!is_as_consolidated(it), it.evidence, it.updated_millis);
                let kept = if rank(two) > rank(one) { two } else { one };
                ops.extend([removal_of(&merged)?, restoration_of(kept.clone())?]);
            }
        }
        Ok(ops)
    }
}

/// The states that a merge has combined.
pub struct MergeSides<'a> {
    /// The target before the merge.
    pub ours: Reading<'a>,
    pub theirs: Reading<'a>,
    pub fork: Reading<'a>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn predecessors_are_found_in_the_form_that_a_merge_or_an_import_stores() {
        let hash = MemoryHash::of("earlier");
        let value = predecessors_value([hash].into_iter());
        let mut memory = v1::Memory::default();
        (memory.properties).insert(REPLACES.to_owned(), (&value).into());
        assert_eq!(predecessors_of(&memory), [hash]);
    }
}
