//! Which edges of a vertex a walk or a search takes. Partitions and packs supply the vertex.

use super::search_edges::VertexKind;
use crate::types::MemoryId;
use crate::walk::Ask;

/// A vertex as one query sees it: after its filter, and with the relations that it follows.
pub trait WalkVertex {
    /// Names the source of an edge.
    type Source;
    type Edge;
    type Error;

    /// `None` unless the memory exists and passes the filter.
    fn id(&self) -> Result<Option<MemoryId>, Self::Error>;

    /// Appends the first `limit` out-edges.
    fn out_edges(&self, limit: usize, edges: &mut Vec<Self::Edge>) -> Result<(), Self::Error>;

    /// Appends the first `limit` in-edges whose source is in the query's scope and is accepted.
    fn in_edges(
        &self,
        limit: usize,
        accept: impl Fn(Self::Source) -> Result<bool, Self::Error>,
        edges: &mut Vec<Self::Edge>,
    ) -> Result<(), Self::Error>;

    /// Appends this vertex's edges in one round of a walk, which has `taken` edges so far. `position` counts through
    /// the round's own memories, whose ids are returned, and then through its targets.
    fn expand(
        &self,
        (ask, position): (&Ask, usize),
        taken: usize,
        edges: &mut Vec<Self::Edge>,
    ) -> Result<Option<MemoryId>, Self::Error> {
        // One edge too many shows that the answer is cut.
        let room = ask.edges_max.saturating_add(1).saturating_sub(taken);
        if position >= ask.own.len() {
            if room > 0 {
                self.in_edges(room, |_| Ok(true), edges)?;
            }
            return Ok(None);
        }
        let id = self.id()?;
        if id.is_some() && ask.out_edges && room > 0 {
            self.out_edges(room, edges)?;
        }
        Ok(id)
    }

    /// Returns the edges for the graph step of a search: at most one more than `edges_max` in each direction.
    fn surrounding_edges(
        &self,
        (kind, is_hub): (VertexKind, bool),
        edges_max: usize,
        kind_of: impl Fn(Self::Source) -> Result<VertexKind, Self::Error>,
    ) -> Result<Vec<Self::Edge>, Self::Error> {
        let is_visible = |kind| matches!(kind, VertexKind::Name | VertexKind::Memory);
        let (limit, mut edges) = (edges_max.saturating_add(1), Vec::new());
        if is_visible(kind) {
            self.out_edges(limit, &mut edges)?;
        }
        if !is_hub && kind != VertexKind::Hidden {
            self.in_edges(limit, |source| kind_of(source).map(is_visible), &mut edges)?;
        }
        Ok(edges)
    }
}

/// Classifies a vertex; `is_name` is `None` if it has no memory. Only the scope of a filter hides a name.
///
/// # Errors
/// Those of `fails_filter`.
pub fn vertex_kind<E>(
    is_name: Option<bool>,
    is_outside_scope: impl Fn() -> bool,
    fails_filter: impl Fn() -> Result<bool, E>,
) -> Result<VertexKind, E> {
    Ok(match is_name {
        None => VertexKind::Absent,
        Some(true) if is_outside_scope() => VertexKind::Hidden,
        Some(true) => VertexKind::Name,
        Some(false) if fails_filter()? => VertexKind::Hidden,
        Some(false) => VertexKind::Memory,
    })
}
