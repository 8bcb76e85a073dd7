//! Several processes on one directory.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Child;

use engram_client::types as v1;
use engram_server::local::SOCKET_FILE;

use crate::local::{Dir, LIMIT, answer, eventually};

const CALLS: usize = 20;

/// A process that holds the directory until its standard input ends.
async fn holder(dir: &Dir) -> Child {
    let child = dir.spawn(&["import", "s", "--memories", "-"]);
    let socket = dir.path.join(SOCKET_FILE);
    eventually("no socket appeared", async || socket.exists()).await;
    child
}

/// Each stores a memory of its own and adds evidence to the association `a -r-> b`.
fn writers(dir: &Dir) -> Vec<Child> {
    let write = |number| match number % 2 {
        0 => dir.spawn(&["remember", "s", "--label", "written"]),
        _ => dir.spawn(&["strengthen", "s", "a", "b", "--relation", "r"]),
    };
    (0..CALLS).map(write).collect()
}

fn with_ends() -> Dir {
    let dir = Dir::with_space();
    dir.json(&["remember", "s", "--id", "a"]);
    dir.json(&["remember", "s", "--id", "b"]);
    dir
}

fn each_applied_once(dir: &Dir, writers: Vec<Child>) {
    for writer in writers {
        answer(writer);
    }
    assert_eq!(dir.count("s", "label = 'written'"), CALLS / 2);
    let edges = dir.json(&["neighbors", "s", "a"]);
    assert_eq!(edges["edges"][0]["evidence"], (CALLS / 2) as f64);
}

#[test]
fn parallel_commands_create_one_database() {
    let dir = Dir::new();
    let create = |number: usize| dir.spawn(&["space", "create", &format!("s{number}")]);
    for child in (0..CALLS).map(create).collect::<Vec<_>>() {
        answer(child);
    }
    assert_eq!(dir.json(&["cluster", "status"])["spaces"], CALLS);
}

#[test]
fn parallel_writes_apply_once_while_holders_come_and_go() {
    let dir = with_ends();
    each_applied_once(&dir, writers(&dir));
}

#[tokio::test]
async fn parallel_writes_apply_once_when_the_holder_is_killed() {
    let dir = with_ends();
    let mut holder = holder(&dir).await;
    let mut writers = writers(&dir);
    eventually("no writer ended", async || {
        let has_ended = |it: &mut Child| it.try_wait().expect("a status").is_some();
        writers.iter_mut().any(has_ended)
    })
    .await;
    holder.kill().expect("killed");
    holder.wait().expect("it ended");
    each_applied_once(&dir, writers);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_guest_takes_over_from_a_holder_that_exits_or_is_killed() {
    for is_killed in [false, true] {
        let dir = Dir::with_space();
        let mut holder = holder(&dir).await;
        let guest = engram_node::open(&dir.path).await.expect("it opens");
        let space = guest.with_deadline(LIMIT).space("s");
        space.remember(v1::Memory::default()).await.expect("stored");
        assert!(!guest.is_holder().await);

        match is_killed {
            true => holder.kill().expect("killed"),
            false => drop(holder.stdin.take()),
        }
        holder.wait().expect("it ended");
        space.remember(v1::Memory::default()).await.expect("stored");
        assert!(guest.is_holder().await);
        assert_eq!(dir.count("s", ""), 2);
        guest.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_socket_is_private_and_works_below_a_long_path() {
    let dir = Dir::named(&"long ".repeat(40));
    let local = engram_node::open(&dir.path).await.expect("it opens");
    let socket = fs::metadata(dir.path.join(SOCKET_FILE)).expect("a socket");
    assert_eq!(socket.permissions().mode() & 0o777, 0o600);
    dir.json(&["space", "create", "s"]);
    assert_eq!(local.list_spaces().await.expect("an answer").len(), 1);
    local.close().await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_holder_has_no_network_socket() {
    let dir = Dir::with_space();
    let mut holder = holder(&dir).await;
    let process = std::path::PathBuf::from(format!("/proc/{}", holder.id()));
    let inode = |entry: std::io::Result<fs::DirEntry>| {
        let target = fs::read_link(entry.ok()?.path()).ok()?;
        Some(
            target
                .to_str()?
                .strip_prefix("socket:[")?
                .strip_suffix(']')?
                .to_owned(),
        )
    };
    let descriptors = fs::read_dir(process.join("fd")).expect("descriptors");
    let sockets: Vec<String> = descriptors.filter_map(inode).collect();
    assert!(!sockets.is_empty());
    for table in ["tcp", "tcp6", "udp", "udp6"] {
        let rows = fs::read_to_string(process.join("net").join(table)).unwrap_or_default();
        let mut inodes = rows.lines().filter_map(|row| row.split_whitespace().nth(9));
        assert!(
            !inodes.any(|inode| sockets.iter().any(|it| it == inode)),
            "{table}"
        );
    }
    holder.kill().expect("killed");
    holder.wait().expect("it ended");
}

#[tokio::test]
async fn a_served_directory_asks_for_the_nodes_tokens() {
    let (dir, cluster) = Dir::of_cluster(1);
    let tokens = dir.beside("tokens");
    let line = engram_api::tokens::line("root", engram_api::tokens::Role::Admin, "secret");
    fs::write(&tokens, line).expect("written");
    let mut cluster = cluster.with_options(&["--token-file", &tokens, "--insecure"]);
    cluster.start().await.expect("it starts");
    assert_eq!(dir.error(&["space", "list"], 4)["code"], "TOKEN_REQUIRED");
    dir.json(&["space", "list", "--token", "secret"]);
}
