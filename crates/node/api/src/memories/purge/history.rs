//! What a purge does beyond the newest state of its space: it reaches the branches, and the chunks
//! and names that exist only in history.

use std::collections::BTreeSet;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::HistoryQuestion;
use engram_core::command::{Expected, Forget, Op, OpOutcome};
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::partition::HistoryStatus;
use engram_core::types::{MemoryHash, MemoryId, SpaceId};
use engram_proto::v1;

use super::{Spared, parsed};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

type FormerQuestion = fn(String, Option<MemoryHash>) -> HistoryQuestion;

impl MemoriesRoom {
    /// The space's own branches. Its pins tell whether this node's map knows them all.
    pub(crate) async fn branches_of(
        &self,
        reading: &Reading<'_>,
    ) -> Result<Vec<SpaceRecord>, Failure> {
        let (first, question) = (reading.space.partitions[0], HistoryQuestion::Status);
        let (status, _): (HistoryStatus, _) = self
            .base
            .ask_history(reading, first, (&question, None))
            .await?;
        let mut space = self.base.current_space(reading.space)?;
        let is_known = |pin| space.history.as_ref().is_some_and(|it| it.is_named(pin));
        if !status.pins.keys().copied().all(is_known) {
            space = self.base.confirmed_space(&space, reading.deadline).await?;
        }
        let (map, names) = (
            self.base.router().map(),
            space.history.iter().flat_map(|it| it.branches.values()),
        );
        Ok(names.filter_map(|name| map.space(name).cloned()).collect())
    }

    /// Purges a memory from each branch that is not among the `done` yet.
    pub(crate) async fn purge_in_branches(
        &self,
        reading: &Reading<'_>,
        id: &str,
        done: &mut BTreeSet<SpaceId>,
    ) -> Result<(), Failure> {
        for branch in self.branches_of(reading).await? {
            if done.insert(branch.config.space) {
                let request = v1::ForgetRequest {
                    space: branch.config.name,
                    id: id.to_owned(),
                    purge: true,
                    ..v1::ForgetRequest::default()
                };
                let purged = Box::pin(self.forget_one(request, reading.deadline)).await;
                purged.map_err(|cause| in_branch(&cause))?;
            }
        }
        Ok(())
    }

