//! Reembed: starts, watches or cancels the change of a space's model (ADR 0025). The call only
//! changes the cluster map; [`driver`] does the work.

mod driver;
mod room;

use engram_cluster::control::{ControlCommand, PartitionRecord, ReembedTarget, SpaceRecord};
use engram_cluster::routing::{Deadline, Pauses, ReadError};
use engram_core::command::ReembedPhase;
use engram_core::limits::DIMENSION_MAX;
use engram_core::partition::Unstaged;
use engram_core::types::MemoryHash;
use engram_proto::v1;
use futures::future::{join_all, try_join_all};

use super::TextRoom;
use crate::base::failure::{Failure, HistoryFailure, InputError};
use crate::base::input::in_range;
use crate::base::reads::Reading;
use crate::base::spaces::{RETENTION_DEFAULT_MILLIS, retention_in};
use crate::base::token::Freshness;
use crate::memories::content::text_answers::UnstagedQuery;
use crate::memories::update::set_and_unset;

/// What a switch would do to one partition.
#[derive(Clone, Copy, Default)]
struct Tally {
    embeddable: u64,
    record_bytes: u64,
    without_content: u64,
}

impl Tally {
    fn switch_bytes(&self, target: &ReembedTarget) -> u64 {
        self.record_bytes + self.embeddable * u64::from(target.dimension) * 4
    }

    fn add(&mut self, page: &Unstaged) {
        self.embeddable += page.embeddable;
        self.record_bytes += page.record_bytes;
        self.without_content += page.without_content;
    }
}

/// Whether partitions with these contents may switch.
fn check(tallies: &[Tally], target: &ReembedTarget) -> Result<(), Failure> {
    let count: u64 = tallies.iter().map(|tally| tally.without_content).sum();
    if count > 0 && !target.drops_vectors {
        return Err(Failure::VectorsWithoutContent { count });
    }
    Ok(())
}

impl TextRoom {
    pub(crate) async fn reembed(
        &self,
        request: v1::ReembedRequest,
        deadline: Deadline,
    ) -> Result<v1::ReembedResponse, Failure> {
        self.check_revision(request.revision, deadline).await?;
        self.reach_revision(request.revision, deadline).await?;
        let space = self.base.space(&request.space, deadline).await?;
        let id = space.config.space;
        let command = match (request.cancel, request.embedder.is_empty()) {
            (true, false) => return Err(set_and_unset("embedder").into()),
            (true, true) => ControlCommand::CancelReembed { space: id },
            (false, false) => ControlCommand::StartReembed {
                space: id,
                target: self.reembed_target(&space, &request, deadline).await?,
            },
            (false, true) => return self.reembed_progress(&request.space, deadline).await,
        };
        let reply = self.base.control_reply(command, deadline).await?;
        reply.outcome?;
        self.reach_revision(reply.index, deadline).await?;
        self.reembed_progress(&request.space, deadline).await
    }

    /// Refuses a revision that the cluster has not reached, for which a wait would only run into the deadline.
    async fn check_revision(&self, revision: u64, deadline: Deadline) -> Result<(), InputError> {
        let router = self.base.router();
        let is_ahead = || router.map().index < revision;
        let seams = router.seams();
        let until = Deadline::after(seams, deadline.left(seams) / 2);
        let mut pauses = Pauses::default();
        // A confirmation fails whenever this node is a few commands behind.
        while is_ahead() && !until.has_passed(seams) {
            if !Box::pin(router.confirm_map(until.left(seams))).await {
                pauses.pause(seams, until).await;
            } else if is_ahead() {
                return Err(InputError::Invalid(format!(
                    "this cluster has no revision {revision}; pass the revision of an earlier response, or 0"
                )));
            }
        }
        Ok(())
    }

    /// An older map would show a change that has just started as one that is over.
    async fn reach_revision(&self, revision: u64, deadline: Deadline) -> Result<(), Failure> {
        match self
            .base
            .wait_for_map(deadline, |map| map.index >= revision)
            .await
        {
            true => Ok(()),
            false => Err(Failure::Incomplete {
                what: "the progress of the change of model is unknown",
                cause: "this node's cluster map is behind".into(),
            }),
        }
    }

