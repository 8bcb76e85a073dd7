//! Finds where unique constraints are broken: in a state, or in the state that a merge would leave.
//!
//! Merges, syncs, restores and bulk loads write in parts, so they are checked as a whole, before or afterwards.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::GraphView;
use super::observe::digest_of;
use super::unique::value_of;
use crate::history::{HistoryError, MergeSpec, Position, Subject};
use crate::partition::history::{EdgeDecision, Merger};
use crate::partition::{Direction, Partition};
use crate::scope::split_id;
use crate::storage::StorageError;
use crate::transaction::{Lookup, SCHEMA_LABEL, UniqueKey, schema_hash};
use crate::types::{EdgeKey, Memory, MemoryHash, Value, Values};
use crate::value::ValueRef;

/// The search in a partition ends with so many.
const DUPLICATES_LISTED_MAX: usize = 100;

/// Two memories, or two edges, that break a unique constraint. Field order is its format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Duplicate {
    pub scope: Option<String>,
    /// Its name.
    pub constraint: String,
    /// Under the keys of the constraint.
    pub values: Values,
    /// Plain ids. An edge is `FROM -> TO`.
    pub holders: [String; 2],
}

type ScopeName = Option<String>;

fn scope_of(memory: &Memory) -> Option<&str> {
    split_id(memory.id.as_str()).0
}

/// The state of a view, with the changes of a merge if there is one.
struct State<'a> {
    view: &'a GraphView,
    merger: Option<&'a Merger<'a>>,
    /// What the source of the merge has changed.
    memories: BTreeSet<MemoryHash>,
    edges: BTreeMap<MemoryHash, BTreeSet<EdgeKey>>,
}

impl<'a> State<'a> {
    fn new(view: &'a GraphView, merger: Option<&'a Merger<'a>>) -> Result<Self, StorageError> {
        let mut state = Self {
            view,
            merger,
            memories: BTreeSet::new(),
            edges: BTreeMap::new(),
        };
        let Some(merger) = merger else {
            return Ok(state);
        };
        for logged in merger.changes(Position::default()) {
            let logged = logged?;
            match merger.due(&logged)? {
                Some(Subject::Memory(hash)) => {
                    state.memories.insert(*hash);
                }
                Some(Subject::Edge(key)) => {
                    state.edges.entry(key.from).or_default().insert(key.clone());
                }
                None => {}
            }
        }
        Ok(state)
    }

    fn memory(&self, hash: MemoryHash) -> Result<Option<Memory>, StorageError> {
        let view = &self.view.view;
        if let Some(merger) = self.merger.filter(|_| self.memories.contains(&hash))
            && let Some(image) = merger.memory(hash)?.write
        {
            let memory = image.map(|it| it.memory);
            return Ok(memory.filter(|it| !it.is_expired(view.now_millis)));
        }
        Ok(view.unexpired(hash)?.map(|it| it.memory))
    }

    /// The properties of an edge, if it exists.
    fn edge(&self, key: &EdgeKey) -> Result<Option<Values>, StorageError> {
        let is_changed = (self.edges.get(&key.from)).is_some_and(|it| it.contains(key));
        if let Some(merger) = self.merger.filter(|_| is_changed)
            && let EdgeDecision::Write(write) = merger.edge(key)?
        {
            return Ok((!write.is_reset || write.added.is_some()).then_some(write.properties));
        }
        match self.view.live_edge(key)? {
            Some(_) => self.view.view.properties_of(key).map(Some),
            None => Ok(None),
        }
    }

    /// The scopes that may have a schema, each with its changed memories.
    fn scopes(&self) -> Result<BTreeMap<ScopeName, Vec<MemoryHash>>, StorageError> {
        if self.view.scope.is_some() {
            return Ok(BTreeMap::from([(self.view.scope.clone(), Vec::new())]));
        }
        let attributes = &self.view.attributes;
        let schemas = attributes.labelled(SCHEMA_LABEL);
        let schemas = schemas.map(|row| (attributes.hash(row), false));
        let mut scopes: BTreeMap<ScopeName, Vec<MemoryHash>> = BTreeMap::new();
        for (hash, is_changed) in schemas.chain(self.memories.iter().map(|it| (*it, true))) {
            if let Some(memory) = self.memory(hash)? {
                let changed = scopes.entry(scope_of(&memory).map(str::to_owned));
                changed.or_default().extend(is_changed.then_some(hash));
            }
        }
        Ok(scopes)
    }

    fn name(&self, subject: &Subject) -> Result<String, StorageError> {
        let id = |hash: MemoryHash| -> Result<String, StorageError> {
            let memory = self.memory(hash)?;
            Ok(memory.map_or_else(String::new, |it| split_id(it.id.as_str()).1.to_owned()))
        };
        match subject {
            Subject::Memory(hash) => id(*hash),
            Subject::Edge(key) => Ok(format!("{} -> {}", id(key.from)?, id(key.to)?)),
        }
    }
}

/// The search for the duplicates of one constraint.
struct Search<'a> {
    state: &'a State<'a>,
    scope: &'a ScopeName,
    constraint: &'a UniqueKey,
    /// By the digest of their values.
    holders: BTreeMap<u128, Subject>,
    found: &'a mut Vec<Duplicate>,
}

