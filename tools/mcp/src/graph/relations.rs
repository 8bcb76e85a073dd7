//! Relations: the memory decides whether one exists, and the association follows it.

use std::collections::{HashMap, HashSet};

use engram_client::types;

use super::records::{END_KEYS, RELATION_LABEL, Relation, Stored, name_key};
use super::{Graph, concurrently};
use crate::error::{Error, is_conflict};

/// So many keys fit twice into a filter of 4 KiB.
const NAMES_PER_FILTER: usize = 50;
/// The `source` of the associations.
const SOURCE: &str = "mcp";

impl Graph {
    /// Returns the relations that were new.
    pub async fn create_relations(
        &self,
        mut relations: Vec<Relation>,
    ) -> Result<Vec<Relation>, Error> {
        relations.iter().try_for_each(Relation::check)?;
        let mut seen = HashSet::new();
        relations.retain(|relation| seen.insert(relation.id()));
        let _exclusive = self.lock.write().await;
        let orders = self.reserve_orders(relations.len())..;
        let writes = relations.iter().zip(orders);
        let writes = writes.map(|(relation, order)| self.insert_relation(relation, order));
        let created = concurrently(writes).await.map_err(Error::incomplete)?;
        let relations = relations.into_iter().zip(created);
        Ok(relations
            .filter_map(|(it, new)| new.then_some(it))
            .collect())
    }

    pub async fn delete_relations(&self, relations: &[Relation]) -> Result<(), Error> {
        let _exclusive = self.lock.write().await;
        let removals = relations.iter().map(|it| self.remove_relation(it));
        concurrently(removals).await.map_err(Error::incomplete)?;
        Ok(())
    }

    pub(super) async fn all_relations(&self) -> Result<Vec<Stored<Relation>>, Error> {
        let filter = format!("label = \"{RELATION_LABEL}\"");
        self.list(&filter, Relation::from_memory).await
    }

    /// The relations with either end among the names.
    pub(super) async fn relations_of(
        &self,
        names: &HashSet<&str>,
    ) -> Result<Vec<Stored<Relation>>, Error> {
        let keys = Vec::from_iter(names.iter().map(|name| format!("\"{}\"", name_key(name))));
        let filters = Vec::from_iter(keys.chunks(NAMES_PER_FILTER).map(|keys| {
            let tests = END_KEYS.map(|end| format!("property.{end} in ({})", keys.join(",")));
            tests.join(" or ")
        }));
        let mut relations = HashMap::new();
        for filter in &filters {
            for stored in self.list(filter, Relation::from_memory).await? {
                relations.insert(stored.record.id(), stored);
            }
        }
        Ok(relations.into_values().collect())
    }

    async fn insert_relation(&self, relation: &Relation, order: u64) -> Result<bool, Error> {
        let request = types::RememberRequest {
            memory: Some(relation.to_memory(order)),
            expected_version: Some(0),
            ..Default::default()
        };
        let is_new = match Box::pin(self.space.remember_with(request)).await {
            Err(error) if is_conflict(&error) => false,
            written => written.map(|_| true)?,
        };
        // Also for a known relation: the call that created it may have ended here.
        Box::pin(self.mirror(relation, true)).await?;
        Ok(is_new)
    }

    pub(super) async fn remove_relation(&self, relation: &Relation) -> Result<(), Error> {
        Box::pin(self.space.forget(&relation.id())).await?;
        Box::pin(self.mirror(relation, false)).await
    }

    /// Writes or removes the association, until it agrees with the memory. If two processes create
    /// and delete one relation, the last to touch the association thus leaves it right.
    async fn mirror(&self, relation: &Relation, mut exists: bool) -> Result<(), Error> {
        loop {
            let edge = relation.association();
            if exists {
                let source = serde_json::Value::from(SOURCE);
                let edge = types::EdgeWrite {
                    from: edge.from,
                    to: edge.to,
                    relation: edge.relation,
                    properties: [("source".to_owned(), source.into())].into(),
                    replace: true,
                    ..Default::default()
                };
                let request = types::PutEdgeRequest {
                    edge: Some(edge),
                    ..Default::default()
                };
                self.space.put_edge(request).await?;
            } else {
                let request = types::DissociateRequest {
                    edge: Some(edge),
                    ..Default::default()
                };
                self.space.dissociate(request).await?;
            }
            if self.space.get(&relation.id()).await?.is_some() == exists {
                return Ok(());
            }
            exists = !exists;
        }
    }
}
