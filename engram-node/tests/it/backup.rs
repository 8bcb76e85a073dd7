//! Real processes: backups under load, incremental ones, and their restoration into clusters of
//! another size, with the command line that an operator uses.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use engram_client::{Client, types as v1};
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_core::storage::RocksOptions;
use engram_demo::harness::ledger::Writers;
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;
use serde_json::{Value, json};

use crate::rig;

const LIMIT: Duration = Duration::from_secs(120);
const SPACE: &str = "notes";
const DIMENSION: usize = 8;
const MEMORIES: u64 = 600;

struct Rig {
    /// Dropped before the directory: its processes have files open there.
    cluster: LocalCluster,
    seams: Seams,
    client: Client,
    directory: tempfile::TempDir,
}

async fn rig(nodes: usize) -> Rig {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let seams = os::seams(RocksOptions::default());
    let binary = Path::new(env!("CARGO_BIN_EXE_engram"));
    let clock = seams.clock.clone();
    let mut cluster = LocalCluster::new(binary, directory.path(), nodes, Fate::Bound, clock);
    cluster
        .start()
        .await
        .unwrap_or_else(|error| panic!("the nodes start: {error}"));
    let client = cluster.client().expect("endpoints are known");
    let rig = Rig {
        cluster,
        seams,
        client,
        directory,
    };
    rig.formed().await;
    rig
}

impl Rig {
    /// All nodes vote and are alive for the first one, which commands ask.
    async fn formed(&self) {
        let first = self.cluster.client_of(0).expect("it has started");
        self.wait("not all nodes were alive and voted", async || {
            let alive = first.status().await.ok()?.nodes_alive as usize;
            let all_vote = first.nodes().await.ok()?.iter().all(|it| it.votes);
            (alive == self.cluster.size() && all_vote).then_some(())
        })
        .await;
    }

    async fn wait<T>(&self, what: &str, look: impl AsyncFnMut() -> Option<T>) -> T {
        let found = until(&*self.seams.clock, LIMIT, what, look).await;
        found.unwrap_or_else(|late| panic!("{late}"))
    }

    fn repository(&self) -> PathBuf {
        self.directory.path().join("backups")
    }

    fn command(&self, arguments: &[&str]) -> Output {
        let output = rig::command(&self.cluster, arguments).output();
        output.expect("the command runs")
    }

