//! The id and the associations of a row.

use std::sync::Arc;

use engram_core::command::EvidenceSums;
use engram_core::edges::{EdgeValue, decayed};
use engram_core::partition::Direction;
use engram_core::transaction::is_schema_id;
use engram_core::types::{Decay, Hlc, MemoryHash, MemoryId, Relation, Unit, Values};

use roaring::RoaringBitmap;

use super::Pack;
use super::blocks::Block;
use crate::format::pages::{self, Presence};
use crate::format::{Row, ensure, unpack};
use crate::{Error, Result};

/// Memory of an id or a kind beside its texts.
const ID_BYTES: usize = 64;
const KIND_BYTES: usize = 144;

pub struct VertexPage {
    ids: Vec<MemoryId>,
    hashes: Vec<MemoryHash>,
    presences: Vec<Presence>,
    /// Where the out-edges and the in-edges of each row begin, and at last their number.
    starts: Vec<u32>,
    /// As stored: the other row, the kind and the time.
    edges: Vec<(i32, u32, u32)>,
    kinds: Vec<Arc<Kind>>,
    times: Vec<Hlc>,
}

/// What associations share.
pub struct Kind {
    pub relation: Relation,
    lacks_target: bool,
    /// Without their time.
    sums: EvidenceSums,
    mean: Unit,
    properties: Vec<u8>,
}

/// An association, seen from one of its ends.
#[derive(Clone)]
pub struct Link {
    pub other: Row,
    pub kind: Arc<Kind>,
    pub lacks_target: bool,
    newest: Hlc,
}

#[derive(Clone, Copy)]
pub struct Vertex<'a> {
    pub row: Row,
    page: &'a VertexPage,
    at: usize,
    expired: &'a RoaringBitmap,
}

impl Block for VertexPage {
    fn decode(bytes: &[u8], _: &Pack) -> Result<(Self, usize)> {
        let bytes = unpack(bytes)?;
        let page: pages::Vertices = postcard::from_bytes(&bytes)?;
        let ids = page
            .ids
            .into_iter()
            .map(|id| MemoryId::new(id).map_err(|_| Error::Malformed));
        let ids = ids.collect::<Result<Vec<_>>>()?;
        let mut starts = vec![0_u32];
        for degree in page.degrees.as_flattened() {
            starts.push(starts[starts.len() - 1].saturating_add(*degree));
        }
        let numbers = page.kind_numbers.into_iter().zip(page.time_numbers);
        let edges = Vec::from_iter(
            page.others
                .into_iter()
                .zip(numbers)
                .map(|(other, (kind, time))| (other, kind, time)),
        );
        ensure(
            [page.presences.len(), page.degrees.len()] == [ids.len(); 2]
                && starts.last() == Some(&(edges.len() as u32)),
        )?;
        ensure(
            edges
                .iter()
                .all(|it| (it.1 as usize) < page.kinds.len() && (it.2 as usize) < page.times.len()),
        )?;
        let size = bytes.len()
            + ids.len() * ID_BYTES
            + page.kinds.len() * KIND_BYTES
            + size_of_val(&edges[..]);
        // A schema has a row, but is no memory.
        let presence = |(id, stored): (&MemoryId, Presence)| match is_schema_id(id.as_str()) {
            true => Presence::Missing,
            false => stored,
        };
        let page = Self {
            hashes: ids.iter().map(MemoryId::hash).collect(),
            presences: ids.iter().zip(page.presences).map(presence).collect(),
            ids,
            starts,
            edges,
            kinds: page
                .kinds
                .into_iter()
                .map(Kind::new)
                .collect::<Result<_>>()?,
            times: page.times,
        };
        Ok((page, size))
    }
}

impl Kind {
    fn new(stored: pages::EdgeKind) -> Result<Arc<Self>> {
        let ((sum_wc, sum_c, count), newest) = (stored.sums, Hlc::default());
        let sums = EvidenceSums {
            sum_wc,
            sum_c,
            count,
            newest,
        };
        Ok(Arc::new(Self {
            relation: Relation::new(&stored.relation).ok_or(Error::Malformed)?,
            lacks_target: stored.lacks_target,
            mean: EdgeValue::of_sums(&sums).weight(&Decay::None, 0),
            sums,
            properties: stored.properties,
        }))
    }
}

impl Link {
    pub fn weight(&self, decay: &Decay, now_millis: u64) -> Unit {
        decayed(self.kind.mean, decay, now_millis, self.newest.millis())
    }

    pub fn evidence(&self) -> EvidenceSums {
        EvidenceSums {
            newest: self.newest,
            ..self.kind.sums
        }
    }

    pub fn properties(&self) -> Result<Values> {
        Ok(postcard::from_bytes(&self.kind.properties)?)
    }
}

