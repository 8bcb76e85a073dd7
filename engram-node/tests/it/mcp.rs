//! `engram mcp` with bytes that the official client would not send. python/tests has the tests with that client.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Stdio};

use serde_json::{Value, json};

use crate::db::Db;

const SERVER: &str = "mcp --embedder none";

fn request(id: impl Into<Value>, method: &str, params: &Value) -> String {
    json!({"jsonrpc": "2.0", "id": id.into(), "method": method, "params": params}).to_string()
}

fn call(id: impl Into<Value>, tool: &str, arguments: &Value) -> String {
    request(
        id,
        "tools/call",
        &json!({"name": tool, "arguments": arguments}),
    )
}

fn hello() -> String {
    let client = json!({"name": "test", "version": "1"});
    let params = json!({"protocolVersion": "2025-03-26", "capabilities": {}, "clientInfo": client});
    request("hello", "initialize", &params)
}

/// The lines of standard output and standard error, in their order, once the server has ended by itself.
fn run(db: &Db, options: &str, input: &[u8]) -> Vec<String> {
    db.write("input", input);
    let output = File::create(db.at("output")).unwrap();
    let mut command = db.command(&format!("{SERVER} {options}"));
    command.stdin(File::open(db.at("input")).unwrap());
    let status = command
        .stdout(output.try_clone().unwrap())
        .stderr(output)
        .status();
    let output = fs::read_to_string(db.at("output")).unwrap();
    assert!(status.unwrap().success(), "{output}");
    output.lines().map(str::to_owned).collect()
}

/// The last line of the input has no line end.
fn answers(db: &Db, input: &[Vec<u8>]) -> Vec<Value> {
    let lines = run(db, "", &input.join(&b'\n'));
    Vec::from_iter(
        lines
            .iter()
            .filter_map(|line| serde_json::from_str(line).ok()),
    )
}

fn result_of(db: &Db, tool: &str, arguments: &Value) -> Value {
    let mut answers = answers(db, &[hello(), call(1, tool, arguments)].map(Vec::from));
    let mut answer = answers.pop().unwrap();
    assert_eq!(answer["result"]["isError"], false, "{answer}");
    answer["result"]["structuredContent"].take()
}

