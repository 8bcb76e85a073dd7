//! Validity, versions of a fact, and filters on times.

use std::time::Duration;

use engram_client::{Client, types as v1};
use engram_core::time::{DAY_MILLIS, VALID_FROM, format};
use engram_server::local;
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::{Project, ids};

#[test]
fn a_superseded_document_is_found_only_for_its_time_also_after_a_correction() {
    let project = Project::new();
    let old = String::from_iter(
        (0..60).map(|it| format!("Rule {it}: the office is in Lisbon, by the river.\n\n")),
    );
    project.write("old.txt", &old);
    project.write("new.txt", "The office is in Oslo.");
    assert!(project.add(&["old.txt", "--valid-from", "2020"])["chunks"].as_u64() > Some(1));
    project.json(&["tag", "create", "s", "before"]);
    project.add(&[
        "new.txt",
        "--valid-from",
        "2024-03-01",
        "--supersedes",
        "old.txt",
    ]);
    let files = |question, options: &[&str]| {
        let mut files = Vec::from_iter(
            ids(&project.hits("s", question, options))
                .iter()
                .map(|id| id[..3].to_owned()),
        );
        files.sort();
        files.dedup();
        files
    };
    assert_eq!(files("office", &[]), ["new"]);
    assert_eq!(files("office", &["--valid-at", "2024-02-29"]), ["old"]);
    assert_eq!(files("the office in May 2023", &["--limit", "1"]), ["old"]);
    assert_eq!(
        files("the office last week", &["--now", "2024-02-01"]),
        ["old"]
    );
    assert_eq!(files("office", &["--as-of", "before"]), ["old"]);
    assert_eq!(files("office", &["--valid-at", "any"]), ["new", "old"]);
    assert_eq!(
        files("office", &["--valid-at", "any", "--until", "2023"]),
        ["old"]
    );
    let (text, _) = project.text(&["context", "s", "Lisbon", "--valid-at", "any"]);
    assert!(
        text.contains("] valid from 2020-01-01, superseded on 2024-03-01\n"),
        "{text}"
    );
    assert_eq!(
        ids(&project
            .list(r#"valid_from > "2021" and created > "2021""#)
            .into()),
        ["new.txt"]
    );
    assert!(project.list(r#"updated < "2021""#).is_empty());

    project.add(&["old.txt", "--valid-from", "2020"]);
    assert_eq!(files("office", &[]), ["new"]);
    project.write("old.txt", old + "One more rule.");
    project.add(&["old.txt", "--valid-from", "2020"]);
    assert_eq!(files("office rule", &[]), ["new"]);
    project.add(&["old.txt", "--valid-from", "2025"]);
    assert!(project.list("exists(property.engram_valid_to)").is_empty());
    assert!(
        project
            .error(&["add", "s", "old.txt", "--supersedes", "old.txt"], 2)
            .contains("would replace it")
    );

    assert!(
        project
            .error(&["search", "s", "x", "--since", "soon"], 4)
            .contains("since: \"soon\" is not a time")
    );
    assert!(
        project
            .error(&["supersede", "s", "new.txt", "new.txt"], 4)
            .contains("itself")
    );
}

#[test]
fn a_fact_may_return_to_an_earlier_value_and_be_corrected_on_its_day() {
    let project = Project::new();
    let say = |text: &str, options: &[&str]| {
        let words = [&["add", "s", "--embedder", "none"], options].concat();
        project.json_with(&words, text)["id"]
            .as_str()
            .expect("an id")
            .to_owned()
    };
    let current = || ids(&project.hits("s", "Where do I live?", &[]));
    let first = say("I live in Lisbon", &[]);
    let wrong = say(
        "I live in Olso",
        &["--valid-from", "2021-03-01", "--supersedes", &first],
    );
    let right = say(
        "I live in Oslo",
        &["--valid-from", "2021-03-01", "--supersedes", &wrong],
    );
    assert_eq!(current(), [right]);
    let again = say("I live in Lisbon", &["--supersedes", &first]);
    assert!(again != first && current() == [again]);
}

#[test]
fn a_date_in_the_question_ranks_and_never_hides_what_holds_now() {
    let project = Project::new();
    for (text, options) in [
        (
            "My address is Rua Augusta in Lisbon",
            "--id lisbon --valid-from 2020",
        ),
        (
            "My address is in Oslo",
            "--id oslo --valid-from 2024-03-05 --supersedes lisbon",
        ),
    ] {
        let words = format!("add s --embedder none {options}");
        project.json_with(&Vec::from_iter(words.split(' ')), text);
    }
    let found = |question| ids(&project.hits("s", question, &["--now", "2024-03-06"]));
    let lamp = "Send the lamp that I ordered last week to my current address";
    assert_eq!(found(lamp), ["oslo", "lisbon"]);
    assert_eq!(
        found("What was my address in May 2023?"),
        ["lisbon", "oslo"]
    );
    assert_eq!(found("The address for the lamp from before 2019"), ["oslo"]);
    assert_eq!(
        ids(&project.hits("s", lamp, &["--valid-at", "2023"])),
        ["lisbon"]
    );
    let context = project.json(&["context", "s", lamp, "--now", "2024-03-06"]);
    assert!(
        ids(&context["passages"]).contains(&"oslo".to_owned()),
        "{context}"
    );
}

#[test]
fn of_two_like_statements_the_later_is_first_unless_the_question_has_a_date() {
    let project = Project::new();
    let turn = |id: u32| {
        format!(
            r#"{{"id": {id}, "session": {id}, "time": "{id}-05-02", "speaker": "Ann", "text": "I weigh {} kg"}}"#,
            id - 1950
        )
    };
    project.json_with(
        &["add", "s", "--embedder", "none", "--messages", "-"],
        &[2021, 2022, 2023].map(turn).join("\n"),
    );
    let first = |question| ids(&project.hits("s", question, &["--limit", "1"]));
    assert_eq!(first("What does Ann weigh?"), ["2023"]);
    assert_eq!(first("What did Ann weigh in May 2021?"), ["2021"]);
}

/// The versions arrive in any order, some at once, and each names any version that arrived before.
async fn check_history(client: &Client, seed: u64) {
    let (space, mut random) = (client.space("s"), StdRng::seed_from_u64(seed));
    let mut versions = Vec::from_iter(0..random.random_range(2..6_i64));
    let (count, id) = (versions.len() as i64, |version: i64| {
        format!("{seed}-{version}")
    });
    let start = |version: i64| (10_000 + 100 * version + seed as i64 % 50) * DAY_MILLIS;
    versions.shuffle(&mut random);
    let document = |version: &i64| v1::Document {
        id: id(*version),
        text: format!(
            "person{seed} lives in town{}",
            random.random_range(0..1_000)
        ),
        properties: [(
            VALID_FROM.to_owned(),
            serde_json::json!(start(*version)).into(),
        )]
        .into(),
        ..Default::default()
    };
    let documents = versions.iter().map(document).collect();
    let request = v1::AddRequest {
        documents,
        ..Default::default()
    };
    Box::pin(space.add(request)).await.expect("added");
    let mut linked = 1;
    while linked < versions.len() {
        let together = random.random_range(1..=versions.len() - linked);
        let calls = versions[linked..linked + together].iter().map(|version| {
            space.supersede(v1::SupersedeRequest {
                id: id(*version),
                supersedes: id(versions[random.random_range(0..linked)]),
                ..Default::default()
            })
        });
        join_all(calls)
            .await
            .into_iter()
            .for_each(|it| drop(it.expect("linked")));
        linked += together;
    }
    for version in 0..count {
        let valid_at = format(start(version) + random.random_range(0..100 * DAY_MILLIS));
        let request = v1::SearchRequest {
            query: format!("person{seed}"),
            options: Some(v1::SearchOptions {
                valid_at,
                ..Default::default()
            }),
            ..Default::default()
        };
        let hits = Box::pin(space.search(request))
            .await
            .expect("an answer")
            .hits;
        let found = Vec::from_iter(hits.into_iter().map(|hit| hit.id));
        assert_eq!(
            found,
            [id(version)],
            "history {seed}, in the order {versions:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn in_200_histories_only_the_version_of_the_asked_time_is_found() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords", "--partitions", "2"]);
    let local = local::open(project.at("memory")).await.expect("it opens");
    let client = local.with_deadline(Duration::from_secs(120));
    for first in (0..200).step_by(20) {
        join_all((first..first + 20).map(|seed| Box::pin(check_history(&client, seed)))).await;
    }
    local.close().await;
}

#[test]
fn an_expired_version_gives_way_and_an_expired_turn_stays_away() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords", "--partitions", "3"]);
    project.write("lisbon.md", super::sections("Lisbon", 3));
    project.add(&["lisbon.md", "--valid-from", "2020"]);
    for (id, from, old) in [("oslo", "2022", "lisbon.md"), ("paris", "2024", "oslo")] {
        project.json_with(
            &[
                "add",
                "s",
                "--id",
                id,
                "--valid-from",
                from,
                "--supersedes",
                old,
            ],
            id,
        );
    }
    project.write(
        "chat.jsonl",
        r#"[{"id": 1, "text": "Hi"}, {"id": 2, "text": "Bye"}]"#,
    );
    project.add(&["--messages", "chat.jsonl"]);
    for id in ["2", "oslo"] {
        project.json(&["update", "s", id, "--expires-in", "1s"]);
    }
    let chunks = project
        .list(r#"property.engram.document = "lisbon.md""#)
        .len();
    // The next command sweeps when it opens the database.
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(
        project
            .list("property.engram_valid_to = 1704067200000")
            .len(),
        chunks
    );
    assert_eq!(project.add(&["--messages", "chat.jsonl"])["skipped"], 1);
    project.json(&["forget", "s", "paris", "--purge"]);
    assert!(project.list("exists(property.engram_valid_to)").is_empty());
}
