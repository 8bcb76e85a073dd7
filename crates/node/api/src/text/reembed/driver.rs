//! Carries out the changes of model that the cluster map holds.
//!
//! It runs on the leader of the control group and keeps no state, so any later leader goes on. Two
//! drivers at once do no harm: the map and the partitions refuse commands of an earlier round.

use std::time::Duration;

use engram_cluster::control::{ControlCommand, PartitionRecord, Reembedding, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::command::{PartitionCommand, Reembed, ReembedPhase, StagedVector};
use engram_core::planted;
use engram_core::types::{MemoryHash, SpaceId};
use futures::future::join_all;

use super::{Tally, check};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Freshness;
use crate::embedding::EmbedErrorKind;
use crate::jobs::{Job, Running};
use crate::memories::content::long_turns::{Content, TURN_PART_BYTES_MAX, parts_in};
use crate::memories::content::text_answers::UnstagedQuery;
use crate::memories::content::vectors::Embedder;
use crate::text::TextRoom;

/// How often the map is searched for changes of model without a driver.
const LOOK_PERIOD: Duration = Duration::from_millis(500);
/// The pause after a round that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The same after a failure that needs an operator. Any change of the map ends either pause.
const STALL_PAUSE: Duration = Duration::from_secs(10);
/// How long one read or command may take, and one batch of the embedder while writers wait.
const STEP_WAIT: Duration = Duration::from_secs(10);
/// How long one batch of the embedder may take otherwise.
const EMBED_WAIT: Duration = Duration::from_secs(120);
/// Contents that are embedded and staged together.
const REEMBED_BATCH_MAX: planted::Limit = planted::limit(128, 2);
/// About the parts of long contents in one batch.
const REEMBED_BATCH_PARTS: usize = 512;
/// A longer pause for a provider's rate limit is shown as a failure.
const RATE_PAUSE_MAX: Duration = Duration::from_secs(120);
/// Characters of a failure that the cluster map keeps.
const FAILURE_CHARS_MAX: usize = 1_024;

/// One round of one space's change of model.
#[derive(Clone, Copy)]
struct Round<'a> {
    services: &'a TextRoom,
    space: &'a SpaceRecord,
    job: &'a Reembedding,
}

impl TextRoom {
    pub fn start_reembeds(&self) {
        let (job, state) = (
            self.base.job("reembeds"),
            (self.clone(), Running::default()),
        );
        job.every(LOOK_PERIOD, state, |(it, driven), job| {
            Box::pin(async move { it.start_drivers(driven, job) })
        });
    }

    fn start_drivers(&self, driven: &Running<SpaceId>, job: &Job) {
        let map = self.base.router().map();
        let changing = map.spaces.values().filter(|it| it.reembedding().is_some());
        for id in changing.map(|space| space.config.space) {
            if self.driven_space(id).is_some() {
                job.run_for(id, driven, Box::pin(self.clone().drive(id, job.clone())));
            }
        }
    }

    /// The space, if it is changing its model and this node is to drive that.
    fn driven_space(&self, id: SpaceId) -> Option<SpaceRecord> {
        let (map, local) = (self.base.router().map(), self.base.router().local());
        let space = map
            .spaces
            .get(&id)
            .filter(|it| it.reembedding().is_some())?;
        (self.base.inner.controls.leader() == Some(local)).then(|| space.clone())
    }

    async fn drive(self, id: SpaceId, driver: Job) {
        while let Some(space) = self.driven_space(id)
            && let Some(job) = space.reembedding()
        {
            let round = Round {
                services: &self,
                space: &space,
                job,
            };
            if let Err(failure) = round.run().await {
                driver.record_failure();
                round.recover(&failure).await;
            }
        }
    }
}

