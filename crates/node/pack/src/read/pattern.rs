//! The pack as a property graph: what a Cypher statement asks of a snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_core::partition::{
    Direction, GraphAnswer, GraphEdge, GraphNode, GraphQuestion, SchemaAnswer,
};
use engram_core::scope::Scope;
use engram_core::storage::prefix_end;
use engram_core::transaction::{Heading, Lookup};
use engram_core::types::{EdgeKey, MemoryHash, Unit};
use futures::try_join;
use roaring::RoaringBitmap;

use super::Pack;
use super::memories::SCANNED_MEMORIES;
use super::vertices::Link;
use crate::format::keys::{self, Kind};
use crate::format::pages::{Presence, counted_rows};
use crate::{Error, Result};

impl Pack {
    /// As `GraphView::answer`, without the questions that only writes ask.
    pub async fn answer(
        &self,
        question: &GraphQuestion,
        scope: Option<&Scope>,
        now_millis: u64,
    ) -> Result<GraphAnswer> {
        let members = scope.map(engram_core::filter::Filter::of_scope);
        let nodes = self.select(members.as_ref()).await?;
        let answer = match question {
            GraphQuestion::Find {
                lookup,
                after,
                limit,
            } => GraphAnswer::Found(
                self.first_hashes(&*self.look_up(lookup).await?, *after, *limit)
                    .await?,
            ),
            GraphQuestion::Count(lookup) | GraphQuestion::Entries(lookup) => {
                GraphAnswer::Count(self.look_up(lookup).await?.len())
            }
            GraphQuestion::Exist(hashes) => {
                let found = self
                    .map_hashes(hashes, |_, vertex| nodes.contains(vertex.row))
                    .await?;
                GraphAnswer::Exist(found.into_iter().map(Option::unwrap_or_default).collect())
            }
            GraphQuestion::Nodes {
                memories,
                with_embeddings,
            } => GraphAnswer::Nodes(self.graph_nodes(memories, *with_embeddings).await?),
            // A pack never changes.
            GraphQuestion::Schema(_, Some(digest)) => GraphAnswer::Schema(Some(SchemaAnswer {
                digest: *digest,
                properties: None,
            })),
            GraphQuestion::Schema(hash, None) => {
                let record = self.graph_nodes(&[*hash], false).await?.pop().flatten();
                GraphAnswer::Schema(record.map(|it| SchemaAnswer::of(it.properties)))
            }
            GraphQuestion::Ids(hashes) => GraphAnswer::Ids(self.ids_of(hashes).await?),
            GraphQuestion::Labels => GraphAnswer::Labels(self.labels().await?),
            GraphQuestion::Neighbors {
                memories,
                heading,
                types,
            } => {
                self.graph_neighbors(memories, (*heading, types), &nodes)
                    .await?
            }
            GraphQuestion::Between(from, to) => {
                let links = self.links_between(&[(*from, *to)]).await?.concat();
                GraphAnswer::Between(
                    links
                        .iter()
                        .map(|link| link.kind.relation.clone())
                        .collect(),
                )
            }
            GraphQuestion::Edges(keys) => {
                let edge = |link: Option<Link>| {
                    Ok(GraphEdge {
                        weight: link.as_ref().map_or(Unit::ZERO, |it| {
                            it.weight(&self.origin.config.decay, now_millis)
                        }),
                        properties: link
                            .as_ref()
                            .map(Link::properties)
                            .transpose()?
                            .unwrap_or_default(),
                    })
                };
                GraphAnswer::Edges(
                    self.links_of(keys)
                        .await?
                        .into_iter()
                        .map(edge)
                        .collect::<Result<_>>()?,
                )
            }
            GraphQuestion::Targets(keys) => {
                let targets = Vec::from_iter(keys.iter().map(|key| key.to));
                let slots = self.map_hashes(&targets, |_, vertex| vertex.id().hash_slot());
                let (links, slots) = try_join!(self.links_of(keys), slots)?;
                GraphAnswer::Targets(
                    links
                        .into_iter()
                        .zip(slots)
                        .map(|(link, slot)| link.and(slot))
                        .collect(),
                )
            }
            GraphQuestion::EdgesWithProperties { after, limit } => GraphAnswer::EdgeKeys(
                self.edges_with_properties(&nodes, after.as_ref(), *limit)
                    .await?,
            ),
            GraphQuestion::IsCopy => GraphAnswer::IsCopy(false),
            GraphQuestion::Changed(..) => GraphAnswer::Changed(Some(Vec::new())),
            GraphQuestion::Observe(_)
            | GraphQuestion::FarEnds(_)
            | GraphQuestion::IdProperties(_)
            | GraphQuestion::Pairs(_)
            | GraphQuestion::Duplicates
            | GraphQuestion::DuplicatesAcross(_)
            | GraphQuestion::Records(_)
            | GraphQuestion::Declared(_) => {
                return Err(Error::invalid(
                    "a pack does not answer this statement; load it with engram restore first",
                ));
            }
        };
        self.note_answer(&answer);
        Ok(answer)
    }

    async fn look_up(&self, lookup: &Lookup) -> Result<Arc<RoaringBitmap>> {
        self.select(lookup.filter().as_ref()).await
    }

    async fn first_hashes(
        &self,
        rows: &RoaringBitmap,
        after: Option<MemoryHash>,
        limit: usize,
    ) -> Result<Vec<MemoryHash>> {
        let first = self
            .first_of(&self.about_first(rows, after, limit).await?, after, limit)
            .await?;
        Ok(first.into_iter().map(|it| it.0).collect())
    }

