//! Makes documents whole after a sync, which carries their chunks, names and links one by one.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{Expected, Op, OutEdge, Update};
use engram_core::device_sync::DeviceId;
use engram_core::text::document::{DOCUMENT, PROPERTY};
use engram_core::text::is_name_link;
use engram_core::types::{MemoryHash, MemoryId, Unit, Value};
use engram_core::walk::Heading;
use engram_proto::v1;

use super::{CHECKED_EDGES_MAX, MEMORIES_PER_READ};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::documents::chunks_at;
use crate::memories::documents::document::{
    CHUNK_DIGEST, CHUNKS, PARTS, POSITION, claim_link, is_first_chunk, mark, marks_of, position,
};
use crate::memories::purge::parsed;

/// Changes of a lost chunk that are searched for its text.
const VERSIONS_READ: u32 = 4;

/// The ids of the later chunks in their order, if the first chunk tells them.
fn parts_of(first: &v1::Memory) -> Option<Vec<String>> {
    match (mark(first, CHUNKS)?, mark(first, PARTS)) {
        (Value::Integer(1), _) => Some(Vec::new()),
        (_, Some(Value::Text(parts))) => {
            let id = |part| format!("{}#{part}", first.id);
            Some(parts.split(' ').map(id).collect())
        }
        _ => None,
    }
}

/// Without its digest, the next `add` rewrites the chunk.
fn move_to(chunk: &v1::Memory, place: i128) -> Result<Op, Failure> {
    let mut update = Update::new(input::memory_id("id", &chunk.id)?);
    if let Some(Value::Object(mut marks)) = marks_of(chunk) {
        marks.remove(CHUNK_DIGEST);
        marks.insert(POSITION.into(), Value::Integer(place));
        (update.set_properties).insert(PROPERTY.into(), Value::Object(marks));
    }
    Ok(Op::Update(update))
}

impl MemoriesRoom {
    /// Gives each document the chunks that its first one lists. A document without a first
    /// chunk loses the others. Returns those whose chunks cannot be put right.
    pub(in crate::memories) async fn settle_listed(
        &self,
        reading: &Reading<'_>,
        documents: &[MemoryHash],
        stale: &mut BTreeSet<String>,
    ) -> Result<Vec<String>, Failure> {
        let (mut incomplete, positions) = (Vec::new(), &mut Positions::default());
        if documents.is_empty() {
            return Ok(incomplete);
        }
        let ids = self.ids_of(reading, documents, positions).await?;
        let mut found = BTreeMap::from_iter(ids.into_iter().map(|id| (id, Vec::new())));
        let mut note = |chunk: v1::Memory| {
            if let Some(Value::Text(id)) = mark(&chunk, DOCUMENT)
                && documents.contains(&MemoryHash::of(&id))
            {
                found.entry(id).or_default().push(chunk);
            }
        };
        self.visit_matches(reading, &chunks_at("> 0"), &mut note)
            .await?;
        for (id, chunks) in found {
            let ids = std::slice::from_ref(&id);
            let first = self.stored(reading, ids, false, positions).await?;
            let first = first.get(&id).filter(|it| is_first_chunk(it));
            let is_whole = match first.map_or(Some(Vec::new()), parts_of) {
                Some(parts) => Box::pin(self.set_parts(reading, &parts, &chunks)).await?,
                None => {
                    let count = Value::Integer(chunks.len() as i128 + 1);
                    first.and_then(|it| mark(it, CHUNKS)) == Some(count)
                }
            };
            if first.is_some() {
                stale.insert(id.clone());
            }
            if !is_whole {
                incomplete.push(id);
            }
        }
        Ok(incomplete)
    }

    /// Says whether all are there now. An id follows its text, so any version in history has the right one.
    async fn set_parts(
        &self,
        reading: &Reading<'_>,
        parts: &[String],
        stored: &[v1::Memory],
    ) -> Result<bool, Failure> {
        let (space, positions) = (reading.space, &mut Positions::default());
        let mut stored = BTreeMap::from_iter(stored.iter().map(|it| (&it.id, it)));
        let (request, mut is_whole) = (self.base.requester(None)?.request_id(0), true);
        let (mut writes, mut moves) = (Vec::new(), Vec::new());
        for (place, id) in (1..).zip(parts) {
            if let Some(chunk) = stored.remove(id) {
                if position(chunk) != place {
                    moves.push(move_to(chunk, place)?);
                }
            } else if let Some(chunk) = self.last_version(reading, id).await? {
                if position(&chunk) != place {
                    moves.push(move_to(&chunk, place)?);
                }
                let chunk = input::remember(&space.config, request, chunk, &[], Expected::Anything);
                writes.push(Op::Remember(chunk?));
            } else {
                is_whole = false;
            }
        }
        let writes = Box::pin(self.prepare(space, writes, reading.deadline)).await?;
        self.write_or_fail(reading, writes.ops, positions).await?;
        self.write_or_fail(reading, moves, positions).await?;
        let gone = Vec::from_iter(stored.into_values());
        Box::pin(self.forget_chunks(reading, &gone, positions)).await?;
        Ok(is_whole)
    }

