//! The change feed.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::sync::mpsc;

use engram_client::types::{self as v1, change::Kind};
use engram_client::{SpaceClient, WatchStream};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::history::{Db, column};
use crate::rig::{LIMIT, SPACE, rig};

/// Memories that the test of node failures writes in each round.
const MEMORIES: usize = 12;

/// The changes that `engram watch ARGUMENTS` prints until `is_last`, which sees their number too.
pub fn watched_until(
    db: &Db,
    arguments: &str,
    is_last: impl Fn(&Value, usize) -> bool,
) -> Vec<Value> {
    let mut command = db.command(&format!("watch {arguments}"));
    let mut child = command.stdout(Stdio::piped()).spawn().expect("it starts");
    let lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    let (pid, (done, waiting)) = (Pid::from_child(&child), mpsc::channel::<()>());
    let (mut changes, mut last) = (Vec::new(), Value::Null);
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let _ = waiting.recv_timeout(LIMIT / 4);
            kill_process(pid, Signal::INT).expect("signalled");
        });
        for line in lines {
            last = serde_json::from_str(&line.expect("a line")).expect("JSON");
            if last["kind"] != "cursor" {
                changes.push(last.clone());
                if is_last(&last, changes.len()) {
                    let _ = done.send(());
                }
            }
        }
        drop(done);
    });
    assert!(child.wait().expect("it ends").success());
    assert_eq!(last["kind"], "cursor");
    changes
}

pub fn watched(db: &Db, arguments: &str, count: usize) -> Vec<Value> {
    let changes = watched_until(db, arguments, |_, seen| seen == count);
    assert_eq!(changes.len(), count, "{changes:#?}");
    changes
}

pub fn a_filter_shows_what_enters_and_leaves(db: &Db) {
    db.create("f");
    // One hash tag keeps the memories in one partition, and so their changes in order.
    db.run(
        "tag create f start
         remember f other --id {t}other --edge r:{t}a
         remember f cold --id {t}a
         update f {t}a --label hot
         associate f {t}a {t}other --relation r
         update f {t}a --unset-label hot
         forget f {t}a
         remember f last --id {t}b --label hot
         forget f {t}b",
    );
    let changes = watched(db, "f --from start --filter \"label = 'hot'\"", 5).into();
    let kinds = [
        "memory_updated",
        "edge_changed",
        "memory_left_filter",
        "memory_created",
        "memory_forgotten",
    ];
    assert_eq!(column(&changes, "kind"), kinds);
    assert_eq!(
        column(&changes, "id"),
        ["{t}a", "{t}a", "{t}a", "{t}b", "{t}b"]
    );
    assert!(column(&changes, "writer").iter().all(|it| it.len() == 36));
}

/// The contents that each memory has had, with `None` where it was forgotten.
type Contents = BTreeMap<String, Vec<Option<String>>>;

async fn write_round(space: &SpaceClient, round: usize, written: &mut Contents) {
    for number in 0..MEMORIES {
        let id = format!("m{number}");
        let contents = written.entry(id.clone()).or_default();
        if round > 0 && (number + round).is_multiple_of(4) {
            space.forget(&id).await.expect("forgotten");
            contents.push(None);
            continue;
        }
        let content = format!("round {round}");
        contents.push(Some(content.clone()));
        let request = v1::RememberRequest {
            memory: Some(v1::Memory {
                id,
                content,
                ..Default::default()
            }),
            edges: vec![v1::OutEdge {
                to: format!("m{}", (number + round % 2 + 1) % MEMORIES),
                relation: "r".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        space.remember_with(request).await.expect("remembered");
    }
}

#[derive(Debug, Default, PartialEq)]
struct Mirror {
    memories: BTreeMap<String, v1::Memory>,
    /// Evidence by the ends.
    edges: BTreeMap<(String, String), f64>,
}

impl Mirror {
    async fn of(space: &SpaceClient) -> Self {
        let request = v1::ExportRequest {
            memories: true,
            edges: true,
            ..Default::default()
        };
        let mut batches = space
            .export_with_dangling_edges(request)
            .await
            .expect("an export");
        let mut copy = Self::default();
        while let Some(batch) = batches.next().await.expect("a batch") {
            let memories = batch.memories.into_iter();
            copy.memories.extend(memories.map(|it| (it.id.clone(), it)));
            let edges = batch.edges.into_iter();
            copy.edges
                .extend(edges.map(|it| ((it.from, it.to), it.evidence)));
        }
        copy
    }

    async fn follow(&mut self, watch: &mut WatchStream, seen: &mut Contents) {
        for change in watch.next().await.expect("the watch goes on").changes {
            match (change.kind(), change.memory, change.edge) {
                (Kind::MemoryCreated | Kind::MemoryUpdated, Some(memory), _) => {
                    let contents = seen.entry(change.id.clone()).or_default();
                    contents.push(Some(memory.content.clone()));
                    self.memories.insert(change.id, memory);
                }
                (Kind::MemoryForgotten, ..) => {
                    self.memories.remove(&change.id);
                    seen.entry(change.id).or_default().push(None);
                }
                (Kind::EdgeChanged, _, Some(edge)) => {
                    self.edges.insert((edge.from, edge.to), edge.evidence);
                }
                (Kind::EdgeRemoved, _, Some(edge)) => {
                    self.edges.remove(&(edge.from, edge.to));
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_from_the_cursor_of_a_list_rebuilds_the_space_across_kills() {
    let mut rig = rig(3, 3, &[]).await;
    let space = rig.client.with_deadline(LIMIT).space(SPACE);
    let mut written = Contents::new();
    write_round(&space, 0, &mut written).await;
    let listed = space
        .list(v1::ListRequest::default())
        .await
        .expect("a page");
    let (mut copy, mut seen) = (
        Mirror::of(&space.as_of(&listed.cursor)).await,
        written.clone(),
    );
    assert_eq!(listed.memories.len(), copy.memories.len());
    write_round(&space, 1, &mut written).await;
    let request = v1::WatchRequest {
        from: listed.cursor,
        ..Default::default()
    };
    let mut watch = space.watch(request).await.expect("a watch");
    let count = |contents: &Contents| contents.values().map(Vec::len).sum::<usize>();
    // Each node in turn, so that the one that serves the watch is among them.
    for node in 0..3 {
        rig.kill(node);
        write_round(&space, node + 2, &mut written).await;
        let end = rig.seams.clock.monotonic() + LIMIT;
        // Some changes stay unread, so that the next kill finds the watch behind.
        while count(&seen) + MEMORIES / 2 < count(&written) {
            assert!(rig.seams.clock.monotonic() < end, "{seen:#?}");
            copy.follow(&mut watch, &mut seen).await;
        }
        rig.cluster.restart(node).await.expect("it comes back");
        rig.whole(3).await;
    }
    let wanted = Mirror::of(&space).await;
    let end = rig.seams.clock.monotonic() + LIMIT / 4;
    while (count(&seen) < count(&written) || copy != wanted) && rig.seams.clock.monotonic() < end {
        copy.follow(&mut watch, &mut seen).await;
    }
    assert_eq!(seen, written);
    assert_eq!(copy, wanted);
}
