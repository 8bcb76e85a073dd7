//! A node's part of a spread, as a pure step machine: frames in, frames and reports out.
//!
//! ```text
//!  ┌──▶ awaiting ── the frames of a hop ──▶ processing ── last hop ──▶ reporting ──▶ done
//!  │        └────── they say that the spread ends ──┼──────────────────────▲
//!  └──────────────── frames for the next hop ───────┘
//! ```
//!
//! A participant waits for one frame from each of its *peers* in each hop, and sends one to each. With direct
//! delivery the peers are all participants; its own frame is handed over inside. A peer can then be at most one hop
//! ahead, because it needs this participant's frame for each hop. In rounds the only peer is the coordinator,
//! which skips the hops in which this node has no work.
//!
//! In `async` mode it waits for nobody. A *pass* processes whatever has arrived, from the earliest hop to the last,
//! and ends with the frames that are not empty and with a report. Then the participant awaits more.

use std::collections::{BTreeMap, BTreeSet};

use super::Adjacency;
use super::annex::{Annex, Annexes, has_questions};
use super::crew::Crew;
use super::ledger::{ByRemaining, Cell, Cells, book, book_remaining};
use super::local::Locals;
use super::outcome::{HopStats, add_hops};
use super::packed::{Frame, Section};
use super::plan::{PlanError, SpreadPlan};
use super::reference::SpreadError;
use super::rounds::FrontierLimit;
use super::wire::{Content, Message, Report, ReportEnd};
use crate::planted;
use crate::types::{NodeId, PartitionId};

/// Arrivals that a quick step takes in, and memories and edges that it looks at in a hop: some ten
/// microseconds.
const QUICK_MAX: u64 = if cfg!(test) { 8 } else { 4_096 };

/// One node's partitions in one attempt of one query. After an error of [`Self::advance`] it is lost.
pub struct Participant<A> {
    plan: SpreadPlan,
    node: NodeId,
    /// Set in rounds.
    frontier_limit: Option<FrontierLimit>,
    /// Without the excluded.
    peers: BTreeSet<NodeId>,
    has_exclusions: bool,
    locals: Locals<A>,
    phase: Phase,
    /// The hop of the frames that were sent last, and that are awaited.
    awaited: u32,
    /// Frames with their sources, by the hop at which their activation arrives.
    inbox: BTreeMap<u32, Vec<(NodeId, Frame)>>,
    /// The source and the sequence of each frame that was taken.
    seen: BTreeSet<(NodeId, u32)>,
    /// What the next frame to each peer carries.
    outbox: BTreeMap<NodeId, Vec<Section>>,
    /// Numbers its frames and reports.
    sequence: u32,
    /// `None` sends all arrivals by hash.
    annexes: Option<Annexes>,
    hops: Vec<HopStats>,
    /// Between partitions; what stays in one is neither. Rounds keep no account, since they allow no loss.
    sent: Cells,
    consumed: Cells,
    pruned: ByRemaining,
}

/// How frames travel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// From each participant to each other.
    Direct,
    /// Through a [`RoundCoordinator`](super::RoundCoordinator).
    Rounds,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Awaiting,
    /// What arrived for the hop was taken in.
    Processing(u32),
    Reporting(ReportEnd),
    Done,
}

/// How far a step goes, so that a caller needs another thread only for what takes long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// As far as the frames reach.
    Whole,
    /// Up to what takes longer than a moment, or reads the store.
    Quick,
}

/// What to do after a step.
#[derive(Debug, Default)]
#[must_use]
pub struct Step {
    /// To send. A round has one, its reply, unless the spread has become too large for rounds.
    pub messages: Vec<(NodeId, Message)>,
    /// Hops that are complete everywhere, as far as this participant learned it in this step. The
    /// last one is known from the reports alone.
    pub hops: Vec<HopStats>,
    /// A quick step has left something for one at [`Pace::Whole`].
    pub is_held: bool,
}

