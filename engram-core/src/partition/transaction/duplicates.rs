//! Finds where constraints are broken: in a state, or in the state that a merge would leave.
//!
//! Merges, syncs, restores and bulk loads write in parts, so they are checked as a whole, before or afterwards. A
//! partition checks its scopes alone. For the rest of a space of several partitions it answers [`DuplicateQuestion`]s.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::GraphView;
use super::claims::value_of;
use super::observe::digest_of;
use crate::history::{HistoryError, MergeSpec, Position, Subject};
use crate::partition::history::{EdgeDecision, Merger};
use crate::partition::{Direction, Partition};
use crate::scope::split_id;
use crate::storage::StorageError;
use crate::transaction::requirements::Requirement;
use crate::transaction::{
    DigestPage, Lookup, SCHEMA_LABEL, UniqueKey, is_schema, is_schema_copy, schema_hash,
};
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
    /// Plain ids. An edge is `FROM -> TO`. The first is empty if one memory or edge breaks an existence or type constraint.
    pub holders: [String; 2],
}

impl Duplicate {
    #[must_use]
    pub fn new(
        scope: Option<String>,
        constraint: String,
        values: Values,
        mut holders: [String; 2],
    ) -> Self {
        holders.sort();
        Self {
            scope,
            constraint,
            values,
            holders,
        }
    }
}

/// One step of the search in a space of several partitions. Each `schema` is the properties of the space's schema,
/// since a partition's copy may lag behind a merge or a sync. Field and variant order is the format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum DuplicateQuestion {
    /// The original of the space's schema.
    Schema,
    InScopes {
        schema: Values,
    },
    /// Fills an empty page with the digests of the constrained values outside the scopes.
    Digests {
        schema: Values,
        page: DigestPage,
    },
    Holders {
        schema: Values,
        digests: BTreeSet<u64>,
    },
    /// The ids of those memories that exist.
    Ids(BTreeSet<MemoryHash>),
}

/// Each question fills its own field.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct DuplicateAnswer {
    pub schema: Option<Values>,
    pub duplicates: Vec<Duplicate>,
    pub digests: DigestPage,
    /// By the whole digest of the constraint and the values.
    pub holders: BTreeMap<u128, ValueHolders>,
    pub ids: BTreeMap<MemoryHash, String>,
}

/// The first memories or edges with the same values under a constraint. The target of an edge may not exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ValueHolders {
    pub constraint: String,
    pub values: Values,
    pub subjects: Vec<Subject>,
}

/// Takes a memory or an edge that a constraint covers, with its values.
type Visit<'a> = &'a mut dyn FnMut(&UniqueKey, &Subject, Values) -> Result<(), StorageError>;

