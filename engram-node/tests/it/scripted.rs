//! Plays each file of `tests/scripts` on every layout. CONTRIBUTING.md describes the format.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;

use engram_client::types as v1;
use serde_json::{Value, json};

use crate::db::Db;
use crate::promises::rollbacks::evidence;
use crate::rig;

/// Scripts that run at the same time.
const PLAYERS: usize = 3;
const LAYOUTS: [&str; 7] = [
    "local",
    "node",
    "partitions",
    "scope",
    "branch",
    "restart",
    "outside",
];
const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts");

/// Words, each with its replacement.
type Words = Vec<(String, String)>;

fn replace(text: &str, words: &Words) -> String {
    let replace = |text: String, (word, by): &(String, String)| text.replace(word, by);
    words.iter().fold(text.to_owned(), replace)
}

#[derive(Clone, Default)]
struct Step {
    /// Its file and line.
    place: String,
    command: String,
    exit: i32,
    /// Paths into the output, with their values.
    expected: Vec<(String, Value)>,
    /// Words that stand for a text in the output from now on, with its path.
    named: Vec<(String, String)>,
}

#[derive(Clone, Default)]
struct Script {
    name: String,
    skipped: Vec<&'static str>,
    /// For each `with` line, its words and their replacements.
    variants: Vec<Words>,
    /// The one that was applied, from 1.
    variant: usize,
    /// The steps before and after `---`.
    parts: [Vec<Step>; 2],
}

impl Script {
    fn parse_lines(name: &str, text: &str) -> Result<Self, String> {
        let (mut script, mut part) = (Self::default(), 0);
        name.clone_into(&mut script.name);
        for (line, text) in (1..).zip(text.lines()) {
            let invalid = || format!("{name}.txt:{line}: cannot read {text:?}");
            let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
            match (word, script.parts[part].last_mut()) {
                _ if text.trim().is_empty() || word == "#" => {}
                ("---", _) if part == 0 => part = 1,
                ("skip" | "only", _) => {
                    let named = rest.split_once(": ").filter(|it| LAYOUTS.contains(&it.0));
                    let named = named.ok_or_else(invalid)?.0;
                    // `outside` has several partitions too.
                    let is_named =
                        |it: &str| it == named || (it, named) == ("outside", "partitions");
                    let is_skipped = |it: &&str| is_named(it) == (word == "skip");
                    script
                        .skipped
                        .extend(LAYOUTS.into_iter().filter(is_skipped));
                }
                ("with", _) => {
                    let pair = |it: &str| it.split_once('=').map(|it| (it.0.into(), it.1.into()));
                    let pairs: Option<_> = rest.split(' ').map(pair).collect();
                    script.variants.push(pairs.ok_or_else(invalid)?);
                }
                ("$", _) => script.parts[part].push(Step {
                    place: format!("{name}.txt:{line}"),
                    command: rest.to_owned(),
                    ..Step::default()
                }),
                ("include", _) => {
                    let name = format!("shared/{rest}");
                    let text = fs::read_to_string(format!("{SCRIPTS}/{name}.txt"));
                    let included = Self::parse_lines(&name, &text.map_err(|_| invalid())?)?;
                    script.skipped.extend(included.skipped);
                    script.variants.extend(included.variants);
                    script.parts[part].extend(included.parts.into_iter().flatten());
                }
                ("let", Some(step)) => {
                    let (word, path) = rest.split_once(' ').ok_or_else(invalid)?;
                    step.named.push((word.to_owned(), path.to_owned()));
                }
                ("exit", Some(step)) => step.exit = rest.parse().map_err(|_| invalid())?,
                (path, Some(step)) if path.starts_with('/') => {
                    let value = serde_json::from_str(rest).map_err(|_| invalid())?;
                    step.expected.push((path.to_owned(), value));
                }
                _ => return Err(invalid()),
            }
        }
        Ok(script)
    }

    fn parse(name: &str, text: &str) -> Result<Self, String> {
        let script = Self::parse_lines(name, text)?;
        if LAYOUTS.iter().all(|it| script.skipped.contains(it)) {
            return Err(format!("{name}.txt skips every layout"));
        }
        match script.parts[1].iter().any(|it| !it.expected.is_empty()) {
            true => Ok(script),
            false => Err(format!("{name}.txt expects no value after `---`")),
        }
    }

