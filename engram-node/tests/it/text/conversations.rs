//! `add --messages`, and what search and context do with messages.

use serde_json::{Value, json};

use super::{Project, ids, list, scores};

/// Two sessions of Ann and Bob. The answer to Bob's question shares no word with it.
fn chat() -> Vec<Value> {
    let sessions = [
        (
            "2023-05-08T13:56:00Z",
            [
                "Did you adopt a pet?",
                "Yes, a tortoise named Bruno",
                "Lovely!",
                "We hiked too",
            ],
        ),
        (
            "2023-09-01",
            [
                "Any news?",
                "We hiked again",
                "My pet project is a boat",
                "Good luck",
            ],
        ),
    ];
    let mut turns = Vec::new();
    for (session, (time, texts)) in sessions.into_iter().enumerate() {
        for (at, text) in texts.into_iter().enumerate() {
            let (id, speaker) = (format!("{session}:{at}"), ["Bob", "Ann"][at % 2]);
            turns.push(json!({"id": id, "session": session, "time": time, "speaker": speaker, "text": text}));
        }
    }
    turns
}

impl Project {
    fn add_messages(&self, space: &str, turns: &[Value], options: &[&str]) -> [u64; 3] {
        let lines = String::from_iter(turns.iter().map(|turn| format!("{turn}\n")));
        let words = [
            &["add", space, "--embedder", "none", "--messages", "-"],
            options,
        ]
        .concat();
        let summary = self.json_with(&words, &lines);
        ["added", "changed", "unchanged"].map(|key| summary[key].as_u64().expect("a count"))
    }

    fn position(&self, id: &str) -> Value {
        self.json(&["get", "s", id])["memories"][0]["properties"]["engram"]["position"].take()
    }
}

#[test]
fn turns_are_found_by_neighbours_speakers_and_dates_on_any_layout_and_in_a_scope() {
    let project = Project::new();
    project.json(&["space", "create", "wide", "--keywords", "--partitions", "3"]);
    let places = [
        ("s", &[][..]),
        ("wide", &[]),
        ("shared", &["--scope", "ann"]),
    ];
    for (space, scope) in places {
        assert_eq!(project.add_messages(space, &chat(), scope), [8, 0, 0]);
    }
    let others = [json!({"id": "0:1", "session": 0, "speaker": "Eve", "text": "A pet? I hiked"})];
    project.add_messages("shared", &others, &["--scope", "eve"]);
    for (question, first) in [
        ("Which pet did Ann adopt?", "0:1"),
        ("Where did Ann hike in May 2023?", "0:3"),
        ("Where did Ann hike in September 2023?", "1:1"),
    ] {
        let answers = places.map(|(space, scope)| scores(&project.hits(space, question, scope)));
        assert_eq!(answers[0][0].0, first, "{question}");
        assert!(answers.iter().all(|it| *it == answers[0]), "{answers:?}");
    }
    let explained = project.hits("s", "Which pet did Ann adopt?", &["--explain"]);
    assert_eq!(explained[0]["explanation"]["signals"]["speaker"], 2.3);
    let later = ids(&project.hits("s", "hike", &["--since", "2023-06"]));
    assert!(
        !later.is_empty() && later.iter().all(|id| id.starts_with("1:")),
        "{later:?}"
    );

    let context = project.json(&["context", "wide", "Which pet did Ann adopt?"]);
    assert!(ids(&context["passages"]).is_sorted(), "{context}");
    let text = context["text"].as_str().expect("a text");
    assert!(
        text.contains("[0:1] 2023-05-08 13:56 UTC\nAnn: Yes, a tortoise"),
        "{text}"
    );
}

