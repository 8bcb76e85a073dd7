//! Merges a file of the reference server into the graph.
//!
//! Marker memories hold a hash of each name, observation and relation that was imported, and none is imported twice.
//! The flag can therefore stay in a client's configuration without bringing back what was deleted since.

use std::collections::HashSet;

use engram_client::types::Memory;

use super::records::{Entity, RESERVED, Relation, name_key};
use super::{Graph, MemoryFile};
use crate::error::Error;
use crate::tools::pretty;

const MARKER_LABEL: &str = "mcp:import";
/// The property of a marker with its hashes, which spaces separate.
const HASHES: &str = "mcp_hashes";
/// So many take half of the room for a memory's properties.
const HASHES_PER_MARKER: usize = 4_000;
const MARKERS_PER_LIST: u32 = 16;
/// Records that are written together, which bounds what an import reads at once.
const RECORDS_PER_STEP: usize = 200;

/// What an import added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Imported {
    pub entities: usize,
    pub observations: usize,
    pub relations: usize,
}

impl Graph {
    pub async fn import(&self, file: &MemoryFile) -> Result<Option<Imported>, Error> {
        let (known, mut hashes) = (self.imported_hashes().await?, Vec::new());
        let mut is_new = |hash: String| {
            let is_new = !known.contains(&hash);
            hashes.extend(is_new.then_some(hash));
            is_new
        };
        let (mut entities, mut relations) = (file.entities.clone(), file.relations.clone());
        entities.retain_mut(|entity| {
            let name = name_key(&entity.name);
            (entity.observations).retain(|text| is_new(name_key(&format!("{name}{text}"))));
            is_new(name) || !entity.observations.is_empty()
        });
        relations.retain(|relation| is_new(name_key(&relation.id())));
        if hashes.is_empty() && !known.is_empty() {
            return Ok(None);
        }
        // Releases before 0.5 marked only the whole file.
        let whole = name_key(&pretty(&(&file.entities, &file.relations)));
        let mut imported = None;
        if self.space.get(&marker_id(&whole)).await?.is_none() {
            let merged = Box::pin(self.merge(&entities, &relations)).await;
            imported = Some(merged.map_err(Error::incomplete)?);
        }
        for hashes in hashes.chunks(HASHES_PER_MARKER) {
            let hashes = hashes.join(" ");
            let mut marker = Memory {
                id: marker_id(&name_key(&hashes)),
                labels: vec![MARKER_LABEL.to_owned()],
                ..Default::default()
            };
            marker.set_property(HASHES, hashes);
            let marked = self.space.remember(marker).await;
            marked.map_err(Error::incomplete)?;
        }
        Ok(imported)
    }

    async fn imported_hashes(&self) -> Result<HashSet<String>, Error> {
        let (filter, mut hashes) = (format!("label = \"{MARKER_LABEL}\""), HashSet::new());
        let mut pages = self.space.list_pages(filter, MARKERS_PER_LIST);
        while let Some(page) = pages.next().await? {
            for marker in &page {
                let properties = marker.json_properties();
                let text = properties.get(HASHES).and_then(|it| it.as_str());
                // A call without a scope also lists the markers of all scopes, whose ids begin with the scope.
                let own = text.filter(|it| marker.id == marker_id(&name_key(it)));
                hashes.extend(
                    own.into_iter()
                        .flat_map(|it| it.split(' '))
                        .map(str::to_owned),
                );
            }
        }
        Ok(hashes)
    }

    async fn merge(&self, entities: &[Entity], relations: &[Relation]) -> Result<Imported, Error> {
        let mut imported = Imported::default();
        for entities in entities.chunks(RECORDS_PER_STEP) {
            let created = self.create_entities(entities.to_vec()).await?;
            let names: HashSet<&str> = created.iter().map(|it| it.name.as_str()).collect();
            let known = entities.iter().filter(|it| !names.contains(&*it.name));
            let known = Vec::from_iter(known.map(|it| (it.name.clone(), it.observations.clone())));
            let added = self.add_observations(&known).await?;
            let observations = created.iter().map(|it| &it.observations).chain(&added);
            imported.entities += created.len();
            imported.observations += observations.map(Vec::len).sum::<usize>();
        }
        for relations in relations.chunks(RECORDS_PER_STEP) {
            imported.relations += self.create_relations(relations.to_vec()).await?.len();
        }
        Ok(imported)
    }
}

fn marker_id(hash: &str) -> String {
    format!("{RESERVED}import:{hash}")
}
