//! The command line: its definition and, against real nodes, missing ends, ids that contain
//! separators, control characters, and the notice of a wait.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use clap::FromArgMatches as _;
use engram_cli::ClientCommand;
use engram_client::{Ends, EndsPolicy, types as v1};
use engram_node::cli::definition;
use engram_node::cli::text::{escape, escape_json, is_control, shell_word};
use serde_json::{Value, json};

use crate::rig::{Rig, SPACE, rig};

/// One character of each kind that a terminal acts on.
const HOSTILE: &str = "a\u{1b}[2J\u{7}\r\n\t\u{7f}\u{9b}\u{202e}\u{2066}z";
const ESCAPED: &str = r"a\u{1b}[2J\u{7}\r\n\t\u{7f}\u{9b}\u{202e}\u{2066}z";

#[derive(Debug)]
struct Ran {
    code: Option<i32>,
    out: String,
    err: String,
}

fn command(endpoint: &str, words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
    command.env_clear().env("ENGRAM_ENDPOINT", endpoint);
    command.args(words);
    command
}

fn run(endpoint: &str, words: &[&str]) -> Ran {
    let output = command(endpoint, words).output().expect("it starts");
    Ran {
        code: output.status.code(),
        out: String::from_utf8(output.stdout).expect("UTF-8"),
        err: String::from_utf8(output.stderr).expect("UTF-8"),
    }
}

impl Rig {
    /// Runs `engram VERB SPACE WORDS...` against the first node.
    fn engram(&self, verb: &str, words: &[&str]) -> Ran {
        let words = [&[verb, SPACE], words].concat();
        run(&self.cluster.endpoints()[0], &words)
    }

    fn ok(&self, verb: &str, words: &[&str]) -> Ran {
        let ran = self.engram(verb, words);
        assert_eq!(ran.code, Some(0), "{verb} {words:?}: {ran:?}");
        ran
    }

    fn json(&self, verb: &str, words: &[&str]) -> Value {
        let ran = self.ok(verb, &[words, &["-o", "json"]].concat());
        assert_eq!(ran.err, "");
        serde_json::from_str(&ran.out).expect("JSON")
    }

    fn store(&self, ids: &[&str]) {
        for id in ids {
            self.ok("remember", &[&format!("--id={id}")]);
        }
    }

    /// Relation, target and weight of the visible associations of a memory.
    fn edges(&self, id: &str) -> Value {
        let answer = self.json("neighbors", &[id]);
        let edges = answer["edges"].as_array().expect("a list").iter();
        edges
            .map(|edge| json!([edge["relation"], edge["to"], edge["weight"]]))
            .collect()
    }
}

#[tokio::test]
async fn a_missing_end_is_accepted_and_named() {
    let rig = rig(1, 1, &[]).await;
    rig.store(&["kettle", "stove"]);
    for verb in ["associate", "strengthen"] {
        for (from, to, missing) in [
            ("kettle", "stove", json!([])),
            ("kettle", "stvoe", json!(["stvoe"])),
            ("ketle", "stove", json!(["ketle"])),
            ("ketle", "stvoe", json!(["ketle", "stvoe"])),
        ] {
            let answer = rig.json(verb, &[from, to, "--relation", "on"]);
            assert_eq!(answer["missing_ends"], missing, "{verb} {from} {to}");
            assert_eq!(answer["ends_checked"], true);
        }
    }
    let whole = rig.ok("associate", &["kettle", "stove", "--relation", "on"]);
    assert_eq!(whole.out, "associated kettle -on-> stove\n");
    let text = rig
        .ok("associate", &["ketle", "stvoe", "--relation", "on"])
        .out;
    assert!(text.contains("source ketle is missing"), "{text}");
    assert!(text.contains("target stvoe is missing"), "{text}");

    let words = [
        "--id=pot",
        "--edge=on:stove",
        "--edge=on:hob",
        "--edge=is:pot",
    ];
    assert_eq!(rig.json("remember", &words)["missing_ends"], json!(["hob"]));
    let text = rig.ok("remember", &words).out;
    assert!(text.contains("target hob is missing"), "{text}");

    rig.store(&["ketle", "stvoe"]);
    let shown = json!([["on", "stove", 1.0], ["on", "stvoe", 1.0]]);
    assert_eq!(rig.edges("ketle"), shown, "the associations were stored");
}

