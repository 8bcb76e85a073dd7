//! What clients do: changes through the log, at one replica alone, and by both roads.

use std::collections::BTreeSet;

use engram_cluster::overlay::Event;
use engram_core::command::{
    Associate, Detach, Dissociate, EdgeChange, Expected, Forget, Op, OutEdge, OverlayDelta,
    PartitionCommand, PutEdge, Remember, ReplaceEdges, Write,
};
use engram_core::edges::SOURCE;
use engram_core::partition::LocalChange;
use engram_core::types::{
    ClientId, Dot, EdgeContext, EdgeKey, Hlc, MemoryId, Relation, RequestId, Unit, Value, Values,
};
use rand::RngExt as _;

use super::node::PARTITION;
use super::oracle;
use super::world::World;

/// Memories, each of which is a source and a target.
pub const ENDS: usize = 4;
/// Share of the changes that are removals: one in so many.
const REMOVALS: u32 = 12;

const CLIENT: ClientId = ClientId([1; 16]);

pub fn end(number: usize) -> MemoryId {
    let id = MemoryId::new(format!("end-{number}"));
    id.unwrap_or_else(|error| panic!("a valid id: {error}"))
}

fn relation() -> Relation {
    Relation::new("near").unwrap_or_else(|| panic!("a valid relation"))
}

fn remember(id: MemoryId) -> Op {
    Op::Remember(Remember {
        id,
        content: String::new(),
        embedding: None,
        embedding_model: String::new(),
        labels: BTreeSet::new(),
        properties: Default::default(),
        confidence: Unit::ONE,
        edges: Vec::new(),
        expected: Expected::Anything,
        values: Default::default(),
        expires_at_millis: None,
    })
}

/// One change of an edge, before it is known which road it takes.
#[derive(Clone)]
struct Wanted {
    from: MemoryId,
    to: MemoryId,
    /// Absent in a removal.
    weight: Option<Unit>,
}

impl World {
    pub(super) fn remember_ends(&mut self) {
        for number in 0..ENDS {
            let write = self.write(remember(end(number)));
            self.log.push(write);
        }
    }

    fn stamp(&mut self) -> Hlc {
        // Clocks jump by years; nothing but decay and audit rests on them.
        let jump = match self.rng.random_range(0..20) {
            0 => self.rng.random_range(0..1_u64 << 40),
            _ => 1_700_000_000_000,
        };
        Hlc::from_millis(jump + self.counter)
    }

    /// Under a request id of its own, which [`World::counter`] names until the next one.
    fn write(&mut self, op: Op) -> PartitionCommand {
        self.counter += 1;
        PartitionCommand::Write(Write {
            client: CLIENT,
            counter: self.counter,
            retried: false,
            stamp: self.stamp(),
            ops: vec![(0, op)],
        })
    }

    fn wanted(&mut self) -> Wanted {
        let from = self.rng.random_range(0..ENDS);
        let to = (from + 1 + self.rng.random_range(0..2)) % ENDS;
        let weight = Unit::from_bits(self.rng.random_range(0_u64..=4) << 30);
        let removes = self.rng.random_range(0..REMOVALS) == 0;
        Wanted {
            from: end(from),
            to: end(to),
            weight: weight.filter(|_| !removes),
        }
    }

    /// The change as this leader proposes it: a removal is issued after a barrier.
    fn op(&mut self, leader: usize, wanted: Wanted) -> Op {
        let Wanted { from, to, weight } = wanted;
        let Some(weight) = weight else {
            self.apply(leader, usize::MAX);
            let key = oracle::key(&from, &to, &relation());
            let partition = &self.nodes[&leader].partition;
            let context = partition.removal_context(&key);
            let held = partition.adoptable(usize::MAX, usize::MAX);
            self.check_removal(&key, &context, &held);
            return Op::Dissociate(Dissociate {
                from,
                to,
                relation: relation(),
                context,
            });
        };
        Op::Associate(Associate {
            from,
            to,
            relation: relation(),
            weight,
            confidence: Unit::ONE,
        })
    }

    /// A removal takes all that is held beside the log where it is issued.
    fn check_removal(&mut self, key: &EdgeKey, context: &EdgeContext, held: &[OverlayDelta]) {
        let of_edge = held
            .iter()
            .filter(|it| oracle::key(&it.from, &it.to, &it.relation) == *key);
        let spared = of_edge.map(|it| Dot::Overlay(it.dot));
        if let Some(dot) = spared.into_iter().find(|dot| !context.covers(dot)) {
            self.violation(format!("a removal of {key:?} does not take {dot:?}"));
        }
    }

    pub(super) fn majority_change(&mut self) {
        let Some(leader) = self.leader() else {
            return;
        };
        let wanted = self.wanted();
        let op = self.op(leader, wanted);
        let write = self.write(op);
        self.log.push(write);
    }

