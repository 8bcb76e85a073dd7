//! The forgetting policy: removes the episodes that are consolidated, old and weakly associated.
//!
//! One strong association keeps an episode, and both of its ends. A removal therefore takes only
//! weak associations with it, and the result does not depend on the order.

use std::collections::BTreeSet;

use engram_core::command::{Op, OpOutcome};
use engram_core::consolidate::{INSTANCE_OF, Member};
use engram_core::derivation::{is_name_id, is_semantic_id};
use engram_core::types::{MemoryHash, MemoryId, Unit};
use engram_core::walk::{Ask, Expanded, Heading, WalkEdge};
use engram_proto::v1;

use super::{Run, Step};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::token::Positions;
use crate::graph::walk;
use crate::memories::pipeline::Repair;

const EPISODES_PER_STEP: usize = 256;
/// Associations that one check of the forgetting policy reads. An episode that has more is kept.
const CHECKED_EDGES_MAX: usize = 16_384;

impl Run {
    /// `old` are the episodes that are old enough, with their versions.
    pub(super) async fn forget_weak(&mut self, old: &[(Member, u64)]) -> Result<(), Failure> {
        let Some(policy) = self.rules.forgetting else {
            return Ok(());
        };
        for part in old.chunks(EPISODES_PER_STEP) {
            let step = self.step()?;
            let mut episodes = self.consolidated(&step, part).await?;
            let members = Vec::from_iter(episodes.iter().map(|(member, _)| member));
            let kept = self.strongly_associated(&step, &members, policy.weaker_than);
            let kept = kept.await?;
            episodes.retain(|(member, _)| !kept.contains(&member.id.hash()));
            let forgotten = match self.dry_run {
                true => episodes.iter().map(|(it, _)| it.id.to_string()).collect(),
                false => Box::pin(self.remove(&step, &episodes)).await?,
            };
            self.report.forgotten += forgotten.len() as u64;
            let event = v1::ConsolidateEvent {
                forgotten,
                ..Default::default()
            };
            self.emit(event).await?;
        }
        Ok(())
    }

    /// Those whose semantic memory exists now, which may be long after it was listed.
    async fn consolidated(
        &self,
        step: &Step,
        episodes: &[(Member, u64)],
    ) -> Result<Vec<(Member, u64)>, Failure> {
        let home = |it: &Member| {
            let home = self.homes.get(&(it.id.hash(), it.digest))?;
            (!self.ended.contains(home)).then(|| home.to_string())
        };
        let homes = Vec::from_iter(episodes.iter().filter_map(|(member, _)| home(member)));
        let (reading, mut positions) = (step.reading(), Positions::default());
        let existing = match self.dry_run {
            true => homes.into_iter().collect(),
            false => {
                self.services
                    .base
                    .existing(&reading, homes, &mut positions)
                    .await?
            }
        };
        let mut episodes = episodes.to_vec();
        episodes.retain(|(member, _)| home(member).is_some_and(|it| existing.contains(&it)));
        Ok(episodes)
    }