#[tokio::test]
async fn require_ends_refuses_and_stores_nothing() {
    let rig = rig(1, 1, &[]).await;
    rig.store(&["kettle", "stove"]);
    for (verb, words) in [
        ("associate", ["kettle", "hob", "--relation=on"]),
        ("strengthen", ["hob", "kettle", "--relation=on"]),
        ("remember", ["--id=pot", "--edge=on:stove", "--edge=on:hob"]),
    ] {
        let ran = rig.engram(verb, &[&words[..], &["--require-ends"]].concat());
        assert_eq!((ran.code, ran.out.as_str()), (Some(4), ""), "{ran:?}");
        assert!(ran.err.contains("MISSING_END"), "{ran:?}");
        assert!(ran.err.contains("\"hob\""), "{ran:?}");
    }
    let space = rig.client.describe_space(SPACE).await.expect("described");
    assert_eq!((space.memories, space.edges), (2, 0));
    rig.ok(
        "associate",
        &["kettle", "stove", "--relation=on", "--require-ends"],
    );
    assert_eq!(rig.edges("kettle"), json!([["on", "stove", 1.0]]));
}

#[tokio::test]
async fn the_client_looks_up_more_ids_than_fit_one_request() {
    let rig = rig(1, 1, &[]).await;
    rig.store(&["0007", "4500"]);
    let mut ids: Vec<String> = (0..5_000).map(|number| format!("{number:04}")).collect();
    let space = rig.client.space(SPACE);
    let missing = space.missing(&ids, v1::Consistency::Linearizable).await;
    ids.retain(|id| id != "0007" && id != "4500");
    assert_eq!(missing, Ok(ids));
}

#[tokio::test]
async fn without_a_majority_a_local_write_succeeds_and_its_ends_are_not_checked() {
    let mut rig = rig(3, 3, &[]).await;
    rig.store(&["kettle", "stove"]);
    rig.equal(3).await;
    rig.cluster.kill(1).expect("killed");
    rig.cluster.kill(2).expect("killed");

    let words = ["kettle", "stove", "--relation=on", "--durability=local"];
    let answer = rig.json("associate", &words);
    assert_eq!(answer["durability"], "local");
    assert_eq!(answer["ends_checked"], false);
    assert_eq!(answer["missing_ends"], Value::Null);
    let text = rig.ok("associate", &words).out;
    assert!(text.contains("ends not checked"), "{text}");

    let required = [&words[..], &["--require-ends", "--deadline=1s"]].concat();
    assert_eq!(rig.engram("associate", &required).code, Some(3));
    rig.ok("spread", &["--seed", "kettle=0.5", "--stale"]);

    let request = v1::StrengthenRequest {
        edge: Some(v1::EdgeRef {
            from: "kettle".into(),
            to: "stove".into(),
            relation: "on".into(),
        }),
        durability: v1::Durability::Local.into(),
        ..Default::default()
    };
    let space = rig.cluster.client_of(0).expect("started").space(SPACE);
    let edge = request.edge.clone().unwrap();
    let write = Box::pin(space.strengthen(request));
    let done = space.check_ends(edge, EndsPolicy::Report, write).await;
    assert!(matches!(done.expect("accepted").ends, Ends::NotChecked(_)));
}

#[tokio::test]
async fn an_existing_id_is_never_split() {
    let rig = rig(1, 1, &[]).await;
    let ids = [
        "wiki/view?page=1",
        "p=42",
        "a:b,c=0.5",
        "x=nan",
        "=1",
        "both=1",
    ];
    rig.store(&ids);
    rig.store(&["both", "dog"]);
    let seeded = |words: &[&str]| {
        let first = &rig.json("spread", words)["activated"][0];
        (first["id"].clone(), first["activation"].clone())
    };
    for (number, id) in ids.into_iter().chain(["dog"]).enumerate() {
        let from = format!("from{number}");
        let (plain, weighted) = (format!("cites:{id}"), format!("half:{id}=0.5"));
        rig.ok(
            "remember",
            &["--id", &from, "--edge", &plain, "--edge", &weighted],
        );
        assert_eq!(
            rig.edges(&from),
            json!([["cites", id, 1.0], ["half", id, 0.5]])
        );
        assert_eq!(seeded(&["--seed", id]), (json!(id), json!(1_u64 << 32)));
        let half = format!("{id}=0.5");
        assert_eq!(seeded(&["--seed", &half]), (json!(id), json!(1_u64 << 31)));
    }
    let warned = rig.ok("spread", &["--seed", "both=1"]).err;
    assert!(warned.contains("--weighted-seed"), "{warned}");

    rig.ok("remember", &["--id", "own=1", "--edge", "is:own=1"]);
    assert_eq!(rig.edges("own=1"), json!([["is", "own=1", 1.0]]));
    let split = rig.ok("remember", &["--edge", "cites:later=1"]);
    assert!(split.out.contains("target later is missing"), "{split:?}");
    assert!(split.err.contains("--edge-to"), "{split:?}");
    let refused = rig.engram("remember", &["--edge", "cites:later=42"]);
    assert_eq!(refused.code, Some(4));
    assert!(refused.err.contains("--edge-to"), "{refused:?}");
}

