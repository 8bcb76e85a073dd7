//! The knowledge graph of the reference memory server, kept in one space.
//!
//! Every record is written with a compare-and-set, so processes that share the space lose nothing.
//! Within one process a lock also runs the writing calls one at a time, which spares them conflicts
//! and keeps a half-done call from readers. Across processes, a call is atomic per record only.

mod entities;
mod file;
mod import;
mod page;
mod records;
mod relations;

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use engram_client::SpaceClient;
use engram_client::types::{self, Memory};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::{Notify, RwLock};

pub use self::file::MemoryFile;
pub use self::import::Imported;
pub(crate) use self::page::Page;
use self::page::Position;
use self::records::{ENTITY_LABEL, Stored};
pub(crate) use self::records::{
    Entity, ORDER, RELATION_NAME_BYTES, RESERVED, Relation, entity_id, entity_name, is_reserved,
};
use crate::error::Error;
use crate::limits::GRAPH_BYTES_MAX;

/// Requests that one call has in flight.
const REQUESTS_IN_FLIGHT: usize = 32;
/// So many of the largest memories fit into one answer of a node.
const IDS_PER_GET: usize = 12;
const MEMORIES_PER_LIST: u32 = 1_000;

pub(crate) struct Graph {
    space: SpaceClient,
    lock: RwLock<()>,
    /// The first order that this process has not used.
    next_order: AtomicU64,
    /// Set while entities are stored without waiting for the embedder.
    is_deferring: AtomicBool,
    /// Signals that an entity was stored that way.
    deferred: Notify,
}

/// The entities that a read returns. Relations come along if either end is among them.
pub(crate) enum Selection {
    /// Also the relations between names that have no entity.
    All,
    /// Those with this text in their name, type or an observation, in any case.
    Containing(String),
    Named(Vec<String>),
}

impl Graph {
    pub fn new(space: SpaceClient) -> Self {
        Self {
            space,
            lock: RwLock::default(),
            next_order: AtomicU64::default(),
            is_deferring: AtomicBool::default(),
            deferred: Notify::new(),
        }
    }

    pub fn space(&self) -> &SpaceClient {
        &self.space
    }

    pub async fn read(
        &self,
        selection: Selection,
        cursor: &str,
        page_bytes: usize,
    ) -> Result<Page, Error> {
        let start = Position::parse(cursor)?;
        let _shared = self.lock.read().await;
        let every_entity = format!("label = \"{ENTITY_LABEL}\"");
        let entities = match &selection {
            Selection::All => self.list(&every_entity, Entity::from_memory).await?,
            Selection::Containing(query) => {
                let query = query.to_lowercase();
                let matching = |memory: &Memory| {
                    Entity::from_memory(memory).filter(|it| contains(&it.record, &query))
                };
                let mut found = self.list(&every_entity, matching).await?;
                // What matched belongs on the entity's first page.
                for Stored { record, .. } in &mut found {
                    if page::is_divided(record, page_bytes) {
                        let is_other = |text: &String| !text.to_lowercase().contains(&query);
                        record.observations.sort_by_cached_key(is_other);
                    }
                }
                found
            }
            Selection::Named(names) => self.entities(names).await?.into_values().collect(),
        };
        let relations = match selection {
            Selection::All => self.all_relations().await?,
            Selection::Containing(_) | Selection::Named(_) => {
                let names: HashSet<&str> = entities.iter().map(|it| &*it.record.name).collect();
                self.relations_of(&names).await?
            }
        };
        Ok(page::cut(entities, relations, start, page_bytes))
    }

    /// The records that `decode` makes of the memories that pass a filter.
    async fn list<T>(
        &self,
        filter: &str,
        decode: impl Fn(&Memory) -> Option<Stored<T>>,
    ) -> Result<Vec<Stored<T>>, Error> {
        let mut pages = self.space.list_pages(filter.to_owned(), MEMORIES_PER_LIST);
        let (mut records, mut bytes) = (Vec::new(), 0);
        while let Some(page) = pages.next().await? {
            for memory in &page {
                if let Some(record) = decode(memory) {
                    bytes += size(memory);
                    records.push(record);
                }
            }
            if bytes > GRAPH_BYTES_MAX {
                return Err(Error::Invalid(format!(
                    "the result exceeds {GRAPH_BYTES_MAX} bytes; use search, or open_nodes"
                )));
            }
        }
        Ok(records)
    }

    /// The first of `count` consecutive orders. They follow the clock, so that they also sort the
    /// records of different processes.
    fn reserve_orders(&self, count: usize) -> u64 {
        let micros = since_epoch().as_micros() as u64;
        self.next_order.fetch_max(micros, Ordering::Relaxed);
        self.next_order.fetch_add(count as u64, Ordering::Relaxed)
    }
}

#[allow(clippy::disallowed_methods, reason = "no simulation runs this server")]
pub(crate) fn since_epoch() -> Duration {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    now.unwrap_or_default()
}

/// The memories that exist, in the order of `ids`.
pub(crate) async fn get_many(space: &SpaceClient, ids: &[String]) -> Result<Vec<Memory>, Error> {
    let mut memories = Vec::new();
    let mut bytes = 0;
    for batch in ids.chunks(IDS_PER_GET * REQUESTS_IN_FLIGHT) {
        let gets = batch.chunks(IDS_PER_GET).map(|ids| {
            space.get_with(types::GetRequest {
                ids: ids.to_vec(),
                ..Default::default()
            })
        });
        for answer in concurrently(gets).await? {
            bytes += answer.memories.iter().map(size).sum::<usize>();
            memories.extend(answer.memories);
        }
        if bytes > GRAPH_BYTES_MAX {
            return Err(Error::Invalid(format!(
                "the named memories exceed {GRAPH_BYTES_MAX} bytes; name fewer in one call"
            )));
        }
    }
    Ok(memories)
}

/// Runs some of the requests at a time, and returns their results in order or the first error.
pub(crate) fn concurrently<T, E, F: Future<Output = Result<T, E>>>(
    requests: impl IntoIterator<Item = F>,
) -> impl Future<Output = Result<Vec<T>, E>> {
    // Collected first: a future that holds the iterator's closure cannot be proved `Send`.
    let requests: Vec<F> = requests.into_iter().collect();
    stream::iter(requests)
        .buffered(REQUESTS_IN_FLIGHT)
        .try_collect()
}

/// Roughly what a memory takes when it is decoded.
fn size(memory: &Memory) -> usize {
    let texts = memory
        .properties
        .values()
        .filter_map(|it| Some(it.as_text()?.len()));
    memory.id.len() + memory.content.len() + texts.sum::<usize>()
}

fn contains(entity: &Entity, lowercase: &str) -> bool {
    let mut texts = [&entity.name, &entity.entity_type]
        .into_iter()
        .chain(&entity.observations);
    texts.any(|text| text.to_lowercase().contains(lowercase))
}
