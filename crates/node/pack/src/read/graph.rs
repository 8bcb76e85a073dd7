//! The reads of neighbours, walks, spreads, reachability and the graph step of a search.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;

use engram_core::edges::EdgeValue;
use engram_core::filter::Filter;
use engram_core::partition::shared::{WalkVertex, vertex_kind};
use engram_core::partition::{Direction, NeighborsQuery, Surroundings, VertexKind};
use engram_core::scope::Scope;
use engram_core::search::EdgeAsk;
use engram_core::text::NAME_LABEL;
use engram_core::transaction::is_schema_id;
use engram_core::types::{Decay, MemoryHash, MemoryId, Relation, Unit};
use engram_core::walk::{Ask, Expanded, Heading, WalkEdge};
use engram_proto::convert::values_to_api;
use engram_proto::v1;
use futures::try_join;
use roaring::RoaringBitmap;

use super::Pack;
use super::vertices::{Link, Vertex};
use crate::Result;
use crate::format::Row;
use crate::format::pages::Presence;

/// Rows of a frontier that are expanded at once.
const FRONTIER_ROWS: usize = 65_536;

/// What a walk or a spread sees of the graph.
#[derive(Default)]
pub struct Follow {
    pub filter: Option<Filter>,
    /// Empty follows all.
    pub relations: BTreeSet<Relation>,
    /// `None`: the space's.
    pub decay: Option<Decay>,
    pub now_millis: u64,
}

/// The heaviest first, equal ones in the order of their keys.
#[derive(Default)]
pub struct Neighbors {
    pub edges: Vec<v1::Edge>,
    pub is_cut: bool,
}

/// An association of the vertex with this hash.
type Step = (MemoryHash, Direction, Link);

impl Link {
    fn is_among(&self, relations: &BTreeSet<Relation>) -> bool {
        relations.is_empty() || self.kind.relation.is_among(relations)
    }

    pub(super) fn to_api(&self, [from, to]: [&MemoryId; 2], weight: Unit) -> Result<v1::Edge> {
        let value = EdgeValue::of_sums(&self.evidence());
        Ok(v1::Edge {
            from: from.to_string(),
            to: to.to_string(),
            relation: self.kind.relation.to_string(),
            weight: weight.to_f64(),
            evidence: value.confidence(),
            updated_millis: value.newest.millis() as i64,
            properties: values_to_api(&self.properties()?),
            ..Default::default()
        })
    }
}

/// What one query sees. A set that is `None` has every row.
struct Visible<'a> {
    relations: &'a BTreeSet<Relation>,
    selection: Option<Arc<RoaringBitmap>>,
    members: Option<Arc<RoaringBitmap>>,
}

impl Visible<'_> {
    fn passes(&self, row: Row) -> bool {
        self.selection.as_ref().is_none_or(|it| it.contains(row))
    }

    fn is_member(&self, row: Row) -> bool {
        self.members.as_ref().is_none_or(|it| it.contains(row))
    }

    fn kind(&self, row: Row, is_name: Option<bool>) -> Result<VertexKind, Infallible> {
        vertex_kind(is_name, || !self.is_member(row), || Ok(!self.passes(row)))
    }
}

/// A vertex whose page has been read. The other ends of its edges are read afterwards, all in one step.
struct Visited<'a> {
    vertex: Vertex<'a>,
    visible: &'a Visible<'a>,
}

impl Visited<'_> {
    fn steps(&self, direction: Direction) -> impl Iterator<Item = Step> {
        (self.vertex.links(direction))
            .filter(|link| link.is_among(self.visible.relations))
            .map(move |link| (self.vertex.hash(), direction, link))
    }
}

