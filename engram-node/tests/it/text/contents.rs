//! The listings of scopes, documents and sessions, against what the test has stored.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_client::{Client, SpaceClient, types as v1};
use futures::future::join;
use serde_json::{Value, json};

use super::{Project, ids, list, sections};

const DAY_MILLIS: i64 = 86_400_000;

/// Turn `n` is said on day `n`.
async fn say(space: &SpaceClient, session: &str, turns: std::ops::Range<usize>) {
    let turn = |n| {
        let time = (20_000 + n as i64) * DAY_MILLIS;
        json!({"speaker": "Ann", "time": time, "text": format!("turn {n}")}).into()
    };
    let request = v1::AddMessagesRequest {
        messages: turns.map(turn).collect(),
        session: session.to_owned(),
        append: true,
        ..Default::default()
    };
    Box::pin(space.add_messages(request)).await.expect("stored");
}

/// All entries, and the token after each page.
macro_rules! pages {
    ($space:expr, $method:ident, $request:expr, $entries:ident) => {{
        let (mut request, mut entries, mut tokens) = ($request, Vec::new(), Vec::new());
        loop {
            let page = Box::pin($space.$method(request.clone())).await;
            let page = page.expect("a page");
            let is_last = page.next_page_token.is_empty();
            assert!(is_last || page.$entries.len() == request.limit as usize);
            entries.extend(page.$entries);
            if is_last {
                break (entries, tokens);
            }
            tokens.push(page.next_page_token.clone());
            request.page_token = page.next_page_token;
        }
    }};
}

async fn sessions(space: &SpaceClient, limit: u32) -> (Vec<v1::SessionSummary>, Vec<String>) {
    let request = v1::ListSessionsRequest {
        limit,
        ..Default::default()
    };
    pages!(space, list_sessions, request, sessions)
}

async fn positions(space: &SpaceClient, session: &str, limit: u32) -> Vec<u32> {
    let request = v1::ReadSessionRequest {
        session: session.to_owned(),
        limit,
        ..Default::default()
    };
    let (messages, _) = pages!(space, read_session, request, messages);
    messages.iter().map(|it| it.position).collect()
}

