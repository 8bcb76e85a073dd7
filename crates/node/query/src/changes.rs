//! From the changes of a transaction to the operations of its commit.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engram_api::base::access::rules::CommitSize;
use engram_api::base::failure::InputError;
use engram_api::base::input;
use engram_api::base::scopes::{Way, translate_marks_in};
use engram_api::memories::content::text_writes::has_content;
use engram_api::memories::cypher_values::{from_stored, packed, to_stored};
use engram_cluster::control::SpaceRecord;
use engram_core::command::{Expected, Op, OutEdge, PutEdge, Remember, Update};
use engram_core::derivation::is_name_id;
use engram_core::edges::check_properties;
use engram_core::limits::{EDGE_PROPERTIES_BYTES_MAX, EDGE_PROPERTIES_MAX, INDEXED_VALUES_MAX};
use engram_core::text::document::PROPERTY;
use engram_core::time::SUPERSEDES;
use engram_core::transaction::{Definition, EdgeEdit, SCHEMA_ID, SCHEMA_LABEL, pages};
use engram_core::types::{
    EdgeKey, Embedding, MemoryHash, MemoryId, Relation, Unit, Value as Stored, Values, check_parts,
};
use engram_core::value::{join_properties, split_properties};
use engram_cypher::schema::SchemaChange;
use engram_cypher::store::{ID_FIELD, NODE_FIELDS, RELATIONSHIP_FIELDS, Token};
use engram_cypher::transaction::{NodeChange, StoredNode};
use engram_cypher::{Changes, Error, ErrorKind, Map, RelationshipId, Store as _, Value};
use engram_proto::log;

use super::catch_up::CatchUp;
use super::documents::Chunks;
use super::memory::Grant;
use super::op_list::{OpList, decoded_bytes};
use super::shares::{Validation, validation};
use super::store::{CONFIDENCE, CONTENT, EMBEDDING, EXPIRES_AT, EngineStore, WEIGHT};

/// What an edit of an edge takes in the log, beside its relation and properties.
const EDIT_BYTES: usize = 36;
/// The memory of a commit that is not taken from the pool: about that of one full log entry.
const UNCHARGED_BYTES: usize = 48 << 20;
/// The changed edges whose stored properties are read together.
const EDGES_PER_READ: usize = 256;

/// A written `_id` differs from the element id, and so is an ordinary property.
const FIELDS_BESIDE_ID: &[&str] = NODE_FIELDS.split_at(1).1;

/// A commit before its texts have their terms and vectors.
pub struct Draft {
    pub space: SpaceRecord,
    pub validation: Validation,
    /// How it goes on after a conflict, if it creates constraints.
    pub catch_up: Option<Box<CatchUp>>,
    pub edges: Vec<(EdgeKey, EdgeEdit)>,
    /// The part that has the source of each of these edges, if there are several.
    pub sources: BTreeMap<MemoryHash, usize>,
    pub ops: OpList,
    /// The updates of chunks to which the rules of documents apply.
    pub revised: Vec<Op>,
    pub orphans: Orphans,
    /// About what `edges` take in the log, and what all changes take.
    pub edge_bytes: usize,
    pub bytes: usize,
    pub size: CommitSize,
    /// It has a vector, or a text for the space's embedder.
    pub embeds: bool,
    memory: Grant,
}

