//! Devices that write, lose messages, stop in the middle of a sync, are copied and restored, and
//! outstay the history.
//!
//! Every content, label and observation is a unique *fact*. The oracle knows who wrote each and who
//! removed it, and nothing of versions.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::super::support::{associate, dissociate, forget, id, remember};
use super::side::{Clock, Side, always};
use crate::cases::cases;
use crate::command::{Op, Update};
use crate::device_sync::{Push, Receive};
use crate::filter::Filter;
use crate::history::{Choice, MemoryImage};

const NAMES: [&str; 5] = ["a", "b", "c", "d", PURGED];
/// The one memory that is purged. It has no edges.
const PURGED: &str = "p";
/// The label that the filter asks for.
const INSIDE: &str = "inside";
/// Observation n has the weight 4^-n, so the sum shows how often each was counted.
const OBSERVATIONS_MAX: u32 = 15;
const STEPS: usize = 250;

type Facts = BTreeSet<String>;

fn pairs() -> impl Iterator<Item = (&'static str, &'static str)> {
    (NAMES[..4].iter()).flat_map(|from| NAMES[..3].iter().map(move |to| (*from, *to)))
}

fn facts_of(image: Option<MemoryImage>) -> Facts {
    let facts = image
        .into_iter()
        .flat_map(|it| it.memory.labels.into_iter().chain([it.memory.content]));
    facts.filter(|fact| fact != INSIDE).collect()
}

fn facts(side: &Side) -> Facts {
    let mut facts = Facts::from_iter(NAMES.iter().flat_map(|name| facts_of(side.memory(name))));
    for (from, to) in pairs() {
        let Some(edge) = side.edge(from, to) else {
            continue;
        };
        let times = |number: u32| edge.evidence.sum_wc >> (32 - 2 * number) & 3;
        let counted = Vec::from_iter((1..=OBSERVATIONS_MAX).filter(|number| times(*number) > 0));
        assert_eq!(
            counted.len() as u64,
            edge.evidence.count,
            "evidence of {from} -> {to} counts twice"
        );
        facts.extend(counted.iter().map(|number| format!("{from}>{to}#{number}")));
    }
    facts
}

/// A side, and what its users have done. A copy of it has the same past.
struct Actor {
    side: Side,
    written: Facts,
    removed: Facts,
    purged: Facts,
    /// Answers that are still on their way to it.
    late: Vec<Receive>,
}

impl Actor {
    fn new(side: Side) -> Self {
        let (written, removed, purged, late) = Default::default();
        Self {
            side,
            written,
            removed,
            purged,
            late,
        }
    }

    fn copy(&self) -> Self {
        Self {
            side: self.side.copy(),
            written: self.written.clone(),
            removed: self.removed.clone(),
            purged: self.purged.clone(),
            late: Vec::new(),
        }
    }
}

