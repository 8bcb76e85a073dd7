//! Where `LOAD CSV` may read, and for how long a load may run.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use engram_bolt::packstream::encode;
use engram_cypher::{Map, Value};

use super::wire::{Node, PULL_ALL, RESET, Wire, run};

fn load(url: &str) -> String {
    format!("LOAD CSV WITH HEADERS FROM '{url}' AS row RETURN row.name")
}

#[track_caller]
fn refusal(wire: &mut Wire, url: &str) -> String {
    let answer = wire.ask(&[&run(&load(url)), PULL_ALL]).remove(0);
    wire.ask(&[RESET]);
    assert!(
        answer.contains("ExternalResourceFailed") && !answer.contains("Secret"),
        "{url}: {answer}"
    );
    answer
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_listed_directory_is_read() {
    let root = tempfile::tempdir().unwrap();
    let (open, secret) = (root.path().join("open"), root.path().join("secret.csv"));
    std::fs::create_dir(&open).unwrap();
    std::fs::write(&secret, "name\nSecret\n").unwrap();
    std::fs::write(open.join("my people.csv"), "id;name\r\n1;Zoë\r\n").unwrap();
    std::os::unix::fs::symlink(&secret, open.join("link.csv")).unwrap();
    let inside = format!("file://{}/my people.csv", open.display());
    assert!(refusal(&mut Node::start(&[]).await.client(), &inside).contains("--load-csv-from"));

    let node = Node::start(&[&format!("--load-csv-from={}", open.display())]).await;
    let mut wire = node.client();
    for url in ["file:///my%20people.csv", &inside] {
        assert_eq!(wire.query(&load(url)), "['Zoë']");
    }
    let outside = format!("file://{}", secret.display());
    for url in [
        "file:///link.csv",
        "file:///../open/my people.csv",
        "file:///../secret.csv",
        "file:///%2e%2e/secret.csv",
        "file:///",
        &outside,
    ] {
        refusal(&mut wire, url);
    }
}

/// Redirects `/open/to/PATH` to `/PATH`, and has a file at every other path.
fn serve(listener: &TcpListener) {
    for mut stream in listener.incoming().flatten() {
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head = Vec::from_iter(lines.take_while(|it| !it.is_empty()));
        let path = head[0].split(' ').nth(1).unwrap();
        let answer = match path.strip_prefix("/open/to") {
            Some(target) => format!("302 Found\r\nLocation: {target}\r\n\r\n"),
            None if path == "/stop" => return,
            None if path == "/open/wide" => {
                "200 OK\r\nContent-Type: text/csv; charset=\"UTF-16LE\"\r\n\r\nn\0a\0m\0e\0\n\0A\0n\0n\0".to_owned()
            }
            None if path == "/open/cut" => {
                "200 OK\r\nContent-Length: 99\r\n\r\nname\nAn".to_owned()
            }
            None if path.starts_with("/open/") => "200 OK\r\n\r\nname\nAnn\n".to_owned(),
            None => "200 OK\r\n\r\nname\nSecret\n".to_owned(),
        };
        write!(stream, "HTTP/1.0 {answer}").unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_redirect_leaves_the_listed_prefix() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = std::thread::Builder::new()
        .spawn(move || serve(&listener))
        .unwrap();
    let node = Node::start(&[&format!("--load-csv-from=http://{address}/open/")]).await;
    let mut wire = node.client();
    for path in ["open/a.csv", "open/to/open/a.csv", "open/wide"] {
        assert_eq!(
            wire.query(&load(&format!("http://{address}/{path}"))),
            "['Ann']"
        );
    }
    for path in ["a.csv", "open/../a.csv", "open/to/a.csv", "open/cut"] {
        refusal(&mut wire, &format!("http://{address}/{path}"));
    }
    std::net::TcpStream::connect(address)
        .unwrap()
        .write_all(b"GET /stop HTTP/1.0\r\n\r\n")
        .unwrap();
    server.join().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_batch_has_its_own_time_while_the_driver_waits() {
    let node = Node::start(&["--request-timeout-millis=4000"]).await;
    let mut wire = node.client();
    let batches = |count: u32, millis: u32| {
        format!(
            "UNWIND range(1, {count}) AS i \
             CALL (i) {{ CALL apoc.util.sleep(CASE i WHEN 1 THEN 0 ELSE {millis} END) CREATE (:A) }} \
             IN TRANSACTIONS OF 1 ROW"
        )
    };
    wire.query(&batches(16, 300));
    assert_eq!(wire.query("MATCH (a:A) RETURN count(a)"), "[16]");

    let mut limited = run(&batches(1_000, 300));
    limited.pop();
    let timeout = Map::from_iter([("tx_timeout", Value::Int(2_000))]);
    limited.extend(encode(&Value::Map(timeout)));
    for statement in [limited, run(&batches(2, 100_000))] {
        let answer = wire.ask(&[&statement, PULL_ALL]).concat();
        assert!(answer.contains("earlier batches"), "{answer}");
        wire.ask(&[RESET]);
    }
    let reading = batches(1_000, 300).replace("CREATE (:A)", "RETURN 1 AS j") + " RETURN sum(j)";
    let answer = wire.ask(&[&run(&reading), PULL_ALL]).concat();
    assert!(answer.contains("TimedOut"), "{answer}");
}
