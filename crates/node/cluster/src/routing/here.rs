//! Serving a request on this node: what a forwarded request, or a local one, comes down to.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_core::command::{Applied, EdgeChange, Op, OpOutcome, PartitionCommand, Write};
use engram_core::limits::COMMAND_BYTES_MAX;
use engram_core::partition::{LocalChange, LocalError, Partition};
use engram_core::planted;
use engram_core::split::{SplitOutcome, SplitStage};
use engram_core::spread::Claim;
use engram_core::storage::{Fullness, StorageError};
use engram_core::types::{
    ActorId, EdgeContext, EdgeKey, GroupId, Hlc, NodeId, PartitionId, Sequence, Unit,
};
use engram_proto::convert::{decode_applied, encode_group_command};
use engram_proto::peer::{
    AsOf, BackUpOpenQuery, BackUpPageQuery, FollowedGroup, HistoryQuery, MarkQuery, RaftVote,
    StatusAnswer, StatusQuery,
};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::accepted::Accepted;
use super::answer;
use super::backups::Backups;
use super::cuts::{CutRequest, Cuts, Keep};
use super::ports::{Groups, Locals};
use super::reader::Reader;
use super::reads::ReadAt;
use super::refusal::{Reason, Refusal};
use super::snapshots::{SnapshotRequest, Snapshots};
use super::splits::SPLITTING;
use super::stamps::{Reading, Stamps};
use super::tasks::NodeTask;
use super::transactions::{self, LeaseRequest, LocksQuery, lock_holder, turned_away};
use super::turns::Turns;
use super::volatile::Volatile;
use super::wire::{Answer, Ask as _, Query, ReadQuery, Served};
use super::{closed, digests};
use crate::config::BackupCuts;
use crate::consensus::{forgets_plainly, refused_from};
use crate::control::ClusterMap;
use crate::liveness::TOO_LATE;
use crate::replica::Purpose;
use crate::seams::Seams;
use crate::telemetry::{self, Step};

/// Work that one read may do on its async task, in all partitions together: about 0.15 ms. A switch to
/// a blocking thread and back would take a large part of that.
const INLINE_STEPS_MAX: usize = 150_000;

type RemovalsOnTheWay = BTreeMap<PartitionId, BTreeMap<Sequence, u32>>;

/// The replicas of this node, as requests reach them. Cheap to clone.
#[derive(Clone)]
pub struct Here {
    inner: Arc<Inner>,
    readers: &'static [Reader],
}

struct Inner {
    seams: Seams,
    node: NodeId,
    map: watch::Receiver<Arc<ClusterMap>>,
    groups: Arc<dyn Groups>,
    locals: Arc<dyn Locals>,
    /// Of changes that enter here; `None` until the first one. Held while a bound is written.
    stamps: tokio::sync::Mutex<Option<Stamps>>,
    /// How many writes with removals are on their way to the log, by what they have seen of it.
    removals: Mutex<RemovalsOnTheWay>,
    turns: Turns,
    transactions: transactions::State,
    accepted: Arc<Accepted>,
    backups: Backups,
    cuts: Cuts,
    snapshots: Snapshots,
    volatile: Arc<Volatile>,
}

impl Here {
    #[must_use]
    pub fn new(
        seams: Seams,
        node: NodeId,
        map: watch::Receiver<Arc<ClusterMap>>,
        groups: Arc<dyn Groups>,
        locals: Arc<dyn Locals>,
        cuts: BackupCuts,
    ) -> Self {
        let (stamps, removals) = Default::default();
        let volatile = Arc::new(Volatile::new(seams.clone()));
        let backups = Backups::new(seams.clone(), cuts, map.clone());
        Self {
            inner: Arc::new(Inner {
                cuts: Cuts::new(seams.clone(), map.clone(), backups.clone()),
                snapshots: Snapshots::new(seams.clone()),
                seams,
                backups,
                node,
                map,
                groups,
                locals,
                stamps,
                removals,
                turns: Turns::default(),
                transactions: transactions::State::default(),
                accepted: Arc::default(),
                volatile,
            }),
            readers: &[],
        }
    }

    /// Also answers these reads, which the server defines.
    #[must_use]
    pub fn with_readers(self, readers: &'static [Reader]) -> Self {
        Self { readers, ..self }
    }

