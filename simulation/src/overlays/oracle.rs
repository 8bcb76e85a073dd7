//! What edges must be worth, from the list of the log's commands alone: of all contributions those
//! that no removal covers, each request once. What is adopted under a request that the log has applied
//! is the same change, also where that was removed since.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{EdgeChange, Op, OverlayDelta, PartitionCommand, Write};
use engram_core::edges::{Contribution, SOURCE};
use engram_core::types::{
    Dot, EdgeContext, EdgeKey, Hlc, MemoryHash, MemoryId, OverlayContext, PartitionId, Relation,
    RequestId, Sequence, Value, Values,
};

/// What an edge is worth.
#[derive(Clone, Debug)]
pub struct Worth {
    /// In units of 2^-32.
    pub weight: u64,
    /// Pieces of evidence.
    pub count: u64,
    /// Of the newest piece; none where one change came under two times.
    pub newest: Option<Hlc>,
    pub properties: Values,
}

impl Worth {
    /// Whether a reader was shown this.
    pub fn is(&self, shown: &Self) -> bool {
        (self.weight, self.count) == (shown.weight, shown.count)
            && self.properties == shown.properties
            && (self.newest.is_none() || self.newest == shown.newest)
    }
}

#[derive(Default)]
struct Edge {
    contributions: BTreeMap<Dot, Contribution>,
    /// What each write set. It counts as long as the contribution of that write does.
    properties: BTreeMap<Dot, Values>,
    removals: Vec<EdgeContext>,
}

pub fn key(from: &MemoryId, to: &MemoryId, relation: &Relation) -> EdgeKey {
    EdgeKey {
        from: from.hash(),
        to: to.hash(),
        relation: relation.clone(),
    }
}

/// Of every edge with live evidence. The first command of a partition's log is its creation, which
/// the list does not have.
pub fn worth(partition: PartitionId, log: &[PartitionCommand]) -> BTreeMap<EdgeKey, Worth> {
    let mut graph = Graph::default();
    let mut adopted = OverlayContext::default();
    for (index, command) in log.iter().enumerate() {
        let dot = Dot::Log {
            partition,
            sequence: Sequence(index as u64 + 2),
            index: 0,
        };
        match command {
            PartitionCommand::Write(write) => {
                for (index, op) in &write.ops {
                    graph.apply(dot, (write, write.request_id(*index)), op);
                }
            }
            PartitionCommand::Adopt { deltas } => {
                for delta in deltas {
                    if !adopted.covers(delta.dot) {
                        adopted.insert(delta.dot);
                        adopt(&mut graph.edges, delta, &graph.applied);
                    }
                }
            }
            _ => {}
        }
    }
    let worth = |key: &EdgeKey| Some((key.clone(), graph.worth(key)?));
    graph.edges.keys().filter_map(worth).collect()
}

#[derive(Default)]
struct Graph {
    edges: BTreeMap<EdgeKey, Edge>,
    /// Forgettings: they take what they cover of all edges out of a memory, also of those to come.
    forgotten: BTreeMap<MemoryHash, Vec<EdgeContext>>,
    applied: BTreeSet<RequestId>,
}

