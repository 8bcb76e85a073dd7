//! Plays each file of `tests/scripts` on every layout. CONTRIBUTING.md describes the format.

use std::fs;
use std::path::Path;
use std::sync::Mutex;

use serde_json::Value;

use crate::db::Db;
use crate::rig;

/// Scripts that run at the same time.
const PLAYERS: usize = 3;
const LAYOUTS: [&str; 5] = ["local", "partitions", "scope", "branch", "restart"];

#[derive(Clone, Default)]
struct Step {
    line: usize,
    command: String,
    exit: i32,
    /// Paths into the output, with their values.
    expected: Vec<(String, Value)>,
}

#[derive(Clone, Default)]
struct Script {
    name: String,
    skipped: Vec<&'static str>,
    /// For each `with` line, its words and their replacements.
    variants: Vec<Vec<(String, String)>>,
    /// The one that was applied, from 1.
    variant: usize,
    /// The steps before and after `---`.
    parts: [Vec<Step>; 2],
}

impl Script {
    fn parse(name: &str, text: &str) -> Result<Self, String> {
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
                    let is_skipped = |it: &&str| (*it == named) == (word == "skip");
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
                    line,
                    command: rest.to_owned(),
                    ..Step::default()
                }),
                ("exit", Some(step)) => step.exit = rest.parse().map_err(|_| invalid())?,
                (path, Some(step)) if path.starts_with('/') => {
                    let value = serde_json::from_str(rest).map_err(|_| invalid())?;
                    step.expected.push((path.to_owned(), value));
                }
                _ => return Err(invalid()),
            }
        }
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
                for (word, replacement) in pairs {
                    step.command = step.command.replace(word, replacement);
                }
            }
            scripts.push(script);
        }
        scripts
    }

    fn space(&self, layout: &str) -> String {
        format!("{}-{}-{layout}", self.name, self.variant)
    }

    fn all() -> Vec<Self> {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
        let read = |file: std::io::Result<fs::DirEntry>| {
            let path = file.unwrap().path();
            let name = path.file_stem().unwrap().to_str().unwrap();
            Self::parse(name, &fs::read_to_string(&path).unwrap()).unwrap()
        };
        fs::read_dir(directory)
            .unwrap()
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
    fn run(&self, db: &Db, space: &str) -> Result<(), String> {
        let output = db.output(&self.command.replace("SPACE", space));
        if output.status.code() != Some(self.exit) {
            return Err(format!("expected exit {}: {output:?}", self.exit));
        }
        let streams = [&output.stdout, &output.stderr];
        let json = streams
            .iter()
            .find_map(|it| serde_json::from_slice::<Value>(it).ok());
        let json = json.unwrap_or_default();
        let differs =
            |(path, value): &&(String, Value)| select(&json, path).as_ref() != Some(value);
        match self.expected.iter().find(differs) {
            Some((path, value)) => Err(format!("expected {path} {value} in {json}")),
            None => Ok(()),
        }
    }
}

/// One script on one layout, in a space of its own.
struct Play {
    script: Script,
    layout: &'static str,
    db: Db,
}

impl Play {
    fn all(layouts: &[&'static str], db: impl Fn() -> Db) -> Vec<Self> {
        let mut plays = Vec::new();
        for script in Script::all() {
            for layout in layouts.iter().filter(|it| !script.skipped.contains(it)) {
                plays.push(Self {
                    script: script.clone(),
                    layout,
                    db: db(),
                });
            }
        }
        plays
    }

    fn run(&self, part: usize) -> Result<(), String> {
        let Self { script, layout, db } = self;
        let mut space = script.space(layout);
        if part == 0 {
            let is_split = ["partitions", "scope"].contains(layout);
            let partitions = if is_split { rig::PARTITIONS } else { 1 };
            db.run(&format!(
                "space create {space} --keywords --partitions {partitions}"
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
            let place = format!("{}.txt:{} on {layout}", script.name, step.line);
            step.run(db, &space)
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

#[test]
fn a_wrong_value_and_a_mistyped_line_are_reported() {
    let script = Script::parse("wrong", "---\n$ count SPACE\n/count 1").unwrap();
    let play = Play {
        script,
        layout: "local",
        db: Db::local(),
    };
    let failure = play.run(0).and_then(|()| play.run(1)).unwrap_err();
    assert!(
        failure.starts_with("wrong.txt:2 on local: expected /count 1"),
        "{failure}"
    );
    let mistyped = Script::parse("typo", "---\n$ count SPACE\ncount 1").err();
    assert_eq!(mistyped.unwrap(), "typo.txt:3: cannot read \"count 1\"");
}
