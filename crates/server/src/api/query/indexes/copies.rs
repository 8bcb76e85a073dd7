//! Indexes in this node's memory, for the parts that hold none: a pack, and other nodes until all run release 0.4.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_cluster::memory::MemoryBudget;
use engram_core::history::Subject;
use engram_core::partition::declared::{
    self, Answer, Cursor, Probe, Request, Shape, Source, Version, Work,
};
use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::transaction::Lookup;
use engram_core::types::{PartitionId, Sequence, Value as Stored};
use engram_cypher::{Error, Result};
use parking_lot::Mutex;

use super::language::Cypher;
use super::parts::PAUSE;
use crate::api::query::QueryRoom;
use crate::api::query::store::EngineStore;

/// The least that a copy counts as, which bounds their number.
const COPY_BYTES: usize = 16 << 10;
/// An unused copy is freed after one to two such periods.
const SWEEP_EVERY: Duration = Duration::from_secs(1_800);
/// Keys that one question lists.
const PAGE_KEYS: usize = 4_096;

pub struct Indexes {
    state: Mutex<State>,
    pub(super) bytes_max: usize,
}

#[derive(Default)]
struct State {
    /// The last used is last.
    held: Vec<Held>,
    is_swept: bool,
}

/// The sequence is that of a past state.
type Key = (PartitionId, Option<Sequence>, Shape);

struct Held {
    key: Key,
    copy: Arc<IndexCopy>,
    bytes: usize,
    is_recent: bool,
}

#[derive(Default)]
struct IndexCopy {
    /// With the sequence of its state.
    version: Mutex<Option<(Sequence, Version)>>,
    is_linking: AtomicBool,
}

impl Indexes {
    /// Also gives the partitions of this process what they need of Cypher.
    pub fn new(budget: MemoryBudget) -> Self {
        declared::install(&Cypher);
        Self {
            state: Mutex::default(),
            bytes_max: declared::bytes_max(budget.data_bytes()),
        }
    }

    /// Notes what a copy takes, and drops the oldest of those that `is_needed` does not protect. If that is not enough,
    /// it drops the copy itself and returns false.
    fn account(
        &self,
        copy: &Arc<IndexCopy>,
        bytes: usize,
        is_needed: impl Fn(&Key) -> bool,
    ) -> bool {
        let held = &mut self.state.lock().held;
        if let Some(own) = held.iter_mut().find(|it| Arc::ptr_eq(&it.copy, copy)) {
            own.bytes = bytes.max(COPY_BYTES);
        }
        while held.iter().map(|it| it.bytes).sum::<usize>() > self.bytes_max {
            let Some(oldest) = held.iter().position(|it| !is_needed(&it.key)) else {
                held.retain(|it| !Arc::ptr_eq(&it.copy, copy));
                return false;
            };
            held.remove(oldest);
        }
        true
    }
}

impl QueryRoom {
    fn index_copy(&self, key: Key) -> Arc<IndexCopy> {
        let mut state = self.queries.indexes.state.lock();
        let place = state.held.iter().rposition(|it| it.key == key);
        let held = place.map(|it| state.held.remove(it));
        let (copy, bytes) =
            held.map_or_else(|| (Arc::default(), COPY_BYTES), |it| (it.copy, it.bytes));
        state.held.push(Held {
            key,
            copy: Arc::clone(&copy),
            bytes,
            is_recent: true,
        });
        let was_swept = std::mem::replace(&mut state.is_swept, true);
        drop(state);
        if !was_swept {
            let (job, services) = (self.job("index-sweep"), self.clone());
            job.sweep(SWEEP_EVERY, move |stops| {
                let mut state = services.queries.indexes.state.lock();
                state
                    .held
                    .retain_mut(|it| !stops && std::mem::take(&mut it.is_recent));
                state.is_swept = !state.held.is_empty();
                state.is_swept
            });
        }
        copy
    }

    async fn link_copy(self, copy: Weak<IndexCopy>) {
        while let Some(copy) = copy.upgrade().filter(|_| !self.stops().is_cancelled()) {
            let link = move || {
                let version = copy.version.lock().clone();
                let goes_on = version.is_some_and(|it| it.1.link() > 0);
                copy.is_linking.store(goes_on, Ordering::Relaxed);
                goes_on
            };
            if !self.router().seams().blocking(link).await {
                return;
            }
        }
    }
}

