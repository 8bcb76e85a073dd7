//! The graph of the pairs of a node and a place in a path pattern, explored in order of distance from the start.

use std::collections::BTreeMap;
use std::ops::Range;

use rustc_hash::FxHashMap;

use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::execute::batch::Demand;
use crate::execute::paths::{Repetition, Trail, length_range};
use crate::execute::table::ENTRY_BYTES;
use crate::execute::{Executor, Flow};
use crate::plan::operator::{Op, Repeat, Select};
use crate::store::Store as _;
use crate::value::{NodeId, RelationshipId, Value};

/// The number of the state at which every path starts.
pub(super) const START: usize = 0;
/// Of a state with its entries in the tables.
const STATE_BYTES: usize = size_of::<State>() + 2 * ENTRY_BYTES;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Place {
    /// One past the last for the end of the pattern.
    segment: usize,
    /// Repetitions of the segment. Without an upper bound, it stops at the lower one.
    count: usize,
    node: NodeId,
}

pub(super) struct State {
    place: Place,
    /// The relationships of the shortest walk that is known.
    pub distance: usize,
    /// The moves that lead here, those of the shortest walks first.
    pub links: Vec<Link>,
}

#[derive(Clone, Copy)]
pub(super) struct Link {
    pub from: usize,
    /// `None` for the end of a segment, which follows no relationship.
    repetition: Option<usize>,
    /// The length of the shortest walk that ends with this move.
    pub distance: usize,
}

pub(super) struct States<'p, 'a> {
    op: &'p Select,
    pub all: Vec<State>,
    numbers: FxHashMap<Place, usize>,
    /// The states at the end of the pattern, in the order of their discovery.
    pub ends: Vec<usize>,
    /// The states to be expanded, by distance.
    waiting: BTreeMap<usize, Vec<usize>>,
    repetitions: Vec<Repetition>,
    /// By segment and node, so that the store is asked once for all counts.
    found: FxHashMap<(usize, NodeId), Range<usize>>,
    held: Reservation<'a>,
}

impl<'p, 'a> States<'p, 'a> {
    pub fn new(op: &'p Select, node: NodeId, budget: &'a Budget<'a>) -> Self {
        let mut states = Self {
            op,
            all: Vec::new(),
            numbers: FxHashMap::default(),
            ends: Vec::new(),
            waiting: BTreeMap::from([(0, vec![START])]),
            repetitions: Vec::new(),
            found: FxHashMap::default(),
            held: budget.reserve(),
        };
        states.number(Place {
            segment: 0,
            count: 0,
            node,
        });
        states.all[START].distance = 0;
        states
    }

    pub fn repetition(&self, link: Link) -> Option<&Repetition> {
        link.repetition.map(|it| &self.repetitions[it])
    }

    pub fn steps(&self, link: Link) -> &[RelationshipId] {
        self.repetition(link).map_or(&[], |it| &it.steps)
    }

    /// Expands states until there are twice as many. Returns the length up to which all walks are known, which is
    /// `usize::MAX` if no state is left.
    pub fn explore(&mut self, executor: &mut Executor<'a>) -> Result<usize> {
        let enough = 2 * self.all.len();
        while let Some((distance, states)) = self.waiting.pop_first() {
            self.prefetch(&states, executor)?;
            for state in states {
                // A shorter walk may have overtaken this entry.
                if self.all[state].distance == distance {
                    self.expand(state, executor)?;
                }
            }
            if self.all.len() >= enough && !self.waiting.contains_key(&distance) {
                break;
            }
        }
        for state in &mut self.all {
            executor.budget.work(state.links.len())?;
            state.links.sort_by_key(|it| it.distance);
        }
        Ok(self.waiting.keys().next().map_or(usize::MAX, |it| it - 1))
    }

