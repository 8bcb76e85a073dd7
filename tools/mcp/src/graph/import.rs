//! Merges a file of the reference server into the graph.
//!
//! A marker memory records each finished import by the hash of its records. The flag can therefore
//! stay in a client's configuration without bringing back, at every start, what was deleted since.

use std::collections::HashSet;

use engram_client::types::Memory;

use super::records::{RESERVED, name_key};
use super::{Graph, MemoryFile};
use crate::error::Error;
use crate::tools::pretty;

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
        let digest = name_key(&pretty(&(&file.entities, &file.relations)));
        let id = format!("{RESERVED}import:{digest}");
        if self.space.get(&id).await?.is_some() {
            return Ok(None);
        }
        let imported = Box::pin(self.merge(file)).await;
        let imported = imported.map_err(Error::incomplete)?;
        let marker = Memory {
            id,
            ..Default::default()
        };
        let marked = self.space.remember(marker).await;
        marked.map_err(Error::incomplete)?;
        Ok(Some(imported))
    }

    async fn merge(&self, file: &MemoryFile) -> Result<Imported, Error> {
        let mut imported = Imported::default();
        for entities in file.entities.chunks(RECORDS_PER_STEP) {
            let created = self.create_entities(entities.to_vec()).await?;
            let names: HashSet<&str> = created.iter().map(|it| it.name.as_str()).collect();
            let known = entities.iter().filter(|it| !names.contains(&*it.name));
            let known = Vec::from_iter(known.map(|it| (it.name.clone(), it.observations.clone())));
            let added = self.add_observations(&known).await?;
            let observations = created.iter().map(|it| &it.observations).chain(&added);
            imported.entities += created.len();
            imported.observations += observations.map(Vec::len).sum::<usize>();
        }
        for relations in file.relations.chunks(RECORDS_PER_STEP) {
            imported.relations += self.create_relations(relations.to_vec()).await?.len();
        }
        Ok(imported)
    }
}