#[tokio::test]
async fn the_exact_flags_take_each_word_as_given() {
    let rig = rig(1, 1, &[]).await;
    rig.store(&["a", "a=0.5", "-x"]);
    let line = "--id m --edge-to rdf:type later=1 --weighted-edge r=1 a 0.5 --weighted-edge q -x 0.25 \
        --property-text k=1 42 --property-json n=1 42";
    rig.ok("remember", &line.split_whitespace().collect::<Vec<_>>());
    rig.store(&["later=1"]);
    let edges = json!([
        ["rdf:type", "later=1", 1.0],
        ["r=1", "a", 0.5],
        ["q", "-x", 0.25]
    ]);
    assert_eq!(rig.edges("m"), edges);
    let properties = &rig.json("get", &["m"])["memories"][0]["properties"];
    assert_eq!(properties["k=1"], "42");
    assert_eq!(properties["n=1"].as_f64(), Some(42.0));

    let answer = rig.json(
        "spread",
        &["--seed-id", "a=0.5", "--weighted-seed", "a", "0.5"],
    );
    let activated = answer["activated"].as_array().expect("a list").iter();
    let activated: Value = activated
        .map(|it| json!([it["id"], it["activation"]]))
        .collect();
    assert_eq!(
        activated,
        json!([["a=0.5", 1_u64 << 32], ["a", 1_u64 << 31]])
    );
    assert_eq!(
        rig.engram("spread", &["--weighted-seed", "a", "x"]).code,
        Some(2)
    );
}

#[tokio::test]
async fn control_characters_are_escaped_for_people_and_exact_in_json() {
    let rig = rig(1, 1, &[]).await;
    let (id, absent) = (HOSTILE, &format!("{HOSTILE}?"));
    let vector = rig.directory.path().join("vector.json");
    std::fs::write(&vector, "[1,0,0,0,0,0,0,0]").expect("written");
    let vector = vector.to_str().expect("UTF-8");
    let shows_escaped = |ran: Ran| {
        let all = format!("{}{}", ran.out, ran.err);
        assert!(all.contains(ESCAPED), "{ran:?}");
        assert!(!all.contains(|it| it != '\n' && is_control(it)), "{ran:?}");
        assert!(!all.contains("\\r\n"), "a raw newline: {ran:?}");
    };
    rig.store(&["plain"]);
    let memory = [
        id,
        "--id",
        id,
        "--label",
        id,
        "--property-text",
        id,
        id,
        "--vector-file",
        vector,
    ];
    let commands: &[(&str, &[&str])] = &[
        ("remember", &memory),
        ("associate", &["plain", id, "--relation", id]),
        ("strengthen", &[absent, id, "--relation", id]),
        ("associate", &[absent, id, "--relation=r", "--require-ends"]),
        ("get", &[id, absent]),
        ("get", &[id, "--deadline", id]),
        ("neighbors", &["plain"]),
        ("neighbors", &[absent]),
        ("neighbors", &["plain", "--hops=1"]),
        ("component", &[absent]),
        ("path", &["plain", id]),
        ("path", &[id, "plain"]),
        ("path", &["plain", absent]),
        ("path", &["plain", id, "-o", "dot"]),
        ("recall", &["--vector-file", vector]),
        ("recall", &["--like", absent]),
        ("spread", &["--seed=plain", "--seed", absent, "--explain"]),
        ("dissociate", &["plain", id, "--relation", id]),
        ("forget", &[absent]),
    ];
    for (verb, words) in commands {
        shows_escaped(rig.engram(verb, words));
    }
    let endpoint = &rig.cluster.endpoints()[0];
    let elsewhere: &[&[&str]] = &[
        &[
            "space",
            "create",
            "other",
            "--dimension=2",
            "--embedding-model",
            id,
        ],
        &["space", "list"],
        &["space", "describe", id],
        &["space", "drop", id],
        &["get", SPACE, "a", "--token-file", id],
        &[id],
    ];
    assert_eq!(run(endpoint, elsewhere[0]).code, Some(0));
    for words in &elsewhere[1..] {
        shows_escaped(run(endpoint, words));
    }

    let stored = &rig.json("get", &[id])["memories"][0];
    assert_eq!([&stored["id"], &stored["content"]], [id, id]);
    assert_eq!([&stored["labels"][0], &stored["properties"][id]], [id, id]);
}