/// Requests whose ids are their places, and a part of each answer.
fn odd_requests() -> Vec<(Vec<u8>, &'static str)> {
    let with = |arguments: &[u8]| {
        let start = br#""method":"tools/call","params":{"name":"search","arguments":"#;
        [&start[..], arguments, &b"}"[..]].concat()
    };
    let query = |value: &[u8]| with(&[&br#"{"query":"#[..], value, &b"}"[..]].concat());
    let deep = "[".repeat(100_000) + &"]".repeat(100_000);
    let long = format!("{:?}", "x".repeat(5 << 20));
    let members = [
        (query(br#""went well \ud83d""#), "hits"),
        (query(b"\"caf\xe9\""), "not UTF-8"),
        (query(b"\"a\tb\""), "control character"),
        (query(b"NaN"), "cannot be read as JSON"),
        (query(b"1e999"), "out of range"),
        (query(deep.as_bytes()), "recursion limit"),
        (query(long.as_bytes()), "more than 4194304 bytes"),
        (with(br#""{\"query\":\"a\",\"limit\":\"5\"}""#), "hits"),
        (with(b"null"), "query is missing"),
        (with(b"7"), "the object arguments"),
        (
            br#""method":"tools/list","params":null"#.to_vec(),
            "inputSchema",
        ),
        (
            br#""method":"resources/read","params":{"uri":1}"#.to_vec(),
            "the string uri",
        ),
        (
            br#""method":"ping","params":"a""#.to_vec(),
            "params must be an object",
        ),
        (br#""method":"notifications/other""#.to_vec(), "-32601"),
        (br#""method":5"#.to_vec(), "method is a string"),
    ];
    // The id comes last, as in the requests of JavaScript clients.
    let request = |(id, (members, part)): (usize, (Vec<u8>, &'static str))| {
        let end = format!(r#","jsonrpc":"2.0","id":{id}}}"#);
        ([&b"{"[..], &members[..], end.as_bytes()].concat(), part)
    };
    members.into_iter().enumerate().map(request).collect()
}

fn batch() -> String {
    let notification = r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#;
    let graph = call("a", "read_graph", &json!({}));
    let ping = request("b", "ping", &json!({}));
    format!(r#"[{graph},{notification},{ping},{{"id":"c"}}]"#)
}

fn check_batch(answer: &Value) {
    let answers = answer.as_array().expect("a batch").iter();
    let mut outcomes =
        Vec::from_iter(answers.map(|it| (it["id"].as_str(), it["result"].is_object())));
    outcomes.sort_unstable();
    assert_eq!(
        outcomes,
        [(Some("a"), true), (Some("b"), true), (Some("c"), false)]
    );
}

#[test]
fn every_request_on_stdio_gets_an_answer() {
    let odd = odd_requests();
    let early = [
        r#"{"jsonrpc":"2.0","id":"stray","result":{}}"#.to_owned(),
        call("early", "read_graph", &json!({})),
        request("wrong", "initialize", &json!({})),
        hello(),
        batch(),
        request(1.5, "ping", &json!({})),
        "not JSON".to_owned(),
        call("twice", "read_graph", &json!({})),
        call("twice", "read_graph", &json!({})),
    ];
    let mut input = Vec::from(early.map(Vec::from));
    input.extend(odd.iter().map(|(request, _)| request.clone()));
    let answers = answers(&Db::local(), &input);
    let with_id = |id: Value| answers.iter().filter(move |it| it.get("id") == Some(&id));
    let others = [
        (json!("early"), "send initialize first"),
        (json!("wrong"), "protocolVersion"),
        (json!(1.5), "the id must be"),
        (Value::Null, "-32700"),
    ];
    let odd = odd.iter().enumerate().map(|(id, it)| (json!(id), it.1));
    for (id, part) in odd.chain(others) {
        let found = Vec::from_iter(with_id(id.clone()).map(Value::to_string));
        assert!(
            found.len() == 1 && found[0].contains(part),
            "{id}: {found:?}"
        );
    }
    assert_eq!(with_id(json!("twice")).count(), 2);
    check_batch(answers.iter().find(|it| it.is_array()).expect("a batch"));
}

struct Http(Child);

impl Drop for Http {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn every_request_over_http_gets_an_answer() {
    let db = Db::local();
    let mut command = db.command(&format!("{SERVER} --http 0"));
    let mut server = Http(command.stderr(Stdio::piped()).spawn().unwrap());
    let mut notes = BufReader::new(server.0.stderr.take().unwrap()).lines();
    let note = notes.next().unwrap().unwrap();
    let address = note.split('/').nth(2).expect("a URL");
    let post = |header: &str, body: &[u8]| {
        let mut stream = TcpStream::connect(address).unwrap();
        let head = format!(
            "POST /mcp HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{header}\
             Content-Type: application/json\r\nAccept: application/json, text/event-stream\r\n\
             Content-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let json = serde_json::from_str::<Value>(body).unwrap_or_default();
        (head[9..12].to_owned(), json)
    };
    for (id, (request, part)) in odd_requests().into_iter().enumerate() {
        let (_, answer) = post("", &request);
        assert!(
            answer["id"] == id && answer.to_string().contains(part),
            "{id}: {answer}"
        );
    }
    check_batch(&post("", batch().as_bytes()).1);
    assert_eq!(
        post("Origin: http://localhost:1\r\n", batch().as_bytes()).0,
        "403"
    );
}

#[test]
fn half_an_emoji_is_stored_as_a_replacement_character() {
    let db = Db::local();
    let line = call(1, "remember", &json!({"id": "k", "text": "went well HALF"}));
    answers(
        &db,
        &[hello(), line.replace("HALF", r"\ud83d")].map(Vec::from),
    );
    assert_eq!(db.memory("memory", "k")["content"], "went well \u{fffd}");
}

#[test]
fn what_matched_is_in_an_answer_that_is_cut() {
    let db = Db::local();
    let entity = |name: &str| {
        let days = (0..700).map(|day| format!("Walked the dog on day {day}"));
        let observations = Vec::from_iter(days.chain([format!("{name} is allergic to walnuts")]));
        json!({"name": name, "entityType": "person", "observations": observations})
    };
    result_of(
        &db,
        "create_entities",
        &json!({"entities": [entity("Ann"), entity("Bob")]}),
    );
    for tool in ["context", "search"] {
        let found = result_of(&db, tool, &json!({"query": "allergic to walnuts"})).to_string();
        for name in ["Ann", "Bob"] {
            assert!(
                found.contains(&format!("{name} is allergic to walnuts")),
                "{tool}: {name}"
            );
        }
    }
    let page = result_of(&db, "search_nodes", &json!({"query": "walnuts"}));
    assert_eq!(
        page["entities"][0]["observations"][0],
        "Ann is allergic to walnuts"
    );
    assert!(page["nextCursor"].is_string() && format!("{page:#}").len() <= 24 << 10);
}

#[test]
fn the_handshake_does_not_wait_for_an_import_and_calls_do() {
    let db = Db::local();
    let entities = (0..600).map(|number| json!({"name": format!("e{number}")}).to_string());
    db.write("memory.jsonl", Vec::from_iter(entities).join("\n"));
    let last = call(1, "open_nodes", &json!({"names": "e599"}));
    let lines = run(
        &db,
        "--import memory.jsonl",
        format!("{}\n{last}\n", hello()).as_bytes(),
    );
    let place = |part: &str| {
        lines
            .iter()
            .position(|line| line.contains(part))
            .expect(part)
    };
    assert!(place("serverInfo") < place("Imported"), "{lines:?}");
    assert!(place("Imported") < place("e599"), "{lines:?}");
}

#[test]
fn a_changed_file_adds_only_what_no_import_has_had() {
    let db = Db::local();
    let entity = |name: &str, facts: &[&str]| json!({"name": name, "entityType": "person", "observations": facts});
    let knows = |to: &str| json!({"from": "Ann", "to": to, "relationType": "knows"});
    let import = |entities: &[Value], relations: &[Value]| {
        let graph = json!({"entities": entities, "relations": relations});
        db.write("memory.jsonl", graph.to_string());
        run(&db, "--import memory.jsonl", b"");
    };
    let bob = entity("Bob", &["is ill"]);
    import(
        &[entity("Ann", &["sails", "smokes"]), bob.clone()],
        &[knows("Bob")],
    );
    result_of(&db, "delete_entities", &json!({"entityNames": ["Bob"]}));
    let deletions = json!({"deletions": [{"entityName": "Ann", "observations": ["smokes"]}]});
    result_of(&db, "delete_observations", &deletions);
    let (ann, cleo) = (
        entity("Ann", &["sails", "smokes", "rows"]),
        entity("Cleo", &[]),
    );
    import(&[ann, bob, cleo.clone()], &[knows("Bob"), knows("Cleo")]);
    assert_eq!(
        result_of(&db, "read_graph", &json!({})),
        json!({"entities": [entity("Ann", &["sails", "rows"]), cleo], "relations": [knows("Cleo")]})
    );
}

#[test]
fn an_import_into_a_scope_counts_only_there() {
    let db = Db::local();
    let entities = json!([{"name": "Ann", "entityType": "person", "observations": ["sails"]}]);
    let graph = json!({"entities": entities, "relations": []});
    db.write("memory.jsonl", graph.to_string());
    for is_repeated in [false, true] {
        for scope in ["--scope ann", "", "--scope bob"] {
            let said = run(&db, &format!("--import memory.jsonl {scope}"), b"").concat();
            assert_eq!(said.contains("imported before"), is_repeated, "{said}");
        }
    }
    assert_eq!(result_of(&db, "read_graph", &json!({})), graph);
}

#[test]
fn a_chat_with_a_changing_prompt_is_stored_once_and_a_forgotten_turn_stays_away() {
    let db = Db::local();
    let remember = |clock: &str, texts: &[&str]| {
        let mut messages = vec![json!({"role": "system", "content": format!("It is {clock}.")})];
        messages.extend(
            texts
                .iter()
                .map(|it| json!({"role": "user", "content": it})),
        );
        result_of(&db, "remember", &json!({"messages": messages}))["ids"].take()
    };
    let first = remember("10:00", &["Hello", "My code is 1234"]);
    result_of(&db, "forget", &json!({"ids": [first[2]]}));
    let second = remember("10:01", &["Hello", "My code is 1234", "Thanks"]);
    assert_eq!(
        [&second[0], &second[1], &second[2]],
        [&first[0], &first[1], &json!("")]
    );
    assert_ne!(second[3], "");
}

fn remember(db: &Db, arguments: &Value) -> String {
    let id = &result_of(db, "remember", arguments)["id"];
    id.as_str().unwrap().to_owned()
}

fn hits(db: &Db, arguments: &Value) -> Vec<Value> {
    serde_json::from_value(result_of(db, "search", arguments)["hits"].take()).unwrap()
}

#[test]
fn a_superseded_fact_that_is_remembered_again_holds_again() {
    let db = Db::local();
    let lisbon = json!({"text": "I live in Lisbon"});
    let holds = || {
        Vec::from_iter(
            hits(&db, &json!({"query": "live"}))
                .iter()
                .map(|it| it["id"].clone()),
        )
    };
    let mut id = remember(&db, &lisbon);
    for town in ["Oslo", "Paris"] {
        // A version that names the id of the one before it must not replace that one.
        let links = [json!({"to": id, "relation": "supersedes"})];
        let moved = json!({"text": format!("I live in {town}"), "id": id, "links": links});
        let moved = remember(&db, &moved);
        assert_eq!(holds(), [moved]);
        id = remember(&db, &lisbon);
        assert_eq!(holds(), [id.as_str()]);
    }
    assert_eq!(remember(&db, &lisbon), id);
    assert_eq!(
        hits(&db, &json!({"query": "live", "valid_at": "any"})).len(),
        5
    );
}

#[test]
fn a_corrected_text_keeps_its_properties_and_its_labels_unless_it_brings_others() {
    let db = Db::local();
    let corrected = |note: Value| {
        remember(&db, &note);
        let hit = hits(&db, &json!({"query": "Bruno"})).remove(0);
        json!([hit["content"], hit["labels"], hit["properties"]["age"]])
    };
    corrected(
        json!({"id": "a", "text": "Bruno naps", "labels": ["pet"], "properties": {"age": 3}}),
    );
    let note = json!({"id": "a", "text": "Bruno eats"});
    assert_eq!(corrected(note), json!(["Bruno eats", ["pet"], 3]));
    let note =
        json!({"id": "a", "text": "Bruno digs", "labels": ["tortoise"], "properties": {"legs": 4}});
    assert_eq!(corrected(note), json!(["Bruno digs", ["tortoise"], 3]));
    remember(
        &db,
        &json!({"id": "b", "text": "The ofice is closed", "valid_to": "2020"}),
    );
    remember(&db, &json!({"id": "b", "text": "The office is closed"}));
    assert_eq!(hits(&db, &json!({"query": "closed"})).len(), 0);
    let links = [json!({"to": "b", "relation": "supersedes"})];
    remember(
        &db,
        &json!({"id": "b", "text": "The office is open", "links": links}),
    );
    assert_eq!(hits(&db, &json!({"query": "open"})).len(), 1);
}

#[test]
fn a_correction_neither_revives_a_version_nor_is_lost_to_a_revival() {
    let db = Db::local();
    let texts = |valid_at: &str| {
        let found = hits(&db, &json!({"query": "live", "valid_at": valid_at}));
        let mut texts = Vec::from_iter(
            found
                .iter()
                .map(|it| it["content"].as_str().unwrap().to_owned()),
        );
        texts.sort();
        texts.join(", ")
    };
    let lisbon = json!({"text": "live Lisbon"});
    let first = remember(&db, &lisbon);
    remember(
        &db,
        &json!({"text": "live Oslo", "links": [{"to": first, "relation": "supersedes"}]}),
    );
    remember(&db, &json!({"id": first, "text": "live Lisbon"}));
    assert_eq!(texts("now"), "live Oslo");
    let again = remember(&db, &lisbon);
    remember(&db, &json!({"id": again, "text": "live"}));
    remember(&db, &lisbon);
    assert_eq!(texts("now"), "live Lisbon");
    assert_eq!(texts("any"), "live, live Lisbon, live Lisbon, live Oslo");
}

#[test]
fn a_text_that_is_remembered_again_overwrites_no_correction() {
    let db = Db::local();
    let long = String::from_iter((0..300).map(|it| format!("Step {it} of the walk.\r\n\r\n")));
    let notes = [
        json!({"text": "Tea at six or five", "labels": ["b", "a"], "properties": {"cups": [1, 2.5]}}),
        json!({"text": "Lunch at six or five", "title": "Lunch", "valid_from": "2020"}),
        json!({"text": format!("\u{feff}# Walk\r\n{long}Home at six or five"), "title": "Walk"}),
    ];
    for note in notes {
        let first = remember(&db, &note);
        assert_eq!(remember(&db, &note), first);
        let mut correction = note.clone();
        correction["id"] = first.as_str().into();
        correction["text"] = note["text"]
            .as_str()
            .unwrap()
            .replace(" or five", "")
            .into();
        remember(&db, &correction);
        let again = remember(&db, &note);
        assert_ne!(again, first);
        assert_eq!(remember(&db, &note), again);
    }
    let query = json!({"query": "six", "mode": "keyword", "valid_at": "any"});
    let corrected = hits(&db, &query).into_iter();
    let has_six = |it: &Value| it["content"].as_str().unwrap().ends_with("at six");
    assert_eq!(corrected.filter(has_six).count(), 3);
}
