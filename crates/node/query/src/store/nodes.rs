//! Memories as nodes: their ids, labels, properties and fields.

use std::sync::Arc;

use engram_api::base::failure::InputError;
use engram_api::base::scopes::{Way, translate_marks_in};
use engram_core::kernel::normalise;
use engram_core::limits::HASH_SLOTS;
use engram_core::partition::{GraphAnswer, GraphNode, GraphQuestion};
use engram_core::scope::{id_in, split_id};
use engram_core::transaction::{Observation, SCHEMA_ID};
use engram_core::types::{HashSlot, MemoryHash, MemoryId, MemoryIdError, Metric};
use engram_cypher::store::{Identity, Token, id_taken};
use engram_cypher::{Error, ErrorKind, NodeId, Result, Value};

use super::caches::{
    CONFIDENCE_TOKEN, CONTENT_TOKEN, EMBEDDING_TOKEN, ENTRY_BYTES, EXPIRES_AT_TOKEN, ID_TOKEN,
    NodeRecord, is_node_field,
};
use super::observed::Read;
use super::{EngineStore, PAGES_AHEAD, RECORDS_AHEAD};
use crate::changes::vector_of;

/// A transaction that creates more nodes spreads the others over all partitions.
const NEARBY_IDS: usize = 16;
const DRAWS_PER_PART: usize = 32;

pub fn gone(entity: &str) -> Error {
    let message =
        format!("a {entity} was deleted after an earlier batch of the statement had read it");
    Error::new(ErrorKind::EntityNotFound, "DeletedEntityAccess", message)
}

impl EngineStore {
    #[inline]
    pub fn place_of(&self, node: NodeId) -> (usize, MemoryHash) {
        self.handles.borrow().place(node)
    }

    pub(crate) fn plain_to_stored(&self, element_id: &str) -> Result<MemoryId, MemoryIdError> {
        id_in(self.snapshot().space.scope(), MemoryId::new(element_id)?)
    }

    /// The id under which the node with this element id is stored.
    pub fn stored_id(&self, element_id: &str) -> Result<MemoryId> {
        let invalid = |why| self.link.fail(InputError::MemoryId { what: "_id", why });
        self.plain_to_stored(element_id).map_err(invalid)
    }

    pub(crate) fn nodes_by_stored_id(&self, ids: &[&str]) -> Result<Vec<Option<NodeId>>> {
        if let Some(id) = ids.first() {
            let slot = &mut self.caches.borrow_mut().first_slot;
            slot.get_or_insert_with(|| HashSlot::of(id));
        }
        let place = |id: &&str| {
            (
                self.snapshot().part_of(HashSlot::of(id)),
                MemoryHash::of(id),
            )
        };
        let places = Vec::from_iter(ids.iter().map(place));
        (places.iter())
            .for_each(|(part, hash)| self.observe_in(*part, || Observation::Exists(*hash)));
        if let [(_, hash)] = places[..]
            && let Some(known) = self.caches.borrow().looked_up.by_id.get(&hash)
        {
            return Ok(vec![*known]);
        }
        self.existing(&places)
    }

    /// The handles of those memories that exist in the given parts.
    pub(super) fn existing(&self, places: &[(usize, MemoryHash)]) -> Result<Vec<Option<NodeId>>> {
        let exist = self.ask_about(places, GraphQuestion::Exist, |answer| match answer {
            GraphAnswer::Exist(exist) => Some(exist),
            _ => None,
        })?;
        let mut handles = self.handles.borrow_mut();
        let found = places.iter().zip(exist);
        let found = found.map(|((part, hash), exists)| exists.then(|| handles.node(*part, *hash)));
        Ok(found.collect())
    }

    #[inline]
    pub(super) fn is_labelled(&self, node: NodeId, label: Token) -> Result<bool> {
        if let Some(direct) = &self.direct {
            self.observe_label(node, label);
            return Ok(direct
                .view
                .has_label(node.0 as u32, &self.name_in(direct, label)));
        }
        if let Some(known) = self.handles.borrow_mut().known_label(node, label) {
            return Ok(known);
        }
        let (part, hash) = self.place_of(node);
        self.observe_label(node, label);
        let here = (self.snapshot().parts[part].view())
            .map(|view| view.has_label(hash, self.handles.borrow().name(label)));
        let is_present = match here {
            Some(is_present) => is_present,
            None => self.unobserved_record(node)?.labels.contains(&label),
        };
        (self.handles.borrow_mut()).note_label(node, label, is_present);
        Ok(is_present)
    }

    #[inline]
    pub(super) fn record(&self, node: NodeId) -> Result<Arc<NodeRecord>> {
        self.observe_read(Read::Node(node));
        self.unobserved_record(node)
    }