impl Round<'_> {
    async fn run(self) -> Result<(), Failure> {
        // All at once and to the end, so that one partition's failure leaves no other one sealed.
        let places = self.space.partitions.iter();
        let told = join_all(places.map(|place| self.propose(*place, self.command()))).await;
        told.into_iter().collect::<Result<(), _>>()?;
        let next = match self.job.phase {
            ReembedPhase::Staging => Some(self.catch_up().await?),
            ReembedPhase::Sealed => self.pass().await.map(|_| Some(ReembedPhase::Switching))?,
            ReembedPhase::Switching | ReembedPhase::Cancelling => None,
        };
        self.advance(next, String::new()).await
    }

    /// Stages until a pass finds little, or no less than the one before: then writers have to wait
    /// for the rest. Returns the next phase.
    async fn catch_up(self) -> Result<ReembedPhase, Failure> {
        let mut before = usize::MAX;
        loop {
            let staged = self.pass().await?;
            if self.has_failed() {
                // It works again; the next round has no failure.
                return Ok(ReembedPhase::Staging);
            }
            if staged <= REEMBED_BATCH_MAX.get() || staged >= before {
                return Ok(ReembedPhase::Sealed);
            }
            before = staged;
        }
    }

    fn has_failed(self) -> bool {
        !self.job.failure.is_empty()
    }

    /// Stages a vector for each content that lacks one, and returns their number. After a failure
    /// it stops at the first batch that succeeds.
    async fn pass(self) -> Result<usize, Failure> {
        let (mut tallies, mut staged) = (Vec::new(), 0);
        for place in &self.space.partitions {
            let mut tally = Tally::default();
            let mut query = UnstagedQuery {
                limit: REEMBED_BATCH_MAX.get() as u32,
                ..Default::default()
            };
            loop {
                let deadline = self.deadline(STEP_WAIT)?;
                let page = (self.services).unstaged(self.space, *place, query.clone(), deadline);
                let (page, _) = page.await?;
                tally.add(&page);
                // A long turn is embedded in parts, and all of a batch must fit into its deadline.
                let parts = page.contents.iter().map(|(_, text)| parts_in(text.len()));
                let batches = parts.sum::<usize>().div_ceil(REEMBED_BATCH_PARTS).max(1);
                for contents in page
                    .contents
                    .chunks(page.contents.len().div_ceil(batches).max(1))
                {
                    self.stage(*place, contents).await?;
                    staged += contents.len();
                    if self.has_failed() {
                        return Ok(staged);
                    }
                }
                if page.next.is_none() {
                    break;
                }
                query.after = page.next;
            }
            tallies.push(tally);
        }
        check(&tallies, &self.job.target)?;
        Box::pin((self.services).require_room(self.space, &tallies, &self.job.target)).await?;
        Ok(staged)
    }

    fn embedder(&self) -> Embedder<'_> {
        Embedder {
            space: self.space,
            name: &self.job.target.embedder,
            identity: &self.job.target.model,
        }
    }

    /// If the provider fails, the vectors that it has sent are staged all the same.
    async fn stage(
        self,
        place: PartitionRecord,
        contents: &[(MemoryHash, String)],
    ) -> Result<(), Failure> {
        let Err(failure) = Box::pin(self.stage_all(place, contents)).await else {
            return Ok(());
        };
        let texts = Vec::from_iter(contents.iter().map(|(_, text)| text.as_str()));
        let deadline = self.deadline(STEP_WAIT)?;
        if let Some(found) = self
            .services
            .memories
            .at_hand(self.embedder(), &texts, deadline)
            .await
        {
            let paid = contents.iter().zip(found).filter(|(_, is_found)| *is_found);
            let paid = Vec::from_iter(paid.map(|(content, _)| content.clone()));
            Box::pin(self.stage_all(place, &paid)).await?;
        }
        Err(failure)
    }

    async fn stage_all(
        self,
        place: PartitionRecord,
        contents: &[(MemoryHash, String)],
    ) -> Result<(), Failure> {
        let (target, embedder) = (&self.job.target, self.embedder());
        let deadline = self.deadline(match self.job.phase {
            ReembedPhase::Sealed => STEP_WAIT,
            _ => EMBED_WAIT,
        })?;
        let texts = || contents.iter().map(|(hash, text)| (text.as_str(), *hash));
        let long = texts().filter(|(text, _)| text.len() > TURN_PART_BYTES_MAX);
        let long = Vec::from_iter(long.map(|(_, hash)| hash));
        let reading = Reading::new(self.space, &Freshness::Linearizable, deadline);
        let turns = Box::pin(self.services.messages_among(&reading, &long)).await?;
        let texts = Vec::from_iter(texts().map(|(text, hash)| Content {
            text,
            is_turn: turns.contains(&hash),
        }));
        let vectors = Box::pin(
            self.services
                .memories
                .content_vectors(embedder, &texts, deadline),
        )
        .await?;
        let truncated = vectors.iter().filter(|found| found.truncated).count();
        let (config, mut command) = (target.config(&self.space.config), self.command());
        for ((hash, _), found) in contents.iter().zip(vectors) {
            let embedding = input::embedding(&config, found.vector, &target.model)?;
            let vector = StagedVector::new(found.key, embedding);
            command.vectors.insert(*hash, vector);
        }
        // Also if the round has ended meanwhile: the next one would pay for these vectors again.
        let router = self.services.base.router();
        let (command, deadline) = (
            PartitionCommand::Reembed(command),
            router.deadline(STEP_WAIT),
        );
        router.command(place, command, deadline).await?;
        metrics::counter!("engram_reembed_vectors_total").increment(contents.len() as u64);
        metrics::counter!("engram_reembed_truncated_total").increment(truncated as u64);
        Ok(())
    }

    /// Unseals the partitions, and shows a failure that needs an operator to the waiting user.
    async fn recover(self, failure: &Failure) {
        let (space, phase) = (&self.space.config.name, self.job.phase);
        let needs_operator = match failure {
            Failure::EmbedderPaused { wait, .. } => *wait > RATE_PAUSE_MAX,
            Failure::Embedder(error) => error.kind != EmbedErrorKind::Busy,
            Failure::Input(_)
            | Failure::VectorsWithoutContent { .. }
            | Failure::SwitchNeedsRoom { .. } => true,
            _ => false,
        };
        let shown: String = match needs_operator {
            true => failure
                .to_string()
                .chars()
                .take(FAILURE_CHARS_MAX)
                .collect(),
            false => self.job.failure.clone(),
        };
        match needs_operator {
            true => tracing::warn!(space, %failure, "the change of model cannot go on"),
            false => tracing::debug!(space, %failure, "a round of the change of model failed"),
        }
        let is_sealed = phase == ReembedPhase::Sealed;
        if is_sealed || shown != self.job.failure {
            match self.advance(Some(ReembedPhase::Staging), shown).await {
                // The next round tells the partitions, and writers are waiting for that.
                Ok(()) if is_sealed => return,
                Ok(()) => {}
                Err(error) => tracing::debug!(space, %error, "cannot record the failure"),
            }
        }
        let router = self.services.base.router();
        let index = router.map().index;
        let pause = router.deadline(match failure {
            _ if needs_operator => STALL_PAUSE,
            Failure::EmbedderPaused { wait, .. } => *wait,
            _ => RETRY_PAUSE,
        });
        if self.is_current() || needs_operator {
            self.services
                .base
                .wait_for_map(pause, |map| map.index > index)
                .await;
        }
    }

    fn is_current(self) -> bool {
        let now = self.services.driven_space(self.space.config.space);
        now.is_some_and(|now| now.reembedding() == Some(self.job))
    }

    /// The deadline of the next step, unless the round is over or another node drives it.
    fn deadline(self, wait: Duration) -> Result<Deadline, Failure> {
        match self.is_current() {
            true => Ok(self.services.base.router().deadline(wait)),
            false => Err(Failure::Incomplete {
                what: "the round was abandoned",
                cause: "the change of model has moved on".into(),
            }),
        }
    }

    fn command(self) -> Reembed {
        let Reembedding {
            target,
            round,
            phase,
            ..
        } = self.job;
        Reembed::new(*round, *phase, target.model.clone(), target.dimension)
    }

    async fn propose(self, place: PartitionRecord, command: Reembed) -> Result<(), Failure> {
        let (command, deadline) = (
            PartitionCommand::Reembed(command),
            self.deadline(STEP_WAIT)?,
        );
        self.services
            .base
            .router()
            .command(place, command, deadline)
            .await?;
        Ok(())
    }

    async fn advance(self, next: Option<ReembedPhase>, failure: String) -> Result<(), Failure> {
        let command = ControlCommand::AdvanceReembed {
            space: self.space.config.space,
            round: self.job.round,
            next,
            failure,
        };
        let deadline = self.deadline(STEP_WAIT)?;
        self.services
            .base
            .change_map(command, deadline)
            .await
            .map(drop)
    }
}
