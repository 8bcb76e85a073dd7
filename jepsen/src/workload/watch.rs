//! Watchers that resume at any node see every change once, and in order within each partition.
//!
//! Writers add unique elements. All watchers begin at a tag of the empty space. At the end, one more
//! watcher replays everything: its feed must equal the space, and each other feed must be a prefix of it.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result};
use async_trait::async_trait;
use engram_client::{Error, WatchStream, types as v1};
use engram_core::history::Cursor;
use futures::future::{join, join_all};
use rand::RngExt as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Client, Context, Workload, export, memory, number};
use crate::events::{Actor, History, Kind, Operation};
use crate::judge::Checked;

const START: &str = "start";
/// How long a watcher reads, and how long it stays away at most, so that it falls behind by several pages.
const VISIT: Duration = Duration::from_millis(400);
const ABSENCE_MAX: Duration = Duration::from_millis(600);

/// Partition, sequence and element.
type Change = (u64, u64, u64);
/// Sequences and elements by partition.
type Feed = BTreeMap<u64, Vec<(u64, u64)>>;

#[derive(Serialize, Deserialize)]
struct Replay {
    changes: Vec<Change>,
    present: BTreeSet<u64>,
}

pub struct Watch;

#[async_trait(?Send)]
impl Workload for Watch {
    fn name(&self) -> &'static str {
        "watch"
    }

    fn summary(&self) -> &'static str {
        "a watch that resumes at any node has every change once, in order"
    }

    fn required(&self) -> &'static [&'static str] {
        &["add", "watch"]
    }

    async fn run(&self, context: &Context<'_>) {
        let space = context.space();
        let tag = async || match space.create_tag(START).await {
            Ok(_) => Ok(()),
            // An earlier attempt may have created it.
            Err(_) => space.as_of(START).cursor().await.map(drop),
        };
        if !(context.keep_history().await && context.retry_under_load(tag).await) {
            return;
        }
        let elements = Cell::new(0);
        let writers = context.clients(1).into_iter().map(|it| add(it, &elements));
        let watchers = context.clients(1).into_iter().map(|it| follow(context, it));
        join(join_all(writers), join_all(watchers)).await;
    }

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        let replay = async || {
            let space = context.space();
            let end = space.cursor().await?;
            let memories = export(&space.as_of(&end)).await?.memories;
            let present = memories.iter().map(|it| number(&it.content)).collect();
            let end = Cursor::parse(&end).context("a malformed cursor")?;
            let (mut stream, mut changes) = (space.watch(from(START)).await?, Vec::new());
            while !has_reached(&stream, &end) {
                changes.extend(stream.next().await?.changes.iter().map(change));
            }
            changes.retain(|it| {
                end.positions
                    .iter()
                    .any(|(id, at)| id.0 == it.0 && at.sequence.0 >= it.1)
            });
            Ok(json!(Replay { changes, present }))
        };
        context.insist("replay", Value::Null, replay).await
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let operations = history.of(self.name());
        let named = |f| operations.iter().filter(move |it| it.f() == f);
        let replay = named("replay").next_back().and_then(Operation::ok);
        let replay: Replay = replay.context("no final replay")?.parse()?;
        let mut checked = Checked::default();
        check_replay(&replay, named("add"), &mut checked)?;
        let whole = feed(&replay.changes);
        let mut watchers: BTreeMap<u32, Vec<Change>> = BTreeMap::new();
        for operation in named("watch") {
            if let (Actor::Client(watcher), Some(reply)) = (operation.call.process, operation.ok())
            {
                let changes: Vec<Change> = reply.parse()?;
                watchers.entry(watcher).or_default().extend(changes);
            }
        }
        for (watcher, changes) in &watchers {
            for (partition, seen) in feed(&inherited(changes, &replay.changes)) {
                let all = whole.get(&partition).map_or(&[][..], Vec::as_slice);
                if let Some(at) = (0..seen.len()).find(|at| all.get(*at) != Some(&seen[*at])) {
                    let (seen, expected) = (seen[at], all.get(at));
                    let what = format!("watcher {watcher} got {seen:?} in partition {partition}");
                    checked.report(format!("{what}, where the replay has {expected:?}"), &[]);
                }
            }
        }
        let (watchers, changes) = (watchers.len(), replay.changes.len());
        checked.summary = format!("{watchers} watchers agree with a replay of {changes} changes");
        Ok(checked)
    }
}

fn from(point: &str) -> v1::WatchRequest {
    v1::WatchRequest {
        from: point.to_owned(),
        ..Default::default()
    }
}

fn change(change: &v1::Change) -> Change {
    let content = change.memory.as_ref().map_or("", |it| &it.content);
    (change.partition, change.sequence, number(content))
}

fn has_reached(stream: &WatchStream, end: &Cursor) -> bool {
    Cursor::parse(stream.cursor()).is_some_and(|cursor| {
        let mut partitions = end.positions.keys();
        partitions.all(|id| cursor.sequence(*id) >= end.sequence(*id))
    })
}

async fn add(mut client: Client<'_>, elements: &Cell<u64>) {
    let space = client.space();
    while client.next().await {
        let element = elements.replace(elements.get() + 1);
        let add = space.remember(memory(element.to_string(), element.to_string()));
        client
            .call("add", json!(element), add, |_| json!(element))
            .await;
    }
}