#[test]
fn a_transcript_can_be_added_again_after_it_has_grown_changed_or_lost_a_turn() {
    let (project, mut turns) = (Project::new(), chat());
    project.add_messages("s", &turns[..6], &[]);
    project.json(&["forget", "s", "0:1"]);
    assert_eq!(project.add_messages("s", &turns[..2], &[]), [0, 0, 1]);
    turns[2]["text"] = "How lovely!".into();
    assert_eq!(project.add_messages("s", &turns, &[]), [2, 1, 4]);
    turns[1]["text"] = "Yes, a tortoise".into();
    assert_eq!(project.add_messages("s", &turns, &[]), [1, 0, 7]);
    assert_eq!(project.position("1:3"), 3);
    let path = project.json(&["path", "s", "0:0", "0:3"]);
    assert_eq!(list(&path["steps"]).len(), 4, "{path}");

    let again = [json!({"role": "user", "content": "yes", "session": 1})];
    assert_eq!(project.add_messages("s", &again, &["--append"]), [1, 0, 0]);
    assert_eq!(project.add_messages("s", &again, &["--append"]), [1, 0, 0]);
    assert_eq!(project.list("property.engram.position >= 4").len(), 2);

    project.write("other.jsonl", r#"{"id": "0:1", "text": "Another chat"}"#);
    let refusal = project.error(&["add", "s", "--messages", "other.jsonl"], 4);
    assert!(
        refusal.contains("a message of the session \"0\" has its id"),
        "{refusal}"
    );
    project.write(
        "bad.jsonl",
        "{\"text\": \"a\"}\n{\"text\": \"b\", \"time\": \"noon\"}",
    );
    let refusal = project.error(&["add", "s", "--messages", "bad.jsonl"], 2);
    assert!(
        refusal.contains("line 2") && project.list("").len() == 10,
        "{refusal}"
    );
}

#[test]
fn an_exported_conversation_goes_on_in_a_scope_beside_documents() {
    let project = Project::new();
    project.add_messages("s", &chat(), &[]);
    project.json(&["export", "s", "--output-dir", "out"]);
    project.json(&["space", "create", "copy", "--keywords"]);
    project.json(&["import", "copy", "--from", "out", "--scope", "u"]);
    let scope = ["--scope", "u"];
    let question = "Which pet did Ann adopt?";
    assert_eq!(
        scores(&project.hits("copy", question, &scope)),
        scores(&project.hits("s", question, &[]))
    );
    project.add_messages(
        "copy",
        &[json!({"id": "new", "session": 1, "text": "Thanks"})],
        &scope,
    );
    let new = project.json(&["get", "copy", "new", "--scope", "u"]);
    assert_eq!(new["memories"][0]["properties"]["engram"]["position"], 4);

    project.json_with(
        &["add", "s", "--id", "care"],
        "A tortoise needs a heat lamp",
    );
    assert_eq!(
        ids(&project.hits("s", "heat lamp for a tortoise", &[]))[..2],
        ["care", "0:1"]
    );
}

#[test]
fn a_file_with_the_name_and_the_ids_of_another_is_refused() {
    let project = Project::new();
    let file = |last: &str| {
        let turns = (1..).zip(["Hi", "Hello", last]);
        String::from_iter(turns.map(|(id, text)| format!("{}\n", json!({"id": id, "text": text}))))
    };
    project.write("ann/chat.jsonl", file("I am Ann"));
    project.write("bob/chat.jsonl", file("I am Bob"));
    project.add(&["--messages", "ann/chat.jsonl"]);
    let refusal = project.error(&["add", "s", "--messages", "bob/chat.jsonl"], 4);
    assert!(refusal.contains("came from another file"), "{refusal}");
    assert_eq!(
        project.json(&["get", "s", "3"])["memories"][0]["content"],
        "I am Ann"
    );
    assert_eq!(
        project.add(&["--messages", "bob/chat.jsonl", "--scope", "bob"])["added"],
        3
    );

    project.write("ann/chat.jsonl", file("I am Anne"));
    assert_eq!(project.add(&["--messages", "ann/chat.jsonl"])["changed"], 1);

    // A named session stores no file, like release 0.3.
    let of = |path| ["add", "s", "--scope", "old", "--messages", path];
    let named = |path| project.json(&[&of(path)[..], &["--session", "chat"]].concat());
    named("ann/chat.jsonl");
    let refusal = project.error(&of("bob/chat.jsonl"), 4);
    assert!(refusal.contains("came from another file"), "{refusal}");
    assert_eq!(named("bob/chat.jsonl")["changed"], 1);
}

#[test]
fn a_file_without_ids_shares_a_session_only_with_its_copies() {
    for scope in [&[][..], &["--scope", "team"]] {
        let project = Project::with_partitions();
        let add = |path: &'static str| [&["add", "s", "--messages", path], scope].concat();
        let write = |path: &str, texts: &[&str]| {
            let lines = texts.iter().map(|it| format!("{}\n", json!({"text": it})));
            project.write(path, String::from_iter(lines));
        };
        let (ann, bob) = ("u/ann/chat.jsonl", "u/bob/chat.jsonl");
        write(ann, &["Hi", "Hello", "I am Ann", "Thanks", "Bye"]);
        project.json(&add(ann));
        for texts in [
            &["Hi", "Hello", "I am Bob", "Thanks", "Bye"][..],
            &["Bye", "Wait"],
            &["I am Bob"],
        ] {
            write(bob, texts);
            let refusal = project.error(&add(bob), 4);
            assert!(refusal.contains("came from another file"), "{refusal}");
        }
        let refusal = project.error(&[add(ann), vec!["--messages", bob]].concat(), 2);
        assert!(refusal.contains("another file has its name"), "{refusal}");
        assert_eq!(project.list("").len(), 5);

        write(
            "moved/chat.jsonl",
            &["Hi", "Hello", "I am Ann", "Thanks", "Bye", "Oh"],
        );
        assert_eq!(project.json(&add("moved/chat.jsonl"))["added"], 1);
        assert_eq!(project.json(&add("u"))["sessions"], 2);
    }
}

#[test]
fn an_overview_is_looked_up_by_its_topic_unless_a_document_has_its_words() {
    let project = Project::new();
    let texts = ["Give me the order of the aspects", "My garden has beans"];
    let turn = |(at, text)| json!({"id": at, "session": at, "role": "user", "content": text});
    project.add_messages("s", &Vec::from_iter((0..).zip(texts).map(turn)), &[]);
    let question = "Give me the order in which I mentioned aspects of my garden";
    assert_eq!(ids(&project.hits("s", question, &[])), ["1"]);

    project.write("api.md", "The API lists sessions in the order of time.");
    project.add(&["api.md"]);
    let found = project.hits("s", "In which order are the sessions of gardens?", &[]);
    assert_eq!(found[0]["id"], "api.md", "{found}");
}