    /// The element id of a node, if an index on this node has it.
    pub(super) fn indexed_element_id(&self, node: NodeId) -> Option<Arc<str>> {
        if let Some(id) = self.copied_id(node) {
            return Some(id.into());
        }
        let (snapshot, (part, hash)) = (self.snapshot(), self.place_of(node));
        let id = snapshot.parts[part].view()?.id(hash)?;
        let plain_id = snapshot
            .space
            .scope()
            .and_then(|it| it.plain_id(id.as_str()));
        Some(plain_id.unwrap_or(id.as_str()).into())
    }

    /// The embedding of a node in a local part, without its record. `None` leaves an error to the read of that.
    pub(super) fn indexed_embedding(&self, node: NodeId) -> Option<Value> {
        let (snapshot, (part, hash)) = (self.snapshot(), self.place_of(node));
        let components = snapshot.parts[part].view()?.embedding(hash).ok()?;
        Some(components.map_or(Value::Null, |it| {
            Value::List(it.iter().copied().map(f64::from).collect())
        }))
    }

    /// For what never changes in a record, or is observed otherwise.
    #[inline]
    pub(super) fn unobserved_record(&self, node: NodeId) -> Result<Arc<NodeRecord>> {
        if let Some(record) = self.caches.borrow().records.get(&node) {
            return Ok(Arc::clone(record));
        }
        let ahead = self.read_ahead(node.0, self.handles.borrow().node_count(), RECORDS_AHEAD);
        if ahead.end > node.0 + 1 {
            self.load_records(&Vec::from_iter(ahead.map(NodeId)))?;
            if let Some(record) = self.caches.borrow().records.get(&node) {
                return Ok(Arc::clone(record));
            }
        }
        let record = self.keep(node, self.fetch(self.place_of(node), false)?);
        self.account()?;
        Ok(record)
    }

    fn fetch(&self, (part, hash): (usize, MemoryHash), with_embeddings: bool) -> Result<GraphNode> {
        let question = GraphQuestion::Nodes {
            memories: vec![hash],
            with_embeddings,
        };
        match self.ask(part, question)? {
            GraphAnswer::Nodes(mut found) => found.pop().flatten().ok_or_else(|| gone("node")),
            _ => Err(self.unfit()),
        }
    }

    pub(super) fn part_with(&self, id: &MemoryId) -> usize {
        self.snapshot().part_of(id.hash_slot())
    }

    /// A memory as it is stored.
    pub(crate) fn stored_node(&self, id: &MemoryId) -> Result<GraphNode> {
        let part = self.part_with(id);
        self.observe_in(part, || Observation::Version(id.hash()));
        self.fetch((part, id.hash()), false)
    }

    pub(super) fn load_records(&self, nodes: &[NodeId]) -> Result<()> {
        let mut missing = nodes.to_vec();
        missing.retain(|node| {
            let is_remote = self.snapshot().parts[self.place_of(*node).0]
                .view()
                .is_none();
            is_remote && !self.caches.borrow().records.contains_key(node)
        });
        missing.sort_unstable();
        missing.dedup();
        let places = Vec::from_iter(missing.iter().map(|node| self.place_of(*node)));
        let question = |memories| GraphQuestion::Nodes {
            memories,
            with_embeddings: false,
        };
        let rounds = PAGES_AHEAD.div_ceil(self.snapshot().parts.len());
        let found = self.ask_in_rounds(&places, rounds, question, |answer| match answer {
            GraphAnswer::Nodes(found) => Some(found),
            _ => None,
        })?;
        for (node, stored) in missing.into_iter().zip(found) {
            stored.flatten().map(|stored| self.keep(node, stored));
        }
        self.account()
    }

    fn keep(&self, node: NodeId, mut stored: GraphNode) -> Arc<NodeRecord> {
        let snapshot = self.snapshot();
        translate_marks_in(&mut stored.properties, snapshot.space.scope().map(Way::Out));
        let mut handles = self.handles.borrow_mut();
        let id = stored.id.as_str();
        let plain_id = snapshot.space.scope().and_then(|it| it.plain_id(id));
        let record = Arc::new(NodeRecord {
            element_id: plain_id.unwrap_or(id).into(),
            labels: stored.labels.iter().map(|it| handles.token(it)).collect(),
            content: (!stored.content.is_empty()).then(|| stored.content.as_str().into()),
            confidence: stored.confidence.to_decimal(),
            expires_at_millis: stored.expires_at_millis.and_then(|it| it.try_into().ok()),
            properties: handles.properties(stored.properties, is_node_field),
        });
        let mut caches = self.caches.borrow_mut();
        caches.bytes += ENTRY_BYTES + size_of::<NodeRecord>() + id.len();
        caches.bytes += stored.content.len() + record.properties.bytes();
        caches.records.insert(node, Arc::clone(&record));
        record
    }