/// A watcher with a node resumes at another one each time. The other keeps one stream, which the
/// client library resumes.
async fn follow(context: &Context<'_>, mut client: Client<'_>) {
    let (cluster, mut cursor, mut kept) = (context.cluster, START.to_owned(), None);
    while client.next().await {
        if client.slot.is_some() {
            client.slot = Some(client.rng.random_range(0..cluster.pinned.len()));
            kept = None;
            cluster
                .sleep(ABSENCE_MAX.mul_f64(client.rng.random()))
                .await;
        }
        let visit = async {
            let mut stream = match kept.take() {
                Some(stream) => stream,
                None => client.space().watch(from(&cursor)).await?,
            };
            let mut changes = Vec::new();
            let receive = async {
                while let Ok(response) = stream.next().await {
                    changes.extend(response.changes.iter().map(change));
                }
            };
            let has_failed = cluster
                .seams
                .timeout(VISIT, Box::pin(receive))
                .await
                .is_ok();
            stream.cursor().clone_into(&mut cursor);
            kept = (!has_failed).then_some(stream);
            Ok::<_, Error>(changes)
        };
        client
            .call("watch", Value::Null, Box::pin(visit), |it| json!(it))
            .await;
    }
}

/// Gives each change from a partition that has been split since to the one that replays it.
fn inherited(changes: &[Change], replayed: &[Change]) -> Vec<Change> {
    let partitions = BTreeSet::from_iter(replayed.iter().map(|it| it.0));
    let homes = BTreeMap::from_iter(replayed.iter().map(|it| (it.2, it.0)));
    let inherit = |&(partition, sequence, element): &Change| match homes.get(&element) {
        Some(home) if !partitions.contains(&partition) => (*home, sequence, element),
        _ => (partition, sequence, element),
    };
    changes.iter().map(inherit).collect()
}

fn feed(changes: &[Change]) -> Feed {
    let mut feed = Feed::new();
    for (partition, sequence, element) in changes {
        feed.entry(*partition)
            .or_default()
            .push((*sequence, *element));
    }
    feed
}

fn check_replay<'a>(
    replay: &Replay,
    adds: impl Iterator<Item = &'a Operation<'a>>,
    checked: &mut Checked,
) -> Result<()> {
    for (partition, changes) in feed(&replay.changes) {
        if !changes.is_sorted_by(|one, two| one.0 < two.0) {
            checked.report(
                format!("partition {partition} is replayed out of order"),
                &[],
            );
        }
    }
    let mut replayed = BTreeSet::new();
    for (_, _, element) in &replay.changes {
        if !replayed.insert(*element) {
            checked.report(format!("element {element} is replayed twice"), &[]);
        }
    }
    for add in adds {
        let element: u64 = add.call.parse()?;
        let anomaly = match (add.outcome(), replayed.contains(&element)) {
            (Kind::Ok, false) => "was acknowledged, but is not replayed",
            (Kind::Fail, true) => "was refused, but is replayed",
            _ => continue,
        };
        checked.report(format!("element {element} {anomaly}"), &[*add]);
    }
    for element in replayed.symmetric_difference(&replay.present) {
        checked.report(
            format!("the replay and the space differ in element {element}"),
            &[],
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    /// Elements 1 and 2 are acknowledged, 3 is unknown and 4 refused. Each has its number as its sequence.
    fn findings(watched: &[u64], replayed: &[u64], present: &[u64]) -> String {
        let changes = |elements: &[u64]| Vec::from_iter(elements.iter().map(|it| (7, *it, *it)));
        let replay = json!({"changes": changes(replayed), "present": present});
        let (first, second) = watched.split_at(1);
        Script::new("watch")
            .ends(Kind::Ok, "add", json!(1))
            .ends(Kind::Ok, "add", json!(2))
            .ends(Kind::Info, "add", json!(3))
            .ends(Kind::Fail, "add", json!(4))
            .ok("watch", Value::Null, json!(changes(first)))
            .ok("watch", Value::Null, json!(changes(second)))
            .ok("replay", Value::Null, replay)
            .findings()
    }

    #[test]
    fn a_watcher_may_be_behind_and_an_unknown_write_may_go_either_way() {
        assert_eq!(findings(&[1], &[1, 2], &[1, 2]), "");
        assert_eq!(findings(&[1, 2, 3], &[1, 2, 3], &[1, 2, 3]), "");
    }

    #[test]
    fn a_watcher_with_a_gap_a_duplicate_or_another_order_is_rejected() {
        for watched in [&[1, 3][..], &[1, 1, 2], &[2, 1], &[1, 2, 3, 4]] {
            let found = findings(watched, &[1, 2, 3], &[1, 2, 3]);
            assert!(found.contains("where the replay has"), "{watched:?}");
        }
    }

    #[test]
    fn a_watcher_goes_on_in_the_children_of_a_split() {
        let findings = |watched: Value| {
            let changes = [(8, 1, 1), (9, 2, 2), (8, 3, 3)];
            let replay = json!({"changes": changes, "present": [1, 2, 3]});
            let script = Script::new("watch").ok("watch", Value::Null, watched);
            script.ok("replay", Value::Null, replay).findings()
        };
        assert_eq!(findings(json!([(7, 1, 1), (7, 2, 2), (8, 3, 3)])), "");
        for wrong in [json!([(7, 2, 2), (8, 3, 3)]), json!([(7, 1, 1), (8, 1, 1)])] {
            assert!(findings(wrong).contains("where the replay has"));
        }
    }

    #[test]
    fn a_wrong_replay_is_rejected() {
        for (replayed, present, expected) in [
            (&[1][..], &[1][..], "is not replayed"),
            (&[1, 2, 2], &[1, 2], "twice"),
            (&[1, 3, 2], &[1, 2, 3], "out of order"),
            (&[1, 2, 4], &[1, 2, 4], "refused"),
            (&[1, 2], &[1, 2, 3], "differ in element 3"),
        ] {
            assert!(
                findings(&[1], replayed, present).contains(expected),
                "{expected}"
            );
        }
    }
}
