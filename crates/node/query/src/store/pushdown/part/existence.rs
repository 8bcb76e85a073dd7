//! Whether the far ends of the own edges exist, which only their parts know.
//!
//! A small statement asks about each end. A large one finds all ends that are missing: those that the bases of their parts
//! lack, which the own base remembers, and those that a delta concerns.

use std::sync::Arc;

use engram_core::partition::Name;
use engram_core::planted;
use engram_core::transaction::Heading;
use engram_cypher::Result;
use engram_cypher::store::pushdown::{Reach, Wants};
use rustc_hash::FxHashSet;

use super::PartStore;
use super::foreign::Foreign;
use crate::store::pushdown::messages::{Answer, Question, Site};

/// With more ends in doubt, statements ask about those that they meet.
const SUSPECTS_MAX: usize = 256 << 10;
/// The ends that one question names.
const ASKED_ENDS_MAX: planted::Limit = planted::limit(32 << 10, 4);

#[derive(Default)]
pub struct Existence {
    /// The edges that the page has met.
    met: usize,
    /// After so many, finding all missing ends pays.
    due: Option<usize>,
    missing: Option<Missing>,
    /// The incoming edges and degrees that the page has read.
    incoming: usize,
    has_all_sources: bool,
}

struct Missing {
    vertices: FxHashSet<u32>,
    /// The types of the edges at them, each with their count.
    edges: Vec<(Name, u64)>,
}

impl<'p> PartStore<'p> {
    /// `None` if its part has to be asked.
    #[inline]
    pub(super) fn exists(&self, foreign: &mut Foreign<'p>, node: u32) -> Option<bool> {
        if node < self.view.vertex_end() {
            if self.view.shows(node) {
                return Some(true);
            }
            if let Some(missing) = &self.existence.borrow().missing
                && self.view.foreign_slot(node).is_some()
            {
                return Some(!missing.vertices.contains(&node));
            }
        }
        let number = self.number_of(foreign, node);
        foreign.nodes[number].exists
    }

    /// Whether the existence of the far end of every own edge is known.
    pub(super) fn knows_ends(&self) -> bool {
        self.is_alone() || self.existence.borrow().missing.is_some()
    }

    /// How many own edges of these types lack an end, if that is known.
    pub(super) fn count_dangling(&self, types: &[Name]) -> Option<u64> {
        let existence = self.existence.borrow();
        let edges = existence.missing.as_ref()?.edges.iter();
        Some(
            edges
                .filter(|it| types.is_empty() || types.contains(&it.0))
                .map(|it| it.1)
                .sum(),
        )
    }

    /// Whether [`Self::unchecked`] gives the own edges of these types.
    pub(super) fn has_all_ends(&self, types: &[Name]) -> bool {
        self.is_alone() || self.count_dangling(types) == Some(0)
    }

    /// Whether the source of every own edge is known to exist, before so many incoming edges or degrees are read.
    pub(super) fn has_all_sources(&self, reads: usize) -> bool {
        let existence = &mut *self.existence.borrow_mut();
        let before = existence.incoming;
        existence.incoming += reads;
        // An attempt may cost as much as the count so far, so the next one waits until that has doubled.
        if !existence.has_all_sources && existence.incoming.leading_zeros() < before.leading_zeros()
        {
            existence.has_all_sources = self.view.shows_all_sources(existence.incoming);
        }
        existence.has_all_sources
    }

    /// Counts own edges that are about to be followed, and finds all missing ends once that is worth it.
    pub(super) fn meet_edges(&self, edges: usize) -> Result<()> {
        if self.knows_ends() {
            return Ok(());
        }
        let mut existence = self.existence.borrow_mut();
        existence.met = existence.met.saturating_add(edges);
        let due = *existence.due.get_or_insert_with(|| self.cost_of_missing());
        if existence.met >= due && due < usize::MAX {
            drop(existence);
            let missing = self.find_missing()?;
            let mut existence = self.existence.borrow_mut();
            (existence.missing, existence.due) = (missing, Some(usize::MAX));
        }
        Ok(())
    }

    fn absent_in(&self, site: &Site) -> Option<Arc<[u32]>> {
        self.view.absent_ends(site.place.slots, site.outline.base?)
    }

