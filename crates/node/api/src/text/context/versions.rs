//! The associations "supersedes" of a context's passages. A plain association sets no validity, so both of its ends
//! are found, and the reader has to be told which is the later.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::routing::Deadline;
use engram_core::time::SUPERSEDES;
use engram_core::types::MemoryHash;
use engram_core::walk::Heading;
use engram_proto::v1::{self, neighbors_request::Direction};

use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::memories::documents::document_of;
use crate::text::TextRoom;

/// Associations of a passage that are read in each direction. One that has more is asked about separately.
const SURROUNDING_EDGES: usize = 256;
/// Ids of other versions that a passage names in each direction.
const VERSIONS_NAMED: usize = 3;

/// The other ends of a memory's associations "supersedes".
#[derive(Default)]
pub(super) struct Versions {
    earlier: BTreeSet<String>,
    later: BTreeSet<String>,
}

impl Versions {
    /// A memory whose validity says that it was superseded is not marked a second time.
    pub fn notes(&self, is_marked: bool) -> impl Iterator<Item = String> + use<> {
        let note = |verb: &str, ids: &BTreeSet<String>| {
            let mut parts = Vec::from_iter(ids.iter().take(VERSIONS_NAMED).cloned());
            let more = ids.len() - parts.len();
            parts.extend((more > 0).then(|| format!("{more} more")));
            (!ids.is_empty()).then(|| format!("{verb} {}", parts.join(" and ")))
        };
        let later = note("superseded by", &self.later).filter(|_| !is_marked);
        note(SUPERSEDES, &self.earlier).into_iter().chain(later)
    }
}

impl TextRoom {
    /// By the id of each hit. All ids are as the caller names them. The versions of a chunk are those of its document.
    pub(super) async fn versions_of(
        &self,
        name: &str,
        found: &v1::SearchResponse,
        deadline: Deadline,
    ) -> Result<BTreeMap<String, Versions>, Failure> {
        let freshness = Freshness::Session(Positions::from_token(found.token.clone())?);
        let space = self.memories.text_space(name, &freshness, deadline).await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let subjects = Vec::from_iter(found.hits.iter().map(|hit| {
            let document = hit.memory.as_ref().and_then(document_of);
            document.unwrap_or_else(|| hit.id.clone())
        }));
        let hashes = Vec::from_iter(subjects.iter().map(|id| MemoryHash::of(id)));
        let (asked, mut positions) = ((&hashes[..], SURROUNDING_EDGES), Positions::default());
        let mut around = (self
            .memories
            .surroundings(&reading, "", asked, &mut positions))
        .await?;
        let is_cut = Vec::from_iter(around.iter().map(|it| it.edges.len() > SURROUNDING_EDGES));
        for vertex in &mut around {
            (vertex.edges).retain(|edge| edge.relation.type_name() == SUPERSEDES);
        }
        let ends = around.iter().flat_map(|it| &it.edges).map(|it| it.other);
        let ends = Vec::from_iter(BTreeSet::from_iter(ends));
        let ids = self
            .memories
            .ids_of(&reading, &ends, &mut positions)
            .await?;
        let ids = BTreeMap::from_iter(ids.into_iter().map(|id| (MemoryHash::of(&id), id)));
        let plain = |id: &str| match space.scope() {
            Some(scope) => scope.plain_id(id).map(str::to_owned),
            None => Some(id.to_owned()),
        };
        let mut all = BTreeMap::new();
        for (at, subject) in subjects.iter().enumerate() {
            let others = match is_cut[at] {
                true => Box::pin(self.versions_of_hub(name, subject, &reading)).await?,
                false => Vec::from_iter(around[at].edges.iter().filter_map(|edge| {
                    Some((edge.heading == Heading::In, ids.get(&edge.other)?.clone()))
                })),
            };
            let mut versions = Versions::default();
            for (is_later, id) in others.iter().filter(|it| it.1 != *subject) {
                match is_later {
                    true => versions.later.extend(plain(id)),
                    false => versions.earlier.extend(plain(id)),
                }
            }
            all.extend(plain(&found.hits[at].id).map(|id| (id, versions)));
        }
        Ok(all)
    }

    /// Each with whether it is the later version.
    async fn versions_of_hub(
        &self,
        name: &str,
        id: &str,
        reading: &Reading<'_>,
    ) -> Result<Vec<(bool, String)>, Failure> {
        let (consistency, token) = reading.freshness.to_request();
        let request = v1::NeighborsRequest {
            space: name.to_owned(),
            id: id.to_owned(),
            direction: Direction::Both.into(),
            relations: vec![SUPERSEDES.to_owned()],
            limit: 2 * SURROUNDING_EDGES as u32,
            consistency,
            token,
        };
        let edges = self.graph.neighbors(request, reading.deadline).await?.edges;
        let other = |edge: v1::Edge| match edge.to == id {
            true => (true, edge.from),
            false => (false, edge.to),
        };
        Ok(edges.into_iter().map(other).collect())
    }
}
