//! Removes the memories of files and symbols that are gone, without losing what a person added.
//!
//! Authored data is copied to the new id before anything is forgotten, so an interrupted run can be
//! repeated. Without a new id, the memory is kept with the label `code:removed`.

use std::collections::{BTreeMap, HashMap, HashSet};

use engram_client::types::neighbors_request::Direction;
use engram_client::types::{self as v1, Edge, Memory, UpdateRequest};
use futures::FutureExt as _;

use super::renames::{Identity, Renames};
use super::stored::is_live;
use super::write::{Writer, concurrently};
use super::{IndexError, authored};
use crate::schema::{label, property};

/// A memory whose file or symbol does not exist.
struct Leaving {
    memory: Memory,
    identity: Option<Identity>,
    edges: Vec<Edge>,
    /// It has more associations than can be read, so it is never forgotten.
    has_unread_edges: bool,
}

impl Leaving {
    fn has_authored_data(&self) -> bool {
        self.has_unread_edges
            || !self.edges.is_empty()
            || authored::fields(&self.memory, "").is_some()
    }
}

impl Writer {
    /// Call it after all other writes. With `check_kept`, it also forgets the kept memories whose
    /// authored data was removed since.
    pub async fn remove(&self, gone: &[String], check_kept: bool) -> Result<(), IndexError> {
        let added = std::mem::take(&mut self.written.lock().added);
        let mut memories = self.get(gone).await?;
        memories.retain(is_live);
        self.written.lock().report.removed += memories.len() as u64;
        if !self.is_empty && (check_kept || !added.is_empty()) {
            memories.extend(self.kept().await?);
        }
        let identities = Vec::from_iter(memories.iter().map(Identity::of_memory));
        let mut renames = Renames::new(identities.iter().flatten(), &added);
        let mut reads = Vec::new();
        for (memory, identity) in memories.into_iter().zip(&identities) {
            if check_kept
                || is_live(&memory)
                || identity
                    .as_ref()
                    .is_some_and(|it| renames.successor(it).is_some())
            {
                reads.push(self.read_leaving(memory, identity.clone()).boxed());
            }
        }
        let leaving = concurrently(reads).await?;
        let authored: HashSet<&str> = leaving
            .iter()
            .filter(|it| it.has_authored_data())
            .map(|it| it.memory.id.as_str())
            .collect();
        let moving = identities
            .iter()
            .flatten()
            .filter(|old| authored.contains(old.id.as_str()));
        let successors =
            moving.filter_map(|old| Some((old.id.as_str(), renames.successor(old)?.id.as_str())));
        let moved = self.move_authored(&leaving, successors.collect()).await?;
        concurrently(
            leaving
                .iter()
                .map(|it| {
                    self.dismiss(it, moved.contains(it.memory.id.as_str()))
                        .boxed()
                })
                .collect(),
        )
        .await?;
        Ok(())
    }

    async fn kept(&self) -> Result<Vec<Memory>, IndexError> {
        let filter = format!("label = \"{}\"", label::REMOVED);
        let mut kept = Vec::new();
        let mut pages = self.space.list_pages(filter, 1_000);
        while let Some(page) = pages.next().await? {
            kept.extend(page.into_iter().filter(|memory| !is_live(memory)));
        }
        Ok(kept)
    }

    async fn read_leaving(
        &self,
        memory: Memory,
        identity: Option<Identity>,
    ) -> Result<Leaving, IndexError> {
        let (edges, has_unread_edges) =
            authored::edges(&self.space, &memory.id, Direction::Both).await?;
        Ok(Leaving {
            memory,
            identity,
            edges,
            has_unread_edges,
        })
    }

    /// Returns the old ids whose authored data has all arrived.
    async fn move_authored<'a>(
        &self,
        leaving: &[Leaving],
        successors: HashMap<&'a str, &'a str>,
    ) -> Result<HashSet<&'a str>, IndexError> {
        let mut moved = HashSet::new();
        let mut edges = BTreeMap::new();
        for old in leaving {
            let Some((id, successor)) = successors.get_key_value(old.memory.id.as_str()) else {
                continue;
            };
            self.state.begin().await?;
            let has_arrived = match authored::fields(&old.memory, successor) {
                Some(update) => self.update_memory(update).await?,
                None => true,
            };
            moved.extend((has_arrived && !old.has_unread_edges).then_some(*id));
            edges.extend(
                old.edges
                    .iter()
                    .map(|edge| ((&edge.from, &edge.to, &edge.relation), edge)),
            );
        }
        let renamed = |id: &String| {
            successors
                .get(id.as_str())
                .map_or_else(|| id.clone(), |it| (*it).to_owned())
        };
        let copies = edges
            .into_values()
            .flat_map(|edge| authored::copy(edge, &renamed(&edge.from), &renamed(&edge.to)));
        if let Some((from, reason)) = self.import_edges(Vec::from_iter(copies)).await?.first() {
            self.refuse(from, reason);
            moved.clear();
        }
        Ok(moved)
    }

    async fn dismiss(&self, leaving: &Leaving, is_moved: bool) -> Result<(), IndexError> {
        let (id, must_stay) = (&leaving.memory.id, !is_moved && leaving.has_authored_data());
        if must_stay && !is_live(&leaving.memory) {
            return Ok(());
        }
        self.state.begin().await?;
        if must_stay {
            return self.keep(leaving).await;
        }
        // A person may have added a label since the memory was read.
        let request = v1::ForgetRequest {
            id: id.clone(),
            expected_version: Some(leaving.memory.version),
            ..Default::default()
        };
        match self.space.forget_with(request).await.map(drop) {
            Err(error) if error.code == "VERSION_MISMATCH" => self.keep(leaving).await,
            forgotten => {
                self.written.lock().report.moved += u64::from(is_moved);
                Ok(forgotten?)
            }
        }
    }

    async fn keep(&self, leaving: &Leaving) -> Result<(), IndexError> {
        self.relink(&leaving.memory.id, Vec::new(), None).await?;
        let identity = serde_json::to_value(&leaving.identity).unwrap_or_default();
        let request = UpdateRequest {
            id: leaving.memory.id.clone(),
            content: Some(String::new()),
            unset_embedding: self.has_embedder,
            remove_labels: label::LIVE.map(str::to_owned).into(),
            add_labels: vec![label::REMOVED.to_owned()],
            unset_properties: property::derived().map(str::to_owned).collect(),
            set_properties: HashMap::from([(property::REMOVED.to_owned(), identity.into())]),
            ..Default::default()
        };
        let is_kept = self.update_memory(request).await?;
        self.written.lock().report.kept += u64::from(is_kept);
        Ok(())
    }
}
