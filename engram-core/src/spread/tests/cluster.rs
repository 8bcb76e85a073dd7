//! Participants and a coordinator joined by a hostile network: any order, doubles, late starts, deaths.
//! Every message goes through its bytes.

use std::collections::{BTreeMap, BTreeSet};

use super::super::{
    Content, Coordinator, Delivery, Finished, Frame, Message, Pace, Participant, PartitionPlan,
    QueryId, Seed, SpreadMode, SpreadParameters, SpreadPlan,
};
use super::arrays::{Projecting, Shuffled};
use super::graph::{Graph, hash, id};
use crate::types::{NodeId, PartitionId, SlotRange};

pub(super) const COORDINATOR: NodeId = NodeId(99);

/// A wrong implementation, as its effect on what is delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    None,
    /// A doubled frame is counted twice.
    DoubledFrame,
    /// A frame arrives without what it should carry.
    EmptiedFrame,
    /// Every arrival is one unit short, as from a remainder that was rounded twice.
    OffByOne,
    /// A frame that arrives again is taken for another one.
    RenumberedFrame,
    /// A node that has sent something says that it has consumed nothing.
    SilentConsumption,
}

/// What goes wrong in a run besides order and doubles.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Faults {
    /// Nodes that die in the middle of anything, at most.
    pub(super) deaths: usize,
    /// The dead are only missed at the end, and not excluded before.
    pub(super) gives_up: bool,
}

/// What participants read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrays {
    None,
    /// Arrays that are behind by what the number says, and pieces in an order it gives.
    Aged(u64),
}

impl Arrays {
    pub(super) fn of(self, graph: &Graph, slots: SlotRange) -> Projecting<'_> {
        match self {
            Self::None => Projecting::plain(graph, slots),
            Self::Aged(aged) => Projecting::new(graph, slots, aged),
        }
    }
}

#[derive(Clone)]
enum Event {
    Start(Vec<u8>),
    Message(Vec<u8>),
    /// A participant takes a step, with whatever it has received until then.
    Advance(Pace),
}

/// SplitMix64: the schedule is a function of its seed.
pub(super) struct Dice(pub(super) u64);

impl Dice {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % bound as u64) as usize
    }
}

/// `partitions` over `nodes` in turn, so that a node's slots are not in one piece.
pub(super) fn layout(partitions: u32, nodes: u64) -> Vec<PartitionPlan> {
    let plan = |(index, slots)| PartitionPlan {
        // Ids that descend, so that their order is not that of slots.
        partition: PartitionId(1_000 - index),
        slots,
        node: Some(NodeId(index % nodes + 1)),
    };
    let slots = SlotRange::split_evenly(partitions);
    (0..).zip(slots).map(plan).collect()
}

pub(super) fn plan(
    partitions: Vec<PartitionPlan>,
    parameters: SpreadParameters,
    seeds: &[(usize, u64)],
) -> SpreadPlan {
    let seed = |(index, amount): &(usize, u64)| Seed {
        memory: hash(*index),
        slot: id(*index).hash_slot(),
        amount: *amount,
    };
    SpreadPlan {
        query: QueryId([7; 16]),
        attempt: 1,
        coordinator: COORDINATOR,
        partitions,
        mode: SpreadMode::Exact,
        parameters,
        filter: "label = 'x'".into(),
        now_millis: 5,
        seeds: seeds.iter().map(seed).collect(),
    }
}

/// Gives a partition as a participant reads it.
pub(super) trait Source<'a>: Fn(&PartitionPlan) -> Projecting<'a> {}

impl<'a, F: Fn(&PartitionPlan) -> Projecting<'a>> Source<'a> for F {}

pub(super) fn source(graph: &Graph, arrays: Arrays) -> impl Source<'_> {
    move |partition: &PartitionPlan| arrays.of(graph, partition.slots)
}

/// Opens the partitions that a participant lacks.
pub(super) fn open<'a>(participant: &mut Participant<Projecting<'a>>, source: &impl Source<'a>) {
    for place in participant.lacking().into_keys() {
        let adjacency = source(&participant.plan().partitions[place]);
        participant.open(place, adjacency);
    }
}

pub(super) fn participant<'a>(
    (node, start): (NodeId, SpreadPlan),
    source: &impl Source<'a>,
) -> Participant<Projecting<'a>> {
    let mut participant = Participant::new(start, node, Delivery::Direct).expect("a sound start");
    open(&mut participant, source);
    participant
}

pub(super) fn frame_of(message: &mut Message) -> &mut Frame {
    match &mut message.content {
        Content::Frame(frame) => frame,
        other => panic!("not a frame: {other:?}"),
    }
}

/// Runs one query to its end under one schedule.
pub(super) fn run(
    graph: &Graph,
    plan: SpreadPlan,
    schedule: u64,
    (bug, faults): (Bug, Faults),
) -> Result<Finished, String> {
    let mut dice = Dice(schedule);
    let arrays = match dice.below(3) {
        0 => Arrays::None,
        1 => Arrays::Aged(0),
        _ => Arrays::Aged(schedule),
    };
    World::new(plan, dice, bug).run(&source(graph, arrays), faults)
}

pub(super) struct World<'a> {
    dice: Dice,
    bug: Bug,
    coordinator: Coordinator,
    nodes: BTreeMap<NodeId, Participant<Projecting<'a>>>,
    dead: BTreeSet<NodeId>,
    /// With sender and receiver.
    network: Vec<(NodeId, NodeId, Event)>,
    doubles_left: u32,
    /// The frames that were delivered, with their receivers.
    pub(super) frames: Vec<(NodeId, Message)>,
}