    /// One script for each `with` line.
    fn expand(self) -> Vec<Self> {
        if self.variants.is_empty() {
            return vec![self];
        }
        let mut scripts = Vec::new();
        for (number, pairs) in (1..).zip(&self.variants) {
            let mut script = Self {
                variant: number,
                ..self.clone()
            };
            for step in script.parts.iter_mut().flatten() {
                step.command = replace(&step.command, pairs);
            }
            scripts.push(script);
        }
        scripts
    }

    fn space(&self, layout: &str) -> String {
        format!("{}-{}-{layout}", self.name, self.variant)
    }

    fn all() -> Vec<Self> {
        let read = |path: PathBuf| {
            let name = path.file_stem().unwrap().to_str().unwrap();
            Self::parse(name, &fs::read_to_string(&path).unwrap()).unwrap()
        };
        if let Ok(name) = std::env::var("ENGRAM_SCRIPT") {
            let path = PathBuf::from(format!("{SCRIPTS}/{name}.txt"));
            assert!(path.is_file(), "ENGRAM_SCRIPT: there is no {path:?}");
            return read(path).expand();
        }
        fs::read_dir(SCRIPTS)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.is_file())
            .map(read)
            .flat_map(Self::expand)
            .collect()
    }
}

/// A JSON pointer in which `*` stands for every member of a list.
fn select(value: &Value, path: &str) -> Option<Value> {
    let Some((list, rest)) = path.split_once("/*") else {
        return value.pointer(path).cloned();
    };
    let members = value.pointer(list)?.as_array()?.iter();
    members.map(|it| select(it, rest)).collect()
}

impl Step {
    fn output(&self, db: &Db, command: &str) -> Result<Value, String> {
        if let Some(space) = command.strip_prefix("evidence ") {
            return Ok(json!({"evidence": evidence(db, space)}));
        }
        let output = db.output(command);
        if output.status.code() != Some(self.exit) {
            return Err(format!("expected exit {}: {output:?}", self.exit));
        }
        let streams = [&output.stdout, &output.stderr];
        let json = streams
            .iter()
            .find_map(|it| serde_json::from_slice::<Value>(it).ok());
        Ok(json.unwrap_or_default())
    }

    fn run(&self, play: &Play, space: &str) -> Result<(), String> {
        let mut words = play.words.lock().unwrap();
        let command = replace(&self.command.replace("SPACE", space), &words);
        let json = match command.strip_prefix("device ") {
            Some(command) => {
                self.output(&play.device, &command.replace("HUB", &play.db.target.1))?
            }
            // The client would otherwise go to the partition's primary.
            None if play.layout == "outside" && !command.starts_with("evidence ") => {
                self.output(&play.db, &format!("{} --no-routing", command.trim_start()))?
            }
            None => self.output(&play.db, command.trim_start())?,
        };
        for (word, path) in &self.named {
            let text = json.pointer(path).and_then(Value::as_str);
            let text = text.ok_or_else(|| format!("expected a text at {path} in {json}"))?;
            words.insert(0, (word.clone(), text.to_owned()));
        }
        for (path, value) in &self.expected {
            let value = replace(&value.to_string(), &words);
            let value: Value = serde_json::from_str(&value).expect("JSON");
            let found = select(&json, path);
            if found.as_ref() != Some(&value) {
                let found = found.map_or("nothing".to_owned(), |it| it.to_string());
                return Err(format!("expected {path} {value}, found {found} in {json}"));
            }
        }
        Ok(())
    }
}

/// One script on one layout, in a space of its own.
struct Play {
    script: Script,
    layout: &'static str,
    db: Db,
    /// A local database that can sync with `db`.
    device: Db,
    words: Mutex<Words>,
}

impl Play {
    fn new(script: Script, layout: &'static str, db: Db) -> Self {
        let shared = ("SHARED".to_owned(), format!("{SCRIPTS}/shared"));
        Self {
            script,
            layout,
            db,
            device: Db::local(),
            words: Mutex::new(vec![shared]),
        }
    }

