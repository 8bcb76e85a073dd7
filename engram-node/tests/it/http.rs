//! HTTP/JSON as users meet it: a real node, and curl.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use prost::Message as _;
use serde_json::{Value, json};
use tempfile::TempDir;

const JSON: &str = "content-type: application/json";
const LIMIT: Duration = Duration::from_secs(60);
const LIST_SPACES: &str = "Spaces/ListSpaces";

/// `line` is split at spaces.
fn engram(directory: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
    command.env_clear().current_dir(directory);
    command.args(line.split_whitespace()).stdin(Stdio::null());
    command
}

#[track_caller]
fn output(command: &mut Command) -> String {
    let output = command.output().expect("the program is installed");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn wait<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(start.elapsed() < LIMIT, "{what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[derive(Debug)]
struct Reply {
    status: u16,
    version: String,
    content_type: String,
    body: String,
}

impl Reply {
    #[track_caller]
    fn ok(&self) -> Value {
        assert_eq!(self.status, 200, "{self:?}");
        assert_eq!(self.content_type, "application/json");
        serde_json::from_str(&self.body).unwrap()
    }

    #[track_caller]
    fn lines(&self) -> Vec<Value> {
        assert_eq!(self.status, 200, "{self:?}");
        assert_eq!(self.content_type, "application/x-ndjson");
        let lines = self.body.lines();
        lines.map(|it| serde_json::from_str(it).unwrap()).collect()
    }

    #[track_caller]
    fn refused(&self, status: u16, code: &str) -> Value {
        assert_eq!(self.status, status, "{self:?}");
        let error = serde_json::from_str::<Value>(&self.body).unwrap()["error"].take();
        assert_eq!(error["code"], code, "{self:?}");
        assert_eq!(error["outcome"], "not_applied", "{self:?}");
        error
    }
}

struct Node {
    process: Child,
    addresses: Value,
    scheme: &'static str,
    directory: TempDir,
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Node {
    fn start_in(directory: TempDir, scheme: &'static str, options: &str) -> Self {
        let ports = "--listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --http-listen 127.0.0.1:0";
        let line = format!("start --data-dir data {ports} {options}");
        let log = File::create(directory.path().join("log")).unwrap();
        let mut node = Self {
            process: engram(directory.path(), &line).stderr(log).spawn().unwrap(),
            addresses: Value::Null,
            scheme,
            directory,
        };
        let path = node.directory.path().to_owned();
        node.addresses = wait("the node starts", || {
            let ended = node.process.try_wait().unwrap();
            assert!(
                ended.is_none(),
                "{:?}",
                fs::read_to_string(path.join("log"))
            );
            serde_json::from_slice(&fs::read(path.join("data/addresses.json")).ok()?).ok()
        });
        let ready = format!("http://{}/readyz", node.address("http"));
        wait("the node is ready", || {
            (node.curl(&[&ready]).status == 200).then_some(())
        });
        node
    }

    /// A node with the space `s`, of two dimensions.
    fn start(options: &str) -> Self {
        let node = Self::start_in(tempfile::tempdir().unwrap(), "http", options);
        let space = r#"{"name":"s","dimension":2,"metric":"l2","partitions":2,"replicas":1}"#;
        let created = node.call("Spaces/CreateSpace", space).ok();
        assert_eq!(created["metric"], "METRIC_L2");
        node
    }

    fn address(&self, port: &str) -> &str {
        self.addresses[port].as_str().unwrap()
    }

    fn url(&self, path: &str) -> String {
        format!("{}://{}{path}", self.scheme, self.address("client"))
    }

    fn curl(&self, arguments: &[&str]) -> Reply {
        let mut curl = Command::new("curl");
        curl.current_dir(self.directory.path());
        curl.args(["-q", "-sS", "--noproxy", "*", "--max-time", "60"]);
        curl.args(["-w", "\n%{http_code} %{http_version} %{content_type}"]);
        let text = output(curl.args(arguments));
        let (body, summary) = text.rsplit_once('\n').unwrap();
        let summary: Vec<_> = summary.split(' ').collect();
        Reply {
            status: summary[0].parse().unwrap(),
            version: summary[1].to_owned(),
            content_type: summary[2].to_owned(),
            body: body.to_owned(),
        }
    }

    fn post(&self, call: &str, body: &str, options: &[&str]) -> Reply {
        fs::write(self.directory.path().join("body"), body).unwrap();
        let url = self.url(&format!("/engram.v1.{call}"));
        self.curl(&[&[url.as_str(), "--data-binary", "@body"][..], options].concat())
    }

    fn call(&self, call: &str, body: &str) -> Reply {
        self.post(call, body, &["-H", JSON])
    }

    fn connect(&self, first: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address("client")).unwrap();
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        stream.write_all(first.as_bytes()).unwrap();
        stream
    }
}

#[test]
fn memories_are_written_read_and_streamed_with_exact_values() {
    let node = Node::start("");
    let properties = r#"{"big":18446744073709551615,"float":3.0,"low":-9223372036854775808,"nested":{"list":[1,"é\"[",null,{"b":false}]},"none":null,"owner":1300000000000000001,"tags":["x"],"three":3}"#;
    let memory = format!(r#"{{"id":"a","embedding":[0.1,1],"properties":{properties}}}"#);
    let remember = format!(r#"{{"space":"s","memory":{memory},"expected_version":null}}"#);
    let written = node.call("Memories/Remember", &remember).ok();

    let get = json!({
        "space": "s", "ids": ["a", "z"], "withEmbedding": true,
        "consistency": "CONSISTENCY_SESSION", "token": written["token"],
    });
    for (option, version) in [("--http1.1", "1.1"), ("--http2-prior-knowledge", "2")] {
        let got = node.post("Memories/Get", &get.to_string(), &["-H", JSON, option]);
        assert_eq!(got.version, version);
        assert_eq!(got.ok()["missing"], json!(["z"]));
        assert!(got.body.contains(properties), "{got:?}");
        assert!(got.body.contains(r#""embedding":[0.1,1.0]"#), "{got:?}");
        assert!(!got.body.contains(r#""values""#), "{got:?}");
    }

    let update = json!({
        "space": "s", "id": "a", "set_properties": { "three": [4, null], "float": null },
        "expected_version": written["version"].to_string(),
    });
    node.call("Edits/Update", &update.to_string()).ok();
    let stale = node.call("Edits/Update", &update.to_string());
    stale.refused(400, "VERSION_MISMATCH");

    // Large enough to be converted off the async threads.
    let content = "x".repeat(200_000);
    let batch = json!({
        "space": "s",
        "memories": [{ "id": "b", "content": content }, { "id": "c", "embedding": [1] }],
        "edges": [{ "from": "a", "to": "b", "relation": "r" }],
    });
    let ack = node.call("Memories/Import", &batch.to_string()).ok();
    assert_eq!((&ack["memories"], &ack["edges"]), (&json!(1), &json!(1)));
    assert_eq!(ack["rejected"][0]["code"], "WRONG_DIMENSION");

    let spread =
        r#"{"space":"s","seeds":[{"id":"a"}],"relation_factors":{"r":1},"with_content":true}"#;
    let events = node.call("Memories/Spread", spread).lines();
    let activated = &events.last().unwrap()["result"]["activated"];
    let changed = &activated[0]["memory"]["properties"];
    assert_eq!(changed["three"], json!([4, null]));
    assert_eq!(changed.get("float"), Some(&Value::Null));
    assert_eq!(activated[1]["memory"]["content"], content);

    let export = node.call("Memories/Export", r#"{"space":"s","memories":true}"#);
    let batches = export.lines();
    let counts = batches
        .iter()
        .map(|it| it["memories"].as_array().unwrap().len());
    assert_eq!(counts.sum::<usize>(), 2);
}

#[test]
fn a_write_with_a_request_id_applies_once_and_one_without_each_time() {
    let node = Node::start("");
    let ends = r#"{"space":"s","memories":[{"id":"a"},{"id":"b"}]}"#;
    node.call("Memories/Import", ends).ok();
    let id = json!({ "client": uuid::Uuid::now_v7(), "counter": 1 });
    for (request, evidence) in [
        (&id, 1.0),
        (&id, 1.0),
        (&Value::Null, 2.0),
        (&Value::Null, 3.0),
    ] {
        let edge = json!({ "from": "a", "to": "b", "relation": "r" });
        let body = json!({ "space": "s", "request": request, "edge": edge });
        node.call("Memories/Associate", &body.to_string()).ok();
        let read = node.call("Memories/Neighbors", r#"{"space":"s","id":"a"}"#);
        assert_eq!(read.ok()["edges"][0]["evidence"], evidence);
    }
}

#[test]
fn a_ticket_admits_one_request_also_across_a_restart() {
    let ticket = |node: &Node| {
        let issued = node.call("Tickets/Issue", "{}").ok();
        format!("engram-ticket: {}", issued["ticket"].as_str().unwrap())
    };
    let create = |node: &Node, ticket: &str| {
        let body = r#"{"space":"s","text":"CREATE ()"}"#;
        node.post("Cypher/Query", body, &["-H", JSON, "-H", ticket])
    };
    let assert_unknown = |reply: Reply| {
        assert_eq!(reply.status, 409, "{reply:?}");
        let error = serde_json::from_str::<Value>(&reply.body).unwrap()["error"].take();
        assert_eq!(error["code"], "TICKET_REFUSED");
        assert_eq!(error["outcome"], "unknown");
    };
    let mut node = Node::start("");
    let first = ticket(&node);
    create(&node, &first).ok();
    assert_unknown(create(&node, &first));
    assert_unknown(create(&node, "engram-ticket: 999-1-1-1"));
    create(&node, "engram-ticket: mine").refused(400, "INVALID_REQUEST");

    node.process.kill().unwrap();
    node.process.wait().unwrap();
    let directory = std::mem::replace(&mut node.directory, tempfile::tempdir().unwrap());
    fs::remove_file(directory.path().join("data/addresses.json")).unwrap();
    let node = Node::start_in(directory, "http", "");
    let second = ticket(&node);
    assert_unknown(create(&node, &first));
    create(&node, &second).ok();
    let counted = node.call("Lookup/Count", r#"{"space":"s"}"#);
    assert_eq!(counted.ok()["count"], 2);
}

#[test]
fn the_console_is_served_whole_under_a_strict_policy() {
    let node = Node::start("");
    let get = |path: &str| node.curl(&["-i", &node.url(path)]);
    for path in ["/", "/console"] {
        let moved = get(path);
        assert_eq!(moved.status, 307, "{moved:?}");
        assert!(moved.body.contains("location: console/"), "{moved:?}");
    }
    let page = get("/console/");
    assert_eq!(page.content_type, "text/html;");
    for rule in [
        "content-security-policy: default-src 'none'; script-src 'self';",
        "frame-ancestors 'none'",
        "require-trusted-types-for 'script'",
        "x-content-type-options: nosniff",
    ] {
        assert!(page.body.contains(rule), "{rule}: {page:?}");
    }
    assert!(!page.body.contains("unsafe-"), "{page:?}");

    // A module that is missing from the table of embedded files would break the whole console.
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tools/console");
    let mut pending = vec![root.clone()];
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|it| it.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == "js") {
            let name = path.strip_prefix(&root).unwrap().display();
            let file = node.curl(&[&node.url(&format!("/console/{name}"))]);
            assert_eq!(file.content_type, "text/javascript;", "{name}");
            assert_eq!(file.body, fs::read_to_string(&path).unwrap(), "{name}");
        }
    }
    let missing = node.curl(&[&node.url("/console/missing.js")]);
    missing.refused(404, "UNKNOWN_PATH");

    let endpoint = node.address("client");
    let line = format!("console --no-open --endpoint {endpoint}");
    let printed = output(&mut engram(node.directory.path(), &line));
    assert_eq!(printed.trim_end(), node.url("/console/"));
}

#[test]
fn bad_input_is_refused_by_name_and_changes_nothing() {
    let node = Node::start("");
    for (fields, code, field) in [
        (
            r#""memory":{"lables":[]}"#,
            "UNKNOWN_FIELD",
            "memory.lables",
        ),
        (
            r#""memory":{"values":{}}"#,
            "UNKNOWN_FIELD",
            "memory.values",
        ),
        (r#""a\u001b":1"#, "UNKNOWN_FIELD", r#"["a\u{1b}"]"#),
        (r#""memory":{"id":7}"#, "INVALID_FIELD", "memory.id"),
        (r#""memory":{"id":"\ud800"}"#, "INVALID_JSON", "memory.id"),
        (r#""memory":[]"#, "INVALID_FIELD", "memory"),
        (
            r#""edges":[{},{"weight":"1"}]"#,
            "INVALID_FIELD",
            "edges[1].weight",
        ),
        (r#""edges":[null]"#, "INVALID_FIELD", "edges[0]"),
        (r#""space":"t""#, "INVALID_FIELD", "space"),
        (
            r#""expected_version":1,"expectedVersion":2"#,
            "INVALID_FIELD",
            "expectedVersion",
        ),
        (
            r#""expected_version":1.5"#,
            "INVALID_FIELD",
            "expected_version",
        ),
        (
            r#""expected_version":-1"#,
            "OUT_OF_RANGE",
            "expected_version",
        ),
        (
            r#""request":{"client":"x"}"#,
            "INVALID_FIELD",
            "request.client",
        ),
        (
            r#""memory":{"embedding":[1,1e39]}"#,
            "OUT_OF_RANGE",
            "memory.embedding[1]",
        ),
        (
            r#""memory":{"properties":{"n":[18446744073709551617]}}"#,
            "OUT_OF_RANGE",
            "memory.properties.n[0]",
        ),
        (
            r#""memory":{"properties":{"n":{"k":1,"k":2}}}"#,
            "INVALID_FIELD",
            "memory.properties.n.k",
        ),
    ] {
        let reply = node.call("Memories/Remember", &format!(r#"{{"space":"s",{fields}}}"#));
        assert_eq!(reply.refused(400, code)["field"], field);
    }
    let recall = |body| node.call("Memories/Recall", body);
    let both = recall(r#"{"space":"s","like":"a","vector":{}}"#);
    assert_eq!(both.refused(400, "INVALID_REQUEST")["field"], "vector");
    recall(r#"{"consistency":"fresh"}"#).refused(400, "INVALID_FIELD");
    recall(r#"{"space":"s","vector":{"components":[1]}}"#).refused(400, "WRONG_DIMENSION");
    for body in ["", "[]", "{", "{} {}"] {
        recall(body).refused(400, "INVALID_JSON");
    }

    let deep = "[".repeat(100_000);
    let many = format!("[{}0]", "0,".repeat(1 << 21));
    let long = " ".repeat((16 << 20) + 1);
    for body in [&deep, &many, &long] {
        node.call(LIST_SPACES, body).refused(413, "TOO_LARGE");
    }
    let items = "0,".repeat(1 << 18);
    let wide = format!(r#"{{"space":"s","memory":{{"properties":{{"a":[{items}0]}}}}}}"#);
    let error = node
        .call("Memories/Remember", &wide)
        .refused(413, "TOO_LARGE");
    assert_eq!(error["field"], "memory.properties");
    let chunked = ["-H", JSON, "-H", "transfer-encoding: chunked"];
    (node.post(LIST_SPACES, &long, &chunked)).refused(413, "TOO_LARGE");

    for call in ["Memories/Nothing", "Memories/Pipeline"] {
        node.call(call, "{}").refused(404, "UNKNOWN_PATH");
    }
    let query = node.call("Spaces/DropSpace?dry_run=true", r#"{"name":"s"}"#);
    query.refused(400, "INVALID_REQUEST");
    for header in ["grpc-timeout: 1n", "engram-timeout-millis: soon"] {
        let reply = node.post(LIST_SPACES, "{}", &["-H", JSON, "-H", header]);
        reply.refused(400, "INVALID_REQUEST");
    }
    let described = node.call("Spaces/DescribeSpace", r#"{"name":"s"}"#);
    assert_eq!(described.ok()["memories"], 0);
}

#[test]
fn a_stream_fails_with_a_status_before_its_reply_and_with_a_last_line_after() {
    let node = Node::start("");
    let unknown = node.call("Memories/Export", r#"{"space":"none"}"#);
    unknown.refused(404, "UNKNOWN_SPACE");

    // A reply with all of these would exceed 16 MiB, which is known only at the end of the spread.
    let content = "x".repeat(1 << 20);
    let mut seeds = Vec::new();
    for id in 0..17 {
        let memory = format!(r#"{{"space":"s","memory":{{"id":"{id}","content":"{content}"}}}}"#);
        node.call("Memories/Remember", &memory).ok();
        seeds.push(json!({ "id": id.to_string() }));
    }
    let spread = json!({ "space": "s", "seeds": seeds, "with_content": true }).to_string();
    let options = ["-H", JSON, "-H", "engram-timeout-millis: 50000"];
    let lines = node.post("Memories/Spread", &spread, &options).lines();
    assert_eq!(lines.last().unwrap()["error"]["code"], "TOO_LARGE");
}

#[test]
fn requests_of_web_pages_are_refused() {
    let node = Node::start("");
    let drop_space = |options: &[&str]| node.post("Spaces/DropSpace", r#"{"name":"s"}"#, options);
    for simple in [
        "content-type:",
        "content-type: text/plain; application/json",
        "content-type: application/x-www-form-urlencoded",
        "content-type: multipart/form-data",
        "content-type: application/grpc",
    ] {
        drop_space(&["-H", simple]).refused(415, "UNSUPPORTED_MEDIA_TYPE");
    }
    drop_space(&["-H", JSON, "-X", "GET"]).refused(405, "METHOD_NOT_ALLOWED");
    for origin in [
        "origin: https://page.test",
        "origin: null",
        "origin: http://127.0.0.1:1",
    ] {
        drop_space(&["-H", JSON, "-H", origin]).refused(403, "FORBIDDEN_ORIGIN");
        drop_space(&["-X", "OPTIONS", "-H", origin]).refused(403, "FORBIDDEN_ORIGIN");
    }
    for name in [
        "page.test",
        "localhost.page.test",
        "127.0.0.1.page.test:7400",
    ] {
        let (host, origin) = (format!("host: {name}"), format!("origin: http://{name}"));
        drop_space(&["-H", JSON, "-H", &host, "-H", &origin]).refused(403, "FORBIDDEN_HOST");
        let http2 = drop_space(&["-H", JSON, "-H", &host, "--http2-prior-knowledge"]);
        http2.refused(403, "FORBIDDEN_HOST");
    }
    for name in ["localhost:7400", "[::1]:7400"] {
        let (host, origin) = (format!("host: {name}"), format!("origin: http://{name}"));
        let listed = node.post(LIST_SPACES, "{}", &["-H", JSON, "-H", &host, "-H", &origin]);
        assert_eq!(listed.ok()["spaces"][0]["name"], "s");
    }
    let probe_port = format!("http://{}/engram.v1.{LIST_SPACES}", node.address("http"));
    assert_eq!(
        node.curl(&[&probe_port, "-H", JSON, "-d", "{}"]).status,
        404
    );
}

#[test]
fn tls_tokens_and_roles_are_those_of_grpc() {
    let directory = tempfile::tempdir().unwrap();
    let run = |line| output(&mut engram(directory.path(), line));
    run("cert create-ca --dir certs");
    run("cert create-node --dir certs --name one --host 127.0.0.1");
    let token = run("token create --token-file tokens --name app --role read");
    let bearer = format!("authorization: Bearer {}", token.trim());
    let node = Node::start_in(
        directory,
        "https",
        "--tls-dir certs/one --token-file tokens",
    );
    for (option, version) in [("--http1.1", "1.1"), ("--http2", "2")] {
        let call = |call, body, header| {
            let options = ["--cacert", "certs/ca.crt", option, "-H", JSON, "-H", header];
            node.post(call, body, &options)
        };
        let listed = call(LIST_SPACES, "{}", bearer.as_str());
        assert_eq!(listed.ok(), json!({ "spaces": [] }));
        assert_eq!(listed.version, version);
        call(LIST_SPACES, "not parsed", "authorization:").refused(401, "TOKEN_REQUIRED");
        call(LIST_SPACES, "{}", "authorization: Bearer x").refused(401, "TOKEN_UNKNOWN");
        call("Memories/Import", "{}", bearer.as_str()).refused(403, "ROLE_TOO_LOW");
    }
}

#[test]
fn stalled_requests_end_and_idle_connections_make_room() {
    let node = Node::start("--client-connections-max 4 --request-timeout-millis 3000");
    let head = format!("POST /engram.v1.{LIST_SPACES} HTTP/1.1\r\nhost: localhost\r\n{JSON}\r\n");
    let mut reply = String::new();
    let mut stalled = node.connect(&format!("{head}content-length: 2\r\n\r\n{{"));
    stalled.read_to_string(&mut reply).unwrap();
    assert!(reply.contains("BODY_TIMEOUT"), "{reply}");

    let whole = format!("{head}content-length: 2\r\n\r\n{{}}");
    let mut kept = Vec::new();
    for _ in 0..6 {
        let mut stream = node.connect(&whole);
        let mut status = [0; 12];
        stream.read_exact(&mut status).unwrap();
        assert_eq!(&status, b"HTTP/1.1 200");
        kept.push(stream);
    }
    let metrics = node.curl(&[&format!("http://{}/metrics", node.address("http"))]);
    let series = r#"engram_connections_closed_total{port="client",reason="evicted"} "#;
    let evicted = metrics.body.lines().find_map(|it| it.strip_prefix(series));
    assert!(evicted.unwrap().parse::<u32>().unwrap() >= 2);
}

#[test]
fn every_call_is_served_and_in_the_openapi_document() {
    let node = Node::start("");
    let document = node.curl(&[&node.url("/openapi.json")]);
    assert_eq!(document.body, engram_server::doors::http::openapi());
    let document = document.ok();
    let files = prost_types::FileDescriptorSet::decode(engram_proto::DESCRIPTORS).unwrap();
    let public = files.file.iter().filter(|it| it.package() == "engram.v1");
    for service in public.flat_map(|file| &file.service) {
        for method in service.method.iter().filter(|it| !it.client_streaming()) {
            let call = format!("{}/{}", service.name(), method.name());
            let path = format!("/engram.v1.{call}");
            assert!(document["paths"][&path]["post"].is_object(), "{call}");
            node.call(&call, r#"{"x":1}"#).refused(400, "UNKNOWN_FIELD");
            if method.server_streaming() {
                let line = method.output_type().trim_start_matches(".engram.v1.");
                let fields = document["components"]["schemas"][line]["properties"].as_object();
                assert!(!fields.unwrap().contains_key("error"), "{call}");
            }
        }
    }
}

impl Node {
    fn metrics(&self) -> String {
        self.curl(&[&format!("http://{}/metrics", self.address("http"))])
            .body
    }

    /// The entries of a JSON log that have this message.
    fn logged(&self, message: &str) -> Vec<Value> {
        let log = fs::read_to_string(self.directory.path().join("log")).unwrap();
        let entries = log
            .lines()
            .filter_map(|it| serde_json::from_str::<Value>(it).ok());
        entries.filter(|it| it["message"] == message).collect()
    }
}

#[test]
fn metrics_have_help_and_buckets_and_end_with_their_space() {
    let node = Node::start("");
    let remember = r#"{"space":"s","memory":{"id":"a","embedding":[0,1]}}"#;
    node.call("Memories/Remember", remember).ok();
    let text = wait("gossip has begun", || {
        Some(node.metrics()).filter(|it| it.contains("\nengram_membership_nodes_alive "))
    });
    for expected in [
        "\nengram_log_tail_lost_total 0\n",
        "\nengram_membership_nodes_alive 1\n",
        "\nengram_clock_alarms_total{clock=\"ahead\"} 0\n",
        "# TYPE engram_request_seconds summary\n",
        "\nengram_request_seconds{method=\"remember\",quantile=\"0.99\"} ",
        "\nengram_request_seconds_count{method=\"remember\"} 1\n",
        "\nengram_request_duration_seconds_bucket{method=\"remember\",le=\"60\"} 1\n",
        "# TYPE engram_log_batch_bytes_distribution histogram\n",
        " Finished client calls. code is OK or an error code.\n",
        "\nengram_index_bytes{space=\"s\"} ",
        "\nengram_index_tail{partition=",
    ] {
        assert!(text.contains(expected), "{expected:?} is not in {text}");
    }
    for line in text.lines().filter_map(|it| it.strip_prefix("# TYPE ")) {
        let name = line.split(' ').next().unwrap();
        assert!(text.contains(&format!("# HELP {name} ")), "{name}");
    }

    node.call("Spaces/DropSpace", r#"{"name":"s"}"#).ok();
    wait("the series of the space end", || {
        let text = node.metrics();
        (!text.contains("{space=") && !text.contains("{partition=")).then_some(())
    });
}

#[test]
fn periodic_jobs_report_their_runs() {
    let node = Node::start("");
    for job in "expiry keyword-backfill reembeds history merges schedules residency".split(' ') {
        let series = format!("\nengram_job_last_run_timestamp_seconds{{name=\"{job}\"}} ");
        wait(&format!("{job} has run"), || {
            let text = node.metrics();
            (!text.split_once(&series)?.1.starts_with('0')).then_some(())
        });
    }
}

#[test]
fn slow_calls_are_logged_with_their_trace_and_without_content() {
    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
    let node = Node::start("--slow-query-millis 1 --log-format json");
    let parent = format!("traceparent: 00-{TRACE}-00f067aa0ba902b7-01");
    let slow = |call: &str, body: &str| {
        wait("a slow call is logged", || {
            node.post(call, body, &["-H", JSON, "-H", &parent]);
            let mut entries = node.logged("slow query").into_iter();
            entries.find(|it| it["method"] == format!("engram.v1.{call}"))
        })
    };
    let memory =
        json!({ "id": "private", "embedding": [0, 1], "content": "private ".repeat(1_000) });
    let request = json!({ "space": "s", "memory": memory }).to_string();
    let written = slow("Memories/Remember", &request);
    assert_eq!(written["space"], "s");
    assert_eq!(written["outcome"], "OK");
    assert_eq!(written["trace_id"], TRACE);
    assert!(written["request_bytes"].as_u64() > Some(8_000), "{written}");
    assert!(written["local_writes"].as_u64() > Some(0), "{written}");

    // Decoding such a vector makes the call slow.
    let request = json!({ "space": "private", "vector": { "components": vec![1; 200_000] } });
    let refused = slow("Memories/Recall", &request.to_string());
    assert_eq!(refused["outcome"], "UNKNOWN_SPACE");
    assert!(!format!("{written}{refused}").contains("private"));
}