impl WalkVertex for Visited<'_> {
    type Source = Row;
    type Edge = Step;
    type Error = Infallible;

    fn id(&self) -> Result<Option<MemoryId>, Infallible> {
        let exists = self.vertex.presence() != Presence::Missing;
        Ok((exists && self.visible.passes(self.vertex.row)).then(|| self.vertex.id().clone()))
    }

    fn out_edges(&self, limit: usize, steps: &mut Vec<Step>) -> Result<(), Infallible> {
        steps.extend(self.steps(Direction::Out).take(limit));
        Ok(())
    }

    fn in_edges(
        &self,
        limit: usize,
        accept: impl Fn(Row) -> Result<bool, Infallible>,
        steps: &mut Vec<Step>,
    ) -> Result<(), Infallible> {
        let is_wanted = |(_, _, link): &Step| {
            self.visible.is_member(link.other) && accept(link.other) == Ok(true)
        };
        steps.extend(self.steps(Direction::In).filter(is_wanted).take(limit));
        Ok(())
    }
}

impl Pack {
    /// The associations of a memory whose other end exists. `reads_ends`: the caller will get those memories next.
    pub async fn neighbors(
        &self,
        query: &NeighborsQuery<'_>,
        reads_ends: bool,
    ) -> Result<Neighbors> {
        let Some(row) = self.rows_of_ids(std::slice::from_ref(query.id)).await?[0] else {
            return Ok(Neighbors::default());
        };
        let weight = |link: &Link| link.weight(&self.origin.config.decay, query.now_millis);
        let mut links = self.links(row, query.direction).await?;
        links.retain(|link| !link.lacks_target && link.is_among(query.relations));
        links.sort_by_cached_key(|link| Reverse(weight(link)));
        let ends = Vec::from_iter(links.iter().take(query.limit).map(|link| link.other));
        let (ids, ()) = try_join!(
            self.ids(&ends),
            self.prefetch(if reads_ends { &ends } else { &[] })
        )?;
        let edge = |(link, other): (&Link, &MemoryId)| match query.direction {
            Direction::Out => link.to_api([query.id, other], weight(link)),
            Direction::In => link.to_api([other, query.id], weight(link)),
        };
        let ends = links.iter().zip(&ids);
        let ends = ends.filter(|(_, other)| !is_schema_id(other.as_str()));
        Ok(Neighbors {
            edges: ends.map(edge).collect::<Result<_>>()?,
            is_cut: links.len() > query.limit,
        })
    }

    /// The numbers of memories and associations, of the whole pack or within a scope.
    pub async fn size_of(&self, scope: Option<&Scope>) -> Result<(u64, u64)> {
        let Some(members) = self.members(scope).await? else {
            let expired = Vec::from_iter(&*self.expired());
            let gone = self.map_vertices(&expired, |_, it| u64::from(it.packed_degree()));
            let edges = (self.edge_count()).saturating_sub(gone.await?.into_iter().sum());
            return Ok((self.count(None).await?, edges));
        };
        let rows = Vec::from_iter(&*members);
        let degrees = self.map_vertices(&rows, |_, vertex| {
            vertex
                .links(Direction::Out)
                .filter(|it| members.contains(it.other))
                .count() as u64
        });
        Ok((members.len(), degrees.await?.into_iter().sum()))
    }