struct World {
    random: StdRng,
    /// The hub is the first.
    actors: Vec<Actor>,
    backups: Vec<Actor>,
    late_pushes: Vec<Push>,
    observations: BTreeMap<(&'static str, &'static str), u32>,
    /// Removed by some side, also by one that is lost since, or given up in a conflict.
    may_be_gone: Facts,
    /// A person chose them in a conflict.
    chosen: Facts,
    count: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let (clock, mut random) = (Clock::new(1_000.into()), StdRng::seed_from_u64(seed));
        let sides = (0..=random.random_range(3..=5)).map(|_| Actor::new(Side::new(&clock)));
        let mut world = Self {
            actors: sides.collect(),
            random,
            backups: Vec::new(),
            late_pushes: Vec::new(),
            observations: BTreeMap::new(),
            may_be_gone: Facts::new(),
            chosen: Facts::new(),
            count: 0,
        };
        for _ in 0..world.random.random_range(0..12) {
            let actor = world.random.random_range(0..world.actors.len());
            world.write(actor, false);
        }
        // An edge from before the registration syncs once its source is a memory, as in `cases`.
        for actor in 0..world.actors.len() {
            for name in &NAMES[..4] {
                let side = &world.actors[actor].side;
                if side.memory(name).is_none()
                    && NAMES.iter().any(|to| side.edge(name, to).is_some())
                {
                    let mut memory = remember(name, None);
                    memory.content = world.fact(name);
                    world.apply(actor, Op::Remember(memory));
                }
            }
        }
        let hub = world.actors.remove(0);
        world
            .actors
            .iter_mut()
            .for_each(|actor| actor.side.register());
        world.actors[0].side.filter = Filter::parse(&format!("label = {INSIDE:?}")).ok();
        let side = hub.side.into_hub();
        world.actors.insert(0, Actor { side, ..hub });
        world
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.random.random_ratio(percent, 100)
    }

    fn fact(&mut self, name: &str) -> String {
        self.count += 1;
        format!("<{name} {}>", self.count)
    }

    fn op(&mut self, actor: usize, may_purge: bool) -> Option<Op> {
        let name = NAMES[self.random.random_range(0..NAMES.len())];
        let (from, to) = pairs().nth(self.random.random_range(0..pairs().count()))?;
        let (context, mut update) = (
            self.actors[actor].side.partition.context(),
            Update::new(id(name)),
        );
        Some(match self.random.random_range(0..20) {
            0..4 => {
                let mut memory = remember(name, Some([self.count as f32, 1.0, 0.0, 0.0]));
                memory.content = self.fact(name);
                memory
                    .labels
                    .extend(self.chance(70).then(|| INSIDE.to_owned()));
                Op::Remember(memory)
            }
            4..10 => {
                match self.random.random_range(0..6) {
                    0 => update.content = Some(self.fact(name)),
                    1 | 2 => update.add_labels.extend([self.fact(name)]),
                    3 => update.add_labels.extend([INSIDE.to_owned()]),
                    4 => update.remove_labels.extend([INSIDE.to_owned()]),
                    _ => update.clear_labels = true,
                }
                Op::Update(update)
            }
            10 | 11 => {
                let mut op = forget(name, context);
                if let Op::Forget(forget) = &mut op {
                    forget.purge = name == PURGED && may_purge;
                }
                op
            }
            12 | 13 => dissociate(from, to, context),
            _ => {
                let number = self.observations.entry((from, to)).or_default();
                *number += 1;
                (*number <= OBSERVATIONS_MAX)
                    .then(|| associate(from, to, 0.25_f64.powi(*number as i32)))?
            }
        })
    }

    fn write(&mut self, index: usize, may_purge: bool) {
        if let Some(op) = self.op(index, may_purge) {
            self.apply(index, op);
        }
    }

    fn apply(&mut self, index: usize, op: Op) {
        let is_purge = matches!(&op, Op::Forget(forget) if forget.purge);
        let actor = &mut self.actors[index];
        let before = facts(&actor.side);
        actor.side.write(vec![op]);
        let after = facts(&actor.side);
        actor.written.extend(&after - &before);
        actor.removed.extend(&before - &after);
        if is_purge {
            actor.purged.extend(&before - &after);
        }
        self.may_be_gone.extend(&before - &after);
    }

    /// Whatever can happen between two messages of a sync. False: the sync stops here.
    fn goes_on(&mut self, device: usize) -> bool {
        if self.chance(25) {
            let actor = if self.chance(70) { device } else { 0 };
            self.write(actor, true);
        }
        if self.chance(3) {
            self.backups.push(self.actors[device].copy());
        }
        self.chance(85)
    }

    fn deliver(&mut self, device: usize, receive: Receive) -> bool {
        if self.chance(15) {
            self.actors[device].late.push(receive.clone());
        }
        let arrives = self.goes_on(device);
        if arrives {
            self.actors[device]
                .side
                .receive(&self.actors[0].side, receive);
        }
        arrives && self.goes_on(device)
    }

    fn push(&mut self, device: usize) {
        self.count += 1;
        let id = self.count << 32;
        for _ in 0..self.random.random_range(1..6) {
            let push = self.actors[device]
                .side
                .page_to_push(id, self.random.random_range(1..5));
            if self.chance(15) {
                self.late_pushes.push(push.clone());
            }
            if !self.goes_on(device) {
                return;
            }
            let verdicts = self.actors[0].side.take_push(&push);
            if !self.goes_on(device) {
                return;
            }
            let answer = self.actors[device]
                .side
                .answer_to(&self.actors[0].side, &push, &verdicts);
            if !self.deliver(device, answer) {
                return;
            }
        }
        self.actors[device].side.own_pushes.push(id);
    }

    fn pull(&mut self, device: usize) {
        loop {
            let (receive, place, has_more) =
                self.actors[device].side.page_to_pull(&self.actors[0].side);
            if !self.deliver(device, receive) {
                return;
            }
            self.actors[device].side.place = place;
            if !has_more {
                return self.actors[device].side.own_pushes.clear();
            }
        }
    }

    fn resolve(&mut self, device: usize) {
        let choice = [Choice::Ours, Choice::Theirs, Choice::Newer][self.random.random_range(0..3)];
        let side = &self.actors[device].side;
        for conflict in side.partition.sync_conflicts(None).expect("reads").0 {
            // An edit that wins against a forget brings its edges back.
            if conflict.ours.image.is_none() || conflict.theirs.image.is_none() {
                let edges = self.observations.iter();
                for ((from, to), count) in
                    edges.filter(|it| id(it.0.0).hash() == conflict.ours.hash)
                {
                    (self.chosen)
                        .extend((1..=*count).map(|number| format!("{from}>{to}#{number}")));
                }
            }
            let sides = [conflict.ours, conflict.theirs]
                .map(|it| facts_of(it.image.map(|it| it.into_memory())));
            // What both have is in every result.
            self.may_be_gone.extend(&sides[0] ^ &sides[1]);
            self.chosen.extend(&sides[0] ^ &sides[1]);
        }
        side.resolve(always(choice));
        assert_eq!(side.unsynced()[2], 0);
    }

    fn step(&mut self) {
        let device = self.random.random_range(1..self.actors.len());
        match self.random.random_range(0..100) {
            0..35 => self.write(device, true),
            35..43 => self.write(0, true),
            43..63 => self.push(device),
            63..80 => self.pull(device),
            80..85 => self.resolve(device),
            85..87 => self.actors[0].side.trim_history(),
            87..90 if !self.late_pushes.is_empty() => {
                let push = self
                    .late_pushes
                    .swap_remove(self.random.random_range(0..self.late_pushes.len()));
                self.actors[0].side.take_push(&push);
            }
            90..93 => {
                if let Some(receive) = self.actors[device].late.pop() {
                    self.actors[device]
                        .side
                        .receive(&self.actors[0].side, receive);
                }
            }
            93..95 => self.actors[device].side.register(),
            95..98 if !self.backups.is_empty() => {
                let backup = self
                    .backups
                    .swap_remove(self.random.random_range(0..self.backups.len()));
                match self.actors.len() <= 5 && self.chance(40) {
                    true => self.actors.push(backup),
                    false => self.actors[device] = backup,
                }
            }
            _ => {}
        }
    }

    fn settle(&mut self) {
        for _ in 0..20 {
            let before = Vec::from_iter(self.actors.iter().map(|it| it.side.place.clone()));
            for device in 1..self.actors.len() {
                self.resolve(device);
                let (hub, devices) = self.actors.split_at_mut(1);
                devices[device - 1].side.sync(&hub[0].side);
            }
            let is_still = self.actors.iter().map(|it| &it.side.place).eq(&before);
            if is_still && self.actors.iter().all(|it| it.side.unsynced() == [0; 3]) {
                return;
            }
        }
        panic!("the devices do not settle");
    }

    fn check(&self) {
        let (hub, all) = (&self.actors[0].side, facts(&self.actors[0].side));
        for Actor {
            side,
            written,
            removed,
            purged,
            ..
        } in &self.actors
        {
            side.assert_scrubs();
            let is_inside = |name| {
                let image = hub.memory(name);
                (side.filter.iter()).all(|filter| image.iter().any(|it| filter.matches(&it.memory)))
            };
            for name in NAMES {
                assert_eq!(
                    side.memory(name),
                    hub.memory(name).filter(|_| is_inside(name)),
                    "memory {name}"
                );
            }
            for (from, to) in pairs().filter(|(from, _)| is_inside(from)) {
                assert_eq!(
                    side.edge(from, to),
                    hub.edge(from, to),
                    "edge {from} -> {to}"
                );
            }
            let mut lost = &(written - &self.may_be_gone) - &all;
            // A purge also takes the changes that it had not seen.
            lost.retain(|fact| !fact.starts_with("<p"));
            assert_eq!(lost, Facts::new(), "writes are lost");
            assert_eq!(
                &(removed - &self.chosen) & &all,
                Facts::new(),
                "what was removed is back"
            );
            for (fact, actor) in purged
                .iter()
                .flat_map(|it| self.actors.iter().map(move |actor| (it, actor)))
            {
                assert!(!actor.side.stores_anywhere(fact), "{fact} was purged");
            }
        }
    }
}

#[test]
fn devices_converge_lose_nothing_and_count_nothing_twice() {
    let fails = |seed: &u64| {
        let run = std::panic::catch_unwind(|| {
            let mut world = World::new(*seed);
            (0..STEPS).for_each(|_| world.step());
            world.settle();
            world.check();
        });
        run.is_err()
    };
    let failed = Vec::from_iter((0..u64::from(cases(100).cases)).filter(fails).take(8));
    assert!(failed.is_empty(), "seeds {failed:?}");
}