impl Draft {
    pub fn all_ops(&self) -> impl Iterator<Item = Cow<'_, Op>> {
        self.ops
            .iter()
            .chain(self.revised.iter().map(Cow::Borrowed))
    }

    /// Takes memory for the edges, and for operations of so many bytes.
    fn cover(&self, store: &EngineStore, op_bytes: usize) -> Result<(), Error> {
        let held = op_bytes + self.edge_bytes + size_of_val(&self.edges[..]);
        (store.link).cover(&self.memory, held.saturating_sub(UNCHARGED_BYTES))
    }

    /// May block.
    fn measure(&mut self, store: &EngineStore) {
        let (base, has_embedder) = (store.link.base(), self.space.embedder().is_some());
        // The exact size takes a copy of each operation, and matters only near a limit.
        let is_limited = base.has_quota(&self.space) || !base.has_room_to_write(self.bytes as u64);
        let bytes_of: fn(&Op) -> usize = match is_limited {
            true => |op| log::op::Op::from(op).encoded_len(),
            false => Op::estimated_bytes,
        };
        let mut embeds = false;
        let ops = (self.all_ops())
            .inspect(|op| embeds |= op.has_embedding() || has_embedder && has_content(op));
        self.size = CommitSize::of(ops, &self.edges, bytes_of);
        self.embeds = embeds;
    }
}

/// What the deleted nodes leave behind, and is forgotten after the commit.
#[derive(Default)]
pub struct Orphans {
    /// Their later chunks.
    pub documents: BTreeSet<MemoryId>,
    /// Unless something else links to them. Also the versions that the nodes have superseded, which hold again.
    pub names: BTreeSet<MemoryHash>,
}

/// The properties and fields that were written to a stored entity. Null removes one.
type Entries = [(Token, Value)];

/// `None` if nothing changes. It takes the created entities out of `changes`, which frees them as the draft grows.
pub fn draft(store: &EngineStore, changes: &mut Changes) -> Result<Option<Draft>, Error> {
    let op_count = changes.deleted_nodes.len()
        + changes.created_nodes.len()
        + changes.stored_nodes.len()
        + changes.created_relationships.len();
    let mut builder = Builder {
        store,
        draft: Draft {
            space: store.snapshot().whole_space(),
            validation: Validation::Across(Vec::new()),
            catch_up: None,
            edges: Vec::with_capacity(changes.stored_relationships.len()),
            sources: BTreeMap::new(),
            ops: OpList::with_capacity(op_count),
            revised: Vec::new(),
            orphans: Orphans::default(),
            edge_bytes: 0,
            bytes: 0,
            size: CommitSize::default(),
            embeds: false,
            memory: Grant::new(&store.link.call.account),
        },
        changed: Chunks::default(),
        deleted: Chunks::default(),
        revised_bytes: 0,
    };
    builder.add(changes)?;
    let mut draft = builder.draft;
    if draft.ops.is_empty() && draft.revised.is_empty() && draft.edges.is_empty() {
        return Ok(None);
    }
    draft.measure(store);
    if draft.embeds && draft.space.embedder().is_some() {
        // The embedder gets all texts in one call, because only a call that fails keeps the vectors that were paid for.
        let bytes = draft.ops.decoded_memory_bytes() + builder.revised_bytes;
        draft.cover(store, bytes)?;
        draft.ops = std::mem::take(&mut draft.ops).into_vec().into();
    }
    draft.validation = validation(store, &draft)?;
    Ok(Some(draft))
}

struct Builder<'a> {
    store: &'a EngineStore,
    draft: Draft,
    changed: Chunks,
    deleted: Chunks,
    /// The memory of [`Draft::revised`].
    revised_bytes: usize,
}

