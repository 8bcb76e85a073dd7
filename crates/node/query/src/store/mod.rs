//! A snapshot as the executor's store: handles, caches, and the record of what was read.
//!
//! What must hold: every answer that the executor gets is covered by an observation, and no order depends on the layout.

mod batch_reads;
mod batches;
mod by_value;
mod caches;
mod columns;
mod decoded;
mod edge_lookups;
mod estimates;
mod excerpts;
mod index_entries;
mod looked_up;
mod lookups;
mod matches;
mod nodes;
mod numbers;
mod observed;
mod pair_filter;
mod pairs;
mod pushdown;
mod ranking;
mod read_keys;
mod regions;
mod relationships;
mod schemas;
mod splits;
mod subjects;
mod threads;
mod topology;

use std::cell::{Cell, Ref, RefCell};
use std::sync::Arc;

use engram_api::base::reads::unfit;
use engram_core::partition::{GraphAnswer, GraphQuestion, JoinedColumns};
use engram_core::transaction::{Numbering, element_id_of};
use engram_cypher::schema::Schema;
use engram_cypher::store::pushdown::Partitions;
use engram_cypher::store::{
    Columns, Direction, Ends, Identity, NameKind, Neighbor, Nodes, Projection, Selection, Test,
    Token, Topology, Way, scan_names,
};
use engram_cypher::{Changes, Error, NodeId, RelationshipId, Result, Store, Value};
use rustc_hash::FxHashSet;

use self::batch_reads::BatchReads;
use self::caches::{Caches, Handles};
use self::columns::Direct;
use self::decoded::Decoded;
pub use self::estimates::SharedSamples;
use self::observed::{Observed, Read};
use self::pushdown::{Copied, Pushdown};
pub use self::pushdown::{
    Copies, KIND as PUSHDOWN, Mirrors, SpaceCopies, Workers, serve as serve_pushdown,
};
pub use self::regions::Region;
pub use self::schemas::SharedSchemas;
use super::link::Link;
use super::memory::Grant;
use super::snapshot::{Settle, Snapshot};

pub const CONTENT: &str = "_content";
pub const EMBEDDING: &str = "_embedding";
pub const CONFIDENCE: &str = "_confidence";
pub const EXPIRES_AT: &str = "_expires_at";
pub const WEIGHT: &str = "_weight";

/// What an open transaction keeps of its reads while no statement runs.
const RESTING_CACHE_BYTES: usize = 512 << 10;

/// Records, and lists of neighbours, that one question to another node reads ahead.
const RECORDS_AHEAD: u64 = 256;
const LISTS_AHEAD: u64 = 32;
/// The pages in which one hint or read-ahead fetches records, of all parts together.
const PAGES_AHEAD: usize = 2;

pub struct EngineStore {
    /// Of the call that uses the store at present.
    pub link: Link,
    snapshot: RefCell<Arc<Snapshot>>,
    /// That of the snapshot, with what the transaction has moved.
    numbering: RefCell<Arc<Numbering>>,
    direct: Option<Direct>,
    /// Set if some of those columns are copies.
    copied: Option<Copied>,
    decoded: RefCell<Decoded>,
    has_begun: bool,
    handles: RefCell<Handles>,
    caches: RefCell<Caches>,
    /// `None` in a transaction that cannot write.
    observed: Option<RefCell<Observed>>,
    batch_reads: RefCell<BatchReads>,
    /// A list of edges has lacked one whose other end is missing. The caches may keep that list for later batches.
    has_met_missing_end: Cell<bool>,
    /// The types and keys by which relationships are looked up without a declared index.
    unindexed: RefCell<FxHashSet<(Token, Token)>>,
    pushdown: Pushdown,
    memory: Grant,
}

impl EngineStore {
    pub fn new(link: Link, snapshot: Snapshot, may_write: bool) -> Self {
        Self::sharing(link, Arc::new(snapshot), may_write)
    }

