//! The limits of messages, results, transactions and connections.

use std::io::Write as _;

use engram_bolt::limits::{BOLT_GREETING_BYTES_MAX, BOLT_OPEN_RESULTS_MAX};

use super::wire::{BEGIN, CLOSED, HELLO, LOGON, Node, PULL_ALL, RESET, run};

#[tokio::test(flavor = "multi_thread")]
async fn messages_and_results_over_a_limit_are_refused() {
    let node = Node::start(&[]).await;
    let mut stranger = node.anonymous();
    let size = BOLT_GREETING_BYTES_MAX as u16 + 1;
    stranger.0.write_all(&size.to_be_bytes()).unwrap();
    assert!(stranger.answer().contains("authenticate first"));
    assert_eq!(stranger.answer(), CLOSED);

    let long = run(&format!("RETURN size('{}')", "x".repeat(100_000)));
    let mut wire = node.anonymous();
    assert!(wire.ask(&[HELLO, LOGON, &long, PULL_ALL])[3].starts_with("[100000] "));

    let with_parameter = |value: &[u8]| [&[0xB3, 0x10, 0x80, 0xA1, 0x80], value, &[0xA0]].concat();
    let repeated = "CREATE (n {text: reduce(text = 'x', i IN range(1, 17) | text + text)}) \
                    RETURN [i IN range(1, 1000000) | n]";
    for (message, why) in [
        (with_parameter(&vec![0x91; 1 << 20]), "nested deeper"),
        (
            with_parameter(&[0xD6, 0xFF, 0xFF, 0xFF, 0xFF]),
            "ends within",
        ),
        (
            with_parameter(&vec![0; 65 << 20]),
            "more than 67108864 bytes",
        ),
        (run(repeated), "QueryLimit"),
    ] {
        let answers = wire.ask(&[&message, PULL_ALL]);
        assert!(answers[0].contains(why), "{answers:?}");
        assert_eq!(wire.ask(&[RESET]), ["SUCCESS {}"]);
    }
    assert_eq!(wire.query("MATCH (n) RETURN count(n)"), "[0]");

    let (statement, mut requests) = (run("RETURN 1"), vec![BEGIN]);
    requests.extend([&*statement; BOLT_OPEN_RESULTS_MAX + 1]);
    let answers = wire.ask(&requests);
    assert!(answers[BOLT_OPEN_RESULTS_MAX].starts_with("SUCCESS"));
    assert!(answers[BOLT_OPEN_RESULTS_MAX + 1].contains("unread results"));
}

/// A node has room for 1,024 open transactions.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_ends_with_its_connection_or_a_reset() {
    let node = Node::start(&[]).await;
    let (mut staying, statement) = (node.client(), run("RETURN 1"));
    for _ in 0..1_050 {
        for wire in [&mut node.client(), &mut staying] {
            let answers = wire.ask(&[BEGIN, &statement]);
            assert!(answers[1].starts_with("SUCCESS"), "{answers:?}");
        }
        staying.ask(&[RESET]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_port_evicts_an_idle_connection_but_none_with_a_transaction() {
    let node = Node::start(&["--bolt-connections-max=2"]).await;
    let mut first = node.client();
    first.ask(&[BEGIN, &run("RETURN 1"), PULL_ALL]);
    let mut idle = node.client();
    // A newcomer is refused while the idle one has been idle only briefly.
    let mut second = loop {
        let mut wire = node.socket();
        if wire.offer([0, 0, 4, 5]).is_some() {
            break wire;
        }
    };
    assert_eq!(idle.answer(), CLOSED);
    second.ask(&[HELLO, LOGON, BEGIN]);
    assert_eq!(node.socket().offer([0, 0, 4, 5]), None);
    assert_eq!(
        [first.query("RETURN 1"), second.query("RETURN 2")],
        ["[1]", "[2]"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_and_anonymous_connections_expire() {
    let idle = Node::start(&["--bolt-idle-timeout-millis=5000"]).await;
    let anonymous = Node::start(&["--handshake-timeout-millis=5000"]).await;
    let (mut expiring, mut staying) = (idle.client(), anonymous.client());
    assert_eq!(anonymous.anonymous().answer(), CLOSED);
    assert_eq!(expiring.answer(), CLOSED);
    assert_eq!(staying.query("RETURN 1"), "[1]");
}
