//! The schemas that a statement reads.
//!
//! A written node is checked against its own partition's copy of the space's schema, so that a write within one
//! partition reads no other. Everything else in an unscoped statement reads the original.

use std::sync::Arc;

use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::scope::split_id;
use engram_core::transaction::{Observation, SCHEMA_ID, schema_hash};
use engram_core::types::{HashSlot, MemoryHash};
use engram_cypher::schema::Schema;
use engram_cypher::{NodeId, Result};
use rustc_hash::FxHashMap;

use super::EngineStore;
use crate::api::query::schema::decode;

/// The store's own schema, and one that holds within a scope.
pub type Pair = (Arc<Schema>, Option<Arc<Schema>>);

/// The schemas that a transaction has read.
#[derive(Default)]
pub struct Schemas {
    /// Of a statement in a scope: the scope's schema, and what it inherits.
    in_scope: Option<Pair>,
    /// Of any other statement, by part and record.
    records: FxHashMap<(usize, MemoryHash), Arc<Schema>>,
}

impl EngineStore {
    fn read_schemas<const N: usize>(
        &self,
        part: usize,
        hashes: [MemoryHash; N],
    ) -> Result<[Schema; N]> {
        let mut asked = Vec::new();
        for hash in hashes {
            self.observe_in(part, || Observation::Version(hash));
            // Each write asks, and the store would search every level for a record that most spaces lack.
            let may_exist =
                (self.snapshot().parts[part].view()).is_none_or(|it| it.id(hash).is_some());
            asked.extend(may_exist.then_some((part, hash)));
        }
        let question = |memories| GraphQuestion::Nodes {
            memories,
            with_embeddings: false,
        };
        let mut found = self.ask_about(&asked, question, |answer| match answer {
            GraphAnswer::Nodes(found) => Some(found),
            _ => None,
        })?;
        Ok(hashes.map(|hash| {
            let at = asked.iter().position(|it| it.1 == hash);
            let record = at.and_then(|at| found[at].take());
            record.map(|it| decode(it.properties)).unwrap_or_default()
        }))
    }

    fn schema_in(&self, part: usize, scope: Option<&str>) -> Result<Arc<Schema>> {
        let key = (part, schema_hash(scope));
        if let Some(known) = self.caches.borrow().schemas.records.get(&key) {
            return Ok(Arc::clone(known));
        }
        let [schema] = self.read_schemas(part, [key.1])?.map(Arc::new);
        self.caches
            .borrow_mut()
            .schemas
            .records
            .insert(key, Arc::clone(&schema));
        Ok(schema)
    }

    /// `None` unless the statement runs in a scope.
    pub(super) fn schemas_in_scope(&self) -> Result<Option<Pair>> {
        if let Some(known) = &self.caches.borrow().schemas.in_scope {
            return Ok(Some(known.clone()));
        }
        let Some(scope) = self.scope() else {
            return Ok(None);
        };
        let [own, inherited] =
            self.read_schemas(0, [Some(scope.as_str()), None].map(schema_hash))?;
        let pair = Some((Arc::new(own), Some(Arc::new(inherited))));
        self.caches.borrow_mut().schemas.in_scope.clone_from(&pair);
        Ok(pair)
    }

    /// The schema that the statement can change.
    pub(super) fn own_schema(&self) -> Result<Arc<Schema>> {
        if let Some((own, _)) = self.schemas_in_scope()? {
            return Ok(own);
        }
        let part = self.snapshot().part_of(HashSlot::of(SCHEMA_ID));
        self.schema_in(part, None)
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
        let of_space = self.schema_in(part, None)?;
        // This saves reading the id.
        if stored.is_some()
            && (self.snapshot().parts[part].view()).is_some_and(|it| !it.has_scopes())
        {
            return Ok((of_space, None));
        }
        let id = element_id()?;
        let of_scope = split_id(&id).0.map(|it| self.schema_in(part, Some(it)));
        Ok((of_space, of_scope.transpose()?))
    }

    pub(super) fn scope_of_id(&self, element_id: &str) -> Option<Arc<str>> {
        let shows_all = self.snapshot().space.scope().is_none();
        split_id(element_id).0.filter(|_| shows_all).map(Arc::from)
    }
}