    async fn visible<'a>(&self, follow: &'a Follow) -> Result<Visible<'a>> {
        let filter = follow.filter.as_ref();
        let (selection, members) = try_join!(
            self.selection(filter),
            self.members(filter.and_then(Filter::scope))
        )?;
        Ok(Visible {
            relations: &follow.relations,
            selection,
            members,
        })
    }

    /// One round of a walk or a spread.
    pub async fn expand(&self, ask: &Ask, follow: &Follow) -> Result<Expanded> {
        let visible = &self.visible(follow).await?;
        let (asked, mut taken) = ([&ask.own[..], &ask.into].concat(), 0);
        let found = self.map_hashes(&asked, |position, vertex| {
            let mut steps = Vec::new();
            let Ok(id) = Visited { vertex, visible }.expand((ask, position), taken, &mut steps);
            taken += steps.len();
            (id, steps)
        });
        let (mut ids, lists): (Vec<_>, Vec<_>) = found
            .await?
            .into_iter()
            .map(Option::unwrap_or_default)
            .unzip();
        ids.truncate(ask.own.len());
        let steps = Vec::from_iter(lists.into_iter().flatten());
        let mut expanded = Expanded {
            ids,
            edges: self.walk_edges(&steps, follow).await?,
            is_cut: false,
        };
        expanded.cut(ask.edges_max);
        Ok(expanded)
    }

    async fn walk_edges(&self, steps: &[Step], follow: &Follow) -> Result<Vec<WalkEdge>> {
        let decay = follow.decay.unwrap_or(self.origin.config.decay);
        let ends = Vec::from_iter(steps.iter().map(|step| step.2.other));
        self.map_vertices(&ends, |number, other| {
            let (at, direction, link) = &steps[number];
            WalkEdge {
                at: *at,
                other: self.name(other),
                heading: match direction {
                    Direction::Out => Heading::Out(other.id().hash_slot()),
                    Direction::In => Heading::In,
                },
                relation: link.kind.relation.clone(),
                weight: link.weight(&decay, follow.now_millis),
            }
        })
        .await
    }

    /// The associations around each vertex. With `skips_hubs`, one with too many in-edges is marked instead.
    pub async fn surroundings(
        &self,
        asks: &[EdgeAsk],
        follow: &Follow,
        skips_hubs: bool,
    ) -> Result<Vec<Surroundings>> {
        let (visible, names) = &try_join!(self.visible(follow), self.labelled(&[NAME_LABEL]))?;
        let kind_of = |source: Row| visible.kind(source, Some(names.contains(source)));
        let vertices = Vec::from_iter(asks.iter().map(|ask| ask.vertex));
        let found = self.map_hashes(&vertices, |at, vertex| {
            let (presence, edges_max) = (vertex.presence(), asks[at].edges_max);
            let is_name = (presence != Presence::Missing).then_some(presence == Presence::Name);
            let Ok(kind) = visible.kind(vertex.row, is_name);
            let Ok(mut steps) =
                Visited { vertex, visible }.surrounding_edges((kind, false), edges_max, kind_of);
            // The page has all in-edges, so a hub is known exactly. Its sources need not be read.
            let outgoing = steps.partition_point(|step| step.1 == Direction::Out);
            let is_hub = skips_hubs && steps.len() - outgoing > edges_max;
            if is_hub {
                steps.truncate(outgoing);
            }
            (kind, is_hub, steps)
        });
        let found = Vec::from_iter(found.await?.into_iter().map(Option::unwrap_or_default));
        let steps = Vec::from_iter(found.iter().flat_map(|it| it.2.iter().cloned()));
        let mut edges = self.walk_edges(&steps, follow).await?.into_iter();
        let around = |(kind, is_hub, steps): (_, _, Vec<Step>)| Surroundings {
            kind,
            edges: edges.by_ref().take(steps.len()).collect(),
            is_hub,
        };
        Ok(found.into_iter().map(around).collect())
    }

    /// Whether associations with any weight lead from the first memory to the second. The search goes on from the end with
    /// the smaller frontier, and holds a bit for each row, so it needs no limit.
    pub async fn reaches(
        &self,
        ids: &[MemoryId; 2],
        relations: &BTreeSet<Relation>,
    ) -> Result<v1::ReachesResponse> {
        let (rows, mut answer) = (self.rows_of_ids(ids).await?, v1::ReachesResponse::default());
        answer.missing.extend(
            ids.iter()
                .zip(&rows)
                .filter(|it| it.1.is_none())
                .map(|it| it.0.to_string()),
        );
        answer.missing.dedup();
        let mut seen = [rows[0], rows[1]].map(RoaringBitmap::from_iter);
        let mut frontiers = seen.clone();
        while seen[0].is_disjoint(&seen[1]) {
            let side = usize::from(frontiers[1].len() < frontiers[0].len());
            let frontier = Vec::from_iter(std::mem::take(&mut frontiers[side]));
            if frontier.is_empty() {
                return Ok(answer);
            }
            for rows in frontier.chunks(FRONTIER_ROWS) {
                self.map_vertices(rows, |_, vertex| {
                    for link in vertex.links([Direction::Out, Direction::In][side]) {
                        let is_followed =
                            link.is_among(relations) && link.weight(&Decay::None, 0) > Unit::ZERO;
                        if is_followed && seen[side].insert(link.other) {
                            frontiers[side].insert(link.other);
                        }
                    }
                })
                .await?;
            }
        }
        answer.reaches = true;
        Ok(answer)
    }
}