    async fn strongly_associated(
        &self,
        step: &Step,
        episodes: &[&Member],
        weight: Unit,
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        let (mut kept, mut strong, mut parts) = (BTreeSet::new(), Vec::new(), vec![episodes]);
        while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
            match (self.edges_at(step, part).await?, part) {
                (Some(edges), _) => {
                    strong.extend(edges.into_iter().filter(|it| it.weight >= weight))
                }
                (None, [hub]) => drop(kept.insert(hub.id.hash())),
                (None, _) => parts.extend(part.chunks(part.len().div_ceil(2))),
            }
        }
        let is_out = |edge: &WalkEdge| edge.heading != Heading::In;
        let is_instance = |edge: &WalkEdge| edge.relation.as_str() == INSTANCE_OF;
        let targets = strong.iter().filter(|it| is_out(it)).map(|it| it.other);
        let (mut names, mut semantics) = (BTreeSet::new(), BTreeSet::new());
        let targets = Vec::from_iter(BTreeSet::from_iter(targets));
        let mut existing = BTreeSet::new();
        for id in self.ids_among(step, &targets).await? {
            if is_name_id(id.as_str()) && step.space.text.is_some() {
                names.insert(id.hash());
            } else if is_semantic_id(id.as_str()) {
                semantics.insert(id.hash());
            }
            existing.insert(id.hash());
        }
        // A semantic memory that an earlier release has forgotten leaves the associations of its episodes behind.
        let is_derived = |edge: &WalkEdge| {
            let to = &edge.other;
            names.contains(to)
                || is_instance(edge) && (semantics.contains(to) || !existing.contains(to))
        };
        let keeping = strong.iter().filter(|it| !(is_out(it) && is_derived(it)));
        kept.extend(keeping.map(|edge| edge.at));
        Ok(kept)
    }

    /// The ids of those memories that exist.
    async fn ids_among(
        &self,
        step: &Step,
        memories: &[MemoryHash],
    ) -> Result<Vec<MemoryId>, Failure> {
        let mut ids = Vec::new();
        for part in memories.chunks(EPISODES_PER_STEP) {
            let answers = self.ask_everywhere(step, part, false).await?;
            ids.extend(answers.into_iter().flat_map(|it| it.ids).flatten());
        }
        Ok(ids)
    }

    /// The associations of both directions; `None` if they are too many.
    async fn edges_at(
        &self,
        step: &Step,
        episodes: &[&Member],
    ) -> Result<Option<Vec<WalkEdge>>, Failure> {
        let hashes = BTreeSet::from_iter(episodes.iter().map(|it| it.id.hash()));
        let hashes = Vec::from_iter(hashes);
        let answers = self.ask_everywhere(step, &hashes, true).await?;
        let is_whole = answers.iter().all(|answer| !answer.is_cut);
        Ok(is_whole.then(|| answers.into_iter().flat_map(|it| it.edges).collect()))
    }

    /// A partition answers about the memories that it has, so none has to be told which are its own.
    async fn ask_everywhere(
        &self,
        step: &Step,
        memories: &[MemoryHash],
        with_edges: bool,
    ) -> Result<Vec<Expanded>, Failure> {
        let asks = Vec::from_iter(step.space.partitions.iter().map(|place| Ask {
            partition: place.id,
            own: memories.to_vec(),
            out_edges: with_edges,
            into: if with_edges {
                memories.to_vec()
            } else {
                Vec::new()
            },
            edges_max: CHECKED_EDGES_MAX,
        }));
        let rules = walk::Rules {
            relations: Vec::new(),
            filter: String::new(),
            now_millis: self.services.base.seams().clock.wall_millis(),
            decay: None,
        };
        let (reading, mut positions) = (step.reading(), Positions::default());
        (self
            .services
            .graph
            .read_round(&reading, &rules, &asks, &mut positions))
        .await
    }

    /// Returns the ids of those that were removed. One that has changed since it was listed stays.
    async fn remove(
        &mut self,
        step: &Step,
        episodes: &[(Member, u64)],
    ) -> Result<Vec<String>, Failure> {
        let (services, reading) = (&self.services, step.reading());
        let hashes = Vec::from_iter(episodes.iter().map(|(it, _)| it.id.hash()));
        let targets = services.targets_of(&reading, &hashes).await?;
        let forget = |(member, version): &(Member, u64)| {
            input::forget(member.id.as_str(), Some(*version), false).map(Op::Forget)
        };
        let ops: Vec<Op> = episodes.iter().map(forget).collect::<Result<_, _>>()?;
        let ops = Vec::from_iter((0..).zip(ops));
        self.may_have_written = true;
        let (positions, repair) = (&mut self.positions, Repair::of_names(targets));
        let intent = services.intend(&step.space, &repair).await;
        // The semantic memories go on standing for these episodes.
        let request = (services.base.requester(None)?, step.deadline);
        let outcomes = services.write_shares(&step.space, ops, request, positions);
        let mut outcomes = outcomes.await?;
        services
            .fulfil(&reading, (repair, intent), positions)
            .await?;
        outcomes.retain(|_, it| *it == OpOutcome::Forgotten { existed: true });
        let removed = Vec::from_iter(outcomes.keys().map(|at| &episodes[*at as usize].0.id));
        let hashes = Vec::from_iter(removed.iter().map(|id| id.hash()));
        services
            .graph
            .detach_if_needed(&reading, &hashes, positions)
            .await?;
        let removed = Vec::from_iter(removed.iter().map(ToString::to_string));
        metrics::counter!("engram_episodes_forgotten_total").increment(removed.len() as u64);
        Ok(removed)
    }
}
