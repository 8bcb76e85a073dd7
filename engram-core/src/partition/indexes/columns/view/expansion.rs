//! Follows the edges of many nodes in [`JoinedColumns`]. Where no edge of the types lacks an end, it tests none.

use super::crossings::Table;
use super::incoming::TypedLists;
use super::{JoinedColumns, Name};
use crate::partition::indexes::columns::base::{NOWHERE, PREFETCHED_LISTS};
use crate::transaction::Heading;

/// The edges of some types in several parts, which all have both of their ends.
struct Whole<'a> {
    view: &'a JoinedColumns,
    table: &'a Table,
    types: &'a [Name],
    incoming: Option<TypedLists<'a>>,
}

impl Whole<'_> {
    #[inline]
    fn prefetch(&self, nodes: &[u32], heading: Heading) {
        if heading == Heading::In {
            return self.incoming.iter().for_each(|it| it.prefetch(nodes));
        }
        let ahead = |at: usize| {
            let (_, view, vertex) = self.view.locate(*nodes.get(at)?);
            Some((&view.version.base.adjacency[Heading::Out as usize], vertex))
        };
        if let Some((lists, vertex)) = ahead(2 * PREFETCHED_LISTS) {
            lists.prefetch_ahead(None, Some(vertex));
        }
        if let Some((lists, vertex)) = ahead(PREFETCHED_LISTS) {
            lists.prefetch_ahead(Some(vertex), None);
        }
    }

    /// Appends the edges at a node without their ends. `None` if they have to be merged from the parts.
    #[inline]
    fn push(&self, (node, heading): (u32, Heading), edges: &mut Vec<u32>) -> Option<()> {
        if heading == Heading::In {
            edges.extend(self.incoming.as_ref()?.of(node)?);
            return Some(());
        }
        let ((part, view, vertex), start) = (self.view.locate(node), edges.len());
        let types = self.view.names_of(part, self.types);
        if let [kind] = types
            && let Some((window, len)) =
                (view.version).window((vertex, heading), &view.version.base.edges_of(*kind))
        {
            edges.extend_from_slice(&window.map(|it| self.view.handle(part, it)));
            edges.truncate(start + len);
        } else {
            view.all_edges((vertex, heading), types, edges);
            (edges[start..].iter_mut()).for_each(|it| *it = self.view.handle(part, *it));
        }
        Some(())
    }

    /// Appends the ends that are missing. In a loop of their own, the misses of the cache overlap.
    #[inline]
    fn add_ends(&self, heading: Heading, edges: &[u32], ends: &mut Vec<u32>) {
        let (view, start) = (self.view, ends.len());
        if heading == Heading::In {
            return ends.extend(edges[start..].iter().map(|edge| {
                let (part, columns, edge) = view.locate(*edge);
                view.handle(part, columns.other_end(edge, heading))
            }));
        }
        ends.extend((edges[start..].iter()).map(|it| view.stored_target(self.table, *it)));
        for (end, edge) in ends[start..].iter_mut().zip(&edges[start..]) {
            if *end == NOWHERE {
                *end = view.other_end(*edge, heading).unwrap_or(NOWHERE);
            }
        }
    }
}

impl JoinedColumns {
    /// For a reader who has met, or is about to meet, so many more edges.
    fn whole<'a>(
        &'a self,
        (headings, types): (&[Heading], &'a [Name]),
        edges: usize,
    ) -> Option<Whole<'a>> {
        (self.parts.len() > 1 && self.count_dangling(types, edges)? == 0).then_some(())?;
        Some(Whole {
            view: self,
            table: self.table(0)?,
            incoming: (headings.contains(&Heading::In))
                .then(|| self.incoming(types))
                .flatten(),
            types,
        })
    }

    /// As [`Self::edges`] for `nodes[next..]` and each heading, until it has found `enough`. A loop is found once. For
    /// each edge, `origins` gets the position of its node. Returns the position of the first node that is left.
    pub fn expand(
        &self,
        (nodes, mut next): (&[u32], usize),
        (headings, types): (&[Heading], &[Name]),
        enough: usize,
        [origins, edges, ends]: [&mut Vec<u32>; 3],
    ) -> usize {
        if let ([heading], [only]) = (headings, &self.parts[..]) {
            next = only.expand((nodes, next), (*heading, types), enough, [origins, edges]);
            only.other_ends(&edges[ends.len()..], *heading, ends);
            return next;
        }
        let (whole, first) = (self.whole((headings, types), 0), (next, edges.len()));
        while next < nodes.len() && edges.len() < enough {
            let node = nodes[next];
            for (turn, &heading) in headings.iter().enumerate() {
                let start = edges.len();
                if let Some(whole) = &whole {
                    whole.prefetch(&nodes[next..], heading);
                    let is_pushed = whole.push((node, heading), edges).is_some();
                    if !is_pushed || headings.len() > 1 {
                        whole.add_ends(heading, edges, ends);
                    }
                    if !is_pushed {
                        self.edges((node, heading), types, [edges, ends]);
                    }
                } else {
                    self.edges((node, heading), types, [edges, ends]);
                }
                // The first heading has found the loops. They are adjacent.
                if turn > 0
                    && let Some(at) = (start..ends.len()).find(|it| ends[*it] == node)
                {
                    let loops = at..at + ends[at..].partition_point(|it| *it == node);
                    edges.drain(loops.clone());
                    ends.drain(loops);
                }
            }
            origins.resize(edges.len(), next as u32);
            next += 1;
        }
        if let Some(whole) = whole {
            whole.add_ends(headings[0], edges, ends);
        }
        if self.parts.len() > 1 {
            self.meet(next - first.0 + edges.len() - first.1);
        }
        next
    }

    /// As [`Self::degree_bound`], for each node.
    pub fn degree_bounds(&self, nodes: &[u32], heading: Heading, types: &[Name]) -> Vec<u32> {
        let whole = self.whole((&[heading], types), nodes.len());
        let bounds = nodes.iter().enumerate().map(|(at, node)| {
            let listed = whole.as_ref().and_then(|it| {
                it.prefetch(&nodes[at..], heading);
                Some(it.incoming.as_ref()?.of(*node)?.len() as u32)
            });
            listed.unwrap_or_else(|| self.degree_bound((*node, heading), types))
        });
        bounds.collect()
    }

    /// As [`ColumnView::degrees`](super::ColumnView::degrees).
    pub fn degrees(&self, nodes: &[u32], heading: Heading, types: &[Name]) -> Option<Vec<u32>> {
        if let [view] = &self.parts[..] {
            return view.degrees(nodes, heading, types);
        }
        let bounds = self.degree_bounds(nodes, heading, types);
        let edges = bounds.iter().map(|it| *it as usize).sum();
        (self.count_dangling(types, edges)? == 0).then_some(bounds)
    }
}