    async fn labels(&self) -> Result<Vec<String>> {
        let (prefix, mut labels) = (keys::named(Kind::Label, ""), Vec::new());
        let all = prefix.clone()..prefix_end(&prefix);
        let expired = self.expired();
        self.visit_attributes(&[all], |key, runs| {
            let mut runs =
                counted_rows(runs).map(|(first, length)| first..first.saturating_add(length));
            if runs.any(|it| !expired.contains_range(it)) {
                labels.push(String::from_utf8_lossy(&key[prefix.len()..]).into_owned());
            }
        })
        .await?;
        labels.sort_unstable();
        Ok(labels)
    }

    async fn graph_nodes(
        &self,
        hashes: &[MemoryHash],
        with_embeddings: bool,
    ) -> Result<Vec<Option<GraphNode>>> {
        let hashes = &hashes[..hashes.len().min(SCANNED_MEMORIES)];
        let schemas = self.schemas().await?;
        let rows = self
            .map_hashes(hashes, |_, it| {
                // As in a partition, this also reads schemas.
                (it.presence() != Presence::Missing || schemas.contains(it.row)).then_some(it.row)
            })
            .await?;
        let present = Vec::from_iter(rows.iter().copied().flatten().flatten());
        let mut found = self.found(&present, with_embeddings).await?.into_iter();
        let records = rows
            .iter()
            .map(|row| row.flatten().and_then(|_| found.next()));
        Ok(records.map(|it| it.map(GraphNode::from)).collect())
    }

    async fn graph_neighbors(
        &self,
        hashes: &[MemoryHash],
        (heading, types): (Heading, &[String]),
        nodes: &RoaringBitmap,
    ) -> Result<GraphAnswer> {
        let direction = match heading {
            Heading::Out => Direction::Out,
            Heading::In => Direction::In,
        };
        let is_wanted = |link: &Link| {
            nodes.contains(link.other)
                && (types.is_empty() || types.iter().any(|it| it == link.kind.relation.type_name()))
        };
        let lists = self
            .named_links(hashes, direction, &is_wanted)
            .await?
            .into_iter();
        let neighbor =
            |(other, link): (MemoryHash, Link)| (other, None, link.kind.relation.clone());
        Ok(GraphAnswer::Neighbors(
            lists
                .map(|list| list.into_iter().map(neighbor).collect())
                .collect(),
            false,
        ))
    }

    /// Some associations of each memory, with the hashes of their other ends.
    async fn named_links(
        &self,
        hashes: &[MemoryHash],
        direction: Direction,
        is_wanted: &(dyn Fn(&Link) -> bool + Sync),
    ) -> Result<Vec<Vec<(MemoryHash, Link)>>> {
        let lists = self
            .map_hashes(hashes, |_, vertex| {
                Vec::from_iter(vertex.links(direction).filter(is_wanted))
            })
            .await?;
        let ends = Vec::from_iter(lists.iter().flatten().flatten().map(|link| link.other));
        let mut ends = self.hashes_of(&ends).await?.into_iter();
        let named = |list: Option<Vec<Link>>| {
            list.into_iter()
                .flatten()
                .zip(ends.by_ref())
                .map(|(link, end)| (end, link))
                .collect()
        };
        Ok(lists.into_iter().map(named).collect())
    }

    /// The associations of each pair. Each source's list is read once, however many pairs it has.
    async fn links_between(&self, pairs: &[(MemoryHash, MemoryHash)]) -> Result<Vec<Vec<Link>>> {
        let (mut sources, targets): (Vec<_>, Vec<_>) = pairs.iter().copied().unzip();
        let targets = self.map_hashes(&targets, |_, vertex| vertex.row).await?;
        let ends = Vec::from_iter(sources.iter().copied().zip(targets));
        let mut found = BTreeMap::from_iter(ends.iter().map(|ends| (*ends, Vec::new())));
        sources.sort_unstable();
        sources.dedup();
        self.map_hashes(&sources, |_, vertex| {
            for link in vertex.links(Direction::Out) {
                if let Some(list) = found.get_mut(&(vertex.hash(), Some(link.other))) {
                    list.push(link);
                }
            }
        })
        .await?;
        Ok(ends.iter().map(|ends| found[ends].clone()).collect())
    }

    async fn links_of(&self, keys: &[EdgeKey]) -> Result<Vec<Option<Link>>> {
        let pairs = Vec::from_iter(keys.iter().map(|key| (key.from, key.to)));
        let lists = self.links_between(&pairs).await?.into_iter().zip(keys);
        Ok(lists
            .map(|(list, key)| list.into_iter().find(|it| it.kind.relation == key.relation))
            .collect())
    }

    async fn edges_with_properties(
        &self,
        nodes: &RoaringBitmap,
        after: Option<&EdgeKey>,
        limit: usize,
    ) -> Result<Vec<EdgeKey>> {
        let (mut found, mut sources) = (Vec::new(), Vec::from_iter(after.map(|key| key.from)));
        let has_properties = |link: &Link| !link.properties().is_ok_and(|it| it.is_empty());
        loop {
            let lists = self
                .named_links(&sources, Direction::Out, &has_properties)
                .await?;
            for (from, list) in sources.iter().zip(lists) {
                let keys = list.into_iter().map(|(to, link)| EdgeKey {
                    from: *from,
                    to,
                    relation: link.kind.relation.clone(),
                });
                found.extend(keys.filter(|key| Some(key) > after));
            }
            sources = self
                .first_hashes(nodes, sources.last().copied(), SCANNED_MEMORIES)
                .await?;
            if found.len() >= limit || sources.is_empty() {
                found.truncate(limit);
                return Ok(found);
            }
        }
    }
}