fn value_digest(constraint: &UniqueKey, values: &Values) -> u128 {
    digest_of(&(&constraint.name, ValueRef::Object(values).equality_key()))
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

    fn schema(&self, scope: Option<&str>) -> Result<Option<Values>, StorageError> {
        let schema = self.memory(schema_hash(scope))?;
        Ok(schema.filter(is_schema).map(|it| it.values))
    }

    /// All scopes, or those that may have a schema, each with its changed memories.
    fn scopes(
        &self,
        takes_all: bool,
    ) -> Result<BTreeMap<ScopeName, Vec<MemoryHash>>, StorageError> {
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
        if takes_all {
            for name in attributes.scope_names() {
                scopes.entry(Some(name.to_string())).or_default();
            }
        }
        Ok(scopes)
    }

    /// The duplicates within each scope, and outside the scopes if `is_whole_space`.
    fn duplicates(
        &self,
        of_space: &Values,
        is_whole_space: bool,
    ) -> Result<Vec<Duplicate>, StorageError> {
        let (of_each, mut found) = (
            Vec::from_iter(UniqueKey::of_properties(of_space)),
            Vec::new(),
        );
        let inherited = Requirement::of_schema(of_space);
        let mut scopes = self.scopes(!of_each.is_empty() || !inherited.is_empty())?;
        if self.view.scope.is_none() {
            scopes.entry(None).or_default();
        }
        for (scope, changed) in scopes {
            let own = self.schema(scope.as_deref())?.unwrap_or_default();
            let requirements = match &scope {
                Some(_) => [&inherited[..], &Requirement::of_schema(&own)].concat(),
                None => inherited.clone(),
            };
            let (of_edges, of_nodes): (Vec<_>, Vec<_>) =
                requirements.into_iter().partition(|it| it.is_on_edges);
            self.find_unmet((&scope, &of_nodes), &changed, &mut found)?;
            for requirement in &of_edges {
                self.find_unmet_edges((&scope, requirement), &changed, &mut found)?;
            }
            let mut constraints = match &scope {
                Some(_) => of_each.clone(),
                None if is_whole_space => Vec::new(),
                None => continue,
            };
            constraints.extend(UniqueKey::of_properties(&own));
            for constraint in &constraints {
                self.find_pairs((&scope, constraint), &changed, &mut found)?;
            }
            if found.len() == DUPLICATES_LISTED_MAX {
                break;
            }
        }
        Ok(found)
    }

    fn find_unmet(
        &self,
        (scope, requirements): (&ScopeName, &[Requirement]),
        changed: &[MemoryHash],
        found: &mut Vec<Duplicate>,
    ) -> Result<(), StorageError> {
        if requirements.is_empty() {
            return Ok(());
        }
        let mut hashes = BTreeSet::from_iter(changed.iter().copied());
        for label in BTreeSet::from_iter(requirements.iter().map(|it| &it.label)) {
            let rows = self.view.rows(&Lookup {
                scope: scope.clone(),
                labels: vec![label.clone()],
                property: None,
            })?;
            hashes.extend(rows.into_iter().map(|row| self.view.attributes.hash(row)));
        }
        for hash in hashes {
            if found.len() < DUPLICATES_LISTED_MAX
                && let Some(memory) = self
                    .memory(hash)?
                    .filter(|it| scope_of(it) == scope.as_deref())
                && let Some(unmet) = requirements.iter().find(|it| !it.is_met_by(&memory))
            {
                let value = value_of(&memory, &unmet.key).map_or(Value::Null, ValueRef::to_value);
                let holders = [String::new(), split_id(memory.id.as_str()).1.to_owned()];
                found.push(Duplicate::new(
                    scope.clone(),
                    unmet.name.clone(),
                    Values::from([(unmet.key.clone(), value)]),
                    holders,
                ));
            }
        }
        Ok(())
    }

    fn find_unmet_edges(
        &self,
        (scope, requirement): (&ScopeName, &Requirement),
        changed: &[MemoryHash],
        found: &mut Vec<Duplicate>,
    ) -> Result<(), StorageError> {
        let Requirement {
            name, label, key, ..
        } = requirement;
        self.visit_edges((scope, label), changed, &mut |edge, values| {
            if found.len() < DUPLICATES_LISTED_MAX && !requirement.is_met_by_edge(label, &values) {
                let value = values.get(key).cloned().unwrap_or(Value::Null);
                let holders = [String::new(), self.name(&Subject::Edge(edge))?];
                let values = Values::from([(key.clone(), value)]);
                found.push(Duplicate::new(scope.clone(), name.clone(), values, holders));
            }
            Ok(())
        })
    }

    /// Visits the edges of a type out of the memories of a scope. No index holds their properties, so it reads them all.
    fn visit_edges(
        &self,
        (scope, kind): (&ScopeName, &str),
        changed: &[MemoryHash],
        visit: &mut dyn FnMut(EdgeKey, Values) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let mut sources = BTreeSet::from_iter(self.view.find(&Lookup {
            scope: scope.clone(),
            ..Lookup::default()
        })?);
        sources.extend(changed);
        for from in sources {
            let mut keys = self.view.view.edge_keys(from, Direction::Out)?;
            keys.extend(self.edges.get(&from).into_iter().flatten().cloned());
            keys.retain(|key| key.relation.type_name() == kind);
            if keys.is_empty()
                || (self.memory(from)?).is_none_or(|it| scope_of(&it) != scope.as_deref())
            {
                continue;
            }
            for key in keys {
                if let Some(mut values) = self.edge(&key)? {
                    values.retain(|_, value| *value != Value::Null);
                    visit(key, values)?;
                }
            }
        }
        Ok(())
    }

    fn find_pairs(
        &self,
        (scope, constraint): (&ScopeName, &UniqueKey),
        changed: &[MemoryHash],
        found: &mut Vec<Duplicate>,
    ) -> Result<(), StorageError> {
        let mut firsts = BTreeMap::<u128, Subject>::new();
        let visit: Visit<'_> = &mut |constraint, subject, values| {
            let first = firsts.entry(value_digest(constraint, &values));
            let first = first.or_insert_with(|| subject.clone());
            if *first != *subject && found.len() < DUPLICATES_LISTED_MAX {
                let holders = [self.name(first)?, self.name(subject)?];
                found.push(Duplicate::new(
                    scope.clone(),
                    constraint.name.clone(),
                    values,
                    holders,
                ));
            }
            Ok(())
        };
        let mut search = Search {
            state: self,
            scope,
            constraint,
            spans_partitions: false,
            visit,
        };
        search.run(changed)
    }

    /// Visits all that the space's constraints cover outside the scopes.
    fn visit_unscoped(&self, schema: &Values, visit: Visit<'_>) -> Result<(), StorageError> {
        let changed = Vec::from_iter(self.memories.iter().copied());
        for constraint in UniqueKey::of_properties(schema) {
            let mut search = Search {
                state: self,
                scope: &None,
                constraint: &constraint,
                spans_partitions: true,
                visit: &mut *visit,
            };
            search.run(&changed)?;
        }
        Ok(())
    }

    fn answer(&self, question: &DuplicateQuestion) -> Result<DuplicateAnswer, StorageError> {
        let mut answer = DuplicateAnswer::default();
        match question {
            DuplicateQuestion::Schema => {
                let is_copy = is_schema_copy(self.view.view.state.slots, schema_hash(None));
                answer.schema = self.schema(None)?.filter(|_| !is_copy);
            }
            DuplicateQuestion::InScopes { schema } => {
                answer.duplicates = self.duplicates(schema, false)?;
            }
            DuplicateQuestion::Digests { schema, page } => {
                answer.digests.clone_from(page);
                self.visit_unscoped(schema, &mut |constraint, _, values| {
                    answer
                        .digests
                        .push(value_digest(constraint, &values) as u64);
                    Ok(())
                })?;
            }
            DuplicateQuestion::Holders { schema, digests } => {
                self.visit_unscoped(schema, &mut |constraint, subject, values| {
                    let digest = value_digest(constraint, &values);
                    if digests.contains(&(digest as u64)) {
                        let holders = answer.holders.entry(digest).or_insert(ValueHolders {
                            constraint: constraint.name.clone(),
                            values,
                            subjects: Vec::new(),
                        });
                        if holders.subjects.len() <= DUPLICATES_LISTED_MAX {
                            holders.subjects.push(subject.clone());
                        }
                    }
                    Ok(())
                })?;
            }
            DuplicateQuestion::Ids(memories) => {
                for hash in memories {
                    let memory = self.memory(*hash)?;
                    answer
                        .ids
                        .extend(memory.map(|it| (*hash, it.id.to_string())));
                }
            }
        }
        self.view.check().map(|()| answer)
    }

    fn name(&self, subject: &Subject) -> Result<String, StorageError> {
        let id = |hash: MemoryHash| -> Result<String, StorageError> {
            let memory = self.memory(hash)?;
            Ok(memory.map_or_else(String::new, |it| split_id(it.id.as_str()).1.to_owned()))
        };
        match subject {
            Subject::Memory(hash) => id(*hash),
            Subject::Edge(key) => {
                // The target may be in another partition.
                let to = match self.view.view.live_edge(key)? {
                    Some((to, _)) => split_id(to.as_str()).1.to_owned(),
                    None => id(key.to)?,
                };
                Ok(format!("{} -> {to}", id(key.from)?))
            }
        }
    }
}

