//! Indexes in this node's memory, for a pack, which holds none.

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
use engram_core::types::Value as Stored;
use engram_cypher::{Error, Result};
use parking_lot::Mutex;

use super::language::Cypher;
use super::parts::PAUSE;
use crate::QueryRoom;
use crate::store::EngineStore;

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

struct Held {
    shape: Shape,
    copy: Arc<IndexCopy>,
    bytes: usize,
    is_recent: bool,
}

#[derive(Default)]
struct IndexCopy {
    version: Mutex<Option<Version>>,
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

    /// Notes what a copy takes, and drops the oldest others. If that is not enough, it drops the copy and returns false.
    fn account(&self, copy: &Arc<IndexCopy>, bytes: usize) -> bool {
        let held = &mut self.state.lock().held;
        if let Some(own) = held.iter_mut().find(|it| Arc::ptr_eq(&it.copy, copy)) {
            own.bytes = bytes.max(COPY_BYTES);
        }
        while held.iter().map(|it| it.bytes).sum::<usize>() > self.bytes_max {
            let Some(oldest) = held.iter().position(|it| !Arc::ptr_eq(&it.copy, copy)) else {
                held.clear();
                return false;
            };
            held.remove(oldest);
        }
        true
    }
}

impl QueryRoom {
    fn index_copy(&self, shape: &Shape) -> Arc<IndexCopy> {
        let mut state = self.queries.indexes.state.lock();
        let place = state.held.iter().rposition(|it| it.shape == *shape);
        let held = place.map(|it| state.held.remove(it));
        let (copy, bytes) =
            held.map_or_else(|| (Arc::default(), COPY_BYTES), |it| (it.copy, it.bytes));
        state.held.push(Held {
            shape: shape.clone(),
            copy: Arc::clone(&copy),
            bytes,
            is_recent: true,
        });
        let was_swept = std::mem::replace(&mut state.is_swept, true);
        drop(state);
        if !was_swept {
            let (job, services) = (self.base.job("index-sweep"), self.clone());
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
        while let Some(copy) = copy.upgrade().filter(|_| !self.base.stops().is_cancelled()) {
            let link = move || {
                let version = copy.version.lock().clone();
                let goes_on = version.is_some_and(|it| it.link() > 0);
                copy.is_linking.store(goes_on, Ordering::Relaxed);
                goes_on
            };
            if !self.base.seams().blocking(link).await {
                return;
            }
        }
    }
}

impl EngineStore {
    /// Does one step on the copy of the pack's index, and answers if that makes it ready.
    pub(super) fn ask_copy(&self, request: &Request, work: Work<'_>) -> Result<Answer> {
        let services = &self.link.call.services;
        let copy = services.index_copy(&request.shape);
        let Some(mut held) = copy.version.try_lock_for(PAUSE) else {
            return Ok(Answer::Waiting);
        };
        let mut version = (held.clone())
            .unwrap_or_else(|| Version::new(request.shape.clone(), request.bytes_max));
        if !version.is_ready() {
            version = version.step(&Questions(self), &Cypher)?.0;
        }
        if version.is_ready() {
            version.merge_all(false);
        }
        *held = Some(version.clone());
        drop(held);
        if !services
            .queries
            .indexes
            .account(&copy, version.resident_bytes())
        {
            return Ok(Answer::TooLarge);
        }
        if !version.is_ready() {
            return Ok(Answer::Progressed);
        }
        if version.needs_links() {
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

/// The pack, which is the only part of the snapshot, read through the questions of a statement.
struct Questions<'a>(&'a EngineStore);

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
        let (subjects, labels) = match self.0.ask(0, question)? {
            GraphAnswer::Found(it) => (
                Vec::from_iter(it.into_iter().map(Subject::Memory)),
                shape.labels.len(),
            ),
            GraphAnswer::EdgeKeys(it) => (Vec::from_iter(it.into_iter().map(Subject::Edge)), 1),
            _ => return Err(self.0.unfit()),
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
                Subject::Edge(key) => edges.push((0, key.clone())),
                _ => memories.push((0, subject.home())),
            }
        }
        let with_embeddings = shape.needs_embeddings();
        let question = |memories| GraphQuestion::Nodes {
            memories,
            with_embeddings,
        };
        let nodes = self
            .0
            .ask_about(&memories, question, |answer| match answer {
                GraphAnswer::Nodes(nodes) => Some(nodes),
                _ => None,
            })?;
        let nodes = nodes.into_iter().map(|it| shape.values_of_node(&it?));
        let edges = self.0.fetch_edges(&edges)?.into_iter();
        Ok(nodes
            .chain(edges.map(|it| Some(shape.values_of_edge(&it.properties))))
            .collect())
    }
}