    async fn last_version(
        &self,
        reading: &Reading<'_>,
        id: &str,
    ) -> Result<Option<v1::Memory>, Failure> {
        let request = v1::ListVersionsRequest {
            space: reading.space.config.name.clone(),
            id: id.to_owned(),
            limit: VERSIONS_READ,
            until: 0,
        };
        match Box::pin(self.base.list_versions(request, reading.deadline)).await {
            Ok(versions) => Ok(versions.changes.into_iter().find_map(|it| it.memory)),
            Err(Failure::History(_)) => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    /// The links to these names, each with its source.
    pub(crate) async fn links_to(
        &self,
        reading: &Reading<'_>,
        names: &[MemoryId],
    ) -> Result<Vec<(MemoryHash, OutEdge)>, Failure> {
        let (mut links, positions) = (Vec::new(), &mut Positions::default());
        if reading.space.text.is_none() {
            return Ok(links);
        }
        for names in names.chunks(MEMORIES_PER_READ) {
            let hashes = Vec::from_iter(names.iter().map(MemoryId::hash));
            let asked = (hashes.as_slice(), CHECKED_EDGES_MAX);
            let around = self.surroundings(reading, "", asked, positions).await?;
            for (name, around) in names.iter().zip(around) {
                for edge in around.edges {
                    if edge.heading == Heading::In && is_name_link(&edge.relation) {
                        let link = OutEdge {
                            to: name.clone(),
                            relation: edge.relation,
                            weight: edge.weight,
                            confidence: Unit::ONE,
                        };
                        links.push((edge.other, link));
                    }
                }
            }
        }
        Ok(links)
    }

    /// Writes those of the links again whose source is still a chunk, and their names.
    pub(in crate::memories) async fn restore_links(
        &self,
        reading: &Reading<'_>,
        links: Vec<(MemoryHash, OutEdge)>,
    ) -> Result<(), Failure> {
        let positions = &mut Positions::default();
        for links in links.chunks(MEMORIES_PER_READ) {
            let sources = Vec::from_iter(BTreeSet::from_iter(links.iter().map(|it| it.0)));
            let ids = self.ids_of(reading, &sources, positions).await?;
            let (mut names, mut ops) = (BTreeSet::new(), Vec::new());
            let stored = self.stored(reading, &ids, false, positions).await?;
            for id in &ids {
                if stored.get(id).and_then(|it| mark(it, DOCUMENT)).is_none() {
                    continue;
                }
                let from = input::memory_id("id", id)?;
                for (_, edge) in links.iter().filter(|it| it.0 == from.hash()) {
                    names.insert(edge.to.clone());
                    ops.push(claim_link(&from, edge.clone()));
                }
            }
            self.create_names(reading, names, positions).await?;
            self.write_or_fail(reading, ops, positions).await?;
        }
        Ok(())
    }

    /// Writes those of the names again that are forgotten, and to which a memory links.
    pub(in crate::memories) async fn restore_names(
        &self,
        reading: &Reading<'_>,
        mut names: Vec<MemoryId>,
    ) -> Result<(), Failure> {
        // A name without a version is new, and comes on another page.
        let asked = Vec::from_iter(names.iter().map(|id| (id.hash(), id.hash_slot())));
        let mut versions = self.sync_versions(reading, &asked).await?;
        versions.retain(|_, it| it.version.purged_millis < it.version.millis);
        names.retain(|id| versions.contains_key(&id.hash()));
        self.create_linked_names(reading, names).await
    }

    /// Those of `targets` that are unused names and that the hub has written, maybe after the device had
    /// forgotten them.
    pub(in crate::memories) async fn unused_names_of_hub(
        &self,
        reading: &Reading<'_>,
        targets: &[MemoryHash],
    ) -> Result<Vec<MemoryHash>, Failure> {
        let positions = &mut Positions::default();
        let unused = self.unused_name_ids(reading, (targets, &[]), positions);
        let unused = parsed(&Box::pin(unused).await?)?;
        let asked = Vec::from_iter(unused.iter().map(|id| (id.hash(), id.hash_slot())));
        let mut versions = self.sync_versions(reading, &asked).await?;
        versions.retain(|_, it| it.version.device == DeviceId::HUB);
        Ok(versions.into_keys().collect())
    }
}