    fn all(layouts: &[&'static str], db: impl Fn() -> Db) -> Vec<Self> {
        let mut plays = Vec::new();
        for script in Script::all() {
            for layout in layouts.iter().filter(|it| !script.skipped.contains(it)) {
                plays.push(Self::new(script.clone(), layout, db()));
            }
        }
        plays
    }

    fn run(&self, part: usize) -> Result<(), String> {
        let Self {
            script, layout, db, ..
        } = self;
        let mut space = script.space(layout);
        if part == 0 {
            let partitions = match *layout {
                "partitions" | "outside" => 4,
                "scope" => rig::PARTITIONS,
                "node" => 2,
                _ => 1,
            };
            let replicas = if *layout == "outside" {
                "--replicas 1"
            } else {
                ""
            };
            db.run(&format!(
                "space create {space} --dimension 3 --keywords --partitions {partitions} {replicas}"
            ));
        }
        match (*layout, part) {
            ("scope", _) => space += "{own}",
            ("branch", 1) => {
                db.run(&format!("branch create {space} side"));
                space += "@side";
            }
            _ => {}
        }
        script.parts[part].iter().try_for_each(|step| {
            let place = format!("{} on {layout}", step.place);
            step.run(self, &space)
                .map_err(|why| format!("{place}: {why} (space {space})"))
        })
    }
}

fn run_side_by_side(plays: &[Play], part: usize) {
    let (queue, failures) = (Mutex::new(plays.iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..PLAYERS {
            scope.spawn(|| {
                while let Some(play) = next() {
                    let failure = play.run(part).err();
                    failures.lock().unwrap().extend(failure);
                }
            });
        }
    });
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn in_local_mode() {
    let plays = Play::all(&["local"], Db::local);
    (0..2).for_each(|part| run_side_by_side(&plays, part));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_one_node() {
    let rig = rig::rig(1, 1, &[]).await;
    let plays = Play::all(&["node"], || Db::of(&rig));
    (0..2).for_each(|part| run_side_by_side(&plays, part));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_three_nodes() {
    let mut rig = rig::rig(3, 3, &[]).await;
    let plays = Play::all(&["partitions", "scope", "branch"], || Db::of(&rig));
    (0..2).for_each(|part| run_side_by_side(&plays, part));

    let mut plays = Play::all(&["restart"], || Db::of(&rig));
    run_side_by_side(&plays, 0);
    (0..3).for_each(|node| rig.kill(node));
    for node in 0..3 {
        rig.cluster.restart(node).await.expect("restarted");
    }
    rig.client = rig.cluster.client().expect("a client");
    rig.whole(3).await;
    for play in &mut plays {
        play.db.target = Db::of(&rig).target;
        // A write that meets an election could end with an unknown outcome. This read waits for the primary.
        play.db
            .run(&format!("count {}", play.script.space("restart")));
    }
    run_side_by_side(&plays, 1);
}

/// The client knows only a drained node. Two others share the partitions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn from_a_node_without_data() {
    let rig = rig::rig(3, 3, &[]).await;
    let nodes = rig.client.nodes().await.expect("the nodes");
    let door = nodes.iter().max_by_key(|it| it.id).expect("a node");
    rig.set(door.id, v1::NodeState::Draining).await;
    let plays = Play::all(&["outside"], || Db {
        target: ("ENGRAM_ENDPOINT", door.client_address.clone()),
        ..Db::of(&rig)
    });
    (0..2).for_each(|part| run_side_by_side(&plays, part));

    for play in &plays {
        let space = play.script.space(play.layout);
        let placed = rig
            .client
            .partitions(Some(&space))
            .await
            .expect("its partitions");
        let holders =
            BTreeSet::from_iter(placed.iter().flat_map(|it| &it.replicas).map(|it| it.node));
        assert!(
            holders.len() == 2 && !holders.contains(&door.id),
            "{placed:?}"
        );
    }
}

#[test]
fn a_wrong_value_and_a_mistyped_line_are_reported() {
    let script = Script::parse("wrong", "---\n$ count SPACE\n/count 1").unwrap();
    let play = Play::new(script, "local", Db::local());
    let failure = play.run(0).and_then(|()| play.run(1)).unwrap_err();
    assert!(
        failure.starts_with("wrong.txt:2 on local: expected /count 1, found 0"),
        "{failure}"
    );
    let mistyped = Script::parse("typo", "---\n$ count SPACE\ncount 1").err();
    assert_eq!(mistyped.unwrap(), "typo.txt:3: cannot read \"count 1\"");
}