    /// A stored property with the name of a field takes its place.
    pub(super) fn property_or_field(&self, node: NodeId, key: Token) -> Result<Value> {
        if let Some(value) = self.node_value(node, key)? {
            return Ok(value);
        }
        let record = self.record(node)?;
        Ok(match (record.properties.get(key), key) {
            (Some(value), _) => value.clone(),
            (None, ID_TOKEN) => Arc::clone(&record.element_id).into(),
            (None, CONTENT_TOKEN) => record.content.clone().into(),
            (None, EMBEDDING_TOKEN) => self.embedding(node)?,
            (None, CONFIDENCE_TOKEN) => record.confidence.into(),
            (None, EXPIRES_AT_TOKEN) => record.expires_at_millis.into(),
            (None, _) => Value::Null,
        })
    }

    fn embedding(&self, node: NodeId) -> Result<Value> {
        if let Some(known) = self.caches.borrow().embeddings.get(&node) {
            return Ok(known.clone());
        }
        let components = self.fetch(self.place_of(node), true)?.embedding;
        let list = components.map(|it| Value::List(it.into_iter().map(f64::from).collect()));
        let value = list.unwrap_or_default();
        {
            let mut caches = self.caches.borrow_mut();
            caches.bytes += ENTRY_BYTES + value.size_bytes();
            caches.embeddings.insert(node, value.clone());
        }
        self.account().map(|()| value)
    }

    /// Rounds and normalises as applying the commit will. The commit refuses a value that is no vector.
    pub(super) fn embedding_after_commit(
        &self,
        node: Option<NodeId>,
        written: &Value,
    ) -> Result<Value> {
        let record = node.map(|it| self.record(it)).transpose()?;
        let is_field = record.is_none_or(|it| it.properties.get(EMBEDDING_TOKEN).is_none());
        let Some(mut components) = vector_of(written).filter(|_| is_field) else {
            return Ok(written.clone());
        };
        let _ = self.snapshot().space.config.metric == Metric::Cosine && normalise(&mut components);
        Ok(Value::List(components.into_iter().map(f64::from).collect()))
    }

    pub(super) fn name_node(&self, given: Option<&str>) -> Result<Identity> {
        let element_id: Arc<str> = given.map_or_else(|| self.draw_nearby_id(), Arc::from);
        let id = self.stored_id(&element_id)?;
        if split_id(id.as_str()).1 == SCHEMA_ID {
            return Err(self
                .link
                .fail(InputError::Reserved(format!("the id {SCHEMA_ID}"))));
        }
        let hash = id.hash();
        if given.is_none() {
            self.caches.borrow_mut().drawn.insert(hash);
        } else if self.nodes_by_stored_id(&[id.as_str()])?[0].is_some() {
            return Err(id_taken(&element_id));
        }
        let id = self.number_new_node(hash)?;
        Ok(Identity { element_id, id })
    }

    /// The first ids fall into the partition of the first node that the transaction has named or created, so that a
    /// small transaction writes one partition.
    fn draw_nearby_id(&self) -> Arc<str> {
        let (snapshot, mut id) = (self.snapshot(), self.draw_id());
        let is_whole = snapshot.parts.len() == 1 && snapshot.excerpt().is_none();
        if is_whole || self.caches.borrow().drawn.len() >= NEARBY_IDS {
            return id;
        }
        let first = *(self.caches.borrow_mut().first_slot).get_or_insert(HashSlot::of(&id));
        let slots = snapshot.parts[snapshot.part_of(first)].place.slots;
        for _ in 0..DRAWS_PER_PART * usize::from(HASH_SLOTS / (slots.end - slots.start)) {
            if slots.contains(HashSlot::of(&id)) {
                break;
            }
            id = self.draw_id();
        }
        id
    }

    /// They ascend within a millisecond too.
    fn draw_id(&self) -> Arc<str> {
        let (seams, mut random) = (self.link.seams(), [0; 10]);
        seams.entropy.fill(&mut random);
        let builder = uuid::Builder::from_unix_timestamp_millis(seams.clock.wall_millis(), &random);
        let drawn = builder.into_uuid().as_u128();
        let last = &mut self.caches.borrow_mut().last_drawn;
        *last = drawn.max(*last + 1 + u128::from(drawn as u32));
        let mut text = uuid::Uuid::encode_buffer();
        Arc::from(
            &*uuid::Uuid::from_u128(*last)
                .hyphenated()
                .encode_lower(&mut text),
        )
    }
}
