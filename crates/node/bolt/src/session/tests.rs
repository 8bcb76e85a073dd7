use engram_cypher::{Map, MemoryStore, Options, prepare};

use super::*;
use crate::packstream::Reader;
use crate::{Inbox, Room, StatementKind};

struct Unlimited;

impl Room for Unlimited {
    fn cover(&self, _: usize) -> engram_cypher::Result<()> {
        Ok(())
    }
}

/// A session whose calls run on a store in memory.
struct Client {
    session: Session,
    commit: Option<Failure>,
    is_overtaken: bool,
}

impl Client {
    fn connected(version: Version) -> Self {
        Self {
            session: Session::new(version, "agent".into(), "bolt-1".into()),
            commit: None,
            is_overtaken: false,
        }
    }

    fn ready(driver: &str) -> Self {
        let mut client = Self::connected(Version::NEWEST);
        client.send(hello(driver, ""));
        assert_eq!(client.send(logon("right")), "SUCCESS {}");
        client
    }

    fn answer(&mut self, call: Call) -> Result<Answer, Failure> {
        match call {
            Call::Authenticate(secret) if secret.0 != "right" => Err(Failure::invalid("wrong")),
            Call::Run(it, _) | Call::RunInTransaction(it) => {
                let prepared = prepare(&it.text, &[])?;
                let outcome = MemoryStore::new().run(&prepared, &Options::new(0, &|| 0))?;
                let cursor = Cursor::new(outcome, StatementKind::of(&prepared), Unlimited)?;
                Ok(Answer::Result(Box::new(cursor)))
            }
            Call::Commit => {
                (self.commit.take()).map_or(Ok(Answer::Committed { bookmark: None }), Err)
            }
            _ => Ok(Answer::Done),
        }
    }

    /// The answers as text, and `CLOSE` if the connection ends.
    fn send(&mut self, request: Request) -> String {
        let (mut out, mut inbox, mut lines) = (Outbox::default(), Inbox::default(), Vec::new());
        let mut step = self.session.step(Ok(request), self.is_overtaken, &mut out);
        if let Step::Call(call) = step {
            let result = self.answer(call);
            step = self.session.finish(result, &mut out);
        }
        inbox.buffer().extend(out.take().concat());
        while let Some(message) = inbox.next(true) {
            let (tag, fields) = Reader::new(&message.unwrap()).message().unwrap();
            lines.push(match tag {
                SUCCESS => format!("SUCCESS {}", fields[0]),
                FAILURE => format!("FAILURE {}", fields[0]),
                IGNORED => "IGNORED".to_owned(),
                _ => fields[0].to_string(),
            });
        }
        lines.extend((step == Step::Close).then(|| "CLOSE".to_owned()));
        lines.join(" ")
    }
}

fn hello(driver: &str, secret: &str) -> Request {
    let (driver, secret) = (driver.to_owned(), Secret(secret.to_owned()));
    Request::Hello { driver, secret }
}

fn logon(secret: &str) -> Request {
    Request::Logon(Secret(secret.to_owned()))
}

fn run(text: &str) -> Request {
    let (text, parameters) = (text.to_owned(), Map::default());
    Request::Run(Statement { text, parameters }, Settings::default())
}

fn begin() -> Request {
    Request::Begin(Settings::default())
}

fn portion(records: usize, result: Option<i64>) -> Portion {
    Portion { records, result }
}

const THREE: &str = "UNWIND [1, 2, 3] AS n RETURN n";
const MORE: &str = "SUCCESS {has_more: true}";
const END: &str = "SUCCESS {db: '', stats: {}, t_last: 0, type: 'r'}";

#[test]
fn nothing_but_authentication_is_possible_without_it() {
    let others = || [run(THREE), begin(), Request::Reset, logon("wrong")];
    for request in others() {
        let mut client = Client::connected(Version::NEWEST);
        client.send(hello("", "right"));
        assert!(client.send(request).ends_with("} CLOSE"));
    }
    for request in others() {
        let mut client = Client::ready("");
        client.send(Request::Logoff);
        assert!(client.send(request).ends_with("} CLOSE"));
    }
}

#[test]
fn hello_authenticates_in_bolt_5_0() {
    let version = Version::negotiate(&[0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]).unwrap();
    assert!((Client::connected(version).send(hello("", "wrong"))).ends_with("CLOSE"));
    let mut client = Client::connected(version);
    assert!(client.send(hello("", "right")).contains("server: 'agent'"));
    assert!(client.session.is_authenticated());
}

#[test]
fn the_results_of_a_transaction_are_read_in_portions_by_their_ids() {
    let mut client = Client::ready("");
    client.send(begin());
    assert!(client.send(run(THREE)).contains("qid: 0"));
    assert!(client.send(run("RETURN 'other'")).contains("qid: 1"));
    let mut send = |request| client.send(request);
    let first = portion(1, Some(0));
    assert_eq!(send(Request::Pull(first)), format!("[1] {MORE}"));
    assert_eq!(send(Request::Discard(first)), MORE);
    let latest = portion(9, None);
    assert_eq!(send(Request::Pull(latest)), format!("['other'] {END}"));
    assert_eq!(send(Request::Pull(first)), format!("[3] {END}"));
    assert!(send(Request::Pull(first)).contains("result 0 is not open"));
}

#[test]
fn a_failure_ends_the_transaction_and_requests_are_ignored_until_reset() {
    let mut client = Client::ready("");
    client.send(begin());
    assert!(client.send(run("RETURN")).starts_with("FAILURE"));
    assert!(!client.session.is_in_transaction());
    assert_eq!(client.send(Request::Commit), "IGNORED");
    assert_eq!(client.send(Request::Reset), "SUCCESS {}");
    assert!(client.send(run(THREE)).starts_with("SUCCESS"));
}

#[test]
fn a_reset_overtakes_a_commit_that_has_not_begun() {
    let mut client = Client::ready("");
    client.send(begin());
    client.is_overtaken = true;
    assert_eq!(client.send(Request::Commit), "IGNORED");
    assert!(!client.session.is_in_transaction());
}

#[test]
fn an_unknown_outcome_is_told_in_the_way_that_the_driver_does_not_retry() {
    let told = |driver| {
        let mut client = Client::ready(driver);
        client.send(begin());
        client.commit = Some(Failure::outcome_unknown("maybe"));
        client.send(Request::Commit)
    };
    assert_eq!(told("neo4j-python/6.4.1"), "CLOSE");
    assert!(told("other/1.0").starts_with("FAILURE {code: 'Neo.DatabaseError."));
}

#[test]
fn open_results_are_limited_and_dropped_after_a_silence() {
    let mut client = Client::ready("");
    client.send(begin());
    for _ in 0..BOLT_OPEN_RESULTS_MAX {
        assert!(client.send(run(THREE)).starts_with("SUCCESS"));
    }
    assert!(client.send(run(THREE)).contains("unread results"));
    client.send(Request::Reset);
    client.send(run(THREE));
    client.session.drop_results();
    assert!((client.send(Request::Pull(portion(1, None)))).contains("silent"));
}
