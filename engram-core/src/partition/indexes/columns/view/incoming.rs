//! The edges into each node of several partitions as one list, which spares large statements a search in each partition
//! and a merge. It is derived from the bases, and serves the nodes whose edges no delta has changed.

use std::ops::Range;

use rustc_hash::FxHashSet;

use super::{JoinedColumns, Name};
use crate::checkpoint::NoSpill;
use crate::partition::indexes::columns::base::{Lists, NOWHERE, PREFETCHED_LISTS};
use crate::partition::indexes::columns::catch_up::CHANGE_BYTES;
use crate::partition::indexes::columns::version::within;
use crate::planted;
use crate::transaction::Heading;
use crate::types::MemoryHash;

/// The lists take eight bytes for an edge.
const LISTED_EDGES_MAX: usize = 32 << 20;

pub(super) struct Incoming {
    /// The edges of all bases by their type, then by the hash of their source. A list holds positions among them.
    edges: Vec<u32>,
    /// By part and name: the edges of that type.
    types: Vec<Vec<Range<u32>>>,
    lists: Lists,
    /// The nodes of a part have the lists from its number to the next.
    firsts: Vec<u32>,
}

/// The lists of one type, as one view reads them.
pub(super) struct TypedLists<'a> {
    view: &'a JoinedColumns,
    incoming: &'a Incoming,
    edges: Range<u32>,
    changed: &'a FxHashSet<u32>,
}

fn list_of(view: &JoinedColumns, firsts: &[u32], node: u32) -> Option<u32> {
    let (part, _, vertex) = view.locate(node);
    (vertex < firsts[part + 1] - firsts[part]).then(|| firsts[part] + vertex)
}

impl TypedLists<'_> {
    /// To be called with the nodes that are left, as [`Lists::prefetch`].
    #[inline]
    pub fn prefetch(&self, nodes: &[u32]) {
        let Incoming { lists, firsts, .. } = self.incoming;
        let ahead = |at: usize| list_of(self.view, firsts, *nodes.get(at)?);
        lists.prefetch_ahead(ahead(PREFETCHED_LISTS), ahead(2 * PREFETCHED_LISTS));
    }

    /// `None` if the bases do not tell.
    #[inline]
    pub fn of(&self, node: u32) -> Option<impl ExactSizeIterator<Item = u32>> {
        let Incoming { lists, edges, .. } = self.incoming;
        let list = list_of(self.view, &self.incoming.firsts, node);
        let list = list.filter(|_| !self.changed.contains(&node))?;
        let own = match lists.window(list, &self.edges) {
            Some((window, len)) => &window[..len],
            None => within(lists.of(list), self.edges.clone()),
        };
        Some(own.iter().map(|it| edges[*it as usize]))
    }
}

impl JoinedColumns {
    /// For a single type, if the lists exist or are due. Both ends of all its edges must exist.
    pub(super) fn incoming(&self, kind: &[Name]) -> Option<TypedLists<'_>> {
        if kind.len() != self.parts.len() {
            return None;
        }
        if self.changed_targets.get().is_none() {
            let versions = self.parts.iter().map(|it| &it.version);
            let edges = versions.clone().map(|it| it.base.edges() as usize).sum();
            let changes: usize = versions.map(|it| it.delta.bytes / CHANGE_BYTES).sum();
            let is_due = self.crossings().incoming.get().is_some() || self.is_due(edges);
            if edges > LISTED_EDGES_MAX || !is_due || self.meet(0) < changes {
                return None;
            }
        }
        let changed = self.changed_targets.get_or_init(|| self.find_changed());
        let incoming = &self.crossings().incoming;
        let incoming = incoming.get_or_init(|| self.derive_incoming()).as_ref()?;
        let mut ranges = (incoming.types.iter().zip(kind)).filter_map(|it| it.0.get(it.1.index()));
        Some(TypedLists {
            edges: ranges
                .find(|it| !it.is_empty())
                .cloned()
                .unwrap_or_default(),
            view: self,
            incoming,
            changed,
        })
    }

    /// The nodes of the bases that have gained or lost an incoming edge.
    #[cold]
    fn find_changed(&self) -> FxHashSet<u32> {
        let parts = || self.parts.iter().map(|it| &it.version);
        let hashes = parts().flat_map(|version| {
            let vertices = version.delta.adjacency[Heading::In as usize].keys();
            vertices.map(|it| version.hash(it))
        });
        let node = |hash: MemoryHash| {
            let mut homes = parts().enumerate();
            homes.find_map(|(part, it)| Some(self.handle(part, it.base.nodes.find(hash)?)))
        };
        match planted!("copy-lists-ignore-changes") {
            true => FxHashSet::default(),
            false => hashes.filter_map(node).collect(),
        }
    }

    #[cold]
    fn derive_incoming(&self) -> Option<Incoming> {
        let bases = Vec::from_iter(self.parts.iter().map(|it| &it.version.base));
        let mut types = Vec::from_iter(bases.iter().map(|it| vec![0..0; it.types.len()]));
        let (mut edges, mut firsts) = (Vec::new(), vec![0]);
        for (part, base) in bases.iter().enumerate() {
            firsts.push(firsts[part] + base.nodes.len());
            for own in (0..base.types.len() as u32).map(Name) {
                let is_new = own != Name::NODE && types[part][own.index()].is_empty();
                if is_new && !base.edges_of(own).is_empty() {
                    let text = self.parts[part].text(own);
                    let kind = Vec::from_iter(self.parts.iter().map(|it| it.name(&text)));
                    let first = edges.len() as u32;
                    self.push_by_source(&kind, &mut edges);
                    for (ranges, name) in types.iter_mut().zip(kind) {
                        if let Some(range) = ranges.get_mut(name.index()) {
                            *range = first..edges.len() as u32;
                        }
                    }
                }
            }
        }
        let table = self.table(0)?;
        let owners = Vec::from_iter(edges.iter().map(|edge| {
            let target = self.stored_target(table, *edge);
            list_of(self, &firsts, target).unwrap_or(NOWHERE)
        }));
        let pairs = owners.iter().copied().zip(0..).filter(|it| it.0 != NOWHERE);
        let lists = Lists::new(firsts[bases.len()] as usize, &pairs, &NoSpill).ok()?;
        Some(Incoming {
            edges,
            types,
            lists,
            firsts,
        })
    }

    /// Appends the edges of one type in all bases, in the order of their sources.
    fn push_by_source(&self, kind: &[Name], edges: &mut Vec<u32>) {
        let sourced = self.parts.iter().enumerate().flat_map(|(part, view)| {
            let stored = view.version.base.edges_of(kind[part]);
            stored.map(move |it| {
                let source = view.other_end(it, Heading::In);
                (self.handle(part, source), self.handle(part, it))
            })
        });
        edges.extend(self.sorted(sourced).into_iter().map(|it| it.2));
    }
}