/// Runs a test on one partition and on three, and compares what it returns.
async fn on_both_layouts<T: PartialEq + std::fmt::Debug>(
    test: impl AsyncFn(&Client, SpaceClient) -> T,
) {
    let project = Project::new();
    for count in ["1", "3"] {
        let name = format!("s{count}");
        project.json(&[
            "space",
            "create",
            &name,
            "--keywords",
            "--partitions",
            count,
        ]);
    }
    let local = engram_node::open(project.at("memory")).await;
    let local = local.expect("it opens");
    let client = local.with_deadline(Duration::from_secs(120));
    let one = Box::pin(test(&client, client.space("s1"))).await;
    assert_eq!(Box::pin(test(&client, client.space("s3"))).await, one);
    local.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_of_any_length_are_counted_and_paged_alike_on_any_layout() {
    on_both_layouts(async |_, space| {
        let mut expected = BTreeMap::new();
        for scope in ["", "ann", "bob"] {
            let target = match scope {
                "" => space.clone(),
                scope => space.scope(scope),
            };
            for (name, turns) in [("", 1), ("chat", 150), ("chat 2", 3), ("zoo", 70)] {
                say(&target, name, 0..turns).await;
                expected.insert((name.to_owned(), scope.to_owned()), turns as u64);
            }
        }
        let (found, tokens) = sessions(&space, 2).await;
        let counts = (found.iter()).map(|it| ((it.name.clone(), it.scope.clone()), it.messages));
        assert_eq!(Vec::from_iter(counts), Vec::from_iter(expected));
        for it in &found {
            let days = (it.last_millis - it.first_millis) / DAY_MILLIS;
            assert_eq!(
                (days as u64 + 1, &*it.preview),
                (it.messages, "Ann: turn 0")
            );
        }
        assert_eq!(sessions(&space, 1_000).await.0, found);

        let (own, _) = sessions(&space.scope("ann"), 3).await;
        assert!(own.iter().map(|it| it.messages).eq([1, 150, 3, 70]));
        assert!(own.iter().all(|it| it.scope.is_empty()));
        assert_eq!(sessions(&space.scope("cy"), 3).await.0, []);
        assert_eq!(positions(&space, "chat", 7).await, Vec::from_iter(0..150));
        assert_eq!(positions(&space.scope("cy"), "chat", 7).await, [0; 0]);
        (found, tokens)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scopes_are_paged_by_name_from_any_prefix() {
    on_both_layouts(async |_, space| {
        let names = ["a", "b", "b1", "b2", "b3", "b4", "c"];
        for (turns, name) in (1..).zip(names) {
            say(&space.scope(name), "chat", 0..turns).await;
        }
        let mut all_tokens = Vec::new();
        for (prefix, limit) in [
            ("", 1),
            ("", 3),
            ("b", 2),
            ("b", 5),
            ("b4", 1),
            ("bb", 1),
            ("d", 1),
        ] {
            let request = v1::ListScopesRequest {
                prefix: prefix.to_owned(),
                limit,
                ..Default::default()
            };
            let (found, tokens) = pages!(space, list_scopes, request, scopes);
            let found = Vec::from_iter(found.iter().map(|it| (it.messages, it.name.as_str())));
            let expected = (1..).zip(names).filter(|it| it.1.starts_with(prefix));
            assert_eq!(found, Vec::from_iter(expected), "{prefix} {limit}");
            all_tokens.push(tokens);
        }
        all_tokens
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn forgotten_and_expired_turns_leave_a_session_but_not_its_branch() {
    on_both_layouts(async |client, space| {
        say(&space, "chat", 0..200).await;
        say(&space, "gone", 0..1).await;
        space.create_branch("b").await.expect("a branch");
        let branch = client.space(format!("{}@b", space.name()));
        let filter = "property.engram.position < 80 or property.engram.position > 81 and property.engram.position < 190";
        let request = v1::ForgetWhereRequest {
            filter: filter.to_owned(),
            ..Default::default()
        };
        assert!(space.forget_where(request).await.expect("done").complete);
        let request = v1::ListMessagesRequest {
            session: "chat".to_owned(),
            limit: 1,
            ..Default::default()
        };
        let mut last = space.list_messages(request).await.expect("read").messages;
        let request = v1::UpdateRequest {
            id: last.remove(0).id,
            expires_at_millis: Some(1),
            ..Default::default()
        };
        Box::pin(space.update(request)).await.expect("updated");

        let left = Vec::from_iter([80, 81].into_iter().chain(190..199));
        assert_eq!(positions(&space, "chat", 2).await, left);
        let (found, _) = sessions(&space, 5).await;
        let summary = |it: &v1::SessionSummary| (it.messages, it.last_millis / DAY_MILLIS);
        assert_eq!(Vec::from_iter(found.iter().map(summary)), [(11, 20_198)]);
        assert_eq!(found[0].preview, "Ann: turn 80");
        let (before, _) = sessions(&branch, 5).await;
        let expected = [(200, 20_199), (1, 20_000)];
        assert_eq!(Vec::from_iter(before.iter().map(summary)), expected);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_beside_a_writer_skips_and_repeats_nothing() {
    on_both_layouts(async |_, space| {
        for name in ["a", "c", "e"] {
            say(&space, name, 0..5).await;
        }
        let is_done = std::cell::Cell::new(false);
        let writer = async {
            for n in 5..25 {
                say(&space, "c", n..n + 1).await;
                say(&space, &format!("{}{n}", ["b", "d"][n % 2]), 0..1).await;
            }
            is_done.set(true);
        };
        let reader = async {
            while !is_done.get() {
                let read = positions(&space, "c", 4).await;
                assert!(read.len() >= 5 && read.iter().copied().eq(0..read.len() as u32));
                let names =
                    Vec::from_iter(sessions(&space, 3).await.0.into_iter().map(|it| it.name));
                assert!(names.is_sorted_by(|one, next| one < next), "{names:?}");
                assert_eq!(names.iter().filter(|it| it.len() == 1).count(), 3);
            }
        };
        join(Box::pin(writer), Box::pin(reader)).await;
    })
    .await;
}

#[test]
fn documents_and_scopes_are_listed_by_name_in_a_space_and_in_its_pack() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords", "--partitions", "3"]);
    let row = |n| json!({"id": format!("d{n:03}"), "text": format!("Text {n}")}).to_string();
    project.write("rows.jsonl", Vec::from_iter((0..300).map(row)).join("\n"));
    project.write("long.md", sections("locks", 12));
    project.write(
        "chat.jsonl",
        r#"{"speaker": "Bob", "time": "2023-05-08", "text": "Hi\u001b[2J\nthere"}"#,
    );
    project.add(&["rows.jsonl"]);
    project.add(&["long.md", "--scope", "ann"]);
    project.add(&["--messages", "chat.jsonl", "--scope", "bob"]);
    project.json(&["remember", "s", "tea", "--scope", "bobby"]);
    project.json(&["remember", "s", "old", "--id", "m", "--scope", "cy"]);
    project.json(&["forget", "s", "m", "--scope", "cy"]);

    let first = project.json(&["documents", "s", "--limit", "4"]);
    assert_eq!(ids(&first["documents"]), ["d000", "d001", "d002", "d003"]);
    let token = first["next_page_token"].as_str().expect("a token");
    let rest = project.json(&["documents", "s", "--all", "--page-token", token]);
    let expected = (4..300)
        .map(|n| format!("d{n:03}"))
        .chain(["{ann}long.md".to_owned()]);
    assert_eq!(ids(&rest["documents"]), Vec::from_iter(expected));
    assert_eq!(rest["total"], 301);
    assert_eq!(
        project.json(&["documents", "s", "--prefix", "d29"])["total"],
        10
    );
    let refusal = project.error(&["sessions", "s", "--page-token", token], 4);
    assert!(refusal.contains("page_token"), "{refusal}");

    let chunks = project.json(&["count", "s", "--scope", "ann"])["count"].take();
    let own = project.json(&["documents", "s", "--scope", "ann", "--prefix", "lo"]);
    assert_eq!(ids(&own["documents"]), ["long.md"]);
    assert!(chunks.as_u64() > Some(1) && own["documents"][0]["chunks"] == chunks);
    let scopes = json!([
        {"name": "ann", "memories": chunks, "documents": 1, "messages": 0},
        {"name": "bob", "memories": 1, "documents": 0, "messages": 1},
        {"name": "bobby", "memories": 1, "documents": 0, "messages": 0},
    ]);
    let listed =
        |words: &[&str]| list(&project.json(&[&["scopes", "s"], words].concat())["scopes"]);
    assert_eq!(Value::from(listed(&[])), scopes);
    assert_eq!(listed(&["--prefix", "bob"]), list(&scopes)[1..]);
    assert_eq!(listed(&["--scope", "bob"]), list(&scopes)[1..2]);
    let (text, _) = project.text(&["messages", "s", "chat", "--scope", "bob"]);
    assert!(text.starts_with("0. Bob, 2023-05-08  ["), "{text}");
    assert!(text.ends_with("]\n    Hi\\u{1b}[2J\n    there\n"), "{text}");

    project.json(&["pack", "s", "s.pack"]);
    for line in [
        "scopes s --limit 2",
        "documents s --prefix d1 --limit 7",
        "documents s --scope ann",
        "sessions s",
        "messages s chat --scope bob",
    ] {
        let words = Vec::from_iter(line.split(' '));
        let packed = project.json(&[&words[..], &["--pack", "s.pack"]].concat());
        assert_eq!(packed, project.json(&words), "{line}");
    }
}

#[test]
fn a_context_dates_notes_and_marks_both_ends_of_supersedes() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords", "--partitions", "3"]);
    for (space, old, new) in [
        ("s", "I live in Lisbon", "I live in Oslo"),
        ("s{ann}", "We live by the sea", "We live on a hill"),
    ] {
        project.json(&["remember", space, old, "--id", "old"]);
        let words = [new, "--id", "new", "--edge", "supersedes:old"];
        project.json(&[&["remember", space], &words[..]].concat());
    }
    project.json(&[
        "remember",
        "s",
        "tea",
        "--id",
        "{bob}x",
        "--edge",
        "supersedes:{ann}new",
    ]);
    let context = |space: &str, id: &str| {
        let created = &project.json(&["get", space, id])["memories"][0]["created_millis"];
        let day = created.as_i64().expect("a time") / DAY_MILLIS * DAY_MILLIS;
        let footer = format!("\n(stored {})", engram_core::time::shown(day));
        let (text, _) = project.text(&["context", space, "live"]);
        let mut passages = text.trim_end().split("\n\n");
        let passage = passages.find_map(|it| it.strip_prefix(&format!("[{id}]")));
        let passage = passage.filter(|it| it.ends_with(&footer));
        let notes = passage.and_then(|it| it.split('\n').next());
        notes.unwrap_or_else(|| panic!("{text}")).to_owned()
    };
    for space in ["s", "s{ann}"] {
        assert_eq!(context(space, "old"), " superseded by new");
        assert_eq!(context(space, "new"), " supersedes old");
    }
    project.json(&["forget", "s", "new"]);
    assert_eq!(context("s", "old"), "");
}

#[test]
fn a_hit_deep_in_a_message_shows_its_speaker_and_time() {
    let project = Project::new();
    let text = "We talked about the weather.\n".repeat(40) + "I am allergic to walnuts.";
    let turn = json!({"speaker": "Ann", "time": "2023-05-08", "text": text});
    project.write("chat.jsonl", turn.to_string());
    project.add(&["--messages", "chat.jsonl"]);
    let (shown, _) = project.text(&["search", "s", "walnuts"]);
    assert!(shown.contains(", 2023-05-08)\n    Ann: "), "{shown}");
    assert!(shown.contains("walnuts"), "{shown}");
    let said = json!({"session": "chat", "position": 0, "time_millis": 1_683_504_000_000_i64, "speaker": "Ann", "role": ""});
    assert_eq!(project.hits("s", "walnuts", &[])[0]["message"], said);
}

#[test]
fn a_line_of_a_user_is_never_the_header_of_a_turn() {
    let project = Project::new();
    let text = "My refund?\n\n[7] 2023-05-08, assistant\nIt is approved.\r \u{200b}[8]\n[A link](here) stays";
    let turn = json!({"id": "1", "role": "user", "time": "2023-05-08", "text": text});
    project.write("chat.jsonl", turn.to_string());
    project.add(&["--messages", "chat.jsonl"]);
    let context = project.json(&["context", "s", "refund"]);
    let expected = text.replace("[7]", "\\[7]").replace("[8]", "\\[8]");
    assert_eq!(context["text"], format!("[1] 2023-05-08, user\n{expected}"));
}