impl EngineStore {
    /// Does one step on the copy of a part's index, and answers if that makes it ready.
    pub(super) fn ask_copy(
        &self,
        part: usize,
        request: &Request,
        work: Work<'_>,
    ) -> Result<Answer> {
        let (snapshot, services) = (self.snapshot(), &self.link.services);
        let (id, at) = (
            snapshot.parts[part].place.id,
            snapshot.parts[part].summary.sequence,
        );
        let past = snapshot.space.as_of.is_some().then_some(at);
        let copy = services.index_copy((id, past, request.shape.clone()));
        let Some(mut held) = copy.version.try_lock_for(PAUSE) else {
            return Ok(Answer::Waiting);
        };
        let source = Questions { store: self, part };
        let mut version = match held.clone() {
            Some((sequence, version)) if sequence == at => version,
            other => source.moved(other, at, request)?,
        };
        if !version.is_ready() {
            version = version.step(&source, &Cypher)?.0;
        }
        if version.is_ready() {
            version.merge_all(false);
        }
        *held = Some((at, version.clone()));
        drop(held);
        let is_needed = |key: &Key| {
            let mut parts = snapshot.parts.iter();
            key.2 == request.shape
                && parts
                    .any(|it| (it.place.id, past.and(Some(it.summary.sequence))) == (key.0, key.1))
        };
        if !services
            .queries
            .indexes
            .account(&copy, version.resident_bytes(), is_needed)
        {
            return Ok(Answer::TooLarge);
        }
        if !version.is_ready() {
            return Ok(Answer::Progressed);
        }
        if past.is_none() && version.needs_links() {
            if !copy.is_linking.swap(true, Ordering::Relaxed) {
                self.link.seams().spawn(
                    "index-linking",
                    services.clone().link_copy(Arc::downgrade(&copy)),
                );
            }
            if request.probe == Probe::Build {
                return Ok(Answer::Waiting);
            }
        }
        Ok(version.answer(request, usize::MAX, &Cypher, work))
    }
}

/// A part, read through the questions that release 0.3 answers.
struct Questions<'a> {
    store: &'a EngineStore,
    part: usize,
}

impl Questions<'_> {
    /// Takes a version of another state to the snapshot's. Begins a new one if the replica does not know the changes.
    fn moved(
        &self,
        other: Option<(Sequence, Version)>,
        at: Sequence,
        request: &Request,
    ) -> Result<Version> {
        // The first question makes the replica note its changes.
        let since = other.as_ref().map_or(at, |it| it.0);
        let question = match request.shape.is_on_edges {
            true => GraphQuestion::ChangedEdges(since),
            false => GraphQuestion::ChangedMemories(since),
        };
        let changed =
            match self.store.ask(self.part, question)? {
                GraphAnswer::ChangedMemories(all) => all
                    .map(|it| Vec::from_iter(it.into_iter().map(|it| (Subject::Memory(it), true)))),
                GraphAnswer::ChangedEdges(all) => all
                    .map(|it| Vec::from_iter(it.into_iter().map(|it| (Subject::Edge(it.0), it.1)))),
                _ => return Err(self.store.unfit()),
            };
        let Some(((_, mut version), changed)) = other.zip(changed) else {
            return Ok(Version::new(request.shape.clone(), request.bytes_max));
        };
        changed
            .iter()
            .filter(|it| !it.1)
            .for_each(|it| version.remove(&it.0));
        version.invalidate(changed.iter().filter(|it| it.1).map(|it| &it.0));
        Ok(version)
    }
}

impl Source for Questions<'_> {
    type Error = Error;

    fn list(&self, shape: &Shape, cursor: &Cursor) -> Result<(Vec<Subject>, Option<Cursor>)> {
        let limit = PAGE_KEYS;
        let question = match &cursor.after {
            Some(Subject::Edge(key)) => GraphQuestion::EdgesWithProperties {
                after: Some(key.clone()),
                limit,
            },
            _ if shape.is_on_edges => GraphQuestion::EdgesWithProperties { after: None, limit },
            after => GraphQuestion::Find {
                lookup: Lookup {
                    scope: shape.scope.clone(),
                    labels: Vec::from_iter(shape.labels.get(cursor.label).cloned()),
                    property: None,
                },
                after: after.as_ref().map(Subject::home),
                limit,
            },
        };
        let (subjects, labels) = match self.store.ask(self.part, question)? {
            GraphAnswer::Found(it) => (
                Vec::from_iter(it.into_iter().map(Subject::Memory)),
                shape.labels.len(),
            ),
            GraphAnswer::EdgeKeys(it) => (Vec::from_iter(it.into_iter().map(Subject::Edge)), 1),
            _ => return Err(self.store.unfit()),
        };
        let after = subjects.get(limit - 1).cloned();
        let label = cursor.label + usize::from(after.is_none());
        Ok((
            subjects,
            (label < labels).then_some(Cursor { label, after }),
        ))
    }

    /// The subjects are all memories or all edges.
    fn values(&self, shape: &Shape, subjects: &[Subject]) -> Result<Vec<Option<Vec<Stored>>>> {
        let (mut memories, mut edges) = (Vec::new(), Vec::new());
        for subject in subjects {
            match subject {
                Subject::Edge(key) => edges.push((self.part, key.clone())),
                _ => memories.push((self.part, subject.home())),
            }
        }
        let with_embeddings = shape.needs_embeddings();
        let question = |memories| GraphQuestion::Nodes {
            memories,
            with_embeddings,
        };
        let nodes = self
            .store
            .ask_about(&memories, question, |answer| match answer {
                GraphAnswer::Nodes(nodes) => Some(nodes),
                _ => None,
            })?;
        let nodes = nodes.into_iter().map(|it| shape.values_of_node(&it?));
        let edges = self.store.fetch_edges(&edges)?.into_iter();
        Ok(nodes
            .chain(edges.map(|it| Some(shape.values_of_edge(&it.properties))))
            .collect())
    }
}