    async fn reembed_target(
        &self,
        space: &SpaceRecord,
        request: &v1::ReembedRequest,
        deadline: Deadline,
    ) -> Result<ReembedTarget, Failure> {
        let model = self
            .memories
            .model(&request.embedder, None, deadline)
            .await?;
        in_range(
            "the embedder's dimension",
            model.dimension,
            1,
            DIMENSION_MAX,
        )?;
        let mut target = ReembedTarget {
            embedder: request.embedder.clone(),
            model: model.identity,
            dimension: model.dimension,
            drops_vectors: request.drop_vectors_without_content,
            total: 0,
        };
        if space.reembedding().is_none() && space.has_embedder(&target.embedder, &target.model) {
            return Ok(target);
        }
        if space.reembedding().is_none() && !request.drop_history {
            self.check_history_may_go(space, deadline).await?;
        }
        let counts = space.partitions.iter();
        let tallies = try_join_all(counts.map(|place| self.tally(space, *place, deadline))).await?;
        check(&tallies, &target)?;
        target.total = tallies.iter().map(|tally| tally.embeddable).sum();
        Ok(target)
    }

    /// The switch starts the history again. Whoever has asked for more than the default retention must confirm that.
    async fn check_history_may_go(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let space = self.base.confirmed_space(space, deadline).await?;
        if retention_in(&space).is_none_or(|it| it <= RETENTION_DEFAULT_MILLIS) {
            return Ok(());
        }
        let statuses = self.base.history_statuses(&space, deadline).await?;
        match statuses.iter().map(|it| it.changes).sum::<u64>() {
            0 => Ok(()),
            changes => Err(HistoryFailure::WouldBeLost { changes }.into()),
        }
    }

    async fn tally(
        &self,
        space: &SpaceRecord,
        place: PartitionRecord,
        deadline: Deadline,
    ) -> Result<Tally, Failure> {
        let (mut tally, mut query) = (Tally::default(), UnstagedQuery::default());
        loop {
            let (page, _) = self.unstaged(space, place, query.clone(), deadline).await?;
            tally.add(&page);
            if page.next.is_none() {
                return Ok(tally);
            }
            query.after = page.next;
        }
    }

    async fn unstaged(
        &self,
        space: &SpaceRecord,
        place: PartitionRecord,
        query: UnstagedQuery,
        deadline: Deadline,
    ) -> Result<(Unstaged, u64), Failure> {
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        Ok(self.base.read_one(&reading, place, query).await?.answer)
    }

    async fn reembed_progress(
        &self,
        name: &str,
        deadline: Deadline,
    ) -> Result<v1::ReembedResponse, Failure> {
        let map = self.base.router().map();
        let unknown = || Failure::UnknownSpace { name: name.into() };
        let space = map.space(name).ok_or_else(unknown)?;
        let mut response = v1::ReembedResponse {
            state: v1::ReembedState::Idle.into(),
            embedder: space.embedder().unwrap_or_default().to_owned(),
            embedding_model: space.config.embedding_model.clone(),
            dimension: space.config.dimension,
            revision: map.index,
            ..Default::default()
        };
        let Some(job) = space.reembedding() else {
            return Ok(response);
        };
        response.set_state(match job.phase {
            ReembedPhase::Staging => v1::ReembedState::Embedding,
            ReembedPhase::Sealed | ReembedPhase::Switching => v1::ReembedState::Switching,
            ReembedPhase::Cancelling => v1::ReembedState::Cancelling,
        });
        response.target.clone_from(&job.target.embedder);
        response.failure.clone_from(&job.failure);
        response.embedded = match job.phase {
            ReembedPhase::Switching => job.target.total,
            _ => self.staged_vectors(space, deadline).await?,
        };
        response.total = job.target.total.max(response.embedded);
        Ok(response)
    }

    /// A partition that does not answer counts as empty: the number only shows progress.
    async fn staged_vectors(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<u64, Failure> {
        let router = self.base.router();
        let deadline = router.deadline(deadline.left(router.seams()) / 4);
        // No memory follows the greatest hash.
        let query = UnstagedQuery {
            after: Some(MemoryHash([u8::MAX; 16])),
            limit: 0,
        };
        let places = space.partitions.iter();
        let asked = places.map(|place| self.unstaged(space, *place, query.clone(), deadline));
        let staged = |page: Result<(Unstaged, u64), Failure>| match page {
            Err(Failure::Read(ReadError::Unavailable { .. })) => Ok(0),
            page => page.map(|(_, staged)| staged),
        };
        join_all(asked).await.into_iter().map(staged).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_switch_is_refused_for_lost_vectors() {
        let mut target = ReembedTarget {
            embedder: "large".into(),
            model: "m".into(),
            dimension: 1_024,
            drops_vectors: false,
            total: 0,
        };
        let full = Tally {
            embeddable: 1,
            record_bytes: 0,
            without_content: 2,
        };
        let lost = Failure::VectorsWithoutContent { count: 4 };
        assert_eq!(check(&[full, full], &target), Err(lost));
        target.drops_vectors = true;
        assert_eq!(check(&[full, full], &target), Ok(()));
    }
}