#[test]
fn escaping_keeps_ordinary_text_and_the_value_of_json() {
    let ordinary = "héllo \"wörld\" C:\\dir 日本語 👩\u{200d}💻 שלום";
    assert_eq!(escape(ordinary), ordinary);
    assert_eq!(escape(&escape(HOSTILE)), ESCAPED);
    let value = json!({ HOSTILE: [HOSTILE] });
    let shown = escape_json(&value.to_string());
    assert!(!shown.contains(is_control), "{shown}");
    assert_eq!(serde_json::from_str::<Value>(&shown).expect("JSON"), value);
}

#[test]
fn a_quoted_word_reaches_the_command_unchanged() {
    for text in [
        "plain",
        "",
        "a b",
        "it's",
        "$HOME;`x`*",
        "~",
        "\\'!\n1",
        HOSTILE,
    ] {
        let word = shell_word(text);
        assert!(!word.contains(is_control), "{word:?}");
        let script = format!("printf %s/ {word}");
        let output = Command::new("bash").args(["-c", &script]).output();
        assert_eq!(output.expect("bash").stdout, format!("{text}/").as_bytes());
    }
}

/// Starts a command, and checks that it says what it waits for while it is still waiting.
fn waiting_command(endpoint: &str, words: &[&str]) -> std::process::Child {
    let mut command = command(endpoint, words);
    command.arg("--deadline=60s").stdout(Stdio::piped());
    let mut child = command.stderr(Stdio::piped()).spawn().expect("it starts");
    let lines = BufReader::new(child.stderr.as_mut().expect("piped")).lines();
    let notice: Vec<String> = lines.take(2).map_while(Result::ok).collect();
    let notice = notice.join("\n");
    assert!(notice.starts_with("waiting"), "{notice}");
    assert!(
        notice.contains(endpoint) && notice.contains("engram start"),
        "{notice}"
    );
    child
}

#[tokio::test]
async fn a_command_says_what_it_waits_for_and_goes_on_when_the_node_is_up() {
    let mut rig = rig(1, 1, &[]).await;
    rig.store(&["page=42"]);
    let endpoint = rig.cluster.endpoints().remove(0);
    rig.cluster.stop(0).await.expect("stopped");

    let for_a_program = run(
        &endpoint,
        &["space", "list", "-o", "json", "--deadline=1500ms"],
    );
    let error: Value = serde_json::from_str(&for_a_program.err).expect("one JSON document");
    assert_eq!(error["error"]["code"], "CONNECTION_REFUSED");

    let child = waiting_command(&endpoint, &["get", SPACE, "page=42"]);
    rig.cluster.restart(0).await.expect("restarted");
    let output = child.wait_with_output().expect("it ends");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_node_that_accepts_and_never_answers_is_waited_for_aloud() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let endpoint = listener.local_addr().expect("bound").to_string();
    let mut child = waiting_command(&endpoint, &["get", SPACE, "a"]);
    assert!(child.try_wait().expect("it runs").is_none());
    child.kill().expect("killed");
    child.wait().expect("it ends");
}

#[test]
fn the_command_line_is_consistent() {
    definition().debug_assert();
}

#[test]
fn the_short_help_has_the_common_flags_and_the_long_help_all() {
    /// With `--endpoint`, `--local`, `--output`, `--help` and `--version`.
    const SHORT_HELP_FLAGS_MAX: usize = 15;
    fn check(command: &mut clap::Command) {
        let flags = |help: clap::builder::StyledStr| {
            let help = help.to_string();
            // A line that continues a description is indented further.
            let rows = help
                .lines()
                .filter(|it| it.starts_with("  -") || it.starts_with("      --"));
            rows.count()
        };
        let (short, long) = (
            flags(command.render_help()),
            flags(command.render_long_help()),
        );
        let name = command.get_bin_name().unwrap_or_default();
        assert!(
            short <= SHORT_HELP_FLAGS_MAX,
            "{name} -h shows {short} flags; choose the common ones in tools/cli/src/terminal/help.rs"
        );
        let is_flag = |it: &&clap::Arg| !it.is_hide_set() && !it.is_positional();
        let visible = Vec::from_iter(command.get_arguments().filter(is_flag));
        assert!(long >= visible.len(), "{name} --help lacks a flag");
        for flag in visible.into_iter().filter(|it| it.is_required_set()) {
            assert!(!flag.is_hide_short_help_set(), "{name} -h lacks {flag}");
        }
        command.get_subcommands_mut().for_each(check);
    }
    let mut root = definition();
    root.build();
    root.get_subcommands_mut().for_each(check);
    for (command, common, rare) in [
        ("spread", "--seed <", "--fan-limit <"),
        ("start", "--data-dir <", "--log-format <"),
    ] {
        let help = |flag| run("127.0.0.1:1", &[command, flag]).out;
        let (short, long) = (help("-h"), help("--help"));
        assert!(short.contains(common) && !short.contains(rare), "{short}");
        assert!(long.contains(common) && long.contains(rare), "{long}");
    }
}