    fn sharing(link: Link, snapshot: Arc<Snapshot>, may_write: bool) -> Self {
        Self {
            memory: Grant::new(&link.call.account),
            link,
            numbering: RefCell::new(Arc::clone(&snapshot.space.extensions.numbering)),
            snapshot: RefCell::new(snapshot),
            direct: None,
            copied: None,
            decoded: RefCell::default(),
            has_begun: false,
            batch_reads: RefCell::default(),
            has_met_missing_end: Cell::new(false),
            unindexed: RefCell::default(),
            pushdown: Pushdown::default(),
            handles: RefCell::default(),
            caches: RefCell::default(),
            observed: may_write.then(RefCell::default),
        }
    }

    pub fn attach(&mut self, link: Link) {
        self.memory.move_to(&link.call.account);
        self.link = link;
    }

    /// May block. To be called before each statement; the first call decides what handles are. Positions last for one
    /// snapshot, so they do not serve a statement that `moves` to later ones.
    pub(crate) fn begin_statement(&mut self, moves: bool, may_copy: bool) -> Result<()> {
        self.begin_pushdown(moves);
        if !std::mem::replace(&mut self.has_begun, true) && !moves {
            let copied = may_copy
                .then(|| self.current_copies())
                .transpose()?
                .flatten();
            if let Some(view) = self.joined_columns(copied.as_ref())? {
                self.use_positions(Arc::new(view));
                if copied.is_some() {
                    metrics::counter!("engram_query_reads_on_copies_total").increment(1);
                    (self.copied, self.pushdown.is_on) = (copied, false);
                    self.settle_early()?;
                }
            }
        }
        Ok(())
    }

    /// For the same snapshot, without what it has read.
    pub(crate) fn renewed(&self) -> Self {
        let snapshot = Arc::clone(&self.snapshot.borrow());
        Self::sharing(self.link.clone(), snapshot, self.observed.is_some())
    }

    /// Whether it reads records and lists from other nodes.
    fn is_remote(&self) -> bool {
        self.direct.is_none() && !self.snapshot().is_local()
    }

    fn use_positions(&mut self, view: Arc<JoinedColumns>) {
        self.handles.get_mut().positions = Some(Arc::clone(&view));
        self.direct = Some(Direct::new(view));
    }

    /// Between the statements of a transaction.
    pub fn rest(&self) {
        self.decoded.take();
        let mut caches = self.caches.borrow_mut();
        caches.trim(RESTING_CACHE_BYTES);
        caches.counts.clear();
        caches.matches.clear();
        caches.narrow_scans = 0;
        caches.scanned.clear();
        caches.unready.clear();
        (self.memory).shrink(self.handles.borrow().bytes() + caches.bytes);
    }