impl Graph {
    fn apply(&mut self, dot: Dot, (write, request): (&Write, RequestId), op: &Op) {
        let held = |weight, confidence| {
            Contribution::new(weight, confidence, write.stamp, request, write.retried)
        };
        match op {
            Op::Associate(edge) => {
                self.applied.insert(request);
                let key = key(&edge.from, &edge.to, &edge.relation);
                self.add(key, dot, held(edge.weight, edge.confidence), Values::new());
            }
            Op::Dissociate(edge) => {
                let key = key(&edge.from, &edge.to, &edge.relation);
                let state = self.edges.entry(key).or_default();
                state.removals.push(edge.context.clone());
            }
            Op::Forget(memory) => {
                let of_source = self.forgotten.entry(memory.id.hash()).or_default();
                of_source.push(memory.context.clone());
            }
            Op::PutEdge(put) => {
                let key = key(&put.from, &put.edge.to, &put.edge.relation);
                self.clear(|_, other| put.replace && *other == key);
                let held = held(put.edge.weight, put.edge.confidence);
                self.add(key, dot, held, put.properties.clone());
            }
            Op::ReplaceEdges(replace) => {
                let source = Value::Text(replace.source.clone());
                self.clear(|worth, key| {
                    key.from == replace.from.hash() && worth.properties.get(SOURCE) == Some(&source)
                });
                for (edge, properties) in &replace.edges {
                    let key = key(&replace.from, &edge.to, &edge.relation);
                    if self.worth(&key).is_none() {
                        let mut properties = properties.clone();
                        properties.insert(SOURCE.to_owned(), source.clone());
                        self.add(key, dot, held(edge.weight, edge.confidence), properties);
                    }
                }
            }
            Op::Detach(detach) => self.clear(|_, key| detach.targets.contains(&key.to)),
            Op::Remember(_)
            | Op::RememberText(..)
            | Op::RestoreText(..)
            | Op::IndexText(_)
            | Op::RestoreMemory(_)
            | Op::RestoreEdge(_)
            | Op::RestoreEdgeWithProperties(..)
            | Op::Update(_)
            | Op::Expire(_) => {}
        }
    }

    fn add(&mut self, key: EdgeKey, dot: Dot, held: Contribution, properties: Values) {
        let edge = self.edges.entry(key).or_default();
        edge.contributions.insert(dot, held);
        edge.properties.insert(dot, properties);
    }

    /// Drops what the log has so far of the chosen edges.
    fn clear(&mut self, chosen: impl Fn(&Worth, &EdgeKey) -> bool) {
        let is_chosen = |key: &&EdgeKey| self.worth(key).is_some_and(|worth| chosen(&worth, key));
        let keys: Vec<EdgeKey> = self.edges.keys().filter(is_chosen).cloned().collect();
        for key in keys {
            self.edges.entry(key).or_default().contributions.clear();
        }
    }

    fn worth(&self, key: &EdgeKey) -> Option<Worth> {
        let forgotten = self.forgotten.get(&key.from).map_or(&[][..], Vec::as_slice);
        self.edges.get(key)?.worth(forgotten)
    }
}

fn adopt(edges: &mut BTreeMap<EdgeKey, Edge>, delta: &OverlayDelta, applied: &BTreeSet<RequestId>) {
    let key = key(&delta.from, &delta.to, &delta.relation);
    let edge = edges.entry(key).or_default();
    match &delta.change {
        EdgeChange::Remove { context } => edge.removals.push(context.clone()),
        EdgeChange::Contribute { .. } if applied.contains(&delta.request) => {}
        EdgeChange::Contribute { weight, confidence } => {
            let held = Contribution::new(
                *weight,
                *confidence,
                delta.stamp,
                delta.request,
                delta.retried,
            );
            edge.contributions.insert(Dot::Overlay(delta.dot), held);
        }
    }
}

impl Edge {
    fn worth(&self, forgotten: &[EdgeContext]) -> Option<Worth> {
        let removals = || self.removals.iter().chain(forgotten);
        let removed = |dot: &Dot| removals().any(|context| context.covers(dot));
        let mut properties = Values::new();
        let live = self.contributions.iter().filter(|(dot, _)| !removed(dot));
        let (mut sum_wc, mut sum_c, mut count) = (0_u128, 0_u128, 0);
        let mut newest = Some(Hlc::default());
        let mut requests = BTreeSet::new();
        for (dot, held) in live {
            properties.extend(self.properties.get(dot).cloned().unwrap_or_default());
            if requests.insert(held.request) {
                sum_wc += u128::from(held.wc.bits());
                sum_c += u128::from(held.c.bits());
                count += 1;
                newest = newest.map(|newest| newest.max(held.stamp));
            } else {
                newest = None;
            }
        }
        (count > 0).then(|| Worth {
            weight: (sum_wc << 32).checked_div(sum_c).unwrap_or(0) as u64,
            count,
            newest,
            properties,
        })
    }
}