impl<'a> Vertex<'a> {
    pub fn id(self) -> &'a MemoryId {
        &self.page.ids[self.at]
    }

    pub fn hash(self) -> MemoryHash {
        self.page.hashes[self.at]
    }

    pub(crate) fn presence(self) -> Presence {
        match self.expired.contains(self.row) {
            true => Presence::Missing,
            false => self.page.presences[self.at],
        }
    }

    /// The out-edges that were packed, even if it has expired since.
    pub(crate) fn packed_degree(self) -> u32 {
        self.page.starts[2 * self.at + 1] - self.page.starts[2 * self.at]
    }

    /// In the order of the other end's hash, and then of the relation.
    pub fn links(self, direction: Direction) -> impl Iterator<Item = Link> + 'a {
        let (page, list) = (
            self.page,
            2 * self.at + usize::from(direction == Direction::In),
        );
        let edges = &page.edges[page.starts[list] as usize..page.starts[list + 1] as usize];
        edges.iter().filter_map(move |(other, kind, time)| {
            let (other, kind) = (
                self.row.wrapping_add_signed(*other),
                &page.kinds[*kind as usize],
            );
            let (source, target) = match direction {
                Direction::Out => (self.row, other),
                Direction::In => (other, self.row),
            };
            (!self.expired.contains(source)).then(|| Link {
                other,
                kind: Arc::clone(kind),
                lacks_target: kind.lacks_target || self.expired.contains(target),
                newest: page.times[*time as usize],
            })
        })
    }
}

impl Pack {
    /// The page of a row, and its position there.
    pub(super) fn place_of(&self, row: Row) -> (usize, usize) {
        let page = self
            .first_rows
            .partition_point(|first| *first <= row)
            .saturating_sub(1);
        (
            page,
            (row - self.first_rows.get(page).unwrap_or(&0)) as usize,
        )
    }

    /// What `take` makes of each row, in their order. It is also told the position in `rows`.
    pub(super) async fn map_vertices<T: Send>(
        &self,
        rows: &[Row],
        mut take: impl FnMut(usize, Vertex<'_>) -> T + Send,
    ) -> Result<Vec<T>> {
        let expired = &*self.expired();
        let places = Vec::from_iter(rows.iter().map(|row| self.place_of(*row)));
        let extents = self.vertices.extents(places.iter().map(|place| place.0));
        self.map(&extents, |number, page: &Arc<VertexPage>| {
            let (row, at) = (rows[number], places[number].1);
            ensure(at < page.ids.len())?;
            Ok(take(
                number,
                Vertex {
                    row,
                    page,
                    at,
                    expired,
                },
            ))
        })
        .await
    }

    pub(super) async fn ids(&self, rows: &[Row]) -> Result<Vec<MemoryId>> {
        self.map_vertices(rows, |_, vertex| vertex.id().clone())
            .await
    }

    pub(super) async fn links(&self, row: Row, direction: Direction) -> Result<Vec<Link>> {
        let lists = self
            .map_vertices(&[row], |_, vertex| Vec::from_iter(vertex.links(direction)))
            .await?;
        Ok(lists.into_iter().next().unwrap_or_default())
    }

    pub(super) fn pages_of_ids(&self, ids: &[MemoryId]) -> Vec<usize> {
        let ids = ids.iter().filter(|_| self.totals.rows > 0);
        ids.map(|id| self.vertices.page_of(id.as_str().as_bytes()))
            .collect()
    }

    /// The row of each id, also where it is only the target of an association.
    pub(super) async fn locate(&self, ids: &[MemoryId]) -> Result<Vec<Option<(Row, Presence)>>> {
        let (pages, expired) = (self.pages_of_ids(ids), &*self.expired());
        let extents = self.vertices.extents(pages.iter().copied());
        let find = |number: usize, page: &Arc<VertexPage>| {
            let found = page
                .ids
                .binary_search_by(|id| id.as_str().cmp(ids[number].as_str()));
            Ok(found.ok().map(|at| {
                let row = self.first_rows[pages[number]].wrapping_add(at as Row);
                let vertex = Vertex {
                    row,
                    page,
                    at,
                    expired,
                };
                self.name(vertex);
                (row, vertex.presence())
            }))
        };
        let mut found = self.map(&extents, find).await?;
        found.resize(ids.len(), None);
        Ok(found)
    }

    /// The row of each id that has a memory.
    pub async fn rows_of_ids(&self, ids: &[MemoryId]) -> Result<Vec<Option<Row>>> {
        let found = self.locate(ids).await?.into_iter();
        Ok(found
            .map(|it| Some(it.filter(|it| it.1 != Presence::Missing)?.0))
            .collect())
    }
}