#[test]
fn every_command_says_what_it_does() {
    for command in definition().get_subcommands() {
        let about = command
            .get_about()
            .map(ToString::to_string)
            .unwrap_or_default();
        assert!(
            !about.is_empty() && !about.contains("ClientArgs"),
            "{}",
            command.get_name()
        );
    }
}

#[test]
fn options_are_found_where_people_put_them() {
    let parse = |line: &str| {
        let matches = definition().try_get_matches_from(line.split_whitespace())?;
        ClientCommand::from_arg_matches(&matches)
    };
    for line in [
        "engram space --endpoint a:1 list",
        "engram space list --endpoint a:1,b:2 -o json",
        "engram recall s --like dog --limit 3",
        "engram recall s --like dog --spread --hops 2 --nearest 5 --activation-weight 0.3",
        "engram spread s --like dog --nearest 20 --similarity-weight 0.2 --explain",
        "engram spread s --seed dog=0.5 --seed cat --explain -o dot",
        "engram import s --memories m.jsonl --embeddings e.npy --create --partitions 3",
        "engram import s --edges e.jsonl --on-error stop",
        "engram import s --memories m.jsonl --edges e.jsonl --colocate out",
        "engram neighbors s dog --hops 2 --direction both --relation is",
        "engram path s dog cat --by strength --max-hops 4 -o dot",
        "engram component s dog --limit 50 --stale",
        "engram help exit-codes",
        "engram cluster drain 2 --dry-run -o json",
        "engram cluster decommission 2 --on-interrupt cancel --wait-limit 5m",
        "engram cluster rebalance --dry-run",
        "engram cluster move 7 --from 1 --to 4 --no-wait",
        "engram cluster transfer 7 --to 2",
        "engram cluster maintenance on 2",
        "engram cluster health --wait",
        "engram cluster cancel 3 4",
        "engram space alter words --replicas 3",
        "engram backup create D --space a --space b --parallel 2",
        "engram backup list D -o json",
        "engram backup verify D 20260101T000000Z --remove-damaged",
        "engram backup remove D 20260101T000000Z",
        "engram restore D --id x --space a --as b --partitions 4 --replicas 1",
        #[cfg(feature = "object-store")]
        "engram backup create s3://bucket/x",
    ] {
        let parsed = parse(line);
        let help = |error: &clap::Error| error.kind() == clap::error::ErrorKind::DisplayHelp;
        assert!(
            parsed.is_ok() || parsed.as_ref().is_err_and(help),
            "{line}: {parsed:?}"
        );
    }
    for line in [
        "engram",
        "engram recall s",
        "engram recall s --like a --vector-file f",
        "engram recall s --like a --hops 2",
        "engram spread s --like a --vector-file f",
        "engram spread s",
        "engram import s",
        "engram import s --edges e.jsonl --embeddings e.npy",
        "engram import s --edges e.jsonl --colocate out",
        "engram get s",
        "engram path s dog",
        "engram neighbors s dog --hops 0",
        "engram get s a --deadline 10",
        "engram backup create s3:///x",
        "engram restore file:///etc",
        "engram restore D --as b",
    ] {
        assert!(parse(line).is_err(), "{line}");
    }
}

#[test]
fn the_help_lists_every_command_in_a_group_and_six_first() {
    for word in ["--help", "-h", "help"] {
        let help = run("127.0.0.1:1", &[word]).out;
        let listed = |text: &str| -> Vec<String> {
            let rows = text.lines().filter_map(|line| line.strip_prefix("  "));
            let rows = rows.filter(|row| row.starts_with(char::is_lowercase));
            rows.filter_map(|row| Some(row.split_once("  ")?.0.to_owned()))
                .collect()
        };
        let first = help.split("\n\n").find(|it| !listed(it).is_empty());
        let first = first.expect("a group");
        assert!(first.starts_with("Start here:\n"), "{help}");
        assert_eq!(listed(first).join(" "), "demo add search context mcp start");

        let listed = listed(&help);
        for command in definition().get_subcommands() {
            let name = command.get_name();
            let times = listed.iter().filter(|it| *it == name).count();
            let expected = usize::from(!command.is_hide_set());
            assert_eq!(times, expected, "{name} needs a `Group`:\n{help}");
        }
    }
}