impl Search<'_> {
    fn memories(&mut self, changed: &[MemoryHash]) -> Result<(), StorageError> {
        let (state, key) = (self.state, &self.constraint.keys[0]);
        let mut new_values = Vec::new();
        for hash in changed {
            let memory = self.enter_memory(*hash)?;
            new_values.extend(memory.and_then(|it| value_of(&it, key).map(ValueRef::to_value)));
        }
        let mut rows = state.view.rows(&Lookup {
            scope: self.scope.clone(),
            labels: vec![self.constraint.label.clone()],
            property: None,
        })?;
        let attributes = &state.view.attributes;
        // This saves reading most records. It visits the values of all scopes, so one scope does without it.
        if self.scope.is_none() {
            let lone = attributes.rows_with_own_value(key, &new_values);
            rows.retain(|row| lone.binary_search(row).is_err());
        }
        let hashes = BTreeSet::from_iter(rows.into_iter().map(|row| attributes.hash(row)));
        for hash in hashes.difference(&state.memories) {
            self.enter_memory(*hash)?;
        }
        Ok(())
    }

    /// Returns the memory if the constraint covers it.
    fn enter_memory(&mut self, hash: MemoryHash) -> Result<Option<Memory>, StorageError> {
        let memory = self.memory_in_scope(hash)?;
        let memory = memory.filter(|it| it.labels.contains(&self.constraint.label));
        if let Some(memory) = &memory {
            let value = |key: &str| value_of(memory, key).map(ValueRef::to_value);
            self.enter(&Subject::Memory(hash), &value)?;
        }
        Ok(memory)
    }

    /// No index holds the properties of edges, so this reads all of the type.
    fn edges(&mut self, changed: &[MemoryHash]) -> Result<(), StorageError> {
        let state = self.state;
        let mut sources = BTreeSet::from_iter(state.view.find(&Lookup {
            scope: self.scope.clone(),
            ..Lookup::default()
        })?);
        sources.extend(changed);
        for from in sources {
            let mut keys = state.view.view.edge_keys(from, Direction::Out)?;
            keys.extend(state.edges.get(&from).into_iter().flatten().cloned());
            keys.retain(|key| key.relation.type_name() == self.constraint.label);
            if keys.is_empty() || self.memory_in_scope(from)?.is_none() {
                continue;
            }
            for key in keys {
                if let Some(mut values) = state.edge(&key)?
                    && state.memory(key.to)?.is_some()
                {
                    values.retain(|_, value| *value != Value::Null);
                    self.enter(&Subject::Edge(key), &|name| values.get(name).cloned())?;
                }
            }
        }
        Ok(())
    }

    fn memory_in_scope(&self, hash: MemoryHash) -> Result<Option<Memory>, StorageError> {
        let memory = self.state.memory(hash)?;
        Ok(memory.filter(|it| scope_of(it) == self.scope.as_deref()))
    }

    fn enter(
        &mut self,
        subject: &Subject,
        value: &dyn Fn(&str) -> Option<Value>,
    ) -> Result<(), StorageError> {
        let keys = self.constraint.keys.iter();
        let values: Option<Values> = keys.map(|key| Some((key.clone(), value(key)?))).collect();
        let Some(values) = values.filter(|_| self.found.len() < DUPLICATES_LISTED_MAX) else {
            return Ok(());
        };
        let claim = digest_of(&ValueRef::Object(&values).equality_key());
        let first = self.holders.entry(claim).or_insert_with(|| subject.clone());
        if first != subject {
            let mut holders = [self.state.name(first)?, self.state.name(subject)?];
            holders.sort();
            self.found.push(Duplicate {
                scope: self.scope.clone(),
                constraint: self.constraint.name.clone(),
                values,
                holders,
            });
        }
        Ok(())
    }
}

impl GraphView {
    pub(super) fn duplicates(
        &self,
        merger: Option<&Merger<'_>>,
    ) -> Result<Vec<Duplicate>, StorageError> {
        let (state, mut found) = (State::new(self, merger)?, Vec::new());
        for (scope, changed) in state.scopes()? {
            let schema = state.memory(schema_hash(scope.as_deref()))?;
            for constraint in schema.iter().flat_map(UniqueKey::of_schema) {
                let mut search = Search {
                    state: &state,
                    scope: &scope,
                    constraint: &constraint,
                    holders: BTreeMap::new(),
                    found: &mut found,
                };
                match constraint.is_on_edges {
                    true => search.edges(&changed)?,
                    false => search.memories(&changed)?,
                }
            }
            if found.len() == DUPLICATES_LISTED_MAX {
                break;
            }
        }
        self.check().map(|()| found)
    }
}

impl Partition {
    /// Whether it has indexes or constraints, in any scope.
    #[doc(hidden)]
    #[must_use]
    pub fn has_schema(&self) -> bool {
        let view = self.record_view();
        view.attributes.count_labelled(SCHEMA_LABEL) > 0
    }

    /// The first duplicates that it has now, or would have after a merge. May block.
    ///
    /// # Errors
    /// When storage cannot be read, and as [`Self::plan_merge`].
    #[doc(hidden)]
    pub fn duplicates(&self, merge: Option<&MergeSpec>) -> Result<Vec<Duplicate>, HistoryError> {
        let merger = merge.map(|spec| Merger::open(&self.store.view(), self.id, spec));
        let (merger, view) = (merger.transpose()?, self.record_view());
        Ok(view.duplicates(merger.as_ref())?)
    }
}