impl Builder<'_> {
    fn add(&mut self, changes: &mut Changes) -> Result<(), Error> {
        self.schema(&changes.schema)?;
        let mut changed = Vec::new();
        for it in &changes.stored_relationships {
            let (part, key) = self.store.key_of(it.handle)?;
            let Some(written) = &it.properties else {
                self.edit((part, key), EdgeEdit::Remove)?;
                continue;
            };
            match self.patched_scalars(it.handle, written) {
                Some((edit, true)) => self.edit((part, key), edit)?,
                Some((_, false)) => {}
                None => changed.push(((part, key), it.handle, written)),
            }
        }
        for it in &changes.deleted_nodes {
            self.forget(&it.element_id)?;
        }
        for it in std::mem::take(&mut changes.created_nodes) {
            self.push(Op::Remember(self.remember(&it)?))?;
        }
        for it in &changes.stored_nodes {
            self.update(it)?;
        }
        let created = std::mem::take(&mut changes.created_relationships).into_iter();
        let created = created.map(|it| Ok((self.store.edge_key(&it.key.identity)?, it)));
        let mut created = created.collect::<Result<Vec<_>, Error>>()?;
        created.sort_by(|a, b| a.0.cmp(&b.0));
        for (key, it) in created {
            let properties = self.edge_properties(&it.properties, &Values::new())?;
            let weight = it.properties.get(WEIGHT).unwrap_or(&Value::Null);
            self.put_edge(
                [&*it.key.start, &*it.key.end],
                key.relation,
                weight,
                properties,
            )?;
        }
        changed.sort_by(|a, b| a.0.cmp(&b.0));
        let by_part = changed.chunk_by(|a, b| a.0.0 == b.0.0);
        for run in by_part.flat_map(|it| it.chunks(EDGES_PER_READ)) {
            let keys = Vec::from_iter(run.iter().map(|it| &it.0.1));
            let stored = self.store.stored_edges(run[0].0.0, &keys)?;
            for (((part, key), handle, written), before) in run.iter().zip(stored) {
                self.change_edge((*part, key, *handle), &self.named(written)?, &before)?;
            }
        }
        // Each replica then reads and writes its store from front to back.
        self.draft.edges.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        match self.draft.space.text {
            Some(_) => self.follow_documents(changes),
            None => Ok(()),
        }
    }

    /// Finds what has to be done beyond the commit, as for `update` and `forget`.
    fn follow_documents(&mut self, changes: &Changes) -> Result<(), Error> {
        let revised = std::mem::take(&mut self.draft.revised);
        let partial = self.changed.partial();
        for op in revised {
            let is_plain = matches!(&op, Op::Update(it) if it.content.is_none()
                && !it.set_properties.contains_key(PROPERTY)
                && !it.unset_properties.contains(PROPERTY)
                && !partial.contains(&it.id));
            match is_plain {
                true => self.append(op),
                false => self.draft.revised.push(op),
            }
        }
        self.draft.orphans.documents = self.deleted.partial();
        let deleted = changes
            .deleted_nodes
            .iter()
            .map(|it| Ok(self.store.stored_id(&it.element_id)?.hash()));
        let deleted = deleted.collect::<Result<BTreeSet<_>, Error>>()?;
        if deleted.is_empty() {
            return Ok(());
        }
        for it in changes
            .stored_relationships
            .iter()
            .filter(|it| it.properties.is_none())
        {
            let ends = self.store.ends(it.handle)?;
            let [from, to] = [ends.start, ends.end].map(|it| self.store.place_of(it).1);
            if deleted.contains(&from)
                && !deleted.contains(&to)
                && (self.store.key_of(it.handle)?.1.relation.type_name() == SUPERSEDES
                    || is_name_id(&self.store.element_id(ends.end)?))
            {
                self.draft.orphans.names.insert(to);
            }
        }
        Ok(())
    }

    fn checked<T>(&self, result: Result<T, impl Into<InputError>>) -> Result<T, Error> {
        result.map_err(|error| self.store.link.fail(error.into()))
    }

    fn count(&mut self, bytes: usize) -> Result<(), Error> {
        self.draft.bytes += bytes;
        (self.draft).cover(
            self.store,
            self.draft.ops.memory_bytes() + self.revised_bytes,
        )
    }

    fn push(&mut self, op: Op) -> Result<(), Error> {
        self.count(op.estimated_bytes())?;
        self.append(op);
        Ok(())
    }

    fn append(&mut self, op: Op) {
        self.draft.ops.push((self.draft.ops.len() as u32, op));
    }

    fn edit(&mut self, (part, key): (usize, EdgeKey), edit: EdgeEdit) -> Result<(), Error> {
        let bytes = EDIT_BYTES + key.relation.as_str().len() + edit.bytes();
        self.draft.edge_bytes += bytes;
        self.count(bytes)?;
        if self.draft.space.partitions.len() > 1 {
            self.draft.sources.insert(key.from, part);
        }
        self.draft.edges.push((key, edit));
        Ok(())
    }

    fn schema(&mut self, changes: &[SchemaChange]) -> Result<(), Error> {
        if changes.is_empty() {
            return Ok(());
        }
        let (before, id) = (self.store.own_schema()?, self.store.stored_id(SCHEMA_ID)?);
        let after = before.changed(changes)?;
        if Definition::all(&after, |_| true).next().is_none() {
            return self.push(Op::Forget(self.checked(input::forget(
                id.as_str(),
                None,
                false,
            ))?));
        }
        let labels = BTreeSet::from([SCHEMA_LABEL.to_owned()]);
        let record = self.memory(id, labels, after, "")?;
        if pages(&before.properties).next().is_none() {
            return self.push(Op::Remember(record));
        }
        // The log gets only the pages that have changed.
        let mut update = Update::new(record.id);
        let after = join_properties(record.properties, record.values);
        let removed = (before.properties.keys()).filter(|it| !after.contains_key(*it));
        update.unset_properties = removed.cloned().collect();
        update.set_properties = after;
        (update.set_properties).retain(|key, it| before.properties.get(key) != Some(it));
        self.push(Op::Update(update))
    }

    fn forget(&mut self, element_id: &str) -> Result<(), Error> {
        let id = self.store.stored_id(element_id)?;
        if self.draft.space.text.is_some() && self.may_be_chunk(&id)? {
            let stored = self.store.stored_node(&id)?;
            self.deleted.note(&id, &stored.properties);
        }
        self.push(Op::Forget(self.checked(input::forget(
            id.as_str(),
            None,
            false,
        ))?))
    }

    /// Asks the columns, which is cheaper than reading the record.
    fn may_be_chunk(&self, id: &MemoryId) -> Result<bool, Error> {
        let store = self.store;
        if store.columns().is_none() {
            return Ok(true);
        }
        match store.nodes_by_stored_id(&[id.as_str()])?[0] {
            Some(node) => Ok(!store.property(node, store.token(PROPERTY)?)?.is_null()),
            None => Ok(true),
        }
    }

    fn memory(
        &self,
        id: MemoryId,
        labels: BTreeSet<String>,
        mut given: Values,
        content: &str,
    ) -> Result<Remember, Error> {
        translate_marks_in(&mut given, self.draft.space.scope().map(Way::In));
        self.checked(input::check_values(&given))?;
        let (properties, values) = split_properties(given);
        self.checked(check_parts(content, &labels, &properties, &values))?;
        Ok(Remember {
            id,
            content: content.to_owned(),
            embedding: None,
            embedding_model: String::new(),
            labels,
            properties,
            confidence: Unit::ONE,
            edges: Vec::new(),
            expected: Expected::Anything,
            values,
            expires_at_millis: None,
        })
    }

    fn remember(&self, node: &NodeChange) -> Result<Remember, Error> {
        let id = self.store.stored_id(&node.identity.element_id)?;
        let mut fields = Update::new(id.clone());
        self.set_fields(&mut fields, &node.properties, &Values::new())?;
        let properties = merged(&node.properties, &Values::new(), FIELDS_BESIDE_ID)?;
        let content = fields.content.unwrap_or_default();
        Ok(Remember {
            embedding: fields.embedding.flatten(),
            embedding_model: fields.embedding_model,
            confidence: fields.confidence.unwrap_or(Unit::ONE),
            expires_at_millis: fields.expires_at_millis.flatten(),
            ..self.memory(
                id,
                self.labels(&node.labels, &BTreeSet::new())?,
                properties,
                &content,
            )?
        })
    }

    fn labels(
        &self,
        names: &[Arc<str>],
        before: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, Error> {
        let labels = BTreeSet::from_iter(names.iter().map(|it| String::from(&**it)));
        match labels.contains(SCHEMA_LABEL) && !before.contains(SCHEMA_LABEL) {
            true => self.checked(Err(InputError::Reserved(format!(
                "the label {SCHEMA_LABEL}"
            )))),
            false => Ok(labels),
        }
    }

    fn names(&self, tokens: &[Token]) -> Result<Vec<Arc<str>>, Error> {
        tokens.iter().map(|it| self.store.name(*it)).collect()
    }

    fn named(&self, written: &Entries) -> Result<Map, Error> {
        let entries = written.iter();
        entries
            .map(|(key, it)| Ok((self.store.name(*key)?, it.clone())))
            .collect()
    }

    /// Names only what differs, so that the rest keeps its stored form. The partition checks the limits of the result.
    fn update(&mut self, node: &StoredNode) -> Result<(), Error> {
        let store = self.store;
        let mut update = Update::new(store.stored_id(&store.element_id(node.handle)?)?);
        if let Some(labels) = &node.labels {
            let before = self.names(&store.labels(node.handle)?)?;
            let before = BTreeSet::from_iter(before.iter().map(|it| String::from(&**it)));
            let labels = self.labels(&self.names(labels)?, &before)?;
            (update.add_labels, update.remove_labels) = (&labels - &before, &before - &labels);
        }
        if !store
            .property(node.handle, store.token(PROPERTY)?)?
            .is_null()
        {
            return self.update_record(update, &node.properties);
        }
        let mut set = Vec::new();
        for (key, after) in &node.properties {
            let name = String::from(&*store.name(*key)?);
            if name == PROPERTY || NODE_FIELDS.contains(&&*name) {
                return self.update_record(update, &node.properties);
            }
            let before = store.property(node.handle, *key)?;
            if after.is_null() {
                update
                    .unset_properties
                    .extend((!before.is_null()).then_some(name));
                continue;
            }
            let after = to_stored(after)?;
            if !to_stored(&before).is_ok_and(|it| it.is_identical(&after)) {
                set.push((name, after));
            }
        }
        update.set_properties = Values::from_iter(set);
        self.check_update(&update, &update.set_properties)?;
        let lists = [
            &update.unset_properties,
            &update.add_labels,
            &update.remove_labels,
        ];
        if update.set_properties.is_empty() && lists.iter().all(|it| it.is_empty()) {
            return Ok(());
        }
        self.push(Op::Update(update))
    }

    fn check_update(&self, update: &Update, properties: &Values) -> Result<(), Error> {
        self.checked(input::check_values(properties))?;
        let content = update.content.as_deref().unwrap_or_default();
        self.checked(check_parts(
            content,
            &update.add_labels,
            &Default::default(),
            properties,
        ))
    }

    /// Fields and the chunks of documents need the stored record. `update` has the labels already.
    fn update_record(&mut self, mut update: Update, written: &Entries) -> Result<(), Error> {
        let (id, mut written) = (update.id.clone(), self.named(written)?);
        // The element id shows again once no property hides it.
        if let Some(given) = written.get(ID_FIELD).and_then(Value::as_str)
            && self.store.plain_to_stored(given).is_ok_and(|it| it == id)
        {
            let entries = written.iter().cloned();
            written = entries.chain([(ID_FIELD.into(), Value::Null)]).collect();
        }
        let mut before = self.store.stored_node(&id)?;
        let is_chunk =
            self.draft.space.text.is_some() && self.changed.note(&id, &before.properties);
        let scope = self.draft.space.scope();
        translate_marks_in(&mut before.properties, scope.map(Way::Out));
        self.set_fields(&mut update, &written, &before.properties)?;
        update.content.take_if(|it| *it == before.content);
        let mut after = merged(&written, &before.properties, FIELDS_BESIDE_ID)?;
        self.check_update(&update, &after)?;
        let unset = before
            .properties
            .keys()
            .filter(|it| !after.contains_key(*it));
        update.unset_properties = unset.cloned().collect();
        after.retain(|key, value| {
            !before
                .properties
                .get(key)
                .is_some_and(|it| it.is_identical(value))
        });
        translate_marks_in(&mut after, scope.map(Way::In));
        update.set_properties = after;
        if update == Update::new(id) {
            return Ok(());
        }
        let op = Op::Update(update);
        self.count(op.estimated_bytes())?;
        match is_chunk {
            true => {
                self.revised_bytes += decoded_bytes(&op);
                self.draft.revised.push(op);
            }
            false => self.append(op),
        }
        Ok(())
    }

    /// A stored property with the name of a field takes its place.
    fn set_fields(&self, update: &mut Update, written: &Map, stored: &Values) -> Result<(), Error> {
        let field = |name: &str| written.get(name).filter(|_| !stored.contains_key(name));
        if let Some(value) = field(CONTENT) {
            let content = nullable(CONTENT, "a string", value, Value::as_str)?;
            update.content = Some(content.unwrap_or_default().to_owned());
        }
        if let Some(value) = field(EMBEDDING) {
            update.embedding = Some(self.embedding(value)?);
            if !value.is_null() {
                (update.embedding_model).clone_from(&self.draft.space.config.embedding_model);
            }
        }
        if let Some(value) = field(CONFIDENCE) {
            let confidence = nullable(CONFIDENCE, "a number", value, Value::as_number)?;
            update.confidence = Some(self.checked(input::unit(CONFIDENCE, confidence))?);
        }
        if let Some(value) = field(EXPIRES_AT) {
            let millis = |value: &Value| match value {
                Value::DateTime(time) => i64::try_from(time.epoch_nanos() / 1_000_000).ok(),
                other => other.as_int(),
            };
            let millis = nullable(EXPIRES_AT, "a datetime or milliseconds", value, millis)?;
            update.expires_at_millis = Some(self.checked(input::expiry(millis))?);
        }
        Ok(())
    }

    fn embedding(&self, value: &Value) -> Result<Option<Embedding>, Error> {
        let components = nullable(EMBEDDING, "a list of numbers", value, vector_of)?;
        let config = &self.draft.space.config;
        let checked = components.map(|it| input::embedding(config, it, &config.embedding_model));
        self.checked(checked.transpose())
    }

    /// The properties of a relationship after a write, and whether they differ from the stored ones. `None`
    /// leaves it, and any error, to [`Self::change_edge`].
    fn patched_scalars(
        &self,
        relationship: RelationshipId,
        written: &Entries,
    ) -> Option<(EdgeEdit, bool)> {
        let (mut properties, mut differs) = (self.store.stored_scalars(relationship)?, false);
        for (key, value) in written {
            let name = self.store.name(*key).ok().filter(|it| **it != *WEIGHT)?;
            let value = to_stored(value).ok().filter(|it| it.check(&name).is_ok())?;
            match (properties.iter().position(|it| *it.0 == *name), value) {
                (None, Stored::Null) => continue,
                (None, _) if properties.len() >= EDGE_PROPERTIES_MAX => return None,
                (None, value) => properties.push((String::from(&*name), value)),
                (Some(at), Stored::Null) => drop(properties.swap_remove(at)),
                (Some(at), value) if properties[at].1.is_identical(&value) => continue,
                (Some(at), value) => properties[at].1 = value,
            }
            differs = true;
        }
        properties.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        let edit = EdgeEdit::Properties(properties);
        (edit.bytes() <= EDGE_PROPERTIES_BYTES_MAX).then_some((edit, differs))
    }

    fn edge_properties(&self, written: &Map, before: &Values) -> Result<Values, Error> {
        let mut properties = merged(written, before, &RELATIONSHIP_FIELDS)?;
        if check_properties(&properties).is_err() {
            // Packed vectors have room of their own.
            for value in properties.values_mut() {
                if matches!(value, Stored::List(it) if it.len() > INDEXED_VALUES_MAX)
                    && let Some(vector) = from_stored(value.clone()).as_list().and_then(packed)
                {
                    *value = vector;
                }
            }
        }
        self.checked(input::check_values(&properties))?;
        self.checked(check_properties(&properties).map_err(|_| InputError::EdgeOverLimit))?;
        Ok(properties)
    }

    fn end_ids(&self, relationship: RelationshipId) -> Result<[Arc<str>; 2], Error> {
        let ends = self.store.ends(relationship)?;
        Ok([
            self.store.element_id(ends.start)?,
            self.store.element_id(ends.end)?,
        ])
    }

    fn change_edge(
        &mut self,
        (part, key, handle): (usize, &EdgeKey, RelationshipId),
        written: &Map,
        before: &Values,
    ) -> Result<(), Error> {
        if self.store.link.has_committed() {
            // This fails if an end has vanished since an earlier batch read it.
            self.end_ids(handle)?;
        }
        let properties = self.edge_properties(written, before)?;
        match written.get(WEIGHT).filter(|_| !before.contains_key(WEIGHT)) {
            Some(weight) => {
                let [start, end] = self.end_ids(handle)?;
                self.put_edge([&*start, &*end], key.relation.clone(), weight, properties)
            }
            None if Stored::are_identical(&properties, before) => Ok(()),
            None => self.edit(
                (part, key.clone()),
                EdgeEdit::Properties(Vec::from_iter(properties)),
            ),
        }
    }

    fn put_edge(
        &mut self,
        [start, end]: [&str; 2],
        relation: Relation,
        weight: &Value,
        properties: Values,
    ) -> Result<(), Error> {
        let weight = nullable(WEIGHT, "a number", weight, Value::as_number)?;
        self.push(Op::PutEdge(PutEdge {
            from: self.store.stored_id(start)?,
            edge: OutEdge {
                to: self.store.stored_id(end)?,
                relation,
                weight: self.checked(input::unit(WEIGHT, weight))?,
                confidence: Unit::ONE,
            },
            properties,
            replace: true,
        }))
    }
}