    pub(super) fn reader_of(&self, query: &Query) -> Option<&'static Reader> {
        self.readers
            .iter()
            .find(|reader| reader.name == query.name())
    }

    #[must_use]
    pub fn node(&self) -> NodeId {
        self.inner.node
    }

    #[must_use]
    pub fn volatile(&self) -> &Arc<Volatile> {
        &self.inner.volatile
    }

    #[must_use]
    pub fn snapshots(&self) -> &Snapshots {
        &self.inner.snapshots
    }

    pub(super) fn seams(&self) -> &Seams {
        &self.inner.seams
    }

    pub(super) fn transactions(&self) -> &transactions::State {
        &self.inner.transactions
    }

    pub(super) fn locals(&self) -> &dyn Locals {
        &*self.inner.locals
    }

    /// Blocks while it opens a partition that is closed.
    #[must_use]
    pub fn partition(&self, partition: PartitionId) -> Option<Arc<Partition>> {
        self.inner.locals.partition(partition)
    }

    /// Blocks while it opens those that are closed; see [`Self::open_partitions`].
    #[must_use]
    pub fn partitions(&self) -> Vec<(GroupId, Arc<Partition>)> {
        self.inner.locals.partitions()
    }

    /// Whether a replica here has seen what somebody who has seen `position` must see.
    #[must_use]
    pub fn covers(&self, replica: &Partition, position: &EdgeContext) -> bool {
        covers(&replica.context(), position)
    }

    /// Somebody has asked for a replica's edges: where they are not arrays yet, that is seen to at once.
    pub fn want_arrays(&self, replica: &Partition) {
        if replica.graph_arrays().is_none() {
            self.inner.locals.wake_jobs();
        }
    }

    /// Makes the next reads of a replica hide what has expired by this node's clock.
    pub fn hide_expired(&self, replica: &Partition) {
        replica.set_time(self.inner.seams.clock.wall_millis());
    }

    /// Changes that were accepted here alone.
    #[must_use]
    pub fn accepted(&self) -> &Arc<Accepted> {
        &self.inner.accepted
    }

    #[must_use]
    pub fn leads(&self, group: GroupId) -> bool {
        self.inner.groups.leadership(group).leader == Some(self.inner.node)
    }

    fn group_of(&self, partition: PartitionId) -> Result<GroupId, Refusal> {
        self.inner
            .map
            .borrow()
            .group_of(partition)
            .ok_or(Refusal::NoReplica)
    }

    /// The partition's replica and group here.
    pub(super) async fn replica(
        &self,
        partition: PartitionId,
        purpose: Purpose,
    ) -> Result<(GroupId, Arc<Partition>), Refusal> {
        let group = self.group_of(partition)?;
        let replica = self.fetch(partition, purpose).await;
        let replica = replica.ok_or_else(|| match self.inner.groups.why_stopped(group) {
            Some(reason) => Refusal::Stopped(reason),
            None => Refusal::NoReplica,
        })?;
        Ok((group, replica))
    }

    /// This node's vote, where it has a say: see [`Groups::followed`].
    pub fn followed(&self, group: GroupId) -> FollowedGroup {
        FollowedGroup {
            group: group.0,
            vote: self.inner.groups.followed(group).ok(),
        }
    }

    /// See [`Groups::read_position`].
    ///
    /// # Errors
    /// See [`Refusal`].
    pub(crate) async fn read_position(
        &self,
        group: GroupId,
        follower: NodeId,
        vote: RaftVote,
        wait: Duration,
    ) -> Result<u64, Refusal> {
        self.check_leads(group)?;
        let groups = &self.inner.groups;
        Ok(groups.read_position(group, follower, vote, wait).await?)
    }

    pub(super) fn check_leads(&self, group: GroupId) -> Result<(), Refusal> {
        match self.inner.groups.leadership(group).leader {
            Some(leader) if leader == self.inner.node => Ok(()),
            hint => Err(Refusal::NotLeader { hint }),
        }
    }

    /// The stamp of a change that enters here now. The bound that it needs is on disk.
    ///
    /// # Errors
    /// When that cannot be written.
    pub async fn next_stamp(&self) -> Result<Hlc, Refusal> {
        let mut stamps = self.inner.stamps.lock().await;
        let stamps = match &mut *stamps {
            Some(stamps) => stamps,
            none => {
                let kept = self.on_disk(|locals| locals.kept_stamp()).await?;
                none.insert(Stamps::new(kept))
            }
        };
        let clock = &self.inner.seams.clock;
        if let Some(lead) = stamps.wait(clock.wall_millis()) {
            clock.sleep(lead).await;
        }
        let given = stamps.next(Reading {
            wall_millis: clock.wall_millis(),
            monotonic: clock.monotonic(),
        });
        if let Some(drift) = given.drift {
            metrics::counter!("engram_clock_alarms_total", "clock" => drift.label()).increment(1);
            tracing::debug!(?drift, "the wall clock jumped: stamps do not follow it");
        }
        if let Some(bound) = given.keep {
            self.on_disk(move |locals| locals.keep_stamp(bound)).await?;
            stamps.has_kept(bound);
        }
        Ok(given.stamp)
    }

    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Locals) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T, Refusal> {
        let locals = Arc::clone(&self.inner.locals);
        let done = self
            .inner
            .seams
            .blocking(move || work(locals.as_ref()))
            .await;
        done.map_err(|error| Refusal::Storage(error.to_string()))
    }

    /// Proposes a command here. A write gets its stamp, and its removals the context that this
    /// leader has after it proved that it leads. A command that meets a lock waits, and is proposed again.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub async fn propose(
        &self,
        partition: PartitionId,
        mut command: PartitionCommand,
        wait: Duration,
    ) -> Result<Applied, Refusal> {
        self.propose_in_place(partition, &mut command, wait).await
    }

    /// One attempt of [`Self::propose`], which may answer that the command has met a lock.
    pub(super) async fn propose_once(
        &self,
        partition: PartitionId,
        command: &mut PartitionCommand,
        wait: Duration,
    ) -> Result<Applied, Refusal> {
        let _step = telemetry::step(Step::Write(partition));
        let (group, replica) = self.replica(partition, Purpose::Use).await?;
        self.check_leads(group)?;
        self.inner.volatile.count_call(group);
        if command.prepare().is_some() && !replica.takes_changes() {
            return Ok(turned_away(&replica));
        }
        self.check_split(&replica, command)?;
        self.check_room(group, &replica, command)?;
        let clock = &self.inner.seams.clock;
        let until = clock.monotonic() + wait;
        let mut removals = None;
        self.pass_gate(&replica, command, wait).await?;
        let left = until.saturating_sub(clock.monotonic());
        let Some(_in_flight) = self.pass_holds(partition, command, left / 2).await? else {
            return Ok(turned_away(&replica));
        };
        let left = until.saturating_sub(clock.monotonic());
        let turn = (self.inner.turns).take(&self.inner.seams, partition, command, left);
        let _turn = turn.await?;
        if let Some(write) = command.write_mut() {
            write.stamp = self.next_stamp().await?;
            if write.ops.iter().any(|(_, op)| op.needs_context()) {
                if !planted!("removal-without-barrier") {
                    self.inner.groups.read_barrier(group, wait).await?;
                }
                // Its caller may have gone on: what it sees from now on is not for it.
                if clock.monotonic() > until {
                    return Err(Refusal::Stopped(
                        "the deadline passed before the write started".into(),
                    ));
                }
                removals = Some(self.removal_starts(&replica, write));
            }
        } else if let PartitionCommand::History { stamp, .. }
        | PartitionCommand::Internal { stamp, .. }
        | PartitionCommand::Sync { stamp, .. } = &mut *command
        {
            *stamp = self.next_stamp().await?;
        }
        let release = match planted!("entries-by-own-release") {
            true => self.inner.seams.release(),
            // It may be behind: then older rules hold for a while longer.
            false => self.inner.map.borrow().entry_release(),
        };
        for deltas in replica.adoptions_before_command(command) {
            let adopt = PartitionCommand::Adopt { deltas };
            let entry = encode_group_command(release, partition, &adopt);
            let left = until.saturating_sub(clock.monotonic());
            let mut adopted = applied_of(&self.inner.groups.propose(group, entry, left).await?)?;
            if lock_holder(&adopted).is_some() {
                if command.prepare().is_some() {
                    adopted.outcomes = vec![(0, OpOutcome::CONFLICT)];
                }
                return Ok(adopted);
            }
        }
        let entry = encode_group_command(release, partition, command);
        let _tables = match self.inner.locals.staging() {
            None => None,
            Some(staging) => Some(staging.admits(&entry, self.inner.node).await.ok_or_else(
                || {
                    Refusal::Overloaded(
                        "the tables of the bulk load are still being transferred".into(),
                    )
                },
            )?),
        };
        if entry.len() > COMMAND_BYTES_MAX {
            let bytes = entry.len();
            return Err(Refusal::invalid(format!(
                "the request needs {bytes} bytes in the log; at most {COMMAND_BYTES_MAX} are allowed"
            )));
        }
        let reply = self.inner.groups.propose(group, entry, wait).await?;
        drop(removals);
        applied_of(&reply)
    }

    pub(super) fn is_only_node(&self) -> bool {
        self.inner.map.borrow().nodes.len() == 1
    }

    /// Keeps out of the log what a split would refuse there, and folding while a removal may still be
    /// on its way from a replica of the parent.
    fn check_split(&self, replica: &Partition, command: &PartitionCommand) -> Result<(), Refusal> {
        let must_wait = match command {
            PartitionCommand::Split(_) => false,
            _ if !replica.takes_changes() => true,
            PartitionCommand::Fold { .. } => self.inner.map.borrow().awaits_edges(replica.id()),
            _ => false,
        };
        match must_wait {
            true => Err(Refusal::Stopped(SPLITTING.into())),
            false => Ok(()),
        }
    }

    fn check_room(
        &self,
        group: GroupId,
        replica: &Partition,
        command: &PartitionCommand,
    ) -> Result<(), Refusal> {
        // The rest of the reserve is for what frees space.
        let copies = || forgets_plainly(command) && replica.history_status().is_on;
        let from = refused_from(command).or_else(|| copies().then_some(Fullness::Exhausted));
        if from.is_none_or(|from| self.inner.groups.fullness() < from) {
            return Ok(());
        }
        // A replica with room takes the leadership over in a moment.
        Err(match self.inner.map.borrow().replicas(group).len() {
            1 => Refusal::Invalid(Reason::DiskFull),
            _ => Refusal::Stopped(Reason::DiskFull.to_string()),
        })
    }

    /// A write with embeddings waits while linking lags.
    async fn pass_gate(
        &self,
        replica: &Partition,
        command: &PartitionCommand,
        wait: Duration,
    ) -> Result<(), Refusal> {
        let embeds = match command {
            PartitionCommand::Sync { command, .. } => command.states().any(|it| it.has_embedding()),
            _ => {
                (command.write()).is_some_and(|it| it.ops.iter().any(|(_, op)| op.has_embedding()))
            }
        };
        match self.inner.locals.gate() {
            // Half of the time is left for the log.
            Some(gate) if embeds => gate
                .pass(&self.inner.seams, replica, wait / 2)
                .await
                .map_err(|lags| Refusal::Overloaded(lags.to_string())),
            _ => Ok(()),
        }
    }

    /// Reads a partition here, if this replica may serve such a read now.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub async fn read(
        &self,
        partition: PartitionId,
        read: &ReadQuery,
        at: &ReadAt,
        wait: Duration,
    ) -> Result<Served, Refusal> {
        let _step = telemetry::step(Step::Read(partition));
        let query = &read.query;
        if CutRequest::accepts(query) {
            return Box::pin(
                self.inner
                    .cuts
                    .serve(partition, query, self.locals().replicas()),
            )
            .await;
        }
        if *at == ReadAt::Stale
            && let Some(mut served) = self.read_closed(partition, read)
        {
            let group = self.group_of(partition)?;
            if let Some(status) = served.answer.local_mut::<StatusAnswer>() {
                self.complete_status(status, group, partition);
            }
            return Ok(served);
        }
        let (group, replica) = self
            .replica(partition, closed::purpose_of(read, at))
            .await?;
        if LeaseRequest::accepts(query) {
            let answer = Box::pin(self.serve_lease(group, &replica, query, wait)).await?;
            return Ok(answer::served(&replica, answer));
        }
        match at {
            ReadAt::Linearizable => {
                self.check_leads(group)?;
                if !planted!("read-without-barrier") {
                    let _step = telemetry::step(Step::ReadBarrier);
                    self.inner.groups.read_barrier(group, wait).await?;
                }
            }
            ReadAt::Session(position)
                if !covers(&replica.context(), position) && !planted!("session-token-ignored") =>
            {
                return Err(Refusal::Behind);
            }
            ReadAt::Session(_) | ReadAt::Stale => {}
        }
        // A survey still has to see the replicas of a retired parent.
        let is_survey = *at == ReadAt::Stale && StatusQuery::accepts(query);
        if !(replica.serves_reads()
            || is_survey && replica.split_state().stage == SplitStage::Retired)
        {
            return Err(Refusal::Stopped(SPLITTING.into()));
        }
        if LocksQuery::accepts(query) {
            let answer = self.report_locks(&replica);
            self.after_snapshot(&replica)?;
            return Ok(answer::served(&replica, answer));
        }
        let mut locks = None;
        if *at != ReadAt::Stale {
            let awaited = self.awaited_by(&replica.locks(), read);
            self.await_unlocked(&replica, &awaited, wait / 2).await?;
            locks = Some(replica.locks());
        }
        if Claim::accepts(query) {
            let refractory = Box::pin(self.claim(group, Claim::parse(query)?)).await?;
            return Ok(answer::served(&replica, refractory));
        }
        if (read.model.as_ref()).is_some_and(|model| !replica.has_model(model)) {
            return Err(Refusal::Invalid(Reason::ModelChanging));
        }
        if let Some(history) = HistoryQuery::from_query(query)
            && let Some(sequence) = history.waits_beyond
        {
            // Half of the time is left for the answer.
            self.wait_beyond(&replica, Sequence(sequence), wait / 2)
                .await;
        }
        let replica = match read.as_of {
            Some(as_of) => self.past_state(replica, as_of).await?,
            None => replica,
        };
        if NodeTask::accepts(query) {
            let answer = Box::pin(self.inner.snapshots.serve_task(query, wait)).await;
            self.after_snapshot(&replica)?;
            return Ok(answer::served(&replica, answer?));
        }
        self.hide_expired(&replica);
        if SnapshotRequest::accepts(query) {
            let answer = Box::pin(self.inner.snapshots.serve(&replica, query)).await;
            self.after_snapshot(&replica)?;
            return Ok(answer::served(&replica, answer?));
        }
        if Keep::accepts(query) {
            let kept = self
                .inner
                .cuts
                .keep(&replica, query, self.locals().replicas())?;
            return Ok(answer::served(&replica, kept));
        }
        if BackUpOpenQuery::accepts(query) {
            let opened = query.answer(|it| self.inner.backups.open(&replica, it))?;
            return Ok(answer::served(&replica, opened));
        }
        let reader = self.reader_of(query);
        reader.inspect(|_| self.inner.volatile.count_call(group));
        let inline =
            reader.and_then(|it| (it.answer_within)(&replica, query, self.inline_steps(partition)));
        let served = match inline {
            Some(answer) => Ok(answer::served(&replica, answer)),
            None => {
                let (state, query) = (Arc::clone(&replica), query.clone());
                let backups = self.inner.backups.clone();
                let execute = move || {
                    let answer = match reader {
                        Some(reader) => (reader.answer)(&state, &query),
                        None if BackUpPageQuery::accepts(&query) => {
                            query.answer(|it| backups.page(state.id(), it))
                        }
                        None => answer::execute(&state, &query),
                    };
                    answer.map(|answer| answer::served(&state, answer))
                };
                self.inner.seams.blocking(execute).await
            }
        };
        if replica.has_damaged_index() {
            // A job opens it again.
            self.inner.locals.wake_jobs();
            return Err(Refusal::NoReplica);
        }
        let mut served = served?;
        if replica.is_retired() {
            // Its records may have been replaced while they were read.
            return Err(Refusal::NoReplica);
        }
        if let Some(before) = &locks {
            self.check_undivided(read, [before, &replica.locks()])?;
        }
        let findings = self.inner.locals.findings();
        if let Some((query, findings)) = MarkQuery::from_query(query).zip(findings)
            && let Some(answer) = served.answer.local_mut()
        {
            let now = self.inner.seams.clock.monotonic();
            digests::add_scrub(answer, *query, (findings, &replica), now);
        }
        if let Some(status) = served.answer.local_mut::<StatusAnswer>() {
            self.complete_status(status, group, partition);
            status.purge_done = self.inner.locals.purged(partition).0;
        }
        Ok(served)
    }

    /// Starts the jobs that a snapshot has made due. Fails if the replica was replaced while it was read.
    pub(super) fn after_snapshot(&self, replica: &Partition) -> Result<(), Refusal> {
        if replica.has_damaged_index() {
            self.inner.locals.wake_jobs();
        }
        if replica.is_retired() {
            return Err(Refusal::NoReplica);
        }
        if replica.wants_columns() {
            self.inner.locals.wake_jobs();
        }
        Ok(())
    }

    /// Adds what the partition itself does not know.
    fn complete_status(&self, status: &mut StatusAnswer, group: GroupId, partition: PartitionId) {
        status.verification = self
            .inner
            .locals
            .findings()
            .and_then(|it| it.event(partition));
        let leadership = self.inner.groups.leadership(group);
        status.leader = leadership.leader.map_or(0, |node| node.0);
        status.epoch = leadership.epoch;
        status.stopped = self.inner.groups.why_stopped(group).unwrap_or_default();
        status.catching_up = self.inner.groups.catching_up(group);
    }

    /// Lets the memories of a spread fire, and answers with those that may not.
    async fn claim(&self, group: GroupId, claim: &Claim) -> Result<Answer, Refusal> {
        let (claim, inner) = (claim.clone(), &*self.inner);
        let mut others = Vec::from_iter(inner.map.borrow().nodes.keys().copied());
        others.retain(|node| *node != inner.node);
        let tenure = (group, inner.groups.leadership(group).epoch);
        inner.volatile.inherit(claim.space, tenure, &others).await;
        let refractory = inner.volatile.claim(claim, self.next_stamp().await?).await;
        Ok(Claim::wrap_answer(refractory))
    }

    async fn wait_beyond(&self, replica: &Partition, sequence: Sequence, wait: Duration) {
        let advances = self.inner.locals.advances(replica.id());
        let advanced = advances.notified();
        if replica.sequence() <= sequence {
            let _ = self.inner.seams.timeout(wait, advanced).await;
        }
    }

    async fn past_state(
        &self,
        replica: Arc<Partition>,
        as_of: AsOf,
    ) -> Result<Arc<Partition>, Refusal> {
        let (at, millis) = (Sequence(as_of.sequence), as_of.millis);
        if let Some(pin) = as_of.pin.filter(|pin| !replica.has_pin(*pin)) {
            // The tag is dropped, or this replica has not pinned it yet.
            let leads = self
                .group_of(replica.id())
                .is_ok_and(|group| self.leads(group));
            tracing::debug!(
                pin,
                leads,
                "a read names a pin that the replica does not have"
            );
            return Err(if leads {
                Refusal::Invalid(Reason::HistoryExpired)
            } else {
                Refusal::Behind
            });
        }
        match replica.kept_as_of(at, millis) {
            Some(state) => Ok(state),
            None => Ok(self
                .inner
                .seams
                .blocking(move || replica.as_of(at, millis))
                .await?),
        }
    }

    /// The partition's share of [`INLINE_STEPS_MAX`].
    fn inline_steps(&self, partition: PartitionId) -> usize {
        let map = self.inner.map.borrow();
        let found = map.partition(partition);
        found.map_or(0, |(space, _)| INLINE_STEPS_MAX / space.partitions.len())
    }

    /// Accepts edge changes into this replica's overlay, within `wait` or not at all. On disk here when it
    /// returns.
    ///
    /// # Errors
    /// See [`Refusal`]; nothing was kept then.
    pub async fn accept_local(
        &self,
        partition: PartitionId,
        write: &Write,
        wait: Duration,
    ) -> Result<EdgeContext, Refusal> {
        let _step = telemetry::step(Step::LocalWrite(partition));
        let clock = Arc::clone(&self.inner.seams.clock);
        let until = clock.monotonic() + wait;
        let (_, replica) = self.replica(partition, Purpose::Use).await?;
        let adds = write.ops.iter().any(|(_, op)| !op.needs_context());
        if adds && self.inner.groups.fullness() != Fullness::Roomy {
            return Err(Refusal::Stopped(Reason::DiskFull.to_string()));
        }
        let changes = local_changes(write, self.next_stamp().await?)?;
        let actor = replica.actor(|| ActorId(self.inner.seams.random_id()));
        let accepted = Arc::clone(&self.inner.accepted);
        // It is noted there, too: its caller may go away meanwhile.
        let accept = move || {
            let deltas = replica
                .accept_local(actor, &changes, || clock.monotonic() <= until)
                .map_err(local_refusal)?;
            accepted.note(partition, deltas);
            Ok(replica.context())
        };
        self.inner.seams.blocking(accept).await
    }

    /// Fills in what removals have seen, and notes that they are on their way: no frontier of
    /// folding may pass them before they are in the log.
    fn removal_starts(&self, replica: &Partition, write: &mut Write) -> RemovalOnTheWay {
        let partition = replica.id();
        let mut removals = self.inner.removals.lock();
        let sequence = replica.sequence();
        fill_contexts(write, replica);
        *removals
            .entry(partition)
            .or_default()
            .entry(sequence)
            .or_default() += 1;
        RemovalOnTheWay {
            here: self.clone(),
            partition,
            sequence,
        }
    }

    /// Whether every removal that is on its way to the log from here, or will be, has seen the log
    /// up to this sequence.
    #[must_use]
    pub(crate) fn removals_have_seen(&self, partition: PartitionId, sequence: Sequence) -> bool {
        let removals = self.inner.removals.lock();
        let oldest = removals.get(&partition).and_then(|of| of.keys().next());
        oldest.is_none_or(|oldest| *oldest >= sequence)
    }
}

