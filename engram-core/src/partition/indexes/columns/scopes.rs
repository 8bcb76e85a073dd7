//! The edges of each scope, so that it has counters and degrees although it shares its partition.
//!
//! The first reader of a scope counts its edges in the base. The delta keeps what has changed since.

use std::collections::BTreeMap;

use super::base::label_set;
use super::names::Name;
use super::version::Version;
use crate::transaction::Heading;

/// A base forgets its scopes' counts when it has so many.
const COUNTED_SCOPES_MAX: usize = 4_096;

/// By type, and under [`Name::NODE`] for all types.
#[derive(Clone, Default)]
pub struct ScopeEdges(BTreeMap<Name, ScopeCounts>);

#[derive(Clone, Copy, Default)]
pub struct ScopeCounts {
    /// The edges between two nodes of the scope.
    pub inner: i64,
    /// The edges with exactly one end among its nodes.
    pub crossing: i64,
}

impl ScopeEdges {
    #[inline]
    pub fn of(&self, kind: Name) -> ScopeCounts {
        self.0.get(&kind).copied().unwrap_or_default()
    }

    fn add(&mut self, kind: Name, is_inner: bool, step: i64) {
        for kind in [kind, Name::NODE] {
            let counts = self.0.entry(kind).or_default();
            match is_inner {
                true => counts.inner += step,
                false => counts.crossing += step,
            }
        }
    }
}

impl Version {
    pub(crate) fn scope_edges(&self, scope: Name) -> ScopeEdges {
        let known = self.summaries.scopes.lock().get(&scope).cloned();
        let mut edges = known.unwrap_or_else(|| {
            let edges = self.stored_scope_edges(scope);
            let mut kept = self.summaries.scopes.lock();
            if kept.len() >= COUNTED_SCOPES_MAX {
                kept.clear();
            }
            kept.insert(scope, edges.clone());
            edges
        });
        for (kind, change) in self
            .delta
            .scopes
            .get(scope.0)
            .into_iter()
            .flat_map(|it| &it.0)
        {
            let counts = edges.0.entry(*kind).or_default();
            counts.inner += change.inner;
            counts.crossing += change.crossing;
        }
        edges
    }

    fn stored_scope_edges(&self, scope: Name) -> ScopeEdges {
        let (base, mut edges) = (&self.base, ScopeEdges::default());
        for &node in base.members.of(scope.0) {
            for heading in [Heading::Out, Heading::In] {
                for &edge in base.adjacency[heading as usize].of(node) {
                    let labels = base
                        .label_set_of
                        .get(self.other_end(edge, heading) as usize);
                    let is_inner = labels
                        .is_some_and(|it| label_set(&base.label_sets, *it).contains(&scope.0));
                    if !is_inner || heading == Heading::Out {
                        edges.add(self.kind(edge), is_inner, 1);
                    }
                }
            }
        }
        edges
    }

    /// The scope among the labels of a node.
    fn scope_in(&self, labels: &[u32]) -> Option<u32> {
        (labels.get(1).copied()).filter(|it| !self.base.names.read().is_of_graph(Name(*it)))
    }

    /// An edge comes or goes.
    pub(crate) fn count_scoped_edge(&mut self, ends: [u32; 2], kind: Name, step: i64) {
        let [from, to] = ends.map(|it| self.scope_in(self.labels(it)));
        for scope in from.into_iter().chain(to.filter(|_| from != to)) {
            self.delta.scopes.edit(scope).add(kind, from == to, step);
        }
    }

    /// A node with these labels comes or goes, while its edges stay.
    pub(crate) fn count_scoped_node(&mut self, vertex: u32, labels: &[u32], step: i64) {
        let Some(scope) = self.scope_in(labels) else {
            return;
        };
        for heading in [Heading::Out, Heading::In] {
            let mut edges = Vec::new();
            self.edges(vertex, heading).append_to(&mut edges);
            for edge in edges {
                let (kind, other) = (self.kind(edge), self.other_end(edge, heading));
                let is_inner = self.has_label(other, Name(scope));
                let counts = self.delta.scopes.edit(scope);
                if other != vertex {
                    counts.add(kind, is_inner, step);
                    counts.add(kind, false, -step * i64::from(is_inner));
                } else if heading == Heading::Out {
                    counts.add(kind, true, step);
                }
            }
        }
    }
}
