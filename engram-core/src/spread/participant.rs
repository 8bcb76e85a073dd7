//! A node's part of an `exact` spread, as a pure step: frames in, frames and one report out.
//!
//! ```text
//! new ── begin: hop 0 ──▶ waiting for hop h ── all frames of hop h ──▶ process h, send h + 1 ─┐
//!            │                    ▲                     │                                     │
//!            │                    └─────────────────────┼─────────────────────────────────────┘
//!            └── nothing to follow ──▶ done: report ◀───┘ last hop, nothing sent, or too many
//! ```
//!
//! Its own frame is handed over inside. A peer can be at most one hop ahead, because it needs
//! this participant's frame for each hop; frames of two hops are kept, no more.
//!
//! At a quick pace a step ends before what takes longer than a moment ([`Pace`]), so that a caller
//! needs another thread only for that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Adjacency;
use super::annex::{Annex, Annexes, has_questions};
use super::board::{BoardError, Outgoing};
use super::crew::{Alone, Crew};
use super::engine::Outlet;
use super::ledger::{ByRemaining, Cell, Cells, book, book_remaining};
use super::local::{Local, QUICK_MAX, is_quick, report};
use super::outcome::{HopStats, add_hops};
use super::packed::{Arrivals, PackedFrame, PackedSection};
use super::plan::{Place, PlanError, SlotTable};
use super::projection::Projected;
use super::scratch::Marked;
use super::seen::Seen;
use super::wire::{
    Arrival, Control, Frame, ParticipantPlan, Report, ReportEnd, SpreadMode, SpreadStart,
};
use super::workbench::Workbench;
use crate::limits;
use crate::planted;
use crate::types::{NodeId, PartitionId};

/// For each participant, one for each pair of a partition here and one there, in the order of the plan.
type Sections = Vec<Vec<PackedSection>>;

/// One node's partitions in one attempt of one query.
pub struct Participant<A> {
    start: SpreadStart,
    /// Index of this node among the participants.
    me: usize,
    slots: SlotTable,
    /// In the order of the plan.
    partitions: Vec<Local<A>>,
    phase: Phase,
    pace: Pace,
    /// Frames of the awaited hop and of the one after it, by source.
    inbox: BTreeMap<u32, BTreeMap<NodeId, PackedFrame>>,
    /// The frames to send, if the caller takes them from here instead of from each [`Step`].
    outbox: Option<Vec<(NodeId, PackedFrame)>>,
    /// `None` sends all arrivals by hash.
    annexes: Option<Annexes>,
    hops: Vec<HopStats>,
    /// Distinct memories activated here so far.
    activated: u64,
    lamport: u64,
    sequence: u64,
    crew: Arc<dyn Crew + Send>,
    excluded: BTreeSet<NodeId>,
    controls: Seen,
    /// The last hop for which frames were sent.
    emitted_hop: u32,
    /// Between partitions; what stays in one is neither.
    sent: Cells,
    consumed: Cells,
    rounding: ByRemaining,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Created,
    Awaiting {
        hop: u32,
    },
    /// A quick step has left this.
    Held(Rest),
    Done,
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rest {
    /// The frames of the hop are there.
    Frames(u32),
    /// What arrived for the hop was taken in.
    Hop(u32),
    Report(ReportEnd),
}

/// How far a step goes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pace {
    /// As far as the frames reach.
    #[default]
    Whole,
    /// Up to what takes longer than a moment, or reads the store.
    Quick,
}

/// What became of a frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Received {
    #[default]
    Accepted,
    /// Had already, or no longer needed.
    Repeated,
    /// Of another query or attempt.
    Foreign,
}

/// What to do after a step.
#[derive(Debug, Default)]
#[must_use]
pub struct Step {
    pub received: Received,
    /// To send, one per other participant and hop. Sending twice does no harm.
    pub frames: Vec<(NodeId, Frame)>,
    /// To send to the coordinator: this participant is done.
    pub report: Option<Report>,
    /// Hops that are complete everywhere, as far as this participant learned it in this step. The
    /// last one is known from the reports alone.
    pub hops: Vec<HopStats>,
}

