//! How partitions are doing: every replica is asked, whoever answers is shown.

use std::collections::BTreeSet;
use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::wire::{Ask as _, ReadQuery};
use engram_cluster::routing::{Deadline, ReadAt, Refusal};
use engram_core::types::{GroupId, NodeId};
use engram_proto::peer::{StatusAnswer, StatusQuery};
use engram_proto::v1;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;

use super::Base;

/// How long a replica may take to say how it is doing.
const SURVEY_WAIT: Duration = Duration::from_millis(1_000);
/// Share of the time left that it may take: others may be asked for something after it.
const SURVEY_SHARE: f64 = 0.6;
/// Replicas that are asked at once.
const SURVEYS_IN_FLIGHT_MAX: usize = 64;

impl Base {
    /// Partitions in the order given, with what their replicas say.
    pub(crate) async fn survey(
        &self,
        places: &[(&SpaceRecord, PartitionRecord)],
        deadline: Deadline,
    ) -> Vec<v1::Partition> {
        let map = self.router().map();
        let voters = |group| map.replicas(group).to_vec();
        self.survey_of(places, voters, deadline).await
    }

    /// Clients wait for the purges of the listed replicas, which are the voters. So none of those counts as further
    /// than the read replicas are.
    pub(crate) async fn await_readers_too(
        &self,
        space: &SpaceRecord,
        surveyed: &mut [v1::Partition],
        deadline: Deadline,
    ) {
        let map = self.router().map();
        let had_purge = |it: &v1::Partition| it.replicas.iter().any(|it| it.purge_last > 0);
        let purged = (space.partitions.iter().zip(surveyed)).filter(|(_, it)| had_purge(it));
        let (places, purged): (Vec<_>, Vec<_>) =
            purged.map(|(place, it)| ((space, *place), it)).unzip();
        let readers = |group| map.readers(group).map(|(node, _)| node).collect();
        let readers = self.survey_of(&places, readers, deadline).await;
        for (partition, readers) in purged.into_iter().zip(readers) {
            let done = readers.replicas.iter().map(|it| it.purge_done).min();
            for voter in &mut partition.replicas {
                voter.purge_done = voter.purge_done.min(done.unwrap_or(u64::MAX));
            }
        }
    }

    async fn survey_of(
        &self,
        places: &[(&SpaceRecord, PartitionRecord)],
        nodes_of: impl Fn(GroupId) -> Vec<NodeId>,
        deadline: Deadline,
    ) -> Vec<v1::Partition> {
        // Who does not answer for one replica is not waited for again.
        let silent = Mutex::new(BTreeSet::new());
        let silent = &silent;
        let mut asked = Vec::new();
        for (number, (_, place)) in places.iter().enumerate() {
            let nodes = nodes_of(place.group).into_iter();
            asked.extend(nodes.map(|node| (number, node, *place)));
        }
        let answers = stream::iter(asked).map(|(number, node, place)| async move {
            let left = deadline.left(self.router().seams());
            let wait = left.mul_f64(SURVEY_SHARE).min(SURVEY_WAIT);
            let is_silent = silent.lock().contains(&node);
            let answer = match is_silent {
                true => Survey::Silent,
                false => self.ask_status(node, place, wait).await,
            };
            if matches!(answer, Survey::Silent) {
                silent.lock().insert(node);
            }
            (number, node, answer)
        });
        let answers = answers.buffer_unordered(SURVEYS_IN_FLIGHT_MAX);
        let mut answers: Vec<_> = answers.collect().await;
        answers.sort_by_key(|(number, node, _)| {
            let (_, place) = places[*number];
            let replicas = nodes_of(place.group);
            (*number, replicas.iter().position(|it| it == node))
        });
        let mut partitions: Vec<v1::Partition> = places
            .iter()
            .map(|(space, place)| blank(space, *place))
            .collect();
        for (number, node, answer) in answers {
            add(&mut partitions[number], node, answer);
        }
        partitions
    }

