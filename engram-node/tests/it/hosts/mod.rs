//! Real processes on the hosts that users have: names, certificates, memory limits and object stores.

mod buckets;
mod certificates;
mod founding;
mod memory;
mod stopping;
pub mod store;
mod traces;
mod updates;

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};

const BINARY: &str = env!("CARGO_BIN_EXE_engram");
const LIMIT: Duration = Duration::from_secs(60);

/// The command line, without the user's environment.
fn engram(arguments: &[&str]) -> Command {
    let mut command = Command::new(BINARY);
    command.env_clear().args(arguments).kill_on_drop(true);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

#[derive(Debug)]
struct Ended {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl Ended {
    async fn of(child: Child) -> Self {
        let output = tokio::time::timeout(LIMIT, child.wait_with_output()).await;
        let output = output.expect("the command ends").unwrap();
        Self {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    #[track_caller]
    fn ok(self) -> Self {
        assert_eq!(self.code, Some(0), "{self:?}");
        self
    }

    #[track_caller]
    fn failed(&self, code: i32, message: &str) {
        assert!(
            self.code == Some(code) && self.stderr.contains(message),
            "{self:?}"
        );
    }

    #[track_caller]
    fn json(self) -> Value {
        serde_json::from_str(&self.ok().stdout).expect("JSON")
    }
}

async fn run(command: &mut Command) -> Ended {
    Ended::of(command.spawn().unwrap()).await
}

async fn wait<T>(what: &str, look: impl AsyncFnMut() -> Option<T>) -> T {
    let clock = os::seams(RocksOptions::default()).clock;
    let found = until(&*clock, LIMIT, what, look).await;
    found.unwrap_or_else(|late| panic!("{late}"))
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn start(data: &Path, options: &[&str]) -> Command {
    let mut command = engram(&["start", "--data-dir", text(data)]);
    for port in ["--listen", "--peer-listen", "--http-listen"] {
        command.args([port, "127.0.0.1:0"]);
    }
    command.args(options);
    command
}

pub async fn http_get(address: &str, path: &str) -> String {
    let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

/// A running node; it is killed when dropped.
struct Node {
    process: Child,
    addresses: Value,
    directory: tempfile::TempDir,
}

impl Node {
    async fn start(options: &[&str]) -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), options).await
    }

    async fn start_in(directory: tempfile::TempDir, options: &[&str]) -> Self {
        let (data, log) = (directory.path().join("data"), directory.path().join("log"));
        let mut command = start(&data, options);
        let mut process = command
            .stderr(std::fs::File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let addresses = wait("the node did not start", async || {
            let ended = process.try_wait().unwrap();
            assert!(ended.is_none(), "{:?}", std::fs::read_to_string(&log));
            serde_json::from_slice(&std::fs::read(data.join("addresses.json")).ok()?).ok()
        });
        Self {
            addresses: addresses.await,
            process,
            directory,
        }
    }

    fn address(&self, port: &str) -> &str {
        self.addresses[port].as_str().unwrap()
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("log")).unwrap()
    }

    /// A command for this node; `line` is split at spaces.
    fn command(&self, line: &str) -> Command {
        let mut command = engram(&line.split(' ').collect::<Vec<_>>());
        command.args(["--endpoint", self.address("client")]);
        command
    }

    async fn metric(&self, series: &str) -> Option<f64> {
        let metrics = http_get(self.address("http"), "/metrics").await;
        let value = metrics.lines().find_map(|line| line.strip_prefix(series))?;
        value.trim().parse().ok()
    }
}

#[tokio::test]
async fn an_advertised_address_of_the_other_family_is_refused() {
    let data = tempfile::tempdir().unwrap();
    let ended = run(&mut start(data.path(), &["--advertise-host", "::1"])).await;
    ended.failed(3, "no IPv4 address");
}

/// The script of the compose file, whose nodes all run with `--join`.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_that_lost_its_volume_founds_no_second_cluster() {
    let found = async |first: &Path, other: &Path| {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/found-cluster.sh");
        let path = format!(
            "{}:/usr/bin:/bin",
            text(Path::new(BINARY).parent().unwrap())
        );
        std::fs::create_dir_all(first).unwrap();
        let mut command = Command::new("bash");
        command
            .env_clear()
            .env("PATH", path)
            .arg(script)
            .args([first, other]);
        run(command
            .kill_on_drop(true)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped()))
        .await
        .ok();
    };
    let [first, second, lost] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let second_data = second.path().join("data");
    found(&first.path().join("data"), &second_data).await;
    let first = Node::start_in(first, &[]).await;
    assert!(!first.log().contains("founding a cluster"));
    let second = Node::start_in(second, &["--join", first.address("peer")]).await;
    assert_eq!(second.addresses["node"], 2);

    found(lost.path(), &second_data).await;
    assert_eq!(std::fs::read_dir(lost.path()).unwrap().count(), 0);
}