/// Why a step failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParticipantError<E> {
    /// Nothing was changed.
    #[error("invalid frame from node {source_node}: {reason}")]
    BadFrame {
        source_node: NodeId,
        reason: &'static str,
    },
    /// The participant is lost; the coordinator must be told.
    #[error("one hop reaches more than {max} memories", max = limits::SPREAD_TARGETS_MAX)]
    TooManyTargets,
    /// The participant is lost; the coordinator must be told.
    #[error("reading the graph failed")]
    Adjacency(E),
}

impl<E> From<BoardError<E>> for ParticipantError<E> {
    fn from(error: BoardError<E>) -> Self {
        match error {
            BoardError::Adjacency(error) => Self::Adjacency(error),
            BoardError::TooManyTargets => Self::TooManyTargets,
        }
    }
}

/// Sorts what one partition sends in a hop into the next frames.
struct Sorter<'a> {
    /// The partition, after its place among those of this node.
    from: (usize, PartitionId),
    remaining: u32,
    participants: &'a [ParticipantPlan],
    slots: &'a SlotTable,
    sections: &'a mut Sections,
    annexes: Option<&'a mut Annexes>,
    /// Takes what goes to partitions that nobody serves.
    sent: &'a mut Cells,
    is_large: bool,
}

impl Sorter<'_> {
    /// After the hop: what went by hash brings the next page of a dictionary nearer.
    fn count_named(&self, projected: &Projected) {
        let Some(annexes) = self.annexes.as_deref().filter(|_| self.is_large) else {
            return;
        };
        for (node, sections) in self.participants.iter().zip(self.sections.iter()) {
            let own = &sections[self.from.0 * node.partitions.len()..];
            for (to, section) in node.partitions.iter().zip(own) {
                annexes.count_named(projected, to, section.arrivals.len);
            }
        }
    }
}

impl Outlet for &mut Sorter<'_> {
    #[inline]
    fn send(&mut self, Outgoing { slot, arrival }: Outgoing) {
        let (index, from) = self.from;
        match self.slots.place(slot) {
            Place::At { node, partition } => {
                let place = index * self.participants[node].partitions.len() + partition;
                self.sections[node][place].arrivals.push(&arrival);
            }
            Place::Unreachable(to) => {
                let cell = Cell {
                    from: Some(from),
                    to,
                    remaining: self.remaining,
                };
                book(self.sent, cell, u128::from(arrival.amount));
            }
        }
    }

    fn take_marked(&mut self, projected: &Projected, amounts: &mut Marked<'_>) -> u64 {
        self.is_large = true;
        match &mut self.annexes {
            Some(annexes) => annexes.number((self.from.1, projected), amounts, self.participants),
            None => 0,
        }
    }
}

impl<A: Adjacency> Participant<A> {
    /// `partitions` are those that the plan gives to `node`, in any order.
    ///
    /// # Errors
    /// When the start makes no sense, or does not fit the node and its partitions.
    pub fn new(
        start: SpreadStart,
        node: NodeId,
        partitions: Vec<(PartitionId, A)>,
    ) -> Result<Self, PlanError> {
        let (me, slots, ordered) = start.seat(node, partitions)?;
        if start.mode != SpreadMode::Exact {
            return Err(PlanError::WrongMode);
        }
        let local = |(partition, adjacency)| Local::new(partition, adjacency, &start.parameters);
        let partitions = ordered.into_iter().map(local).collect();
        Ok(Self {
            start,
            me,
            slots,
            partitions,
            phase: Phase::Created,
            pace: Pace::default(),
            inbox: BTreeMap::new(),
            outbox: None,
            annexes: None,
            hops: Vec::new(),
            activated: 0,
            lamport: 0,
            sequence: 0,
            crew: Arc::new(Alone),
            excluded: BTreeSet::new(),
            controls: Seen::default(),
            emitted_hop: 0,
            sent: Cells::new(),
            consumed: Cells::new(),
            rounding: ByRemaining::new(),
        })
    }

    /// The threads that work on its hops; without this, the calling one alone.
    pub fn set_crew(&mut self, crew: Arc<dyn Crew + Send>) {
        self.crew = crew;
    }

    /// From now on the frames of a step stay packed, and wait for [`Self::take_packed_frames`].
    #[doc(hidden)]
    pub fn keep_frames_packed(&mut self) {
        self.outbox.get_or_insert_default();
    }