    pub(crate) async fn ask_status(
        &self,
        node: NodeId,
        place: PartitionRecord,
        wait: Duration,
    ) -> Survey {
        let query = status_query();
        let read = self
            .router()
            .read_at(node, place.id, &query, &ReadAt::Stale, wait)
            .await;
        match read.map(|read| {
            (
                read.position.sequence.0,
                StatusQuery::unwrap_answer(read.answer),
            )
        }) {
            Ok((sequence, Some(status))) => Survey::Status(sequence, Box::new(status)),
            // It answers, but its replica could not even be opened.
            Err(Refusal::Stopped(reason)) => Survey::OutOfService(reason),
            Err(Refusal::Silent(_)) => Survey::Silent,
            Ok(_) | Err(_) => Survey::Nothing,
        }
    }
}

/// What a partition's replica is asked for its status.
pub(crate) fn status_query() -> ReadQuery {
    StatusQuery::default().into_read_query()
}

/// What a node says of its replica of a partition.
pub(crate) enum Survey {
    /// At this sequence.
    Status(u64, Box<StatusAnswer>),
    /// Why it has none that serves.
    OutOfService(String),
    /// It has answered, and has none.
    Nothing,
    Silent,
}

impl Survey {
    /// What a replica that serves says, and its sequence.
    pub(crate) fn status(self) -> Option<(u64, StatusAnswer)> {
        match self {
            Self::Status(sequence, status) => Some((sequence, *status)),
            Self::OutOfService(_) | Self::Nothing | Self::Silent => None,
        }
    }
}

fn blank(space: &SpaceRecord, place: PartitionRecord) -> v1::Partition {
    v1::Partition {
        id: place.id.0,
        group: place.group.0,
        space: space.config.name.clone(),
        slot_start: u32::from(place.slots.start),
        slot_end: u32::from(place.slots.end),
        ..Default::default()
    }
}

fn add(partition: &mut v1::Partition, node: NodeId, answer: Survey) {
    let blank = v1::Replica {
        node: node.0,
        ..Default::default()
    };
    let (sequence, status) = match answer {
        Survey::Status(sequence, status) => (sequence, *status),
        Survey::OutOfService(stopped) => {
            partition.replicas.push(v1::Replica {
                reachable: true,
                stopped,
                ..blank
            });
            return;
        }
        Survey::Nothing | Survey::Silent => {
            partition.replicas.push(blank);
            return;
        }
    };
    // The newest epoch knows best who leads, and whoever has stopped does not know it any more.
    if status.leader != 0 && status.stopped.is_empty() && status.epoch >= partition.epoch {
        (partition.primary, partition.epoch) = (status.leader, status.epoch);
    }
    partition.replicas.push(v1::Replica {
        reachable: true,
        sequence,
        memories: status.memories,
        edges: status.edges,
        index_tail: status.index_tail,
        overlay_deltas: status.overlay_deltas,
        bytes: status.bytes,
        overlay_bytes: status.overlay_bytes,
        folded_edges: status.folded_edges,
        edge_conflicts: status.edge_conflicts,
        reused_dots: status.reused_dots,
        index_bytes: status.index_bytes,
        index_generations: status.index_generations,
        purge_last: status.purge_last,
        purge_done: status.purge_done,
        stopped: status.stopped,
        verification: status.verification,
        ..blank
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_epoch_names_the_primary() {
        let mut partition = v1::Partition::default();
        let status = |leader, epoch| {
            let answer = StatusAnswer {
                leader,
                epoch,
                ..Default::default()
            };
            Survey::Status(5, Box::new(answer))
        };
        add(&mut partition, NodeId(1), status(1, 3));
        add(&mut partition, NodeId(2), status(3, 4));
        add(&mut partition, NodeId(3), Survey::Silent);
        add(&mut partition, NodeId(4), status(0, 9));
        add(
            &mut partition,
            NodeId(5),
            Survey::OutOfService("torn".into()),
        );
        assert_eq!((partition.primary, partition.epoch), (3, 4));
        let reachable: Vec<bool> = partition.replicas.iter().map(|r| r.reachable).collect();
        assert_eq!(reachable, [true, true, false, true, true]);
        assert_eq!(partition.replicas[4].stopped, "torn");
    }
}
