//! Splits, as an operator asks for them, and the faults that wait for their stages.

use std::time::Duration;

use engram_client::types::SplitSpaceRequest;
use engram_cluster::control::SpaceRecord;
use engram_core::types::{GroupId, NodeId, PartitionId};
use engram_server::server::Server;

use super::World;
use super::faults::{Action, OPERATOR};
use crate::observe::SplitObservation;
use crate::plan::{Fault, Host, SpacePlan};
use crate::split::{Ambush, Harm, Lineage, Split};

/// The cluster refuses a split during a merge or another split, and with too few nodes.
const ASK_EVERY: Duration = Duration::from_secs(1);
const SLOW_FACTOR: u32 = 100;

impl World {
    /// Looks at every tick until the map has the split, and asks for it again at `ask_at`.
    pub(super) fn ask_to_split(&mut self, split: Split, mut ask_at: Duration) {
        // A plan that was made smaller may lack the space.
        if self.plan.spaces.iter().all(|it| it.name != split.space) {
            return;
        }
        let map = self.newest_map();
        let space = map.as_ref().and_then(|map| map.space(&split.space));
        let target = space.map_or(0, SpaceRecord::target_partitions);
        if target >= split.partitions as usize {
            self.count_fault("split");
            self.splits.insert(split.space.clone(), target);
            if let Some(ambush) = split.ambush {
                self.ambush_split(split.space, ambush);
            }
            return;
        }
        if self.now >= ask_at {
            ask_at = self.now + ASK_EVERY;
            let request = SplitSpaceRequest {
                name: split.space.clone(),
                partitions: split.partitions,
                ..Default::default()
            };
            let client = self.client(OPERATOR).client;
            self.spawn_client(OPERATOR, async move {
                drop(client.split_space(request).await);
            });
        }
        self.schedule(self.now + self.plan.tick, Action::Split(split, ask_at));
    }

    /// Looks at every tick, for as long as the space has pending children.
    pub(super) fn ambush_split(&mut self, name: String, ambush: Ambush) {
        let map = self.newest_map();
        if let Some(space) = map.as_ref().and_then(|map| map.space(&name)) {
            if let Some(host) = self.victim(space, ambush) {
                return self.spring(host, ambush);
            }
            if space.splits().pending.is_empty() {
                return;
            }
        }
        self.schedule(self.now + self.plan.tick, Action::AmbushSplit(name, ambush));
    }

    fn victim(&self, space: &SpaceRecord, ambush: Ambush) -> Option<Host> {
        let children = space.splits().pending.values().flatten();
        let places = Vec::from_iter(space.partitions.iter().chain(children));
        let is_it = |server: &Server| {
            places.iter().any(|place| {
                let replica = server.replicas().partition(place.id);
                let leader = server.consensus().leadership(place.group).leader;
                replica.is_some_and(|it| it.split_state().stage == ambush.stage)
                    && (leader == Some(server.node())) == ambush.leads
            })
        };
        let mut awake = self.nodes.iter().filter(|node| !node.is_paused());
        let victim = awake.find(|node| node.with_server(is_it) == Some(true));
        victim.map(|node| node.host)
    }

    fn spring(&mut self, host: Host, Ambush { harm, length, .. }: Ambush) {
        let cut = |from: Vec<usize>, both| Fault::Cut {
            from: from
                .into_iter()
                .map(Host)
                .filter(|it| *it != host)
                .collect(),
            to: vec![host],
            both,
            length,
        };
        let fault = match harm {
            Harm::Crash => Fault::Crash { host, down: length },
            Harm::Pause => Fault::Pause { host, length },
            Harm::SlowDisk => Fault::SlowDisk {
                host,
                factor: SLOW_FACTOR,
                length,
            },
            Harm::Cut => cut((0..self.nodes()).collect(), true),
            Harm::OldMap => {
                let led = self.led().into_iter();
                let leaders = led.filter(|(_, group)| *group == GroupId::CONTROL);
                cut(leaders.map(|(number, _)| number).collect(), false)
            }
        };
        // The leader of the control group cannot be cut off from itself.
        if !matches!(&fault, Fault::Cut { from, .. } if from.is_empty()) {
            self.around.ledger.count("splits ambushed", 1);
            self.apply_fault(&fault);
        }
    }

    /// Whether the plan asks for so many partitions of a space, at its creation or later.
    pub(super) fn is_asked_for(&self, space: &SpacePlan, partitions: u32) -> bool {
        let mut faults = self.plan.faults.iter();
        partitions == space.partitions
            || faults.any(|event| {
                matches!(&event.fault, Fault::Split(split)
                    if split.space == space.name && split.partitions == partitions)
            })
    }

    /// How far each space is with its splits.
    #[must_use]
    pub fn observe_splits(&self) -> Vec<SplitObservation> {
        let map = self.newest_map();
        let observe = |space: &SpaceRecord| {
            let (name, splits) = (space.config.name.clone(), space.splits());
            let seen = self.splits.get(&name).copied().unwrap_or(0);
            let draining = splits.draining.iter();
            SplitObservation {
                partitions: space.partitions.len(),
                agreed: space.target_partitions().max(seen),
                draining: draining
                    .flat_map(|(parent, nodes)| nodes.iter().map(|node| (*parent, *node)))
                    .collect(),
                parents: (splits.replaced.iter())
                    .flat_map(|place| self.replicas_of(place.id))
                    .collect(),
                name,
            }
        };
        let spaces = map.iter().flat_map(|map| map.spaces.values());
        spaces.map(observe).collect()
    }

    fn replicas_of(&self, id: PartitionId) -> Vec<(PartitionId, NodeId)> {
        let held = |server: &Server| server.replicas().partition(id).map(|_| (id, server.node()));
        let nodes = self.nodes.iter();
        nodes.filter_map(|node| node.with_server(held)?).collect()
    }

    #[must_use]
    pub fn lineage(&self) -> Lineage {
        self.newest_map()
            .map_or_else(Lineage::default, |map| Lineage::of(&map))
    }
}