    /// As [`Self::keep_frames_packed`], and large hops address memories by their vertex numbers. Call it before
    /// [`Self::begin`], and only if all participants are of release 0.4 or later.
    #[doc(hidden)]
    pub fn use_dictionaries(&mut self) {
        self.keep_frames_packed();
        let participants = self.start.participants.len();
        // Only the frames from hop 2 on can have numbers.
        if self.start.parameters.hops > 1 && (participants > 1 || self.partitions.len() > 1) {
            self.annexes = Some(Annexes::new(participants));
        }
    }

    #[doc(hidden)]
    pub fn take_packed_frames(&mut self) -> Vec<(NodeId, PackedFrame)> {
        self.outbox.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// How far the next steps go.
    pub fn set_pace(&mut self, pace: Pace) {
        self.pace = pace;
    }

    /// Whether a quick step has left something for [`Self::go_on`].
    #[must_use]
    pub fn is_held(&self) -> bool {
        matches!(self.phase, Phase::Held(_))
    }

    /// Does what a quick step has left, and goes on from there as far as the frames reach.
    ///
    /// # Errors
    /// When a hop cannot be processed; the participant is lost then.
    pub fn go_on(&mut self) -> Result<Step, ParticipantError<A::Error>> {
        let mut step = Step::default();
        let Phase::Held(rest) = self.phase else {
            return Ok(step);
        };
        let pace = std::mem::take(&mut self.pace);
        let step = self.guarded(|this| {
            match rest {
                Rest::Frames(hop) => this.phase = Phase::Awaiting { hop },
                Rest::Hop(hop) => this.process(hop, &mut step)?,
                Rest::Report(end) => this.finish(end, &mut step)?,
            }
            this.advance(&mut step)?;
            Ok(step)
        });
        self.pace = pace;
        step
    }

    /// Injects the seeds and processes hop 0, and more if frames are there already. Later calls
    /// do nothing.
    ///
    /// # Errors
    /// When a hop cannot be processed; the participant is lost then.
    pub fn begin(&mut self) -> Result<Step, ParticipantError<A::Error>> {
        let mut step = Step::default();
        if self.phase != Phase::Created {
            return Ok(step);
        }
        let mut arrivals: Vec<Vec<Arrival>> = self.partitions.iter().map(|_| Vec::new()).collect();
        for seed in &self.start.seeds {
            if let Place::At { partition, .. } = self.slots.place(seed.slot) {
                arrivals[partition].push(seed.arrival());
            }
        }
        for (local, seeds) in self.partitions.iter_mut().zip(&arrivals) {
            local.note_seeds(seeds, &self.start.parameters, &mut self.consumed);
        }
        self.guarded(|this| {
            this.take_in(arrivals);
            this.process(0, &mut step)?;
            this.advance(&mut step)?;
            Ok(step)
        })
    }

    /// Takes a frame, in any order, doubled or late, and goes on as far as the frames reach.
    ///
    /// # Errors
    /// [`ParticipantError::BadFrame`] changes nothing; after the others the participant is lost.
    pub fn on_frame(&mut self, frame: Frame) -> Result<Step, ParticipantError<A::Error>> {
        self.on_packed_frame(frame.into())
    }

    /// As [`Self::on_frame`].
    #[doc(hidden)]
    pub fn on_packed_frame(
        &mut self,
        frame: PackedFrame,
    ) -> Result<Step, ParticipantError<A::Error>> {
        let mut step = Step {
            received: self.judge(&frame)?,
            ..Step::default()
        };
        if step.received != Received::Accepted {
            if planted!("spread-frame-doubled") {
                self.double(frame);
            }
            return Ok(step);
        }
        self.lamport = self.lamport.max(frame.lamport).saturating_add(1);
        self.inbox
            .entry(frame.hop)
            .or_default()
            .insert(frame.source, frame);
        self.guarded(|this| {
            this.advance(&mut step)?;
            Ok(step)
        })
    }

    /// What must never happen, and only a planted bug does.
    fn double(&mut self, frame: PackedFrame) {
        let frames = self.inbox.get_mut(&frame.hop);
        if let Some(held) = frames.and_then(|frames| frames.get_mut(&frame.source)) {
            for (into, from) in held.sections.iter_mut().zip(frame.sections) {
                from.arrivals.iter().for_each(|it| into.arrivals.push(&it));
            }
        }
    }

    /// Takes a word of the coordinator, in any order, doubled or late. After an exclusion the rest
    /// goes on without the excluded: what was not consumed of them is dropped, and every hop is
    /// processed, because not all may know what the excluded sent last.
    ///
    /// # Errors
    /// When a hop cannot be processed; the participant is lost then.
    pub fn on_control(&mut self, control: &Control) -> Result<Step, ParticipantError<A::Error>> {
        let mut step = Step::default();
        if (control.query, control.attempt) != (self.start.query, self.start.attempt) {
            step.received = Received::Foreign;
            return Ok(step);
        }
        if !self.controls.insert(control.number) {
            step.received = Received::Repeated;
            return Ok(step);
        }
        if control.is_over {
            self.phase = Phase::Failed;
            self.inbox.clear();
            return Ok(step);
        }
        self.excluded.extend(&control.excluded);
        for frames in self.inbox.values_mut() {
            frames.retain(|node, _| !self.excluded.contains(node));
        }
        if self.phase == Phase::Done {
            self.emit_nothing_more(&mut step);
            return Ok(step);
        }
        self.guarded(|this| {
            this.advance(&mut step)?;
            Ok(step)
        })
    }

    /// After an exclusion those that go on need frames of all hops, even if there is nothing in them.
    fn emit_nothing_more(&mut self, step: &mut Step) {
        for hop in self.emitted_hop + 1..=self.start.parameters.hops {
            self.emit(hop, (self.empty_sections(), 0), step);
        }
        self.inbox.clear();
    }

    /// Whether it has reported or is lost: frames do not move it any more. Until its coordinator
    /// says that the query is over it may have to answer an exclusion.
    #[must_use]
    pub fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Done | Phase::Failed)
    }

    /// Whether nothing can be wanted of it any more: it is lost, or its coordinator said so.
    #[must_use]
    pub fn is_forgotten(&self) -> bool {
        self.phase == Phase::Failed
    }

    fn guarded<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, ParticipantError<A::Error>>,
    ) -> Result<T, ParticipantError<A::Error>> {
        let result = work(self);
        if result.is_err() {
            self.phase = Phase::Failed;
            self.inbox.clear();
        }
        result
    }

    fn judge(&self, frame: &PackedFrame) -> Result<Received, ParticipantError<A::Error>> {
        if (frame.query, frame.attempt) != (self.start.query, self.start.attempt) {
            return Ok(Received::Foreign);
        }
        let bad = |reason| ParticipantError::BadFrame {
            source_node: frame.source,
            reason,
        };
        let awaited = match self.phase {
            Phase::Created => 1,
            Phase::Awaiting { hop } | Phase::Held(Rest::Frames(hop)) => hop,
            Phase::Held(Rest::Hop(hop)) => hop + 1,
            Phase::Held(Rest::Report(_)) | Phase::Done | Phase::Failed => {
                return Ok(Received::Repeated);
            }
        };
        if frame.source == self.node() {
            return Err(bad("its source is the receiver"));
        }
        if frame.hop < awaited || self.excluded.contains(&frame.source) {
            return Ok(Received::Repeated);
        }
        // One that has ended says so for all hops that are left, when some were excluded.
        let is_ahead = frame.hop > awaited + 1 && (frame.emitted > 0 || frame.arrivals() > 0);
        if frame.hop > self.start.parameters.hops || is_ahead {
            return Err(bad("its hop number is too far ahead"));
        }
        if self
            .inbox
            .get(&frame.hop)
            .is_some_and(|frames| frames.contains_key(&frame.source))
        {
            return Ok(Received::Repeated);
        }
        self.check_sections(frame).map_err(bad)?;
        Ok(Received::Accepted)
    }

    /// Exactly one section for each pair of a partition there and one here, in the plan's order.
    fn check_sections(&self, frame: &PackedFrame) -> Result<(), &'static str> {
        let mut participants = self.start.participants.iter();
        let source = participants
            .find(|participant| participant.node == frame.source)
            .ok_or("its source is not a participant")?;
        let pairs = source.partitions.iter().flat_map(|from| {
            self.partitions
                .iter()
                .map(move |to| (from.partition, to.partition))
        });
        if !pairs.eq(frame
            .sections
            .iter()
            .map(|section| (section.from, section.to)))
        {
            return Err("its partition pairs do not match the plan");
        }
        let explain = self.start.parameters.explain;
        let mut arrivals = frame.sections.iter().map(|section| &section.arrivals);
        if !arrivals.all(|it| it.explained == if explain { it.len } else { 0 }) {
            return Err("its predecessors do not match the query");
        }
        frame.annex.check(source, &self.partitions)
    }

    fn node(&self) -> NodeId {
        self.start.participants[self.me].node
    }

    /// Processes every hop whose frames are all there.
    fn advance(&mut self, step: &mut Step) -> Result<(), ParticipantError<A::Error>> {
        while let Phase::Awaiting { hop } = self.phase {
            let had = self.inbox.get(&hop).map_or(0, BTreeMap::len);
            if had + self.excluded.len() < self.start.participants.len() {
                return Ok(());
            }
            if self.pace == Pace::Quick && self.arrivals(hop) > QUICK_MAX {
                self.phase = Phase::Held(Rest::Frames(hop));
                return Ok(());
            }
            let frames = self.inbox.remove(&hop).unwrap_or_default();
            let sum = |part: fn(&PackedFrame) -> u64| {
                frames.values().map(part).fold(0, u64::saturating_add)
            };
            if self.excluded.is_empty() {
                step.hops.push(HopStats {
                    hop: hop - 1,
                    active: sum(|frame| frame.stats.active),
                    edges_followed: sum(|frame| frame.stats.edges_followed),
                });
            }
            if self.excluded.is_empty() && sum(|frame| frame.emitted) == 0 {
                self.finish(ReportEnd::Complete, step)?;
            } else if (self.start.parameters).is_exhausted(sum(|frame| frame.activated)) {
                self.finish(ReportEnd::TooManyActivated { hop: hop - 1 }, step)?;
            } else {
                self.consume(frames);
                self.process(hop, step)?;
            }
        }
        Ok(())
    }

    fn arrivals(&self, hop: u32) -> u64 {
        let frames = self.inbox.get(&hop).into_iter().flat_map(BTreeMap::values);
        frames.map(PackedFrame::arrivals).sum()
    }

    /// Gives each of this node's partitions what arrived for it.
    fn consume(&mut self, frames: BTreeMap<NodeId, PackedFrame>) {
        for frame in frames.into_values() {
            let remaining = self.start.parameters.hops - frame.hop;
            frame.book(&mut self.consumed, remaining);
            if let Some(annexes) = &mut self.annexes
                && let Some(node) =
                    (self.start.participants.iter()).position(|it| it.node == frame.source)
            {
                annexes.receive(node, &frame.annex, &self.partitions);
            }
            for arrivals in &frame.annex.arrivals {
                let mut locals = self.partitions.iter_mut();
                if let Some(local) = locals.find(|it| it.partition == arrivals.to) {
                    local.bench.take_numbered(&arrivals.content.1);
                }
            }
            for (index, section) in frame.sections.into_iter().enumerate() {
                // Sections of a frame go through this node's partitions again and again.
                let place = index % self.partitions.len();
                self.partitions[place].bench.take(section.arrivals.iter());
            }
        }
    }

    fn take_in(&mut self, arrivals: Vec<Vec<Arrival>>) {
        for (local, arrivals) in self.partitions.iter_mut().zip(arrivals) {
            local.bench.take(arrivals);
        }
    }

    /// One hop at all partitions of this node; then frames for the next one, or the end.
    fn process(&mut self, hop: u32, step: &mut Step) -> Result<(), ParticipantError<A::Error>> {
        let asks = || hop == 0 && self.annexes.is_some() && has_questions(&self.partitions);
        if self.pace == Pace::Quick
            && (!is_quick(&self.partitions, &self.start.parameters, hop) || asks())
        {
            self.phase = Phase::Held(Rest::Hop(hop));
            return Ok(());
        }
        if let (0, Some(annexes)) = (hop, &mut self.annexes) {
            annexes.begin(&self.partitions, &self.start.participants);
        }
        let (mut sections, mut emitted) = (self.empty_sections(), 0);
        let (parameters, participants) = (&self.start.parameters, &self.start.participants);
        let remaining = parameters.hops.saturating_sub(hop + 1);
        for (index, local) in self.partitions.iter_mut().enumerate() {
            let mut sorter = Sorter {
                from: (index, local.partition),
                remaining,
                participants,
                slots: &self.slots,
                sections: &mut sections,
                annexes: self.annexes.as_mut(),
                sent: &mut self.sent,
                is_large: false,
            };
            let outlet = (&*self.crew as &dyn Crew, &mut sorter);
            let (stats, sent) = (local.bench).process(&local.adjacency, parameters, hop, outlet)?;
            if let Some(projected) = local.bench.projected() {
                sorter.count_named(projected);
            }
            add_hops(&mut self.hops, &[stats]);
            book_remaining(&mut self.rounding, remaining, u128::from(sent.rounding));
            emitted += sent.outgoing as u64 + sent.kept;
        }
        self.activated = self.partitions.iter().map(|it| it.bench.activated()).sum();
        if hop == parameters.hops {
            return self.finish(ReportEnd::Complete, step);
        }
        self.phase = Phase::Awaiting { hop: hop + 1 };
        self.emit(hop + 1, (sections, emitted), step);
        Ok(())
    }

    /// One frame per participant; the own one goes straight into the inbox.
    fn emit(&mut self, hop: u32, (sections, emitted): (Sections, u64), step: &mut Step) {
        let stats = self.hops.last().copied().unwrap_or_default();
        self.lamport = self.lamport.saturating_add(1);
        self.emitted_hop = hop;
        let remaining = self.start.parameters.hops - hop;
        for (place, sections) in sections.into_iter().enumerate() {
            let node = self.start.participants[place].node;
            let annexes = self.annexes.as_mut();
            let annex = annexes.map_or_else(Annex::default, |it| it.take(place));
            let frame = PackedFrame {
                query: self.start.query,
                attempt: self.start.attempt,
                source: self.node(),
                hop,
                lamport: self.lamport,
                sequence: self.sequence + 1,
                credit: 0,
                activated: self.activated,
                emitted,
                stats,
                sections,
                annex,
            };
            frame.book(&mut self.sent, remaining);
            if self.excluded.contains(&node) {
                continue;
            }
            self.sequence += 1;
            if node == self.node() {
                self.inbox.entry(hop).or_default().insert(node, frame);
            } else if let Some(outbox) = &mut self.outbox {
                outbox.push((node, frame));
            } else {
                step.frames.push((node, frame.into()));
            }
        }
    }

    fn empty_sections(&self) -> Sections {
        let to_node = |node: &ParticipantPlan| {
            let pairs = self.partitions.iter().flat_map(|from| {
                node.partitions.iter().map(|to| PackedSection {
                    from: from.partition,
                    to: to.partition,
                    arrivals: Arrivals::default(),
                })
            });
            pairs.collect()
        };
        self.start.participants.iter().map(to_node).collect()
    }

    fn finish(
        &mut self,
        end: ReportEnd,
        step: &mut Step,
    ) -> Result<(), ParticipantError<A::Error>> {
        let who = (self.start.query, self.start.attempt, self.node());
        let report = report(&mut self.partitions, &self.start.parameters, who, self.pace);
        let Some(report) = report.map_err(ParticipantError::Adjacency)? else {
            self.phase = Phase::Held(Rest::Report(end));
            return Ok(());
        };
        self.lamport = self.lamport.saturating_add(1);
        step.report = Some(Report {
            lamport: self.lamport,
            end,
            hops: std::mem::take(&mut self.hops),
            sent: std::mem::take(&mut self.sent),
            consumed: std::mem::take(&mut self.consumed),
            rounding: std::mem::take(&mut self.rounding),
            ..report
        });
        self.phase = Phase::Done;
        // The next query can have their memory now, and need not wait for the coordinator's word.
        for local in &mut self.partitions {
            local.bench = Workbench::plain();
        }
        self.inbox.clear();
        if !self.excluded.is_empty() {
            // It may have come between the last frames and this report.
            self.emit_nothing_more(step);
        }
        Ok(())
    }
}
