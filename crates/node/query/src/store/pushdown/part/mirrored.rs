//! How a large page reads the far ends of its edges from mirrors, and adds to these what it has had to fetch.
//!
//! What must hold: a page neither reads nor adds the fact of a node that its part has changed since its base.

use std::sync::Arc;

use engram_core::planted;
use engram_core::value::Cell;
use engram_cypher::Result;
use engram_cypher::store::Token;

use super::PartStore;
use crate::store::pushdown::exchange::NODE_BYTES_MAX;
use crate::store::pushdown::messages::{Answer, Field, Question, Site};
use crate::store::pushdown::mirrors::{Mirror, Subject};
use crate::store::pushdown::packing::Fact;

/// A page that wants fields of fewer nodes fetches them all.
const WANTED_NODES_MIN: planted::Limit = planted::limit(4 << 10, 2);
/// After it has found too many changes, it tries again once it wants so many times more nodes.
const RETRY_GROWTH: usize = 4;
/// Adding to a mirror copies it, so a page must have at least one new fact for so many ends of the base.
const ENDS_PER_NEW_FACT: usize = 256;
/// The fields that one page reads from mirrors.
const MIRRORED_FIELDS_MAX: usize = 16;

#[derive(Default)]
pub struct Mirroring<'p> {
    /// How many nodes the page has wanted fields of, and from how many on it asks for the changes.
    wanted: usize,
    due: usize,
    /// A bit for each end of the base whose node has changed, once those are known.
    changed: Option<&'p [u8]>,
    opened: Vec<(Field<Token>, Subject, &'p Mirror)>,
}

/// The facts of a mirror that hold in the page's snapshot.
#[derive(Clone, Copy)]
pub struct Mirrored<'p> {
    mirror: &'p Mirror,
    changed: &'p [u8],
    first_end: u32,
}

impl<'p> Mirrored<'p> {
    /// The position of a node among the ends of the base, unless it has changed.
    #[inline]
    fn end(self, node: u32) -> Option<usize> {
        let end = node.checked_sub(self.first_end)? as usize;
        (self.changed.get(end / 8)? & (1 << (end % 8)) == 0).then_some(end)
    }

    #[inline]
    pub fn has(self, node: u32) -> bool {
        self.end(node).is_some_and(|it| self.mirror.has(it))
    }

    #[inline]
    pub fn cell(self, node: u32) -> Option<Cell<'p>> {
        self.mirror.cell(self.end(node)?)
    }
}

impl<'p> PartStore<'p> {
    fn count_ends(&self) -> usize {
        (self.view.new_vertices().start - self.view.stored_nodes()) as usize
    }

    /// `None` unless the page has opened the mirror of this field.
    pub(super) fn mirrored(&self, field: Field<Token>) -> Option<Mirrored<'p>> {
        let mirroring = self.mirroring.borrow();
        Some(Mirrored {
            mirror: mirroring.opened.iter().find(|it| it.0 == field)?.2,
            changed: mirroring.changed?,
            first_end: self.view.stored_nodes(),
        })
    }

    /// Before the page fetches these fields of so many nodes. It may ask once what the other parts have changed.
    pub(super) fn open_mirrors(&self, fields: &[Field<Token>], nodes: usize) -> Result<()> {
        // A fetch would also tell whether the ends exist.
        if fields.is_empty() || !self.knows_ends() {
            return Ok(());
        }
        let mirroring = &mut *self.mirroring.borrow_mut();
        mirroring.wanted += nodes;
        let is_due = mirroring.wanted >= mirroring.due.max(WANTED_NODES_MIN.get());
        if mirroring.changed.is_none() && is_due {
            mirroring.changed = self.find_changed(mirroring.wanted)?;
            mirroring.due = mirroring.wanted * RETRY_GROWTH;
        }
        let bases = self.layout.sites.iter().map(|it| it.outline.base);
        let Some(bases) = mirroring
            .changed
            .and_then(|_| bases.collect::<Option<Vec<_>>>())
        else {
            return Ok(());
        };
        let (mirrors, opened) = (&self.link().queries().mirrors, &mut mirroring.opened);
        for field in fields {
            if opened.len() < MIRRORED_FIELDS_MAX && !opened.iter().any(|it| it.0 == *field) {
                let subject = Subject {
                    part: self.part,
                    bases: bases.clone(),
                    field: field.map(|it| self.own.handles.borrow().name(*it).to_string()),
                };
                let mirror = mirrors.refresh(self.link().seams(), &subject, None);
                opened.push((*field, subject, self.hold(mirror.unwrap_or_default())));
            }
        }
        Ok(())
    }

    /// The bits of [`Mirroring::changed`]. `None` if listing the changes costs more than fetching so many nodes.
    fn find_changed(&self, nodes: usize) -> Result<Option<&'p [u8]>> {
        let fitting = NODE_BYTES_MAX / self.layout.parts_per_node() / size_of::<u128>();
        let most = (nodes / self.layout.parts).max(WANTED_NODES_MIN.get() * 8);
        let question = |site: &Site| {
            let is_asked = site.part != self.part && site.outline.has_changed_nodes;
            Vec::from_iter(is_asked.then_some(Question::Changed(most.min(fitting))))
        };
        let answers = self.ask(self.layout.sites.iter().map(question).collect())?;
        let (ends, first) = (self.count_ends(), self.view.stored_nodes());
        let mut bits = vec![0_u8; ends.div_ceil(8)];
        for answer in answers.into_iter().flatten() {
            let Answer::Hashes(changed) = answer else {
                return Ok(None);
            };
            let vertices = changed.hashes().filter_map(|it| self.view.vertex(it));
            for end in vertices.filter_map(|it| Some(it.checked_sub(first)? as usize)) {
                if end < ends && !planted!("mirror-ignores-changes") {
                    bits[end / 8] |= 1 << (end % 8);
                }
            }
        }
        Ok(Some(self.keep(&mut self.foreign.borrow_mut(), bits)))
    }

    /// At the end of a page, adds the facts that it has fetched to the mirrors.
    pub fn add_to_mirrors(&self) {
        let (foreign, ends) = (self.foreign.borrow(), self.count_ends());
        let mirrors = &self.link().queries().mirrors;
        for (field, subject, mirror) in &self.mirroring.borrow().opened {
            let Some(mirrored) = self.mirrored(*field) else {
                continue;
            };
            let facts = foreign.nodes.iter().zip(foreign.node_columns.get(*field));
            let cells = facts.filter_map(|(node, fact)| {
                let end = mirrored.end(node.handle).filter(|it| *it < ends)?;
                match (fact, node.exists) {
                    (Fact::Cell(cell), Some(true)) if !mirror.has(end) && Mirror::fits(*cell) => {
                        Some((end, *cell))
                    }
                    _ => None,
                }
            });
            if cells.clone().nth(ends / ENDS_PER_NEW_FACT).is_some()
                && let Some(more) = mirror.with((ends, mirrors.bytes_max()), cells)
            {
                mirrors.refresh(self.link().seams(), subject, Some(Arc::new(more)));
            }
        }
    }

    /// Keeps a mirror for as long as cells may borrow from it.
    fn hold(&self, mirror: Arc<Mirror>) -> &'p Mirror {
        let arena = self.grow_arena(Vec::new(), Some(mirror));
        (arena.mirror.as_deref()).unwrap_or_else(|| unreachable!("it was just put there"))
    }
}