/// Removals of one write, from the moment they get their context until the log has answered.
struct RemovalOnTheWay {
    here: Here,
    partition: PartitionId,
    sequence: Sequence,
}

impl Drop for RemovalOnTheWay {
    fn drop(&mut self) {
        let mut removals = self.here.inner.removals.lock();
        let Some(of_partition) = removals.get_mut(&self.partition) else {
            return;
        };
        if let Some(count) = of_partition.get_mut(&self.sequence) {
            *count -= 1;
            if *count == 0 {
                of_partition.remove(&self.sequence);
            }
        }
        if of_partition.is_empty() {
            removals.remove(&self.partition);
        }
    }
}

/// Whether a replica that has seen `held` may answer a session that has seen `wanted`.
pub(super) fn covers(held: &EdgeContext, wanted: &EdgeContext) -> bool {
    held.sequence >= wanted.sequence && held.overlay.covers_all(&wanted.overlay)
}

fn applied_of(reply: &[u8]) -> Result<Applied, Refusal> {
    let applied = decode_applied(reply).map_err(Refusal::invalid_response)?;
    match applied.outcomes.first() {
        Some((_, OpOutcome::ModelChanging)) => Err(Refusal::Invalid(Reason::ModelChanging)),
        Some((_, OpOutcome::Split(SplitOutcome::NotServing))) => {
            Err(Refusal::Stopped(SPLITTING.into()))
        }
        _ => Ok(applied),
    }
}