    pub fn snapshot(&self) -> Ref<'_, Snapshot> {
        Ref::map(self.snapshot.borrow(), |it| &**it)
    }

    /// Goes on with a later state, as a new transaction. Handles keep their meaning.
    pub fn move_to(&self, snapshot: Snapshot) -> Result<()> {
        let before = self.snapshot.replace(Arc::new(snapshot));
        self.forget_reads();
        let is_split = before.parts.len() != self.snapshot().parts.len();
        match is_split {
            true => self.follow_split(&before),
            false => Ok(()),
        }
    }

    /// After a batch has committed. The handles of what it has deleted must not name what is later created in its place.
    pub(crate) fn retire_deleted(&self, changes: &Changes) -> Result<()> {
        for it in changes
            .stored_relationships
            .iter()
            .filter(|it| it.properties.is_none())
        {
            let (_, key) = self.key_of(it.handle)?;
            self.handles.borrow_mut().retire_relationship(&key);
        }
        for it in &changes.deleted_nodes {
            let hash = self.stored_id(&it.element_id)?.hash();
            self.handles.borrow_mut().retire_node(hash);
        }
        Ok(())
    }

    pub(crate) fn forget_reads(&self) {
        self.caches.take();
        self.batch_reads.take();
        self.decoded.take();
        self.handles.borrow_mut().forget_labels();
        if let Some(observed) = &self.observed {
            observed.take();
            observed.borrow_mut().has_old_handles = true;
        }
    }

    /// May block. Fails with a conflict unless all reads so far show one moment.
    pub(crate) fn check_settled(&self) -> Result<()> {
        (self.snapshot()).check_settled(&self.link, || self.read_keys())
    }

    pub fn scope(&self) -> Option<String> {
        let snapshot = self.snapshot();
        snapshot.space.scope().map(|it| it.name().to_owned())
    }

    pub fn ask(&self, part: usize, question: GraphQuestion) -> Result<GraphAnswer> {
        if self.counts_questions() || self.copied.is_some() {
            return (self.ask_each(vec![(part, question)])?.pop()).ok_or_else(|| self.unfit());
        }
        self.snapshot().ask(&self.link, part, question)
    }

    pub fn ask_all(&self, question: &GraphQuestion) -> Result<Vec<GraphAnswer>> {
        let parts = 0..self.snapshot().parts.len();
        self.ask_each(parts.map(|part| (part, question.clone())).collect())
    }

    /// Asks each part about its items, until it has answered for all. The answers are in the order of the items.
    pub(crate) fn ask_about<I: Clone, T>(
        &self,
        items: &[(usize, I)],
        question: impl Fn(Vec<I>) -> GraphQuestion,
        unpack: impl Fn(GraphAnswer) -> Option<Vec<T>>,
    ) -> Result<Vec<T>> {
        let answers = self.ask_in_rounds(items, usize::MAX, question, unpack)?;
        Ok(answers.into_iter().flatten().collect())
    }

    /// As [`Self::ask_about`], but it gives up after so many rounds. In each, a part answers with one page.
    fn ask_in_rounds<I: Clone, T>(
        &self,
        items: &[(usize, I)],
        mut rounds: usize,
        question: impl Fn(Vec<I>) -> GraphQuestion,
        unpack: impl Fn(GraphAnswer) -> Option<Vec<T>>,
    ) -> Result<Vec<Option<T>>> {
        let mut answers: Vec<Option<T>> = items.iter().map(|_| None).collect();
        let mut waiting = Vec::from_iter(0..items.len());
        waiting.sort_by_key(|at| items[*at].0);
        while !waiting.is_empty() && rounds > 0 {
            rounds -= 1;
            let groups = Vec::from_iter(waiting.chunk_by(|a, b| items[*a].0 == items[*b].0));
            let questions = groups.iter().map(|group| {
                let asked = group.iter().map(|at| items[*at].1.clone());
                (items[group[0]].0, question(asked.collect()))
            });
            let replies = self.ask_each(questions.collect())?;
            for (group, reply) in groups.into_iter().zip(replies) {
                let reply = unpack(reply).filter(|it| !it.is_empty());
                for (at, answer) in group.iter().zip(reply.ok_or_else(|| self.unfit())?) {
                    answers[*at] = Some(answer);
                }
            }
            waiting.retain(|at| answers[*at].is_none());
        }
        Ok(answers)
    }

    /// The handles to read along with one that is missing. Handles are numbered as they are found, so a statement that
    /// reads one from another node usually reads the next ones soon. A small transaction reads only what it needs.
    fn read_ahead(&self, handle: u64, handles: usize, most: u64) -> std::ops::Range<u64> {
        // What does not fit into the caches would be read again for each handle.
        let most = (most >> (2 * self.caches.borrow().floods.min(16))).max(1);
        match self.is_remote() && !self.has_few_reads() {
            true => handle..(handle + most).min(handles as u64),
            false => handle..handle + 1,
        }
    }

    pub fn unfit(&self) -> Error {
        self.link.fail(unfit("a question about a snapshot"))
    }

    /// To be called after handles or caches have grown.
    fn account(&self) -> Result<()> {
        let mut caches = self.caches.borrow_mut();
        caches.trim(self.memory.cache_bytes_max());
        let bytes = self.handles.borrow().bytes();
        self.memory.cover(bytes + caches.bytes).or_else(|_| {
            caches.trim(0);
            match self.has_begun {
                true => self.link.cover(&self.memory, bytes),
                // The thread of a piece cannot wait.
                false => self.memory.cover(bytes).map_err(|it| self.link.fail(it)),
            }
        })
    }
}

