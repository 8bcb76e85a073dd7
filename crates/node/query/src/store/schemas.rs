//! The schemas that a statement reads.
//!
//! A written node is checked against its own partition's copy of the space's schema, so that a write within one
//! partition reads no other. Everything else in an unscoped statement reads the original.

use std::sync::Arc;

use engram_cluster::control::SpaceRecord;
use engram_core::cache::Cache;
use engram_core::partition::{GraphAnswer, GraphQuestion, SchemaAnswer};
use engram_core::scope::split_id;
use engram_core::transaction::{Observation, SCHEMA_ID, schema_hash};
use engram_core::types::{HashSlot, MemoryHash, SpaceId, values_bytes};
use engram_cypher::schema::Schema;
use engram_cypher::{NodeId, Result};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use super::EngineStore;
use crate::schema::Parsed;

/// The schemas that a node keeps parsed, in bytes as they are stored.
const SHARED_BYTES: usize = 8 << 20;

/// The store's own schema, and one that holds within a scope.
pub type Pair = (Arc<Schema>, Option<Arc<Schema>>);

/// The schemas that a transaction has read.
#[derive(Default)]
pub struct Schemas {
    /// Of a statement in a scope: the scope's schema, and what it inherits.
    in_scope: Option<Pair>,
    /// By part and record.
    records: FxHashMap<(usize, MemoryHash), Arc<Parsed>>,
}

/// The version of each schema that a statement on this node has read last. A partition sends only a different one.
pub struct SharedSchemas {
    known: Mutex<Cache<(SpaceId, MemoryHash)>>,
    empty: Arc<Parsed>,
}

impl Default for SharedSchemas {
    fn default() -> Self {
        Self {
            known: Mutex::new(Cache::new(SHARED_BYTES)),
            empty: Arc::default(),
        }
    }
}

impl SharedSchemas {
    pub fn get(&self, space: &SpaceRecord, hash: MemoryHash) -> Arc<Parsed> {
        let known = self.known.lock().get(&(space.config.space, hash));
        known.unwrap_or_else(|| Arc::clone(&self.empty))
    }

    fn set(&self, space: &SpaceRecord, hash: MemoryHash, parsed: &Arc<Parsed>) {
        let (key, bytes) = ((space.config.space, hash), values_bytes(&parsed.properties));
        let mut known = self.known.lock();
        known.remove(&key);
        known.insert(key, Arc::<Parsed>::clone(parsed), bytes);
    }
}

impl EngineStore {
    fn read_schema(&self, part: usize, hash: MemoryHash) -> Result<Arc<Parsed>> {
        self.observe_in(part, || Observation::Version(hash));
        let (shared, snapshot) = (&self.link.queries().schemas, self.snapshot());
        // Most spaces have none, and their writes need not share a lock.
        if (snapshot.parts[part].view()).is_some_and(|it| it.id(hash).is_none()) {
            return Ok(Arc::clone(&shared.empty));
        }
        let known = shared.get(&snapshot.space, hash);
        match self.ask(part, GraphQuestion::Schema(hash, known.digest))? {
            GraphAnswer::Schema(None) => Ok(Arc::clone(&shared.empty)),
            GraphAnswer::Schema(Some(it)) if Some(it.digest) == known.digest => Ok(known),
            GraphAnswer::Schema(Some(SchemaAnswer {
                digest,
                properties: Some(properties),
            })) => {
                let parsed = Arc::new(Parsed::new(digest, properties, &known));
                shared.set(&snapshot.space, hash, &parsed);
                Ok(parsed)
            }
            _ => Err(self.unfit()),
        }
    }

    pub(super) fn schema_in(&self, part: usize, scope: Option<&str>) -> Result<Arc<Parsed>> {
        let key = (part, schema_hash(scope));
        if let Some(known) = self.caches.borrow().schemas.records.get(&key) {
            return Ok(Arc::clone(known));
        }
        let parsed = self.read_schema(part, key.1)?;
        (self.caches.borrow_mut().schemas.records).insert(key, Arc::clone(&parsed));
        Ok(parsed)
    }

    /// `None` unless the statement runs in a scope.
    pub(super) fn schemas_in_scope(&self) -> Result<Option<Pair>> {
        if let Some(known) = &self.caches.borrow().schemas.in_scope {
            return Ok(Some(known.clone()));
        }
        let Some(scope) = self.scope() else {
            return Ok(None);
        };
        let (own, inherited) = (self.schema_in(0, Some(&scope))?, self.schema_in(0, None)?);
        let pair = Some((Arc::clone(&own.schema), Some(Arc::clone(&inherited.schema))));
        self.caches.borrow_mut().schemas.in_scope.clone_from(&pair);
        Ok(pair)
    }

    /// The schema that the statement can change.
    pub(crate) fn own_schema(&self) -> Result<Arc<Parsed>> {
        match self.scope() {
            Some(scope) => self.schema_in(0, Some(&scope)),
            None => self.schema_in(self.snapshot().part_of(HashSlot::of(SCHEMA_ID)), None),
        }
    }

    pub(super) fn schemas_of_node(
        &self,
        stored: Option<NodeId>,
        element_id: &dyn Fn() -> Result<Arc<str>>,
    ) -> Result<Pair> {
        if let Some(pair) = self.schemas_in_scope()? {
            return Ok(pair);
        }
        let part = match self.snapshot().parts.len() {
            1 => 0,
            _ if let Some(node) = stored => self.place_of(node).0,
            _ => self.snapshot().part_of(HashSlot::of(&element_id()?)),
        };
        let of_space = Arc::clone(&self.schema_in(part, None)?.schema);
        // This saves reading the id.
        if stored.is_some()
            && (self.snapshot().parts[part].view()).is_some_and(|it| !it.has_scopes())
        {
            return Ok((of_space, None));
        }
        let id = element_id()?;
        let of_scope = split_id(&id).0.map(|it| self.schema_in(part, Some(it)));
        Ok((
            of_space,
            of_scope.transpose()?.map(|it| Arc::clone(&it.schema)),
        ))
    }

    pub(super) fn scope_of_id(&self, element_id: &str) -> Option<Arc<str>> {
        let shows_all = self.snapshot().space.scope().is_none();
        split_id(element_id).0.filter(|_| shows_all).map(Arc::from)
    }
}