impl<A: Adjacency> Participant<A> {
    /// # Errors
    /// When the plan makes no sense, or does not fit the node.
    pub fn new(plan: SpreadPlan, node: NodeId, delivery: Delivery) -> Result<Self, PlanError> {
        plan.check()?;
        let nodes = plan.nodes();
        if !nodes.contains(&node) {
            return Err(PlanError::NotAParticipant(node));
        }
        let is_direct = delivery == Delivery::Direct;
        let mut inbox = BTreeMap::new();
        if is_direct {
            let sections = plan.seed_sections();
            if sections.iter().any(|it| plan.node_at(it.to) != Some(node)) {
                return Err(PlanError::ForeignSeed);
            }
            inbox.insert(0, vec![(node, Frame::of(sections))]);
        }
        // Only the frames from hop 2 on can have numbers, and only between partitions.
        let has_numbers = plan.parameters.hops > 1 && plan.partitions.len() > 1;
        Ok(Self {
            node,
            frontier_limit: (!is_direct).then(|| FrontierLimit::new(&plan, nodes.len())),
            peers: match delivery {
                Delivery::Direct => nodes,
                Delivery::Rounds => BTreeSet::from([plan.coordinator]),
            },
            has_exclusions: false,
            locals: Locals::new(),
            phase: Phase::Awaiting,
            awaited: u32::from(is_direct),
            inbox,
            seen: BTreeSet::new(),
            outbox: BTreeMap::new(),
            sequence: 0,
            annexes: (is_direct && has_numbers && !plan.is_async()).then(Annexes::default),
            hops: Vec::new(),
            sent: Cells::new(),
            consumed: Cells::new(),
            pruned: ByRemaining::new(),
            plan,
        })
    }

    #[must_use]
    pub fn plan(&self) -> &SpreadPlan {
        &self.plan
    }

