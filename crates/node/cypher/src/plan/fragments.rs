//! Finds the runs of operators that can run where the data is (ADR 0065).
//!
//! What must hold: the fragments follow from the plan alone, so every node that has the plan numbers them alike.

use std::hash::{Hash as _, Hasher as _};
use std::ops::Range;

use engram_types::planted;
use rustc_hash::{FxHashMap, FxHasher};

use super::Program;
use super::expression::{Expr, Slot};
use super::operator::{Hop, Op, Operator, Target};
use super::walk::{Use, walk};
use crate::store::Direction;

/// Further operators of a statement run on its own node.
const FRAGMENTS_MAX: usize = 64;
/// Each operator of a fragment holds a batch and a frame of the stack. Further ones begin another fragment.
const STEPS_MAX: usize = 64;
/// Rows go to all partitions, to meet their incoming relationships there, if at most so many are expected.
const BROADCAST_ROWS_MAX: planted::Limit<f64> = planted::limit(10_000.0, 30.0);

/// Consecutive operators that keep nothing from one row to the next.
pub(crate) struct Fragment<'p> {
    pub seeds: Seeds<'p>,
    pub operators: &'p [Operator],
    /// The operator that takes its rows, if that is in the same plan.
    pub consumer: Option<&'p Operator>,
    /// The earlier slots that it reads, or that a consumer reads which runs with it.
    pub inputs: Vec<Slot>,
    /// These, and the earlier slots that later operators read.
    pub kept: Vec<Slot>,
    /// Its slots that later operators read.
    pub outputs: Vec<Slot>,
    /// Those of them that are read after the consumer.
    pub passed_on: Vec<Slot>,
    /// Whether a later operator may want only its first rows.
    pub may_stop: bool,
    /// Whether it or that consumer reads relationships.
    pub expands: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum Seeds<'p> {
    /// The nodes that its first operator scans into this slot.
    Scan(Slot),
    /// The rows before it, each in the partition of this slot's node.
    Node(Slot),
    /// The relationships that its second operator expands. The first only prefetches them.
    Edges(&'p Hop),
}

impl<'p> Fragment<'p> {
    /// The operators after those that yield the seeds.
    pub fn steps(&self) -> &'p [Operator] {
        match self.seeds {
            Seeds::Node(_) => self.operators,
            Seeds::Scan(_) => &self.operators[1..],
            Seeds::Edges(_) => &self.operators[2..],
        }
    }

    /// The consumer, if the partitions can do a part of its work.
    pub fn shared_consumer(&self) -> Option<&'p Operator> {
        self.consumer.filter(|it| is_shared(it))
    }
}

/// Fragments that end with the same operator are alternatives, and the better comes first.
pub(crate) fn fragments(program: &Program) -> Vec<Fragment<'_>> {
    let mut finder = Finder {
        reads: program.read_counts().to_vec(),
        holds_nodes: vec![false; program.is_read.len()],
        found: Vec::new(),
    };
    walk(&program.plan, &mut |it| {
        if let Use::Plan(plan) = it {
            plan.iter().for_each(|it| finder.note_nodes(&it.op));
        }
    });
    finder.search(&program.plan, Repeats::No);
    finder.found
}

/// Plans with the same fingerprint do the same, if they are of one statement.
pub(crate) fn fingerprint(program: &Program) -> u64 {
    let mut hasher = FxHasher::default();
    walk(&program.plan, &mut |it| match it {
        Use::Read(slot) => (0_u8, slot).hash(&mut hasher),
        Use::Write(slot) => (1_u8, slot).hash(&mut hasher),
        Use::Expr(expr) => std::mem::discriminant(expr).hash(&mut hasher),
        Use::Plan(plan) => {
            for operator in plan {
                (std::mem::discriminant(&operator.op), operator.number).hash(&mut hasher);
            }
        }
    });
    hasher.finish()
}

/// Whether a plan runs once for each row of another.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repeats {
    No,
    Yes,
}

struct Finder<'p> {
    /// By slot: how often it is read, without the reads of the operators that the search has passed.
    reads: Vec<usize>,
    holds_nodes: Vec<bool>,
    found: Vec<Fragment<'p>>,
}

impl<'p> Finder<'p> {
    fn note_nodes(&mut self, op: &Op) {
        let items = match op {
            Op::Prefetch(it) => return self.holds_nodes[it.node] = true,
            Op::Call(it) => {
                return (it.outputs.iter()).for_each(|it| self.holds_nodes[it.1] = true);
            }
            Op::Project(items) => items,
            Op::Aggregate(it) => &it.keys,
            Op::Count(it) => &it.keys,
            _ => return,
        };
        for (slot, expr) in items {
            self.holds_nodes[*slot] |= matches!(expr, Expr::Slot(it) if self.holds_nodes[*it]);
        }
    }