/// The walk over what one constraint covers.
struct Search<'a> {
    state: &'a State<'a>,
    scope: &'a ScopeName,
    constraint: &'a UniqueKey,
    /// Another partition may have the same value, or the target of an edge.
    spans_partitions: bool,
    visit: Visit<'a>,
}

impl Search<'_> {
    fn run(&mut self, changed: &[MemoryHash]) -> Result<(), StorageError> {
        match self.constraint.is_on_edges {
            true => self.edges(changed),
            false => self.memories(changed),
        }
    }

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
        if self.scope.is_none() && !self.spans_partitions {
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

    fn edges(&mut self, changed: &[MemoryHash]) -> Result<(), StorageError> {
        let (state, scope, constraint) = (self.state, self.scope, self.constraint);
        state.visit_edges((scope, &constraint.label), changed, &mut |key, values| {
            if self.spans_partitions || state.memory(key.to)?.is_some() {
                self.enter(&Subject::Edge(key), &|name| values.get(name).cloned())?;
            }
            Ok(())
        })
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
        values.map_or(Ok(()), |values| {
            (self.visit)(self.constraint, subject, values)
        })
    }
}

impl GraphView {
    pub(super) fn duplicates(
        &self,
        merger: Option<&Merger<'_>>,
    ) -> Result<Vec<Duplicate>, StorageError> {
        let state = State::new(self, merger)?;
        let found = state.duplicates(&state.schema(None)?.unwrap_or_default(), true)?;
        self.check().map(|()| found)
    }

    pub(super) fn answer_duplicates(
        &self,
        question: &DuplicateQuestion,
    ) -> Result<DuplicateAnswer, StorageError> {
        State::new(self, None)?.answer(question)
    }
}

impl Partition {
    /// Whether it has indexes or constraints, in any scope.
    #[must_use]
    pub fn has_schema(&self) -> bool {
        let view = self.record_view();
        view.attributes.count_labelled(SCHEMA_LABEL) > 0
    }

    /// The first duplicates that it has now, or would have after a merge. May block.
    ///
    /// # Errors
    /// When storage cannot be read, and as [`Self::plan_merge`].
    pub fn duplicates(&self, merge: Option<&MergeSpec>) -> Result<Vec<Duplicate>, HistoryError> {
        let merger = merge.map(|spec| Merger::open(&self.store.view(), self.id, spec));
        let (merger, view) = (merger.transpose()?, self.record_view());
        Ok(view.duplicates(merger.as_ref())?)
    }

    /// Answers about its state now, or after a merge. May block.
    ///
    /// # Errors
    /// As [`Self::duplicates`].
    pub fn answer_duplicates(
        &self,
        question: &DuplicateQuestion,
        merge: Option<&MergeSpec>,
    ) -> Result<DuplicateAnswer, HistoryError> {
        let merger = merge.map(|spec| Merger::open(&self.store.view(), self.id, spec));
        let (merger, view) = (merger.transpose()?, self.record_view());
        Ok(State::new(&view, merger.as_ref())?.answer(question)?)
    }
}