pub fn vector_of(value: &Value) -> Option<Vec<f32>> {
    let items = value.as_list()?.iter();
    items.map(|it| it.as_number().map(|it| it as f32)).collect()
}

fn nullable<'v, T>(
    field: &str,
    expected: &str,
    value: &'v Value,
    read: impl FnOnce(&'v Value) -> Option<T>,
) -> Result<Option<T>, Error> {
    match read(value) {
        None if !value.is_null() => {
            let message = format!("{field} must be {expected}, not {}", value.type_name());
            Err(Error::new(ErrorKind::Type, "InvalidPropertyType", message))
        }
        read => Ok(read),
    }
}

/// The stored properties after a write. One that Cypher shows as it was written keeps its form.
fn merged(written: &Map, before: &Values, fields: &[&str]) -> Result<Values, Error> {
    let mut after = before.clone();
    after.reserve(written.len());
    for (key, value) in written.iter() {
        let stored = before.get(&**key);
        if fields.contains(&&**key) && stored.is_none() {
            continue;
        }
        if value.is_null() {
            after.remove(&**key);
            continue;
        }
        let value = to_stored(value)?;
        let is_other_form = |it: &&Stored| {
            !it.is_identical(&value)
                && to_stored(&from_stored((*it).clone())).is_ok_and(|it| it.is_identical(&value))
        };
        let kept = stored.filter(is_other_form).cloned();
        after.insert(String::from(&**key), kept.unwrap_or(value));
    }
    Ok(after)
}