    /// Leaves [`Self::reads`] as it was.
    fn search(&mut self, plan: &'p [Operator], repeats: Repeats) {
        let mut at = 0;
        while at < plan.len() && self.found.len() < FRAGMENTS_MAX {
            let steps = at + usize::from(matches!(plan[at].op, Op::Scan(_)));
            let later = plan[steps..].iter().take(STEPS_MAX);
            let mut end = steps + later.take_while(|it| is_step(it)).count();
            // A prefetch stays with the operator that it serves.
            if !plan.get(end).is_some_and(is_shared) {
                end -= plan[at..end]
                    .iter()
                    .rev()
                    .take_while(|it| it.is_prefetch())
                    .count();
            }
            if end == at {
                self.search_nested(plan, at, repeats);
                self.pass(&plan[at..=at]);
                at += 1;
                continue;
            }
            let split = (steps..end).rfind(|it| broadcast_hop(plan, *it).is_some());
            let split = split.filter(|_| repeats == Repeats::No);
            self.add_run(plan, at..split.unwrap_or(end), repeats);
            if let Some((split, hop)) = split.and_then(|it| Some((it, broadcast_hop(plan, it)?))) {
                self.add(plan, split..end, Seeds::Edges(hop), repeats);
                self.pass(&plan[split..end]);
            }
            at = end;
        }
        walk(&plan[..at], &mut |it| {
            if let Use::Read(slot) = it {
                self.reads[slot] += 1;
            }
        });
    }

    fn search_nested(&mut self, plan: &'p [Operator], at: usize, repeats: Repeats) {
        let for_each_row = match runs_once(plan, at) {
            true => repeats,
            false => Repeats::Yes,
        };
        match &plan[at].op {
            Op::HashJoin(join) => self.search(&join.build, repeats),
            // Its inputs have few values, so it runs few times.
            Op::NeighborJoin(join) => self.search(&join.build, Repeats::No),
            Op::Apply(inner) | Op::Optional(inner, _) => self.search(inner, for_each_row),
            Op::Union(plans) => plans.iter().for_each(|it| self.search(it, for_each_row)),
            _ => {}
        }
    }

    fn pass(&mut self, operators: &'p [Operator]) {
        walk(operators, &mut |it| {
            if let Use::Read(slot) = it {
                self.reads[slot] -= 1;
            }
        });
    }

    /// Adds the fragments of a run that may begin with a scan, and passes it.
    fn add_run(&mut self, plan: &'p [Operator], run: Range<usize>, repeats: Repeats) {
        let mut steps = run.start;
        if let Some(Op::Scan(scan)) = plan[run.clone()].first().map(|it| &it.op) {
            let is_lookup = !scan.seeks.is_empty() || scan.key.is_some();
            // A lookup for each row would take a round for each.
            if !is_lookup || repeats == Repeats::No && runs_once(plan, run.start) {
                self.add(plan, run.clone(), Seeds::Scan(scan.slot), repeats);
            }
            steps += 1;
        }
        let first = (steps..run.end).find_map(|at| Some((at, self.subject(plan, at)?)));
        let first = first.filter(|_| repeats == Repeats::No);
        let at = first.map_or(run.end, |it| it.0);
        for before in run.start..at {
            self.search_nested(plan, before, repeats);
            self.pass(&plan[before..=before]);
        }
        if let Some((_, node)) = first {
            self.add(plan, at..run.end, Seeds::Node(node), repeats);
            self.pass(&plan[at..run.end]);
        }
    }

    /// The slot of the earlier nodes whose data one operator reads first. Its rows run where those nodes are.
    fn subject(&self, plan: &'p [Operator], at: usize) -> Option<Slot> {
        let operator = &plan[at..=at];
        match &plan[at].op {
            Op::Prefetch(prefetch) => return Some(prefetch.node),
            // A relationship names no partition for its row.
            Op::Ends(_) => return None,
            // Their own fragments can start in all partitions.
            Op::Apply(_) | Op::Union(_) | Op::NeighborJoin(_) if runs_once(plan, at) => {
                return None;
            }
            _ => {}
        }
        let (mut subject, uses) = (None, Uses::of(operator));
        let is_earlier = |slot: &Slot| uses.writes.binary_search(slot).is_err();
        walk(operator, &mut |it| match it {
            Use::Read(slot) if uses.expands && is_earlier(&slot) => {
                subject = subject.or(Some(slot))
            }
            Use::Expr(Expr::Property(target, _) | Expr::MapProjection(target, _))
                if let Expr::Slot(slot) = **target
                    && self.holds_nodes[slot]
                    && is_earlier(&slot) =>
            {
                subject.get_or_insert(slot);
            }
            _ => {}
        });
        subject
    }