impl Store for EngineStore {
    fn token(&self, name: &str) -> Result<Token> {
        Ok(self.handles.borrow_mut().token(name))
    }

    fn name(&self, token: Token) -> Result<Arc<str>> {
        Ok(Arc::clone(self.handles.borrow().name(token)))
    }

    /// Before the first commit, a later check can still repeat the whole statement.
    fn checks_empty_batches(&self) -> bool {
        self.link.has_committed() && !self.snapshot().is_settled()
    }

    fn forget_handles(&self) -> Result<()> {
        // From the first commit on, each batch has checked its own reads.
        if !self.link.has_committed() {
            self.check_settled()?;
        }
        self.handles.borrow_mut().truncate([0, 0]);
        self.forget_reads();
        Ok(())
    }

    /// The statement cannot run again after a conflict, so the rest of it reads a cut.
    fn end_batches(&self) -> Result<()> {
        if !self.checks_empty_batches() {
            return Ok(());
        }
        let space = self.snapshot().space.clone();
        let cut = self
            .link
            .wait(|link| async move { Snapshot::reopen(&link, &space, Settle::Cut).await })?;
        self.move_to(cut)
    }

    fn nodes(&self, selection: &Selection) -> Result<Nodes<'_>> {
        self.select(selection)
    }

    fn visit_nodes(
        &self,
        labels: &[Token],
        visit: &mut dyn FnMut(NodeId) -> Result<()>,
    ) -> Result<()> {
        self.visit_in_pages(labels, visit)
    }

    fn node_by_element_id(&self, element_id: &str) -> Result<Option<NodeId>> {
        match self.plain_to_stored(element_id) {
            Ok(id) => Ok(self.nodes_by_stored_id(&[id.as_str()])?[0]),
            Err(_) => Ok(None),
        }
    }

    fn node_by_id(&self, id: i64) -> Result<Option<NodeId>> {
        self.node_by_number(id)
    }

    fn count_nodes(&self, label: Option<Token>) -> Result<Option<u64>> {
        let lookup = self.lookup_of(label.as_slice());
        self.observe_lookup(None, &lookup);
        self.count(lookup).map(Some)
    }

    fn estimate(&self, selection: &Selection) -> Result<u64> {
        if let (Some(direct), [label], []) = (
            &self.direct,
            &selection.labels[..],
            &selection.predicates[..],
        ) {
            let (parts, names) = (direct.view.parts().iter(), self.name_in(direct, *label));
            let counts = parts
                .zip(&*names)
                .map(|(it, name)| it.count_nodes(&[*name]) as u64);
            return self.told(Ok(counts.sum()));
        }
        self.told(match self.element_ids_of(selection) {
            Some(ids) => Ok(ids.len() as u64),
            None => self.estimate_matches(self.lookup(selection)?),
        })
    }

    fn surely_exceeds(&self, selection: &Selection, count: usize) -> Result<bool> {
        if self.element_ids_of(selection).is_some() {
            return Ok(false);
        }
        let (lookup, snapshot) = (self.lookup(selection)?, self.snapshot());
        let mut views = snapshot.parts.iter().filter_map(|it| it.view());
        Ok(views.any(|it| it.surely_exceeds(&lookup, count)))
    }

    fn estimate_relationships(&self, kind: Option<Token>) -> Result<u64> {
        self.told(self.estimate_all(kind))
    }

    fn estimate_incident(
        &self,
        label: Token,
        direction: Direction,
        kind: Token,
    ) -> Result<Option<u64>> {
        self.told(self.estimate_at(Some(label), direction, Some(kind)))
            .map(Some)
    }

    fn has_label(&self, node: NodeId, label: Token) -> Result<bool> {
        self.is_labelled(node, label)
    }

    fn labels(&self, node: NodeId) -> Result<Vec<Token>> {
        (self.direct_labels(node)).map_or_else(|| Ok(self.record(node)?.labels.clone()), Ok)
    }

    fn property(&self, node: NodeId, key: Token) -> Result<Value> {
        self.property_or_field(node, key)
    }

    fn properties(&self, node: NodeId) -> Result<Vec<(Token, Value)>> {
        (self.direct_properties(Read::Node(node)))
            .map_or_else(|| Ok(self.record(node)?.properties.without_fields()), Ok)
    }

    fn element_id(&self, node: NodeId) -> Result<Arc<str>> {
        match self.indexed_element_id(node) {
            Some(id) => Ok(id),
            None => Ok(Arc::clone(&self.unobserved_record(node)?.element_id)),
        }
    }

    fn id(&self, node: NodeId) -> Result<i64> {
        Ok(self.numbering().of(self.place_of(node).1))
    }

    fn relationships(
        &self,
        node: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        self.neighbors(node, direction, types, found)
    }

    fn attached(&self, node: NodeId, found: &mut Vec<Neighbor>) -> Result<()> {
        let start = found.len();
        self.unobserved(|| self.neighbors(node, Direction::Both, &[], found))?;
        self.observe_attached(node, &found[start..]);
        Ok(())
    }

    fn relationships_between(
        &self,
        node: NodeId,
        other: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        self.neighbors_between((node, other), direction, types, found)
    }

    fn relationships_with(
        &self,
        kind: Token,
        key: Token,
        test: &Test,
    ) -> Result<Vec<RelationshipId>> {
        self.relationships_by_value(kind, key, test)
    }

    fn few_relationships_pass(&self, kind: Token, key: Token, test: &Test) -> Result<bool> {
        let is_few = self.is_narrow((kind, key), test);
        Ok(self.told(is_few.map(u64::from))? == 1)
    }

    fn accept_unindexed_lookup(&self, kind: Token, key: Token) -> bool {
        let accepts = self.observes_edge_values(key);
        self.unindexed
            .borrow_mut()
            .extend(accepts.then_some((kind, key)));
        accepts
    }

    fn relationship_by_element_id(&self, element_id: &str) -> Result<Option<RelationshipId>> {
        self.find_relationship(element_id)
    }

    fn finds_relationship_ids(&self) -> bool {
        self.can_find_edge_numbers()
    }

    fn relationship_by_id(&self, id: i64) -> Result<Option<RelationshipId>> {
        self.relationship_by_number(id)
    }

    fn ends(&self, relationship: RelationshipId) -> Result<Ends> {
        Ok(self.handles.borrow_mut().ends(relationship))
    }

    fn relationship_property(&self, relationship: RelationshipId, key: Token) -> Result<Value> {
        if let Some(value) = self.edge_value(relationship, key)? {
            return Ok(value);
        }
        let record = self.edge_record(relationship)?;
        Ok(match record.properties.get(key) {
            None if key == caches::WEIGHT_TOKEN => record.weight.into(),
            stored => stored.cloned().unwrap_or_default(),
        })
    }

    fn relationship_properties(&self, relationship: RelationshipId) -> Result<Vec<(Token, Value)>> {
        (self.direct_properties(Read::Relationship(relationship))).map_or_else(
            || Ok(self.edge_record(relationship)?.properties.without_fields()),
            Ok,
        )
    }

    fn relationship_element_id(&self, relationship: RelationshipId) -> Result<Arc<str>> {
        Ok(element_id_of(&self.key_of(relationship)?.1).into())
    }

    fn relationship_identity(&self, relationship: RelationshipId) -> Result<Identity> {
        Ok(relationships::identity_of(
            &self.key_of(relationship)?.1,
            &self.numbering(),
        ))
    }

    fn relationship_id(&self, relationship: RelationshipId) -> Result<i64> {
        Ok(relationships::identity_of(&self.key_of(relationship)?.1, &self.numbering()).id)
    }

    fn commits_handles(&self) -> bool {
        true
    }

    fn stored_embedding(&self, node: Option<NodeId>, written: &Value) -> Result<Value> {
        self.embedding_after_commit(node, written)
    }

    fn columns(&self) -> Option<&dyn Columns> {
        self.direct.as_ref().map(|_| self as _)
    }

    fn partitions(&self) -> Option<&dyn Partitions> {
        self.pushdown.is_on.then_some(self)
    }

    fn wants_prefetch(&self) -> bool {
        self.is_remote()
    }

    fn prefetch_nodes(&self, nodes: &[NodeId]) -> Result<()> {
        self.load_records(nodes)
    }

    fn prefetch_lookups(&self, labels: &[Token], keys: &[(Token, Vec<Value>)]) -> Result<()> {
        self.look_up_ahead(labels, keys)
    }

    fn prefetch_ranges(&self, selections: &[Selection]) -> Result<()> {
        self.look_up_ranges_ahead(selections)
    }

    fn prefetch_relationships(
        &self,
        nodes: &[NodeId],
        direction: Direction,
        types: &[Token],
    ) -> Result<()> {
        self.load_neighbors(nodes, direction, types)
    }

    fn prefetch_between(&self, pairs: &[[NodeId; 2]], way: Way<'_>) -> Result<()> {
        self.load_between(pairs, way)
    }

    fn prefetch_pairs(&self, pairs: &[[Value; 2]]) -> Result<()> {
        self.load_named_pairs(pairs)
    }

    fn new_node(&self, element_id: Option<&str>) -> Result<Identity> {
        self.name_node(element_id)
    }

    fn new_relationship(&self, start: &str, kind: &str, end: &str) -> Result<Identity> {
        self.name_relationship(start, kind, end)
    }

    fn initial_field(&self, field: &str) -> Value {
        match field {
            CONFIDENCE | WEIGHT => 1.0.into(),
            _ => Value::Null,
        }
    }

    fn schema(&self) -> Result<Arc<Schema>> {
        Ok(Arc::clone(&self.own_schema()?.schema))
    }

    fn inherited_schema(&self) -> Result<Option<Arc<Schema>>> {
        Ok(self.schemas_in_scope()?.and_then(|it| it.1))
    }

    fn schemas_at(
        &self,
        stored: Option<NodeId>,
        element_id: &dyn Fn() -> Result<Arc<str>>,
    ) -> Result<schemas::Pair> {
        self.schemas_of_node(stored, element_id)
    }

    fn scope_of(&self, element_id: &str) -> Option<Arc<str>> {
        self.scope_of_id(element_id)
    }

    fn names_in_use(
        &self,
        kind: NameKind,
        progress: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<Vec<Token>> {
        match kind {
            NameKind::Label if self.scope().is_none() => self.labels_in_use(progress),
            _ => scan_names(self, kind, progress),
        }
    }

    fn topology(
        &self,
        projection: &Projection,
        progress: &mut dyn FnMut(usize) -> Result<()>,
    ) -> Result<Topology> {
        let topology = self.gather_topology(projection, progress)?;
        // A conflict would otherwise show only after the algorithm has run.
        if !self.link.has_committed() {
            self.check_settled()?;
        }
        Ok(topology)
    }

    fn sharded(&self) -> Option<&dyn engram_cypher::algorithms::sharded::Sharded> {
        Some(self)
    }
}