    /// Asks a remote store for the relationships of a whole level at once.
    fn prefetch(&self, states: &[usize], executor: &Executor<'a>) -> Result<()> {
        for (at, segment) in self.op.segments.iter().enumerate() {
            let Some(Op::Prefetch(prefetch)) = segment.repeat.body.iter().map(|it| &it.op).find(
                |it| matches!(it, Op::Prefetch(it) if it.node == segment.repeat.entry && it.relationships.is_some()),
            ) else {
                continue;
            };
            let (_, max) = length_range(segment.repeat.bounds);
            let places = states.iter().map(|it| self.all[*it].place);
            let nodes = Vec::from_iter(
                places
                    .filter(|it| it.segment == at && it.count < max)
                    .map(|it| it.node),
            );
            for nodes in nodes.chunks(executor.prefetch_rows_max()) {
                for (direction, types) in prefetch.relationships.iter() {
                    executor
                        .graph
                        .prefetch_relationships(nodes, *direction, types)?;
                }
            }
        }
        Ok(())
    }

    fn expand(&mut self, from: usize, executor: &mut Executor<'a>) -> Result<()> {
        let Place {
            segment: at,
            count,
            node,
        } = self.all[from].place;
        let Some(segment) = self.op.segments.get(at) else {
            return Ok(());
        };
        let (min, max) = length_range(segment.repeat.bounds);
        if (min..=max).contains(&count)
            && executor.reach(segment.repeat.hop.to, node)
            && executor.all_hold(&segment.on_node)?
        {
            self.link(
                from,
                Place {
                    segment: at + 1,
                    count: 0,
                    node,
                },
                None,
            )?;
        }
        if count < max {
            let count = if max == usize::MAX {
                min.min(count + 1)
            } else {
                count + 1
            };
            for repetition in self.repetitions_from((at, node), &segment.repeat, executor)? {
                executor.budget.work(1)?;
                let node = self.repetitions[repetition].exit;
                self.link(
                    from,
                    Place {
                        segment: at,
                        count,
                        node,
                    },
                    Some(repetition),
                )?;
            }
        }
        Ok(())
    }

    fn repetitions_from(
        &mut self,
        key: (usize, NodeId),
        repeat: &Repeat,
        executor: &mut Executor<'a>,
    ) -> Result<Range<usize>> {
        if let Some(known) = self.found.get(&key) {
            return Ok(known.clone());
        }
        let (first, none) = (self.repetitions.len(), Trail::default());
        let bytes = 2 * ENTRY_BYTES
            + size_of::<Value>() * (repeat.relationships.len() + repeat.variables.len());
        executor.row[repeat.entry] = Value::Node(key.1);
        let _ = executor.run(&repeat.body, Demand::ALL, &mut |it| {
            self.held.grow(bytes)?;
            self.repetitions.extend(it.repetition(repeat, &none)?);
            Ok(Flow::Continue)
        })?;
        self.found.insert(key, first..self.repetitions.len());
        Ok(first..self.repetitions.len())
    }

    fn link(&mut self, from: usize, to: Place, repetition: Option<usize>) -> Result<()> {
        let is_new = !self.numbers.contains_key(&to);
        self.held
            .grow(2 * size_of::<Link>() + usize::from(is_new) * STATE_BYTES)?;
        let to = self.number(to);
        let length = repetition.map_or(0, |it| self.repetitions[it].steps.len());
        let distance = self.all[from].distance + length;
        let state = &mut self.all[to];
        state.links.push(Link {
            from,
            repetition,
            distance,
        });
        if distance < state.distance {
            state.distance = distance;
            self.waiting.entry(distance).or_default().push(to);
        }
        Ok(())
    }

    fn number(&mut self, place: Place) -> usize {
        *self.numbers.entry(place).or_insert_with(|| {
            self.ends
                .extend((place.segment == self.op.segments.len()).then_some(self.all.len()));
            self.all.push(State {
                place,
                distance: usize::MAX,
                links: Vec::new(),
            });
            self.all.len() - 1
        })
    }
}