    /// In edges.
    fn cost_of_missing(&self) -> usize {
        let sites = &self.layout.sites;
        let removed: usize = sites.iter().map(|it| it.outline.removed).sum();
        let changes = removed + self.view.new_vertices().len();
        let absent = sites.iter().map(|it| self.absent_in(it).map(|it| it.len()));
        match absent.sum::<Option<usize>>() {
            _ if sites.len() < self.layout.parts || !self.view.is_whole() => usize::MAX,
            absent if changes + absent.unwrap_or(0) > SUSPECTS_MAX => usize::MAX,
            Some(absent) => changes + absent,
            None => changes + self.view.edges_worth_ends(),
        }
    }

    /// The ends of the own base that the bases of their parts lack.
    fn find_absent(&self) -> Result<Vec<u32>> {
        let (sites, mut all, mut open) = (&self.layout.sites, Vec::new(), Vec::new());
        for site in sites {
            match self.absent_in(site) {
                Some(known) => all.extend_from_slice(&known),
                None if site.part == self.part => {
                    let ends =
                        [None, Some(site.place.slots)].map(|it| self.view.stored_ends_in(it));
                    open.push((site, Vec::new(), ends.concat()));
                }
                None => open.push((
                    site,
                    self.view.stored_ends_in(Some(site.place.slots)),
                    Vec::new(),
                )),
            }
        }
        let most = (ASKED_ENDS_MAX.get() * 8 / self.layout.parts_per_node()).max(1);
        while open.iter().any(|it| !it.1.is_empty()) {
            let mut asked = vec![Vec::new(); self.layout.parts];
            let chunks = open.iter_mut().map(|(site, ends, _)| {
                let chunk = ends.split_off(ends.len().saturating_sub(most));
                let question =
                    || Question::NotInBase(chunk.iter().map(|it| self.view.hash(*it)).collect());
                asked[site.part].extend((!chunk.is_empty()).then(question));
                chunk
            });
            let chunks = Vec::from_iter(chunks);
            let mut answers = self.ask(asked)?;
            for ((site, _, absent), chunk) in open.iter_mut().zip(chunks) {
                match answers[site.part].pop() {
                    Some(Answer::Positions(found)) => {
                        absent.extend(found.iter().filter_map(|it| chunk.get(*it as usize)));
                    }
                    Some(_) => return Err(self.unfit()),
                    None => {}
                }
            }
        }
        for (site, _, absent) in open {
            all.extend_from_slice(&absent);
            let base = site.outline.base.ok_or_else(|| self.unfit())?;
            self.view
                .keep_absent_ends(site.place.slots, base, absent.into());
        }
        Ok(all)
    }

    /// `None` if too many are in doubt.
    fn find_missing(&self) -> Result<Option<Missing>> {
        let (view, mut suspects) = (self.view, self.find_absent()?);
        if suspects.len() > SUSPECTS_MAX {
            return Ok(None);
        }
        suspects.extend(
            view.new_vertices()
                .chain(view.removed_nodes().iter().copied()),
        );
        let has_removed = |it: &Site| {
            it.part != self.part && it.outline.removed > 0 && !planted!("removed-ends-exist")
        };
        let asked = (self.layout.sites.iter())
            .map(|it| Vec::from_iter(has_removed(it).then_some(Question::Removed)));
        for answer in self.ask(asked.collect())?.into_iter().flatten() {
            let Answer::Hashes(removed) = answer else {
                return Err(self.unfit());
            };
            suspects.extend(removed.hashes().filter_map(|it| view.vertex(it)));
        }
        suspects.retain(|it| !view.shows(*it));
        self.fetch(&suspects, &Wants::default(), Reach::Nodes)?;
        let (foreign, mut edges) = (&mut *self.foreign.borrow_mut(), Vec::new());
        let gone = suspects
            .into_iter()
            .filter(|it| self.exists(foreign, *it) != Some(true));
        let vertices = FxHashSet::from_iter(gone);
        for vertex in &vertices {
            for heading in [Heading::Out, Heading::In] {
                view.all_edges((*vertex, heading), &[], &mut edges);
            }
        }
        let mut kinds = Vec::from_iter(edges.into_iter().map(|it| (view.kind(it), it)));
        kinds.sort_unstable();
        kinds.dedup();
        let edges = kinds
            .chunk_by(|a, b| a.0 == b.0)
            .map(|it| (it[0].0, it.len() as u64));
        Ok(Some(Missing {
            edges: edges.collect(),
            vertices,
        }))
    }
}