    /// The operators before `run` must have been passed.
    fn add(&mut self, plan: &'p [Operator], run: Range<usize>, seeds: Seeds<'p>, repeats: Repeats) {
        let (operators, later) = (&plan[run.clone()], &plan[run.end..]);
        let shared = &later[..usize::from(later.first().is_some_and(is_shared))];
        let (own, consumed) = (Uses::of(operators), Uses::of(shared));
        let end = operators[0].slots.end.min(self.reads.len());
        let earlier = (0..end).filter(|it| !own.writes.contains(it));
        let is_seed = |slot: Slot| matches!(seeds, Seeds::Node(it) if it == slot);
        let kept = Vec::from_iter(earlier.filter(|it| self.reads[*it] > 0 || is_seed(*it)));
        let is_input = |it: &Slot| own.count(*it) + consumed.count(*it) > 0 || is_seed(*it);
        let read_after = |slot: Slot| self.reads[slot] - own.count(slot);
        let outputs = Vec::from_iter(own.writes.iter().copied().filter(|it| read_after(*it) > 0));
        let is_passed_on = |it: &Slot| read_after(*it) > consumed.count(*it);
        let inputs = Vec::from_iter(kept.iter().copied().filter(is_input));
        let mut streamed = later.iter().take_while(|it| !is_blocking(&it.op));
        let is_nested = plan[0].slots.start > 0 || repeats == Repeats::Yes;
        self.found.push(Fragment {
            seeds,
            operators,
            consumer: later.first(),
            passed_on: outputs.iter().copied().filter(is_passed_on).collect(),
            may_stop: is_nested && streamed.clone().count() == later.len()
                || streamed.any(|it| matches!(it.op, Op::Slice(_))),
            expands: own.expands || consumed.expands,
            inputs,
            kept,
            outputs,
        });
    }
}

#[derive(Default)]
struct Uses {
    reads: FxHashMap<Slot, usize>,
    /// Ascending.
    writes: Vec<Slot>,
    /// Whether they read relationships.
    expands: bool,
}

impl Uses {
    fn of(operators: &[Operator]) -> Self {
        let mut uses = Self::default();
        walk(operators, &mut |it| match it {
            Use::Read(slot) => *uses.reads.entry(slot).or_default() += 1,
            Use::Write(slot) => uses.writes.push(slot),
            Use::Plan(plan) => uses.expands |= plan.iter().any(|it| expands(&it.op)),
            Use::Expr(_) => {}
        });
        uses.writes.sort_unstable();
        uses.writes.dedup();
        uses
    }

    fn count(&self, slot: Slot) -> usize {
        self.reads.get(&slot).copied().unwrap_or(0)
    }
}

/// The slots that these operators fill.
pub(crate) fn written_slots(operators: &[Operator]) -> Vec<Slot> {
    Uses::of(operators).writes
}

fn expands(op: &Op) -> bool {
    match op {
        Op::Count(count) => !count.branches.is_empty(),
        _ => matches!(
            op,
            Op::Expand(..) | Op::VariableExpand(_) | Op::Shortest(_) | Op::Repeat(_) | Op::Ends(_)
        ),
    }
}

fn runs_once(plan: &[Operator], at: usize) -> bool {
    at.checked_sub(1)
        .is_none_or(|before| plan[before].estimated_rows < 2.0)
}

/// The expansion after a prefetch, if the relationships that it follows may be in any partition.
fn broadcast_hop(plan: &[Operator], at: usize) -> Option<&Hop> {
    let [prefetch, expand, ..] = &plan[at..] else {
        return None;
    };
    match (&prefetch.op, &expand.op) {
        (Op::Prefetch(it), Op::Expand(hop, _))
            if it.relationships.is_some()
                && hop.direction != Direction::Outgoing
                && matches!(hop.to, Target::Bind(_))
                && prefetch.estimated_rows <= BROADCAST_ROWS_MAX.get()
                && is_step(expand) =>
        {
            Some(hop)
        }
        _ => None,
    }
}

fn is_blocking(op: &Op) -> bool {
    matches!(
        op,
        Op::Aggregate(_) | Op::Count(_) | Op::Sort(_) | Op::Eager(_)
    )
}

fn is_streaming(op: &Op) -> bool {
    matches!(
        op,
        Op::Prefetch(_)
            | Op::Filter(_)
            | Op::Project(_)
            | Op::Unwind(..)
            | Op::Expand(..)
            | Op::VariableExpand(_)
            | Op::Shortest(_)
            | Op::Repeat(_)
            | Op::Ends(_)
            | Op::Path(_)
            | Op::Select(_)
            | Op::Optional(..)
            | Op::Apply(_)
            | Op::Union(_)
    ) || matches!(op, Op::NeighborJoin(it) if it.hop.is_none())
}

fn is_step(operator: &Operator) -> bool {
    is_streaming(&operator.op) && is_portable(operator)
}

fn is_shared(operator: &Operator) -> bool {
    let is_kind = matches!(
        operator.op,
        Op::Aggregate(_) | Op::Count(_) | Op::Sort(_) | Op::Distinct(_)
    );
    is_kind && is_portable(operator)
}

/// Whether it draws no random number, and finds nodes only through relationships.
fn is_portable(operator: &Operator) -> bool {
    let mut is_portable = true;
    walk(std::slice::from_ref(operator), &mut |it| match it {
        Use::Expr(Expr::Function(function, _)) => {
            is_portable &= !function.is_random() && !function.reads_graph()
        }
        Use::Plan(plan) => {
            is_portable &= plan.iter().all(|it| {
                is_streaming(&it.op)
                    || is_blocking(&it.op)
                    || matches!(it.op, Op::Distinct(_) | Op::Slice(_))
            });
        }
        _ => {}
    });
    is_portable
}