fn fill_contexts(write: &mut Write, replica: &Partition) {
    for (_, op) in &mut write.ops {
        match op {
            Op::Forget(forget) => forget.context = replica.forget_context(forget.id.hash()),
            Op::Dissociate(edge) => {
                let key = EdgeKey {
                    from: edge.from.hash(),
                    to: edge.to.hash(),
                    relation: edge.relation.clone(),
                };
                edge.context = replica.removal_context(&key);
            }
            other => assert!(!other.needs_context(), "a removal without a context"),
        }
    }
}

fn local_changes(write: &Write, stamp: Hlc) -> Result<Vec<LocalChange>, Refusal> {
    let change = |(index, op): &(u32, Op)| {
        let (from, to, relation, change) = match op {
            Op::Associate(edge) => {
                let (weight, confidence): (Unit, Unit) = (edge.weight, edge.confidence);
                let change = EdgeChange::Contribute { weight, confidence };
                (&edge.from, &edge.to, &edge.relation, change)
            }
            Op::Dissociate(edge) => {
                // The replica fills in what it has seen when it accepts the removal.
                let change = EdgeChange::Remove {
                    context: EdgeContext::default(),
                };
                (&edge.from, &edge.to, &edge.relation, change)
            }
            _ => {
                let reason = "only changes of edges can be accepted by one replica alone";
                return Err(Refusal::Invalid(reason.into()));
            }
        };
        Ok(LocalChange {
            request: write.request_id(*index),
            retried: write.retried,
            stamp,
            from: from.clone(),
            to: to.clone(),
            relation: relation.clone(),
            change,
        })
    };
    write.ops.iter().map(change).collect()
}

fn local_refusal(error: LocalError) -> Refusal {
    match error {
        LocalError::Storage(error) => Refusal::Storage(error.to_string()),
        LocalError::NotInPartition { .. } | LocalError::LacksProperty { .. } => {
            Refusal::invalid(error)
        }
        LocalError::Dropped { .. } => Refusal::NoReplica,
        LocalError::TooLate => Refusal::Stopped(TOO_LATE.into()),
        LocalError::Full { .. } => Refusal::Overloaded(error.to_string()),
    }
}
