//! The options of the Bolt port.

use std::process::Command;

use engram_cluster::config::StartArgs;

use super::wire::{HELLO, LOGON, Node};

#[tokio::test(flavor = "multi_thread")]
async fn the_agent_and_the_default_database_can_be_set() {
    let node = Node::start(&["--bolt-agent=Engram/0", "--bolt-database=notes"]).await;
    let mut wire = node.anonymous();
    assert!(wire.ask(&[HELLO, LOGON])[0].contains("server: 'Engram/0'"));
    let listed = wire.query("SHOW DATABASES YIELD name, default");
    assert_eq!(listed, "['notes', true] ['system', false]");
}

#[test]
fn bolt_is_off_unless_asked_for_and_a_flag_overrides_the_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let args = || StartArgs {
        data_dir: Some("unused".into()),
        config: Some(file.path().to_owned()),
        ..StartArgs::default()
    };
    assert_eq!(args().resolve().unwrap().bolt, None);
    let text = "[bolt]\nbolt_listen = '127.0.0.1:1'\nbolt_advertise = 'localhost:2'";
    std::fs::write(file.path(), text).unwrap();
    let mut flags = args();
    flags.bolt.bolt_listen = Some("127.0.0.1:3".into());
    let config = flags.resolve().unwrap();
    let bolt = config.bolt.unwrap();
    assert_eq!(
        (&*bolt.listen, bolt.advertise.as_deref()),
        ("127.0.0.1:3", Some("localhost:2"))
    );
    assert_eq!(config.connections.bolt_max, 1_024);
}

/// The rule is checked before anything is bound.
#[test]
fn an_unprotected_bolt_port_stays_on_loopback() {
    let directory = tempfile::tempdir().unwrap();
    let mut start = Command::new(env!("CARGO_BIN_EXE_engram"));
    start
        .args(["start", "--bolt-listen=0.0.0.0:0", "--data-dir"])
        .arg(directory.path());
    start.args(["listen", "peer-listen", "http-listen"].map(|it| format!("--{it}=127.0.0.1:0")));
    let output = start.output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("refusing to listen on 0.0.0.0:0"), "{error}");
}
