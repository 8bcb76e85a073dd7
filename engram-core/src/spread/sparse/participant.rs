//! A node's part in the rounds of one spread. A partition joins when activation first reaches it.

use super::RoundError;
use super::wire::{Round, RoundReply};
use crate::spread::board::Outgoing;
use crate::spread::ledger::Cells;
use crate::spread::local::{Local, QUICK_MAX, is_quick, report};
use crate::spread::outcome::{HopStats, add_hops};
use crate::spread::wire::{Arrival, QueryId, Report};
use crate::spread::{Adjacency, Crew, Pace, ParticipantError, SpreadParameters};
use crate::types::{NodeId, PartitionId};

/// Rounds are the first attempt of their query.
const ATTEMPT: u32 = 1;
/// The edges of one hop seldom lead to the same memory more often, on average.
const EDGES_PER_TARGET: u64 = 4;
/// So many targets of a hop must be on this node before their edges are taken as typical of all.
const SAMPLE_MIN: u64 = if cfg!(test) { 4 } else { 16 };

pub struct RoundParticipant<A> {
    query: QueryId,
    node: NodeId,
    parameters: SpreadParameters,
    locals: Vec<Local<A>>,
    /// Not yet taken in, with the places of their partitions in `locals`.
    arrivals: Vec<(usize, Vec<Arrival>)>,
    /// The hop of the current round, until it is processed.
    due: Option<u32>,
    frontier_max: u64,
    /// The hops that it has processed.
    hops: Vec<HopStats>,
    seeds: Cells,
}

impl<A: Adjacency> RoundParticipant<A> {
    #[must_use]
    pub fn new(query: QueryId, node: NodeId, parameters: SpreadParameters) -> Self {
        Self {
            query,
            node,
            parameters,
            locals: Vec::new(),
            arrivals: Vec::new(),
            due: None,
            frontier_max: 0,
            hops: Vec::new(),
            seeds: Cells::new(),
        }
    }

    fn place_of(&self, partition: PartitionId) -> Option<usize> {
        self.locals.iter().position(|it| it.partition == partition)
    }

    /// The partitions that the caller has to [add](Self::add) before this round.
    #[must_use]
    pub fn lacking(&self, round: &Round) -> Vec<PartitionId> {
        let reached = round.arrivals.iter().map(|(partition, _)| *partition);
        reached.filter(|it| self.place_of(*it).is_none()).collect()
    }

    pub fn add(&mut self, partition: PartitionId, adjacency: A) {
        (self.locals).push(Local::new(partition, adjacency, &self.parameters));
    }

    /// Takes the next round, which [`Self::reply`] then answers.
    ///
    /// # Errors
    /// When it is not one that the coordinator could send now; the participant is lost then.
    pub fn begin(&mut self, round: Round) -> Result<(), RoundError> {
        let last = self.hops.last().map(|stats| stats.hop);
        if (round.hop).is_some_and(|hop| Some(hop) <= last || hop > self.parameters.hops) {
            return Err(RoundError::Unfit("its hop is out of order"));
        }
        for (partition, arrivals) in round.arrivals {
            let place = self.place_of(partition);
            let place = place.ok_or(RoundError::Unfit("a partition is not open"))?;
            let has_paths = self.parameters.explain && round.hop != Some(0);
            if arrivals.iter().any(|it| it.best.is_some() != has_paths) {
                return Err(RoundError::Unfit("its predecessors do not match the query"));
            }
            if round.hop == Some(0) {
                self.locals[place].note_seeds(&arrivals, &self.parameters, &mut self.seeds);
            }
            self.arrivals.push((place, arrivals));
        }
        (self.due, self.frontier_max) = (round.hop, round.frontier_max);
        Ok(())
    }

    /// `None` if a quick step cannot finish; one at [`Pace::Whole`] then goes on from there.
    ///
    /// # Errors
    /// When a hop cannot be processed; the participant is lost then.
    pub fn reply(
        &mut self,
        pace: Pace,
        crew: &dyn Crew,
    ) -> Result<Option<RoundReply>, ParticipantError<A::Error>> {
        if let Some(hop) = self.due {
            let arrived: usize = self.arrivals.iter().map(|(_, it)| it.len()).sum();
            if pace == Pace::Quick && arrived as u64 > QUICK_MAX {
                return Ok(None);
            }
            for (place, arrivals) in self.arrivals.drain(..) {
                self.locals[place].bench.take(arrivals);
            }
            // A hop that follows so many edges reaches too many memories, and would only be computed twice.
            if hop < self.parameters.hops && self.is_too_many(self.ahead(hop)) {
                return Ok(Some(RoundReply::TooLarge));
            }
            if pace == Pace::Quick && !is_quick(&self.locals, &self.parameters, hop) {
                return Ok(None);
            }
            self.due = None;
            let sent = self.process(hop, crew)?;
            if hop < self.parameters.hops {
                return Ok(Some(sent));
            }
        }
        let who = (self.query, ATTEMPT, self.node);
        let report = report(&mut self.locals, &self.parameters, who, pace);
        Ok(report.map_err(ParticipantError::Adjacency)?.map(|report| {
            RoundReply::Done(Box::new(Report {
                hops: std::mem::take(&mut self.hops),
                consumed: std::mem::take(&mut self.seeds),
                ..report
            }))
        }))
    }

    /// The memories and edges that a hop will look at here, as far as the arrays tell.
    fn ahead(&self, hop: u32) -> u64 {
        let enough = self
            .frontier_max
            .saturating_add(1)
            .saturating_mul(EDGES_PER_TARGET);
        let locals = self.locals.iter();
        let ahead = locals.filter_map(|it| it.bench.ahead(&self.parameters, hop, enough));
        ahead.sum()
    }

    fn is_too_many(&self, edges: u64) -> bool {
        edges / EDGES_PER_TARGET > self.frontier_max
    }

    /// Whether the hop after this one will be too large, judged by the targets that stay here. Each node sees only
    /// its own part of that hop, so all of them would compute it before the coordinator gives up.
    fn foresees_too_many(&self, hop: u32, kept: u64, outgoing: u64) -> bool {
        // The frontier before the last hop has a higher limit.
        hop + 2 < self.parameters.hops
            && kept >= SAMPLE_MIN
            && self.is_too_many(self.ahead(hop + 1).saturating_mul(kept + outgoing) / kept)
    }

    fn process(
        &mut self,
        hop: u32,
        crew: &dyn Crew,
    ) -> Result<RoundReply, ParticipantError<A::Error>> {
        let (mut outgoing, mut activated, mut kept) = (Vec::new(), 0, 0);
        for Local {
            adjacency, bench, ..
        } in &mut self.locals
        {
            let outlet = |it: Outgoing| {
                if outgoing.len() as u64 <= self.frontier_max {
                    outgoing.push((it.slot, it.arrival));
                }
            };
            let (stats, sent) = bench.process(adjacency, &self.parameters, hop, (crew, outlet))?;
            add_hops(&mut self.hops, &[stats]);
            if outgoing.len() as u64 > self.frontier_max {
                return Ok(RoundReply::TooLarge);
            }
            activated += bench.activated();
            kept += sent.kept;
        }
        if self.foresees_too_many(hop, kept, outgoing.len() as u64) {
            return Ok(RoundReply::TooLarge);
        }
        Ok(RoundReply::Sent {
            activated,
            kept,
            outgoing,
        })
    }
}