impl<'a> World<'a> {
    pub(super) fn new(plan: SpreadPlan, dice: Dice, bug: Bug) -> Self {
        let coordinator = Coordinator::new(plan).expect("a sound plan");
        let start =
            |(node, start): (_, SpreadPlan)| (COORDINATOR, node, Event::Start(start.encode()));
        Self {
            dice,
            bug,
            network: coordinator.starts().into_iter().map(start).collect(),
            coordinator,
            nodes: BTreeMap::new(),
            dead: BTreeSet::new(),
            doubles_left: 200,
            frames: Vec::new(),
        }
    }

    pub(super) fn run(
        &mut self,
        source: &impl Source<'a>,
        mut faults: Faults,
    ) -> Result<Finished, String> {
        for _ in 0..200_000 {
            let is_idle = self.network.is_empty();
            let finished = if faults.deaths > 0 && self.dice.below(12) == 0 {
                faults.deaths -= 1;
                self.kill();
                Ok(None)
            } else if is_idle && faults.gives_up {
                // What a deadline does.
                self.coordinator.finish().map(Some)
            } else if is_idle || !faults.gives_up && self.dice.below(15) == 0 {
                let dead = Vec::from_iter(self.dead.iter().copied());
                let directions = self.coordinator.exclude(&dead);
                directions.map(|directions| {
                    self.send(directions.messages);
                    directions.finished
                })
            } else {
                Ok(self.deliver(source)?)
            };
            match finished.map_err(|error| error.to_string())? {
                Some(finished) => return Ok(finished),
                None if is_idle && self.network.is_empty() && faults.deaths == 0 => {
                    let is_excluded = |it: &_| self.coordinator.has_excluded(*it);
                    if self.dead.iter().all(is_excluded) {
                        return Err(format!("nothing moves, {:?} are dead", self.dead));
                    }
                }
                None => {}
            }
        }
        Err("it never ends".into())
    }

    fn deliver(&mut self, source: &impl Source<'a>) -> Result<Option<Finished>, String> {
        let chosen = self.dice.below(self.network.len());
        let (from, to, event) = self.network.swap_remove(chosen);
        if self.dead.contains(&to) {
            return Ok(None);
        }
        if self.doubles_left > 0 && self.dice.below(4) == 0 {
            self.doubles_left -= 1;
            self.network.push((from, to, event.clone()));
        }
        match (event, self.nodes.get_mut(&to)) {
            (Event::Start(_), Some(_)) => return Ok(None),
            (Event::Start(bytes), None) => {
                let start = SpreadPlan::decode(&bytes).expect("its own bytes");
                self.nodes.insert(to, participant((to, start), source));
            }
            (Event::Message(bytes), None) if to == COORDINATOR => return self.report(&bytes),
            // The node keeps what comes before the start.
            (event, None) => {
                self.network.push((from, to, event));
                return Ok(None);
            }
            (Event::Message(bytes), Some(node)) => {
                let mut message = Message::decode(&bytes).expect("its own bytes");
                if matches!(message.content, Content::Frame(_)) {
                    self.frames.push((to, message.clone()));
                    tamper(frame_of(&mut message), self.bug, self.frames.len());
                }
                node.receive(message)?;
            }
            (Event::Advance(pace), Some(node)) => {
                let crew = Shuffled(self.dice.0);
                let step = node.advance(pace, &crew).expect("the graph can be read");
                assert!(pace == Pace::Quick || !step.is_held);
                let rest = step
                    .is_held
                    .then_some((to, to, Event::Advance(Pace::Whole)));
                self.network.extend(rest);
                self.send(step.messages);
                return Ok(None);
            }
        }
        let pace = [Pace::Whole, Pace::Quick][self.dice.below(2)];
        self.network.push((to, to, Event::Advance(pace)));
        Ok(None)
    }

    fn report(&mut self, bytes: &[u8]) -> Result<Option<Finished>, String> {
        let message = Message::decode(bytes).expect("its own bytes");
        let Content::Report(mut report) = message.content else {
            panic!("not a report");
        };
        if self.bug == Bug::SilentConsumption && !report.sent.is_empty() {
            report.consumed.clear();
        }
        let finished = self.coordinator.on_report(message.source, *report);
        finished.map_err(|error| error.to_string())
    }

    fn send(&mut self, messages: Vec<(NodeId, Message)>) {
        let event = |(to, it): (NodeId, Message)| (it.source, to, Event::Message(it.encode()));
        self.network.extend(messages.into_iter().map(event));
    }

    /// A node stops; of what it sent, some is lost.
    fn kill(&mut self) {
        let nodes = self.coordinator.farewell();
        let (node, _) = nodes[self.dice.below(nodes.len())];
        self.dead.insert(node);
        self.nodes.remove(&node);
        let dice = &mut self.dice;
        (self.network).retain(|(from, ..)| *from != node || dice.below(2) == 0);
    }
}

fn tamper(frame: &mut Frame, bug: Bug, delivered: usize) {
    if bug == Bug::RenumberedFrame {
        frame.sequence = delivered as u32;
    }
    for section in &mut frame.sections {
        let mut arrivals = Vec::from_iter(section.named.iter());
        match bug {
            Bug::None | Bug::RenumberedFrame | Bug::SilentConsumption => {}
            Bug::DoubledFrame => arrivals.extend(arrivals.clone()),
            Bug::EmptiedFrame => arrivals.clear(),
            Bug::OffByOne => arrivals.iter_mut().for_each(|arrival| arrival.amount -= 1),
        }
        section.named = arrivals.into_iter().collect();
    }
}