    /// Runs a command that must succeed; what it printed.
    fn run(&self, arguments: &[&str]) -> Value {
        let output = self.command(arguments);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{arguments:?}: {errors}");
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    fn exit_of(&self, arguments: &[&str]) -> Option<i32> {
        self.command(arguments).status.code()
    }

    /// Answers with the partitions, once all have a primary.
    async fn create(&self, partitions: u32, replicas: u32) -> Vec<v1::Partition> {
        let request = v1::CreateSpaceRequest {
            name: SPACE.into(),
            dimension: DIMENSION as u32,
            partitions,
            replicas,
            if_not_exists: true,
            local_fallback: v1::LocalFallback::Allowed.into(),
            ..Default::default()
        };
        self.client.create_space(request).await.expect("created");
        self.wait("not every partition had a primary", async || {
            let all = self.client.partitions(Some(SPACE)).await.ok()?;
            let led = all.iter().all(|partition| partition.primary != 0);
            (all.len() == partitions as usize && led).then_some(all)
        })
        .await
    }

    async fn fill(&self) {
        let space = self.client.space(SPACE);
        let mut importer = space.importer();
        let row = |n: u64| {
            let unit = |k: u64| ((n * 31 + k * 17) % 23) as f32 - 11.5;
            (0..DIMENSION as u64).map(unit).collect::<Vec<_>>()
        };
        let memories = (0..MEMORIES).map(|n| v1::Memory {
            id: format!("m{n}"),
            content: format!("content {n}").repeat((n % 50) as usize),
            embedding: if n.is_multiple_of(7) {
                Vec::new()
            } else {
                row(n)
            },
            labels: vec![format!("l{}", n % 3)],
            properties: [("n".to_owned(), number(n as f64))].into(),
            confidence: Some(0.5),
            ..Default::default()
        });
        let edges = (0..MEMORIES).map(|n| v1::ImportEdge {
            from: format!("m{n}"),
            to: format!("m{}", (n * 7 + 1) % MEMORIES),
            relation: "next".into(),
            weight: Some((n % 10) as f64 / 10.0),
            confidence: Some(0.3),
        });
        let (memories, edges) = (memories.collect(), edges.collect());
        importer.send(memories, edges).await.expect("sent");
        let reports = importer.finish().await.expect("answered");
        assert!(reports.iter().all(|report| report.rejected.is_empty()));
        // Evidence twice, an edge beside the log, one to nowhere, and a memory that is gone.
        for edge in [("m1", "m8"), ("m1", "absent")] {
            let request = v1::AssociateRequest {
                edge: Some(edge_ref(edge)),
                weight: Some(1.0),
                confidence: Some(0.7),
                ..Default::default()
            };
            space.associate(request).await.expect("associated");
        }
        space.forget("m5").await.expect("forgotten");
    }

    /// All that readers see of a space: memories but for versions, associations with all digits.
    async fn content(&self, space: &str) -> (BTreeMap<String, v1::Memory>, Vec<String>) {
        let request = v1::ExportRequest {
            memories: true,
            embeddings: true,
            edges: true,
            ..Default::default()
        };
        let mut stream = self
            .client
            .space(space)
            .export(request)
            .await
            .expect("begun");
        let (mut memories, mut edges) = (BTreeMap::new(), Vec::new());
        while let Some(batch) = stream.next().await.expect("a batch") {
            for mut memory in batch.memories {
                memory.version = 0;
                memories.insert(memory.id.clone(), memory);
            }
            edges.extend(batch.edges.iter().map(|edge| format!("{edge:?}")));
        }
        edges.sort();
        (memories, edges)
    }
}

fn number(value: f64) -> v1::Value {
    Value::from(value).into()
}

fn edge_ref((from, to): (&str, &str)) -> v1::EdgeRef {
    v1::EdgeRef {
        from: from.into(),
        to: to.into(),
        relation: "next".into(),
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_small_change_of_a_large_partition_is_a_small_backup() {
    let source = rig(1).await;
    source.create(1, 1).await;
    let space = source.client.space(SPACE);
    let remember = async |n: u64, letter: &str| {
        let memory = v1::Memory {
            id: format!("m{n}"),
            content: letter.repeat(256 << 10),
            ..Default::default()
        };
        space.remember(memory).await.expect("remembered");
    };
    for n in 0..64 {
        remember(n, "a").await;
    }
    let directory = source.repository();
    let new_bytes = |id: &str| {
        let made = source.run(&["backup", "create", text(&directory), "--id", id]);
        made["new_bytes"].as_u64().expect("a number")
    };
    let whole = new_bytes("first");
    // Its key comes early: it shifts nearly all others.
    remember(69, "b").await;
    let changed = new_bytes("second");
    assert!(0 < changed && changed < whole / 3, "{changed} of {whole}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_space_comes_back_on_a_cluster_of_another_size() {
    let source = rig(3).await;
    source.create(3, 3).await;
    source.fill().await;
    let before = source.content(SPACE).await;
    assert_eq!(before.0.len() as u64, MEMORIES - 1);
    let directory = source.repository();
    let directory = text(&directory);

    let first = source.run(&["backup", "create", directory, "--id", "weekly"]);
    assert_eq!(first["spaces"][0]["memories"], MEMORIES - 1, "{first}");
    assert_eq!(first["bytes"], first["new_bytes"], "{first}");
    // Nothing has changed: nothing is stored again.
    let second = source.run(&["backup", "create", directory, "--id", "daily"]);
    assert_eq!(second["new_bytes"], 0, "{second}");
    assert_eq!(second["bytes"], first["bytes"]);
    assert_eq!(
        source.exit_of(&["backup", "create", directory, "--id", "daily"]),
        Some(4)
    );
    let listed = source.run(&["backup", "list", directory]);
    assert_eq!(listed["backups"].as_array().map(Vec::len), Some(2));
    let verified = source.run(&["backup", "verify", directory]);
    assert_eq!(verified["damage"].as_array().map(Vec::len), Some(0));

    // Under the same name beside the original: refused; under another one, in more partitions.
    assert_eq!(source.exit_of(&["restore", directory]), Some(4));
    let beside = [
        "restore",
        directory,
        "--space",
        SPACE,
        "--as",
        "copy",
        "--partitions",
        "5",
    ];
    let restored = source.run(&beside);
    assert_eq!(restored["id"], "daily", "the newest: {restored}");
    assert_eq!(restored["restored"][0]["rejected"], 0, "{restored}");
    assert_eq!(source.content("copy").await, before);
    let described = source.client.describe_space("copy").await;
    let copy = described.expect("described").space.expect("a space");
    assert_eq!(copy.local_fallback(), v1::LocalFallback::Allowed);
    assert_eq!(source.exit_of(&beside), Some(4));
    assert_eq!(source.content("copy").await, before);

    // On one node, in one partition; the damaged chunk is found before anything is made.
    let target = rig(1).await;
    let small = ["restore", directory, "--partitions", "1", "--replicas", "1"];
    let dry = target.run(&[&small[..], &["--dry-run"]].concat());
    assert_eq!(dry["would_restore"][0]["partitions"], 1, "{dry}");
    let chunk = some_chunk(Path::new(directory));
    let whole = std::fs::read(&chunk).expect("readable");
    std::fs::write(&chunk, &whole[..whole.len() - 1]).expect("writable");
    assert_eq!(target.exit_of(&small), Some(4));
    assert!(
        target
            .client
            .list_spaces()
            .await
            .expect("listed")
            .is_empty()
    );
    assert_eq!(target.exit_of(&["backup", "verify", directory]), Some(1));
    std::fs::write(&chunk, &whole).expect("writable");
    target.run(&small);
    assert_eq!(target.content(SPACE).await, before);
    let answer = target.client.verify(SPACE, true).await.expect("digests");
    assert!(answer.equal, "{answer:#?}");

    source.run(&["backup", "remove", directory, "weekly"]);
    let verified = source.run(&["backup", "verify", directory, "daily"]);
    assert_eq!(
        verified["damage"].as_array().map(Vec::len),
        Some(0),
        "{verified}"
    );
}

/// A store that speaks S3's protocol, and the settings that lead there, are in the environment.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs an object store: make test-s3"]
async fn a_space_comes_back_from_a_bucket() {
    let bucket = std::env::var("ENGRAM_TEST_BUCKET").expect("make test-s3 names one");
    let place = format!("{bucket}/backups/of-tests");
    let rig = rig(1).await;
    rig.create(2, 1).await;
    rig.fill().await;
    let before = rig.content(SPACE).await;

    assert_eq!(rig.exit_of(&["backup", "list", &place]), Some(2));
    let first = rig.run(&["backup", "create", &place, "--id", "first"]);
    assert_eq!(first["bytes"], first["new_bytes"], "{first}");
    let second = rig.run(&["backup", "create", &place, "--id", "second"]);
    assert_eq!(second["new_bytes"], 0, "{second}");
    let again = ["backup", "create", &place, "--id", "second"];
    assert_eq!(rig.exit_of(&again), Some(4));
    rig.run(&["backup", "remove", &place, "first"]);
    let listed = rig.run(&["backup", "list", &place]);
    assert_eq!(listed["backups"].as_array().map(Vec::len), Some(1));
    let verified = rig.run(&["backup", "verify", &place]);
    let damage = verified["damage"].as_array().map(Vec::len);
    assert_eq!(damage, Some(0), "{verified}");
    let restored = rig.run(&["restore", &place, "--space", SPACE, "--as", "copy"]);
    assert_eq!(restored["restored"][0]["rejected"], 0, "{restored}");
    assert_eq!(rig.content("copy").await, before);
    // Every command has let go.
    let unlocked = rig.run(&["backup", "unlock", &place]);
    assert_eq!(unlocked["locks_removed"], 0, "{unlocked}");
}

fn some_chunk(repository: &Path) -> PathBuf {
    let prefixes = std::fs::read_dir(repository.join("chunks")).expect("readable");
    let mut files = prefixes.flat_map(|prefix| {
        let files = std::fs::read_dir(prefix.expect("an entry").path()).expect("readable");
        files.map(|file| file.expect("an entry").path())
    });
    files.next().expect("a chunk")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_under_load_outlives_the_kill_of_a_primary() {
    let mut rig = rig(3).await;
    let partitions = rig.create(3, 3).await;
    rig.fill().await;
    let writers = Writers::start(&rig.client, SPACE, DIMENSION, &partitions, &rig.seams);
    let flows = async |rig: &Rig| {
        let since = rig.seams.clock.monotonic();
        rig.wait("writes did not flow", async || {
            let count = |it: &v1::Partition| writers.ledger.acknowledged_since(it.id, since);
            partitions.iter().all(|it| count(it) >= 20).then_some(())
        })
        .await;
    };
    flows(&rig).await;
    // What was acknowledged before the backup begins is in it.
    let ids: Vec<String> = writers.ledger.ids();
    let directory = rig.repository();
    let (endpoints, target) = (rig.cluster.endpoints().join(","), directory.clone());
    let backup = Command::new(env!("CARGO_BIN_EXE_engram"))
        .args(["backup", "create", text(&target), "--endpoint", &endpoints])
        .args(["--output", "json", "--deadline", "60s"])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .expect("begun");
    let victim = partitions[0].primary;
    let victim = rig.cluster.index_of(victim).expect("a node of ours");
    rig.cluster.kill(victim).expect("killed");
    let output = backup.wait_with_output().expect("ended");
    assert!(output.status.success(), "the backup goes on elsewhere");
    flows(&rig).await;
    rig.cluster.restart(victim).await.expect("back");
    // The copy needs three nodes, and gossip may still take this one for dead.
    rig.formed().await;
    let ledger = writers.stop().await;
    assert!(
        ledger
            .check(&rig.client.space(SPACE))
            .await
            .expect("an answer")
            .holds()
    );

    rig.run(&[
        "restore",
        text(&directory),
        "--space",
        SPACE,
        "--as",
        "copy",
        "--partitions",
        "2",
    ]);
    let (memories, _) = rig.content("copy").await;
    let lost: Vec<&String> = ids
        .iter()
        .filter(|id| !memories.contains_key(*id))
        .collect();
    assert!(lost.is_empty(), "{lost:?}");
}

impl Rig {
    async fn remember(&self, space: &str, id: &str, content: &str) {
        let memory = v1::Memory {
            id: id.into(),
            content: content.into(),
            ..Default::default()
        };
        let written = self.client.space(space).remember(memory).await;
        written.expect("remembered");
    }

    async fn associate(&self, space: &str, edge: (&str, &str)) {
        let request = v1::AssociateRequest {
            edge: Some(edge_ref(edge)),
            confidence: Some(0.25),
            ..Default::default()
        };
        let written = self.client.space(space).associate(request).await;
        written.expect("associated");
    }

    async fn merge(&self, source: &str, target: &str) -> Result<(), engram_client::Error> {
        let request = v1::MergeRequest {
            source: source.into(),
            target: target.into(),
            ..Default::default()
        };
        let merged = self.client.merge(request).await?;
        assert_eq!(merged.state(), v1::merge_response::State::Merged);
        Ok(())
    }

    async fn history(&self, space: &str) -> v1::DescribeHistoryResponse {
        let described = self.client.space(space).describe_history().await;
        described.expect("described")
    }

    /// Gives [`SPACE`] the states of [`REVISIONS`]. Only the branch `merged` has been merged.
    async fn fill_history(&self) {
        let line = |name: &str| self.client.space(name);
        let notes = line(SPACE);
        notes.set_retention(-1).await.expect("set");
        notes.create_tag("v1").await.expect("tagged");
        self.remember(SPACE, "m2", "replaced, with an out-edge")
            .await;
        self.associate(SPACE, ("m3", "m22")).await;
        notes.forget("m4").await.expect("forgotten");
        notes.create_tag("v2").await.expect("tagged");
        notes.create_branch("merged").await.expect("forked");
        self.associate("notes@merged", ("m6", "m43")).await;
        self.merge("notes@merged", SPACE).await.expect("merged");
        let request = v1::DissociateRequest {
            edge: Some(edge_ref(("m7", "m50"))),
            ..Default::default()
        };
        notes.dissociate(request).await.expect("dissociated");
        self.remember(SPACE, "m4", "back, without an out-edge")
            .await;

        notes
            .as_of("v1")
            .create_branch("idea")
            .await
            .expect("forked");
        self.remember("notes@idea", "m10", "an idea").await;
        self.associate("notes@idea", ("m11", "m78")).await;
        line("notes@idea")
            .create_tag("draft")
            .await
            .expect("tagged");
        line("notes@idea")
            .create_branch("nested")
            .await
            .expect("forked");
        line("notes@idea").forget("m12").await.expect("forgotten");
        self.remember("notes@nested", "new", "only here").await;
    }

    async fn assert_same_history(&self, name: &str, source: &Rig) {
        for revision in REVISIONS {
            let (copy, original) = (format!("{name}{revision}"), format!("{SPACE}{revision}"));
            let is_same = self.content(&copy).await == source.content(&original).await;
            assert!(is_same, "{copy} differs from {original}");
        }
        let summary = |history: v1::DescribeHistoryResponse| {
            let tags = history.tags.into_iter().map(|tag| (tag.name, tag.millis));
            (history.retention_millis, Vec::from_iter(tags))
        };
        assert_eq!(
            summary(self.history(name).await),
            summary(source.history(SPACE).await)
        );
    }
}

const REVISIONS: [&str; 7] = [
    "",
    ":v1",
    ":v2",
    "@merged",
    "@idea",
    "@idea:draft",
    "@nested",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tags_and_branches_come_back_on_another_layout() {
    let (source, target) = tokio::join!(rig(3), rig(1));
    source.create(2, 3).await;
    source.fill().await;
    let directory = source.repository();
    let directory = text(&directory);
    let plain = source.run(&["backup", "create", directory, "--id", "plain"]);
    assert!(plain["spaces"][0].get("history").is_none(), "{plain}");
    source.fill_history().await;
    source.run(&["backup", "create", directory, "--id", "first"]);
    let second = source.run(&["backup", "create", directory, "--id", "second"]);
    assert_eq!(second["new_bytes"], 0, "{second}");
    // The chunks of `plain` are now needed by a tag alone.
    source.run(&["backup", "remove", directory, "first"]);
    let removed = source.run(&["backup", "remove", directory, "plain"]);
    assert_eq!(removed["chunks_removed"], 0, "{removed}");
    source.run(&["backup", "verify", directory]);
    let listed = source.run(&["backup", "list", directory]);
    let tags = &listed["backups"][0]["spaces"][0]["history"]["tags"];
    assert_eq!(*tags, json!(["notes:v1", "notes:v2", "notes@idea:draft"]));

    let restored = target.run(&["restore", directory, "--partitions", "3", "--replicas", "1"]);
    target.assert_same_history(SPACE, &source).await;
    assert_eq!(
        target.history("notes@nested").await.branch.unwrap().parent,
        "notes@idea"
    );
    let (written, size) = (restored["restored"][0]["memories"].as_u64(), MEMORIES + 10);
    assert!(
        written < Some(size),
        "only differences are written: {restored}"
    );

    // Its evidence is in the parent already, and must not be added again.
    assert_eq!(restored["restored"][0]["history"]["unmergeable"], json!([]));
    let mut merged = Vec::new();
    for rig in [&source, &target] {
        rig.merge("notes@merged", SPACE)
            .await
            .expect("merged again");
        rig.merge("notes@idea", SPACE).await.expect("merged");
        let (memories, edges) = rig.content(SPACE).await;
        let contents = memories
            .into_iter()
            .map(|(id, memory)| (id, memory.content));
        merged.push((Vec::from_iter(contents), edges));
    }
    assert!(merged[0] == merged[1]);

    source.run(&[
        "backup",
        "create",
        directory,
        "--id",
        "one",
        "--space",
        "notes@idea:draft",
    ]);
    target.run(&["restore", directory, "--id", "one", "--replicas", "1"]);
    let draft = source.content("notes@idea:draft").await;
    assert!(target.content("notes-idea-draft").await == draft);
    assert!(target.history("notes-idea-draft").await.tags.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_of_tags_resumes_only_in_its_own_unfinished_space() {
    let rig = rig(1).await;
    rig.create(2, 1).await;
    rig.fill().await;
    rig.fill_history().await;
    let directory = rig.repository();
    let directory = text(&directory);
    rig.run(&["backup", "create", directory, "--id", "all"]);
    let restore = [
        "restore", directory, "--id", "all", "--space", SPACE, "--as", "copy",
    ];

    let mut running = rig::command(&rig.cluster, &restore).spawn().expect("begun");
    rig.wait("the first tag was not restored", async || {
        let history = rig.client.space("copy").describe_history().await.ok()?;
        history
            .tags
            .iter()
            .any(|tag| tag.name == "v1")
            .then_some(())
    })
    .await;
    running.kill().expect("killed");
    running.wait().expect("ended");
    if rig.client.space("copy").get("m4").await.is_err() {
        rig.run(&restore);
    }
    rig.assert_same_history("copy", &rig).await;

    // The restore replaces this memory in one of its steps.
    rig.remember("copy", "m4", "written after the restore")
        .await;
    let before = rig.content("copy").await;
    assert_eq!(rig.exit_of(&restore), Some(4));
    assert!(rig.content("copy").await == before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_tag_keeps_expired_memories_and_the_chunks_of_a_changed_document() {
    let rig = rig(1).await;
    let request = v1::CreateSpaceRequest {
        name: SPACE.into(),
        dimension: DIMENSION as u32,
        keywords: true,
        ..Default::default()
    };
    rig.client.create_space(request).await.expect("created");
    let document = rig.directory.path().join("tea.txt");
    let sentences = (0..300).map(|n| format!("Tea number {n} is served at four. "));
    let content = String::from_iter(sentences);
    std::fs::write(&document, &content).expect("written");
    rig.run(&["add", SPACE, text(&document)]);
    let chunks = rig.content(SPACE).await.0;
    assert!(chunks.len() > 1);
    let notes = rig.client.space(SPACE);
    let tag = notes.create_tag("clock").await.expect("tagged");
    let memory = v1::Memory {
        id: "brief".into(),
        expires_at_millis: Some(tag.millis + 2_000),
        ..Default::default()
    };
    notes.remember(memory).await.expect("remembered");
    let first = chunks.keys().next().expect("a chunk");
    rig.associate(SPACE, ("brief", first)).await;
    notes.create_tag("v1").await.expect("tagged");
    notes.create_branch("unchanged").await.expect("forked");
    std::fs::write(&document, content.replacen("four", "five", 1)).expect("written");
    rig.run(&["add", SPACE, text(&document)]);
    rig.wait("the memory did not expire", async || {
        notes.get("brief").await.ok()?.is_none().then_some(())
    })
    .await;

    let directory = rig.repository();
    rig.run(&["backup", "create", text(&directory)]);
    rig.run(&[
        "restore",
        text(&directory),
        "--space",
        SPACE,
        "--as",
        "copy",
    ]);
    let branch = rig.history("copy@unchanged").await.branch;
    assert_eq!(
        branch.unwrap().parent,
        "copy",
        "expiry is no change of the branch"
    );
    assert_eq!(rig.content("copy:v1").await, rig.content("notes:v1").await);
    assert_eq!(rig.content("copy").await, rig.content(SPACE).await);
}
