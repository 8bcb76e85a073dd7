//! A store whose snapshot is the excerpt for one node (ADR 0066).

use std::cell::RefCell;
use std::sync::Arc;

use engram_api::base::failure::QueryFailure;
use engram_api::memories::cypher_values::{from_stored, plain_scalar};
use engram_core::partition::{GraphAnswer, GraphNode, GraphQuestion, Sought};
use engram_core::transaction::Observation;
use engram_core::types::{HashSlot, MemoryHash, Value as Stored};
use engram_cypher::store::{ID_FIELD, Predicate, Selection, Test};
use engram_cypher::{NodeId, Result, Store as _, Value};

use super::EngineStore;
use super::caches::ID_TOKEN;
use crate::snapshot::Snapshot;

impl EngineStore {
    /// The nodes of the snapshot's excerpt, if it is one. Fails unless they are all that the selection can find.
    pub(super) fn selected_in_excerpt(&self, selection: &Selection) -> Result<Option<Vec<NodeId>>> {
        let snapshot = self.snapshot();
        let Some((sought, excerpt)) = snapshot.excerpt() else {
            return Ok(None);
        };
        let mut handles = self.handles.borrow_mut();
        let demands = |name: &str, wanted: &Stored| {
            selection.predicates.iter().any(|it| {
                let Test::Equals(value) = &it.test else {
                    return false;
                };
                **handles.name(it.key) == *name
                    && plain_scalar(value)
                        .is_some_and(|it| it.view().equality_key() == wanted.view().equality_key())
            })
        };
        let is_covered = match sought {
            Sought::Id(id) => demands(ID_FIELD, &Stored::Text(id.as_str().into())),
            Sought::Unique(claim) => {
                (selection.labels.iter()).any(|it| **handles.name(*it) == *claim.label())
                    && claim.values().iter().all(|(key, it)| demands(key, it))
            }
        };
        match is_covered {
            true => Ok(Some(Vec::from_iter(
                excerpt.nodes.iter().map(|it| handles.node(0, it.0)),
            ))),
            false => Err(self.unfit()),
        }
    }

    /// May block. Goes on with a full snapshot, as if the statement so far had read that. Fails with a conflict unless it
    /// shows what the excerpt has shown.
    pub fn widen(&mut self, snapshot: Snapshot) -> Result<()> {
        let before = self.snapshot.replace(Arc::new(snapshot));
        let ((sought, excerpt), place) = (
            before.excerpt().ok_or_else(|| self.unfit())?,
            before.parts[0].place,
        );
        let part = self.snapshot().part_of(HashSlot(place.slots.start));
        let (handles, caches) = (self.handles.get_mut(), self.caches.get_mut());
        for number in 0..handles.node_count() {
            handles.set_part(NodeId(number as u64), part);
        }
        handles.forget_labels();
        (caches.records, caches.schemas) = Default::default();
        self.observed = Some(RefCell::default());
        let found = self.find_sought(sought)?;
        let mut is_same = self.snapshot().parts[part].place.id == place.id
            && (found.iter().map(|it| self.place_of(*it)))
                .eq(excerpt.nodes.iter().map(|it| (part, it.0)));
        for (hash, node) in &excerpt.nodes {
            is_same = is_same && self.read_record(part, *hash)?.as_ref() == Some(node);
        }
        if excerpt.premises.observed.is_some() {
            let digest = excerpt.schema.as_ref().map(|it| it.digest);
            is_same = is_same && self.schema_in(part, None)?.digest == digest;
        }
        match is_same {
            true => Ok(()),
            false => Err(self.link.fail(QueryFailure::Conflict)),
        }
    }

    fn find_sought(&self, sought: &Sought) -> Result<Vec<NodeId>> {
        let (mut labels, mut values) = (Vec::new(), Vec::new());
        match sought {
            Sought::Id(id) => values.push((ID_TOKEN, Value::from(id.as_str()))),
            Sought::Unique(claim) => {
                labels.push(self.token(claim.label())?);
                for (key, value) in claim.values() {
                    values.push((self.token(key)?, from_stored(value.clone())));
                }
            }
        }
        let predicates = values.iter().map(|(key, value)| Predicate {
            key: *key,
            test: Test::Equals(value.clone()),
        });
        let mut found = Vec::new();
        for node in self.select(&Selection::new(labels, predicates.collect()))? {
            let (node, mut is_equal) = (node?, true);
            for (key, value) in &values {
                is_equal = is_equal && self.property(node, *key)? == *value;
            }
            found.extend(is_equal.then_some(node));
        }
        Ok(found)
    }

    fn read_record(&self, part: usize, hash: MemoryHash) -> Result<Option<GraphNode>> {
        self.observe_in(part, || Observation::Version(hash));
        let question = GraphQuestion::Nodes {
            memories: vec![hash],
            with_embeddings: false,
        };
        match self.ask(part, question)? {
            GraphAnswer::Nodes(mut found) => Ok(found.pop().flatten()),
            _ => Err(self.unfit()),
        }
    }
}