    /// Whether it has made its last report.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.phase == Phase::Done
    }

    fn is_in_rounds(&self) -> bool {
        self.frontier_limit.is_some()
    }

    /// The partitions that the caller has to [open](Self::open) before the next step, with their places: all of this
    /// node at first, and in rounds those that activation has just reached.
    #[must_use]
    pub fn lacking(&self) -> BTreeMap<usize, PartitionId> {
        let is_own = |place: &usize| self.plan.node_at(*place) == Some(self.node);
        let frames = self.inbox.values().flatten();
        let mut places = match self.is_in_rounds() {
            true => Vec::from_iter(frames.flat_map(|(_, it)| &it.sections).map(|it| it.to)),
            false => Vec::from_iter((0..self.plan.partitions.len()).filter(is_own)),
        };
        places.retain(|place| !self.locals.is_open(*place));
        let with_id = |place: usize| (place, self.plan.partitions[place].partition);
        places.into_iter().map(with_id).collect()
    }

    pub fn open(&mut self, place: usize, adjacency: A) {
        self.locals.open(&self.plan, place, adjacency);
    }

    /// Takes a frame or an exclusion, in any order, doubled or late. [`Self::advance`] acts on it.
    ///
    /// # Errors
    /// Why the message does not fit; it has changed nothing.
    pub fn receive(&mut self, message: Message) -> Result<(), &'static str> {
        if (message.query, message.attempt) != (self.plan.query, self.plan.attempt) {
            return Err("it is of another attempt");
        }
        match message.content {
            Content::Frame(frame) => self.on_frame(message.source, *frame),
            Content::Excluded(nodes) => {
                self.exclude(&nodes);
                Ok(())
            }
            _ => Err("it is not for a participant"),
        }
    }

    fn on_frame(&mut self, source: NodeId, frame: Frame) -> Result<(), &'static str> {
        let is_over = matches!(self.phase, Phase::Reporting(_) | Phase::Done);
        let is_excluded = self.has_exclusions && !self.peers.contains(&source);
        if is_over || is_excluded || frame.hop < self.awaited {
            return Ok(());
        }
        self.check(source, &frame)?;
        if self.seen.insert((source, frame.sequence)) || planted!("spread-frame-doubled") {
            self.file(source, frame);
        }
        Ok(())
    }

    fn check(&self, source: NodeId, frame: &Frame) -> Result<(), &'static str> {
        let (plan, is_direct) = (&self.plan, !self.is_in_rounds());
        if !self.peers.contains(&source) || is_direct && source == self.node {
            return Err("its source is not a peer");
        }
        // One that has ended says so for all hops that are left, when some were excluded.
        let is_ahead = frame.hop > self.awaited + 1 && (frame.emitted > 0 || frame.amounts() > 0);
        if frame.hop > plan.parameters.hops || is_direct && is_ahead {
            return Err("its hop number is too far ahead");
        }
        let is_of_source = |place| plan.node_at(place) == Some(source);
        if !frame.annex.senders().all(is_of_source) {
            return Err("it names a partition of another node");
        }
        for section in &frame.sections {
            let fits_source = !is_direct || section.from.is_some_and(is_of_source);
            if !fits_source || plan.node_at(section.to) != Some(self.node) {
                return Err("it names a partition of another node");
            }
            let fits_hop = match plan.is_async() {
                true => (1..=plan.parameters.hops).contains(&section.hop),
                false => section.hop == frame.hop,
            };
            if !fits_hop {
                return Err("a section is of another hop");
            }
            let (named, has_paths) = (&section.named, plan.parameters.explain && section.hop > 0);
            if named.explained != if has_paths { named.len } else { 0 } {
                return Err("its predecessors do not match the query");
            }
            if let Some((numbering, numbered)) = section.numbered.as_deref()
                && !(self.locals.arrays(section.to))
                    .is_some_and(|it| it.numbering == *numbering && numbered.last < it.vertices())
            {
                return Err("its vertex numbers are of other arrays");
            }
        }
        Ok(())
    }

    fn file(&mut self, source: NodeId, frame: Frame) {
        if !self.plan.is_async() {
            return (self.inbox.entry(frame.hop).or_default()).push((source, frame));
        }
        for section in frame.sections {
            let frames = self.inbox.entry(section.hop).or_default();
            frames.push((source, Frame::of(vec![section])));
        }
    }

    /// The rest goes on without these nodes: what was not consumed of them is dropped, and every hop is
    /// processed, because not all may know what the excluded sent last.
    fn exclude(&mut self, nodes: &BTreeSet<NodeId>) {
        self.has_exclusions = true;
        self.peers.retain(|node| !nodes.contains(node));
        for frames in self.inbox.values_mut() {
            frames.retain(|(source, _)| !nodes.contains(source));
        }
    }

    /// Goes on as far as the frames reach and the pace allows. The crew works on large hops.
    ///
    /// # Errors
    /// When a hop cannot be processed.
    pub fn advance(&mut self, pace: Pace, crew: &dyn Crew) -> Result<Step, SpreadError<A::Error>> {
        let mut step = Step::default();
        while !step.is_held {
            match self.phase {
                Phase::Awaiting => match self.due_hop() {
                    Some(hop) => self.take_in(hop, pace, &mut step),
                    None => break,
                },
                Phase::Processing(hop) => self.process(hop, (pace, crew), &mut step)?,
                Phase::Reporting(end) => self.report(end, pace, &mut step)?,
                Phase::Done => {
                    self.emit_nothing_more(&mut step);
                    break;
                }
            }
        }
        Ok(step)
    }

    fn due_hop(&self) -> Option<u32> {
        let (hop, frames) = self.inbox.first_key_value()?;
        (self.plan.is_async() || *hop == 0 || frames.len() >= self.peers.len()).then_some(*hop)
    }

    /// Gives each partition what arrived for it in a hop, unless the frames say that the spread has ended.
    fn take_in(&mut self, hop: u32, pace: Pace, step: &mut Step) {
        let frames = self.inbox.get(&hop).map_or(&[][..], Vec::as_slice);
        let sum = |part: fn(&Frame) -> u64| {
            let parts = frames.iter().map(|(_, frame)| part(frame));
            parts.fold(0, u64::saturating_add)
        };
        // A pass is never interrupted: the kernel holds the arrivals of one hop, and no earlier hop may come between.
        if pace == Pace::Quick && (self.plan.is_async() || sum(Frame::amounts) > QUICK_MAX) {
            step.is_held = true;
            return;
        }
        if let Some(before) = hop.checked_sub(1).filter(|_| !self.plan.is_async()) {
            if !self.has_exclusions {
                step.hops.push(HopStats {
                    hop: before,
                    active: sum(|frame| frame.stats.active),
                    edges_followed: sum(|frame| frame.stats.edges_followed),
                });
            }
            let emitted = sum(|frame| frame.emitted).max(u64::from(self.has_exclusions));
            let activated = sum(|frame| frame.activated);
            if let Some(end) = self.plan.parameters.end_after(before, emitted, activated) {
                self.phase = Phase::Reporting(end);
                return;
            }
        }
        for (source, frame) in self.inbox.remove(&hop).unwrap_or_default() {
            if let Some(annexes) = &mut self.annexes {
                annexes.receive(source, &frame.annex, &self.locals);
            }
            for section in &frame.sections {
                self.locals.take(section);
                if !self.is_in_rounds() {
                    book(&mut self.consumed, cell(&self.plan, section), section.sum());
                }
            }
        }
        if !self.plan.is_async() && hop < self.plan.parameters.hops {
            self.awaited = hop + 1;
        }
        self.phase = Phase::Processing(hop);
    }

    /// Whether a hop takes no more than a moment.
    fn is_quick(&self, hop: u32) -> bool {
        let ahead = self.locals.ahead(&self.plan.parameters, hop, QUICK_MAX);
        let asks = || hop == 0 && self.annexes.is_some() && has_questions(&self.locals);
        ahead.sum::<Option<u64>>().is_some_and(|it| it <= QUICK_MAX) && !asks()
    }

    /// One hop at all partitions of this node; then frames for the next one, or the end.
    fn process(
        &mut self,
        hop: u32,
        (pace, crew): (Pace, &dyn Crew),
        step: &mut Step,
    ) -> Result<(), SpreadError<A::Error>> {
        let (plan, limit) = (&self.plan, self.frontier_limit);
        if limit.is_some_and(|it| it.foresees_too_many(&self.locals, &plan.parameters, hop)) {
            self.phase = Phase::Done;
            return Ok(());
        }
        if pace == Pace::Quick && !self.is_quick(hop) {
            step.is_held = true;
            return Ok(());
        }
        if let (0, Some(annexes)) = (hop, &mut self.annexes) {
            annexes.begin(&self.locals, plan);
        }
        let (sent, sections) = (self.locals).process(plan, hop, self.annexes.as_ref(), crew)?;
        if limit.is_some_and(|it| it.is_exceeded(&self.locals, &plan.parameters, &sent)) {
            self.phase = Phase::Done;
            return Ok(());
        }
        add_hops(&mut self.hops, &[sent.stats]);
        let remaining = plan.parameters.hops.saturating_sub(hop + 1);
        book_remaining(&mut self.pruned, remaining, u128::from(sent.pruned));
        sections.into_iter().for_each(|it| self.post(it));
        self.phase = if self.plan.is_async() {
            self.continue_pass(hop, sent.kept, step)
        } else if hop == self.plan.parameters.hops {
            Phase::Reporting(ReportEnd::Complete)
        } else {
            self.emit(sent.stats, sent.outgoing + sent.kept, step);
            Phase::Awaiting
        };
        Ok(())
    }

    /// Books a section, and keeps it for the next frame to its node.
    fn post(&mut self, section: Section) {
        let receiver = match self.is_in_rounds() {
            true => Some(self.plan.coordinator),
            false => {
                book(&mut self.sent, cell(&self.plan, &section), section.sum());
                self.plan.node_at(section.to)
            }
        };
        if let Some(node) = receiver.filter(|node| self.peers.contains(node)) {
            self.outbox.entry(node).or_default().push(section);
        }
    }

    /// What follows a hop in `async` mode. What it has left on this node goes on in the same pass.
    fn continue_pass(&mut self, hop: u32, kept: u64, step: &mut Step) -> Phase {
        if self.plan.parameters.is_exhausted(self.locals.activated()) {
            return Phase::Reporting(ReportEnd::TooManyActivated { hop: 0 });
        }
        let own = self.outbox.remove(&self.node).unwrap_or_default();
        if kept > 0 || !own.is_empty() {
            let frames = self.inbox.entry(hop + 1).or_default();
            frames.push((self.node, Frame::of(own)));
        }
        if !self.inbox.is_empty() {
            return Phase::Awaiting;
        }
        self.emit(HopStats::default(), 0, step);
        Phase::Reporting(ReportEnd::Complete)
    }

    /// Makes the frames of the awaited hop, one for each peer.
    fn emit(&mut self, stats: HopStats, emitted: u64, step: &mut Step) {
        self.sequence += 1;
        let activated = self.locals.activated();
        for &node in &self.peers {
            let sections = self.outbox.remove(&node).unwrap_or_default();
            if self.plan.is_async() && sections.is_empty() {
                continue;
            }
            let annexes = self.annexes.as_mut();
            let frame = Frame {
                hop: self.awaited,
                sequence: self.sequence,
                activated,
                emitted,
                stats,
                sections,
                annex: annexes.map_or_else(Annex::default, |it| it.take(node)),
            };
            if node == self.node && !self.is_in_rounds() {
                self.inbox.entry(frame.hop).or_default().push((node, frame));
            } else {
                let content = Content::Frame(Box::new(frame));
                (step.messages).push((node, self.plan.message(self.node, content)));
            }
        }
    }

    /// After an exclusion those that go on need frames of all hops, even if there is nothing in them.
    fn emit_nothing_more(&mut self, step: &mut Step) {
        while self.has_exclusions && self.awaited < self.plan.parameters.hops {
            self.awaited += 1;
            self.emit(HopStats::default(), 0, step);
        }
        self.inbox.clear();
    }

    fn report(
        &mut self,
        end: ReportEnd,
        pace: Pace,
        step: &mut Step,
    ) -> Result<(), SpreadError<A::Error>> {
        let report = self.locals.report(&self.plan, pace);
        let Some(report) = report.map_err(SpreadError::Adjacency)? else {
            step.is_held = true;
            return Ok(());
        };
        self.sequence += 1;
        let report = Content::Report(Box::new(Report {
            sequence: self.sequence,
            end,
            hops: self.hops.clone(),
            sent: self.sent.clone(),
            consumed: self.consumed.clone(),
            pruned: self.pruned.clone(),
            ..report
        }));
        let message = self.plan.message(self.node, report);
        step.messages.push((self.plan.coordinator, message));
        if self.plan.is_async() && end == ReportEnd::Complete {
            self.phase = Phase::Awaiting;
        } else {
            // The next query can have their memory now, and need not wait for the coordinator's word.
            (self.phase, self.locals) = (Phase::Done, Locals::new());
        }
        Ok(())
    }
}

/// Where the ledger books a section.
fn cell(plan: &SpreadPlan, section: &Section) -> Cell {
    let id = |place: usize| plan.partitions[place].partition;
    Cell {
        from: section.from.map(id),
        to: id(section.to),
        remaining: plan.parameters.hops - section.hop,
    }
}
