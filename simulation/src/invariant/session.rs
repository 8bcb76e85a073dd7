//! Session reads are monotone: a session never reads a partition at a lower
//! sequence than it has read or written there before, whatever node answers.
//!
//! Clients keep a session each, and may ask several things at once. What is read at a position is the
//! business of [`super::linearizable`]; here only positions count. Broken by: a replica that
//! answers without waiting for the position; a token that loses a partition; a restarted replica
//! that serves before it has caught up with what it had shown.

use std::collections::BTreeMap;

use super::acknowledged::dropped_spaces;
use super::{Ended, Findings};
use crate::history::{Answer, ClientNumber, Level, Op, Record, Stamp};

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let mut clients: BTreeMap<ClientNumber, Vec<&Record>> = BTreeMap::new();
    for record in ended.records {
        clients.entry(record.client).or_default().push(record);
    }
    for records in clients.values() {
        judge_client(records, findings);
    }
    judge_ends(ended, findings);
}

/// Whoever is shown an edge has seen that its end is there: the session goes on from that partition's
/// position, too.
fn judge_ends(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let dropped = dropped_spaces(ended.records);
    let kept = |record: &&Record| !dropped.contains(record.space.as_str());
    let mut homes: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for record in ended.records.iter().filter(kept) {
        if let (Op::Remember { id, .. }, Some(positions)) = (&record.op, record.positions())
            && let Some(partition) = positions.keys().next()
        {
            homes.insert((&record.space, id), *partition);
        }
    }
    for record in ended.records.iter().filter(kept) {
        let (Some(Answer::Edges { edges, .. }), Some(positions)) =
            (record.answer(), record.positions())
        else {
            continue;
        };
        for seen in edges {
            let home = homes.get(&(record.space.as_str(), seen.edge.to.as_str()));
            if let Some(home) = home.filter(|home| !positions.contains_key(home)) {
                let what = format!("{:?} was seen in partition {home}, of which", seen.edge);
                findings.report_at(
                    record.completed_at,
                    format!("{what} no position is told: {}", record.line()),
                );
            }
        }
    }
}

fn judge_client(records: &[&Record], findings: &mut Findings<'_>) {
    // By partition: what was seen, and when that answer arrived.
    let mut seen: BTreeMap<u64, Vec<(Stamp, u64)>> = BTreeMap::new();
    for record in records {
        let Some(positions) = record.positions() else {
            continue;
        };
        for (partition, sequence) in positions {
            let before = seen.entry(*partition).or_default();
            let known = before
                .iter()
                .filter(|(at, _)| *at < record.invoked)
                .map(|(_, sequence)| *sequence)
                .max()
                .unwrap_or(0);
            if level(&record.op) == Some(Level::Session) && *sequence < known {
                findings.report_at(
                    record.completed_at,
                    format!(
                        "partition {partition} was read at {sequence} after {known} had been seen: {}",
                        record.line()
                    ),
                );
            }
            // What is behind all that was known tells nothing to those who come later.
            if *sequence > known {
                before.push((record.completed, *sequence));
            }
        }
    }
}

/// The level of a read.
pub fn level(op: &Op) -> Option<Level> {
    match op {
        Op::Get { level, .. }
        | Op::Neighbors { level, .. }
        | Op::Recall { level, .. }
        | Op::Spread { level, .. }
        | Op::Neighborhood { level, .. }
        | Op::Reaches { level, .. }
        | Op::FindPath { level, .. } => Some(*level),
        Op::Edit(edit) => edit.call.level(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::super::trial::judged;
    use super::*;
    use crate::history::{EdgeName, EdgeSeen, Outcome, build};

    fn read(client: u32, at: (u64, u64), level: Level, sequence: u64) -> Record {
        build::acked(
            client,
            at,
            build::get("a", level),
            Answer::Got(None),
            sequence,
        )
    }

    #[test]
    fn the_end_of_an_edge_has_a_position() {
        let mut wrote = build::acked(
            0,
            (1, 2),
            build::write("b", "x"),
            Answer::Written { version: 5 },
            5,
        );
        let neighbors = Op::Neighbors {
            id: "a".into(),
            level: Level::Stale,
        };
        let edge = EdgeName {
            from: "a".into(),
            to: "b".into(),
            relation: "r".into(),
        };
        let edges = Answer::Edges {
            edges: vec![EdgeSeen {
                edge,
                weight: 1,
                evidence: 1,
            }],
            truncated: false,
        };
        let read = build::acked(1, (3, 4), neighbors, edges, 9);
        assert_eq!(judged(judge, &[wrote.clone(), read.clone()]).len(), 0);
        if let Outcome::Acked { positions, .. } = &mut wrote.outcome {
            *positions = [(2, 5)].into();
        }
        assert_eq!(judged(judge, &[wrote, read]).len(), 1);
    }

    #[test]
    fn a_session_never_goes_back() {
        let wrote = build::acked(
            0,
            (1, 2),
            build::write("a", "x"),
            Answer::Written { version: 5 },
            5,
        );
        let after = |client, level, sequence| {
            judged(
                judge,
                &[wrote.clone(), read(client, (3, 4), level, sequence)],
            )
            .len()
        };
        assert_eq!(after(0, Level::Session, 5), 0);
        assert_eq!(after(0, Level::Session, 4), 1);
        assert_eq!(after(0, Level::Stale, 4), 0, "stale promises nothing");
        assert_eq!(after(1, Level::Session, 4), 0, "another session");
        let reads = [
            read(0, (1, 2), Level::Stale, 9),
            read(0, (3, 4), Level::Session, 8),
        ];
        assert_eq!(judged(judge, &reads).len(), 1, "what was read counts too");
    }
}
