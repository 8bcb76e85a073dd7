//! The partitions that one node reads for a spread: a hop at all of them, and what the node reports of them.

use std::collections::{BTreeMap, BTreeSet};

use super::Adjacency;
use super::annex::Annexes;
use super::crew::Crew;
use super::engine::{Engine, Outgoing, Outlet, Sent};
use super::outcome::Top;
use super::packed::{Section, Sections};
use super::parameters::SpreadParameters;
use super::participant::Pace;
use super::plan::{SpreadMode, SpreadPlan};
use super::projection::Projection;
use super::reference::{SpreadError, missing};
use super::scratch::Marked;
use super::wire::Report;
use crate::types::{MemoryHash, MemoryId};

/// By their places in the plan.
pub(super) struct Locals<A>(BTreeMap<usize, Box<Local<A>>>);

struct Local<A> {
    adjacency: A,
    engine: Engine,
    seeds: Vec<(MemoryHash, u64)>,
}

/// Sorts what one partition sends in a hop into sections.
struct Sorter<'a> {
    plan: &'a SpreadPlan,
    from: usize,
    sections: &'a mut Sections,
    annexes: Option<&'a Annexes>,
    is_large: bool,
}

impl Outlet for &mut Sorter<'_> {
    #[inline]
    fn send(&mut self, Outgoing { slot, arrival }: Outgoing) {
        self.sections.to(self.plan.place(slot)).named.push(&arrival);
    }

    fn take_marked(&mut self, graph: &Projection, amounts: &mut Marked<'_>) -> u64 {
        self.is_large = true;
        let Some(annexes) = self.annexes else {
            return 0;
        };
        annexes.number(self.plan, (self.from, graph), amounts, self.sections)
    }
}

impl<A> Locals<A> {
    pub fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub fn is_open(&self, place: usize) -> bool {
        self.0.contains_key(&place)
    }

    pub fn arrays(&self, place: usize) -> Option<&Projection> {
        self.0.get(&place)?.engine.arrays()
    }

    pub fn all_arrays(&self) -> impl Iterator<Item = (usize, &Projection)> {
        (self.0.iter()).filter_map(|(place, it)| Some((*place, it.engine.arrays()?)))
    }

    /// Distinct memories activated so far.
    pub fn activated(&self) -> u64 {
        self.0.values().map(|it| it.engine.activated()).sum()
    }

    /// [`Engine::ahead`] of each partition.
    pub fn ahead(
        &self,
        parameters: &SpreadParameters,
        hop: u32,
        enough: u64,
    ) -> impl Iterator<Item = Option<u64>> {
        (self.0.values()).map(move |it| it.engine.ahead(parameters, hop, enough))
    }

    /// Takes in a section for the next hop. Its partition must be open, and have the arrays of its numbers.
    pub fn take(&mut self, section: &Section) {
        let Some(local) = self.0.get_mut(&section.to) else {
            unreachable!("a participant runs only with its partitions open");
        };
        if section.hop == 0 {
            let seeds = section.named.iter();
            local.seeds.extend(seeds.map(|it| (it.target, it.amount)));
        }
        if let Some((_, numbered)) = section.numbered.as_deref() {
            local.engine.take_numbered(numbered);
        }
        local.engine.take(section.named.iter());
    }
}

impl<A: Adjacency> Locals<A> {
    pub fn open(&mut self, plan: &SpreadPlan, place: usize, adjacency: A) {
        let slots = plan.partitions[place].slots;
        let mut engine = Engine::new(adjacency.projected(), slots, &plan.parameters);
        if let SpreadMode::Async { cut_off } = plan.mode {
            engine.cut_off = cut_off;
        }
        let local = Local {
            adjacency,
            engine,
            seeds: Vec::new(),
        };
        self.0.insert(place, Box::new(local));
    }

    /// Processes a hop at each partition. Returns their sums, and what leaves them.
    pub fn process(
        &mut self,
        plan: &SpreadPlan,
        hop: u32,
        annexes: Option<&Annexes>,
        crew: &dyn Crew,
    ) -> Result<(Sent, Vec<Section>), SpreadError<A::Error>> {
        let mut sections = Sections::new(plan.partitions.len(), hop + 1);
        let mut sum = Sent::default();
        sum.stats.hop = hop;
        for (&from, local) in &mut self.0 {
            sections.begin(from);
            let mut sorter = Sorter {
                plan,
                from,
                sections: &mut sections,
                annexes,
                is_large: false,
            };
            let outlet = (crew, &mut sorter);
            let sent = (local.engine).process(&local.adjacency, &plan.parameters, hop, outlet)?;
            if sorter.is_large
                && let Some((annexes, graph)) = annexes.zip(local.engine.arrays())
            {
                annexes.count_named(plan, graph, sections.current());
            }
            sum.stats.active += sent.stats.active;
            sum.stats.edges_followed += sent.stats.edges_followed;
            sum.outgoing += sent.outgoing;
            sum.kept += sent.kept;
            sum.pruned = sum.pruned.saturating_add(sent.pruned);
        }
        Ok((sum, sections.finish()))
    }

    /// What these partitions answer, without the hops and the accounts. `None` when a quick step cannot tell it.
    pub fn report(&mut self, plan: &SpreadPlan, pace: Pace) -> Result<Option<Report>, A::Error> {
        let parameters = &plan.parameters;
        // Paths, and seeds that no hop has looked at, have to be read.
        let mut seeds = self.0.values().flat_map(|local| &local.seeds);
        let is_unread = |(_, amount): &(_, u64)| parameters.counted(*amount, false).is_none();
        if pace == Pace::Quick && (parameters.explain || seeds.any(is_unread)) {
            return Ok(None);
        }
        // One more than is answered: it tells how certain the last place is.
        let limit = parameters.limit.saturating_add(1);
        let mut top = Top::new(limit);
        for (place, local) in &self.0 {
            for (memory, total) in local.engine.top(limit) {
                top.offer(total, (memory, *place));
            }
        }
        let top: Vec<((MemoryHash, usize), u64)> = top.finish().collect();
        let mut report = Report {
            activated_total: self.activated(),
            ..Report::default()
        };
        for (place, local) in &mut self.0 {
            let here = top.iter().filter(|((_, at), _)| at == place);
            let (memories, totals): (Vec<_>, Vec<_>) =
                here.map(|(it, total)| (it.0, *total)).unzip();
            let Some(ids) = local.ids(&memories, pace)? else {
                return Ok(None);
            };
            (report.activated).extend(memories.into_iter().zip(ids).zip(totals));
            let trace = std::mem::take(&mut local.engine.trace);
            for memory in BTreeSet::from_iter(trace.iter().map(|entry| entry.memory)) {
                report.names.push((memory, local.adjacency.id(memory)?));
            }
            report.trace.extend(trace);
            let partition = plan.partitions[*place].partition;
            report.pinned.push((partition, local.adjacency.pinned()));
            let seeds = local.seeds.iter().map(|(memory, _)| *memory);
            (report.missing_seeds).extend(missing(&local.adjacency, seeds)?);
        }
        Ok(Some(report))
    }
}

impl<A: Adjacency> Local<A> {
    /// `None` when a quick step cannot tell them.
    fn ids(&self, memories: &[MemoryHash], pace: Pace) -> Result<Option<Vec<MemoryId>>, A::Error> {
        let at_hand = self.adjacency.ids_at_hand(memories);
        if at_hand.is_some() || pace == Pace::Quick {
            return Ok(at_hand);
        }
        let ids = memories.iter().map(|memory| self.adjacency.id(*memory));
        ids.collect::<Result<_, _>>().map(Some)
    }
}