    /// A write that log order decides: properties, a replacement, or a detachment.
    pub(super) fn ordered_change(&mut self) {
        let Some(leader) = self.leader() else {
            return;
        };
        let op = self.ordered_op();
        let command = self.write(op);
        if let PartitionCommand::Write(write) = &command {
            let adoptions = self.nodes[&leader].partition.adoptions_before(write);
            let adopt = |deltas| PartitionCommand::Adopt { deltas };
            self.log.extend(adoptions.into_iter().map(adopt));
        }
        self.log.push(command);
    }

    fn ordered_op(&mut self) -> Op {
        let Wanted { from, to, weight } = self.wanted();
        let Some(weight) = weight else {
            return Op::Detach(Detach {
                slot: from.hash_slot(),
                targets: [to.hash()].into(),
                purge: false,
            });
        };
        let edge = OutEdge {
            to,
            relation: relation(),
            weight,
            confidence: Unit::ONE,
        };
        let key = format!("key-{}", self.rng.random_range(0..8));
        let mut properties = Values::from([(key, Value::Integer(self.counter.into()))]);
        let source = format!("source-{}", self.rng.random_range(0..2));
        if self.rng.random_bool(0.25) {
            let edges = vec![(edge, properties)];
            return Op::ReplaceEdges(ReplaceEdges {
                from,
                source,
                edges,
            });
        }
        if self.rng.random_bool(0.3) {
            properties.insert(SOURCE.to_owned(), Value::Text(source));
        }
        let replace = self.rng.random_bool(0.15);
        Op::PutEdge(PutEdge {
            from,
            edge,
            properties,
            replace,
        })
    }

    /// A memory goes, and comes back at once.
    pub(super) fn forget(&mut self) {
        let Some(leader) = self.leader() else {
            return;
        };
        self.apply(leader, usize::MAX);
        let id = end(self.rng.random_range(0..ENDS));
        let context = self.nodes[&leader].partition.forget_context(id.hash());
        for op in [
            Op::Forget(Forget {
                id: id.clone(),
                expected: Expected::Anything,
                context,
                purge: false,
            }),
            remember(id),
        ] {
            let write = self.write(op);
            self.log.push(write);
        }
        self.report.forgotten += 1;
    }

    pub(super) fn local_change(&mut self) {
        let wanted = self.wanted();
        self.counter += 1;
        self.accept(wanted, false);
    }

    /// A majority is asked, and does not answer in time: one replica accepts it, under the same
    /// request. The attempt is in the log already, comes there late, or is lost.
    pub(super) fn unanswered_change(&mut self) {
        let Some(leader) = self.leader() else {
            return;
        };
        let wanted = self.wanted();
        let op = self.op(leader, wanted.clone());
        let write = self.write(op);
        match self.rng.random_bool(0.5) {
            true => self.log.push(write),
            false => self.late.push(write),
        }
        self.accept(wanted, true);
        self.report.twins += 1;
    }

    pub(super) fn late_proposal(&mut self) {
        if self.late.is_empty() || self.leader().is_none() {
            return;
        }
        let chosen = self.rng.random_range(0..self.late.len());
        let write = self.late.swap_remove(chosen);
        self.log.push(write);
    }

    /// Some replica accepts a change under the request that was given out last.
    fn accept(&mut self, wanted: Wanted, retried: bool) {
        let number = self.members[self.rng.random_range(0..self.members.len())];
        if !self.is_up(number) {
            return;
        }
        let change = wanted.weight.map_or_else(
            || EdgeChange::Remove {
                context: Default::default(),
            },
            |weight| EdgeChange::Contribute {
                weight,
                confidence: Unit::ONE,
            },
        );
        let change = LocalChange {
            request: RequestId {
                client: CLIENT,
                counter: self.counter,
                index: 0,
            },
            retried,
            stamp: self.stamp(),
            from: wanted.from,
            to: wanted.to,
            relation: relation(),
            change,
        };
        let node = &self.nodes[&number];
        let held = node.partition.adoptable(usize::MAX, usize::MAX);
        let Ok(deltas) = node.partition.accept_local(node.actor, &[change], || true) else {
            return;
        };
        self.report.local_changes += 1;
        for delta in &deltas {
            if let EdgeChange::Remove { context } = &delta.change {
                let key = oracle::key(&delta.from, &delta.to, &delta.relation);
                self.check_removal(&key, context, &held);
            }
            let before = self.acknowledged.insert(delta.dot, delta.clone());
            if before.is_some_and(|before| before != *delta) {
                self.violation(format!("the dot {:?} was given twice", delta.dot));
            }
        }
        let partition = PARTITION;
        self.node_step(number, Event::Accepted { partition, deltas });
    }
}