    /// Purges what passes the filter in each branch; false if some is left.
    pub(crate) async fn purge_matches_in_branches(
        &self,
        reading: &Reading<'_>,
        request: &v1::ForgetWhereRequest,
    ) -> Result<bool, Failure> {
        for branch in self.branches_of(reading).await? {
            let space = branch.config.name;
            let request = v1::ForgetWhereRequest {
                space,
                ..request.clone()
            };
            let purged = Box::pin(self.forget_where(request, reading.deadline)).await;
            if !purged.map_err(|cause| in_branch(&cause))?.complete {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// What has to go before these memories do, because only they lead to it: their versions in the
    /// branches, their part in semantic memories, and the names that earlier versions linked to.
    pub(crate) async fn prepare_purge(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        spared: &Spared,
    ) -> Result<(), Failure> {
        if ids.is_empty() {
            return Ok(());
        }
        let forgets: Vec<Forget> = ids
            .iter()
            .map(|id| input::forget(id, None, true))
            .collect::<Result<_, _>>()?;
        let hashes = Vec::from_iter(forgets.iter().map(|forget| forget.id.hash()));
        for branch in self.branches_of(reading).await? {
            let reading = linearizable(&branch, reading.deadline);
            let targets = self.targets_of(&reading, &hashes).await?;
            let positions = &mut Positions::default();
            Box::pin(self.forget_unused_names(&reading, (&targets, &hashes), true, positions))
                .await?;
            Box::pin(self.prepare_purge(&reading, ids, &Spared::default())).await?;
            self.purge_all(&reading, forgets.clone()).await?;
        }
        Box::pin(self.purge_semantics_of(reading, ids, spared)).await?;
        let mut names = self.former_names(reading, &hashes).await?;
        names.retain(|name| !spared.memories.contains(&name.hash()));
        Box::pin(self.purge_former_names(reading, (&names, &hashes), spared)).await
    }

    /// Purges those names that are forgotten, or that a sync has left without links. The `leaving` memories had
    /// linked to them.
    pub(crate) async fn purge_former_names(
        &self,
        reading: &Reading<'_>,
        (names, leaving): (&[MemoryId], &[MemoryHash]),
        spared: &Spared,
    ) -> Result<(), Failure> {
        if names.is_empty() {
            return Ok(());
        }
        let mut ids = Vec::from_iter(names.iter().map(MemoryId::to_string));
        let positions = &mut Positions::default();
        let existing = self.base.existing(reading, ids.clone(), positions).await?;
        let targets = Vec::from_iter(existing.iter().map(|id| MemoryHash::of(id)));
        Box::pin(self.purge_unused_names(reading, (&targets, leaving), spared, positions)).await?;
        ids.retain(|id| !existing.contains(id));
        Box::pin(self.keep_names_in_branches(reading, &ids, leaving)).await?;
        self.purge_absent(reading, &parsed(&ids)?).await
    }

    /// Purges what [`Self::former_memories`] has found. A device sends no purge that expects an absent memory.
    pub(crate) async fn purge_former(
        &self,
        reading: &Reading<'_>,
        former: &[String],
        spared: &Spared,
        expected: Expected,
    ) -> Result<(), Failure> {
        for ids in former.chunks(LIST_LIMIT_MAX) {
            Box::pin(self.prepare_purge(reading, ids, spared)).await?;
            self.purge_all(reading, purges(&parsed(ids)?, expected)?)
                .await?;
        }
        Ok(())
    }

    /// The forgotten memories of which history has a version that passes the filter. No other side answers
    /// for this history, so only those that a page brings are spared.
    pub(crate) async fn former_memories(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        spared: &Spared,
    ) -> Result<Vec<String>, Failure> {
        let question = |filter, after| HistoryQuestion::FormerMemories { filter, after };
        self.ask_for_former(reading, (question, filter), spared)
            .await
    }

    /// As [`Self::former_memories`], with the semantic memories that pass the filter only in history, as
    /// after a revert.
    pub(crate) async fn former_semantics(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        spared: &Spared,
    ) -> Result<Vec<String>, Failure> {
        let question = |filter, after| HistoryQuestion::FormerSemantics { filter, after };
        self.ask_for_former(reading, (question, filter), spared)
            .await
    }

    async fn ask_for_former(
        &self,
        reading: &Reading<'_>,
        (question, filter): (FormerQuestion, &str),
        spared: &Spared,
    ) -> Result<Vec<String>, Failure> {
        let mut found = Vec::new();
        for place in &reading.space.partitions {
            let mut after = None;
            loop {
                let question = question(filter.to_owned(), after);
                let ((mut ids, next), _): ((Vec<MemoryId>, _), _) = self
                    .base
                    .ask_history(reading, *place, (&question, None))
                    .await?;
                ids.retain(|id| !spared.memories.contains(&id.hash()));
                found.extend(ids.iter().map(MemoryId::to_string));
                after = next;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// The names that earlier versions of these memories linked to.
    pub(crate) async fn former_names(
        &self,
        reading: &Reading<'_>,
        memories: &[MemoryHash],
    ) -> Result<Vec<MemoryId>, Failure> {
        if reading.space.text.is_none() {
            return Ok(Vec::new());
        }
        let question = HistoryQuestion::FormerNames(memories.to_vec());
        let names: Vec<Vec<MemoryId>> = self.base.ask_all_history(reading, &question).await?;
        Ok(names.concat())
    }

    /// Erases the history of those of these memories that do not exist.
    pub(crate) async fn purge_absent(
        &self,
        reading: &Reading<'_>,
        ids: &[MemoryId],
    ) -> Result<(), Failure> {
        let ops = purges(ids, Expected::Absent)?
            .into_iter()
            .map(Op::Forget)
            .collect();
        self.write_all(
            reading.space,
            ops,
            reading.deadline,
            &mut Positions::default(),
        )
        .await
        .map(drop)
    }

    /// Detaches the memories, and then applies their purges.
    pub(crate) async fn purge_all(
        &self,
        reading: &Reading<'_>,
        forgets: Vec<Forget>,
    ) -> Result<Vec<OpOutcome>, Failure> {
        if forgets.is_empty() {
            return Ok(Vec::new());
        }
        let targets = forgets.iter().map(|forget| forget.id.hash()).collect();
        self.graph.detach_for_purge(reading, targets).await?;
        let ops = forgets.into_iter().map(Op::Forget).collect();
        let positions = &mut Positions::default();
        self.write_all(reading.space, ops, reading.deadline, positions)
            .await
    }
}

fn purges(ids: &[MemoryId], expected: Expected) -> Result<Vec<Forget>, Failure> {
    let forget = |id: &MemoryId| {
        Ok(Forget {
            expected,
            ..input::forget(id.as_str(), None, true)?
        })
    };
    ids.iter().map(forget).collect()
}

fn in_branch(cause: &Failure) -> Failure {
    Failure::Incomplete {
        what: "the purge did not finish in a branch",
        cause: cause.to_string(),
    }
}
