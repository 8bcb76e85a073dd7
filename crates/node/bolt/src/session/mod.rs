//! The states of a connection, as a pure step.
//!
//! ```text
//! Connected --HELLO--> Anonymous --LOGON--> Ready --RUN--> Streaming --last PULL--> Ready
//!                          ^-----LOGOFF-------|---BEGIN--> InTransaction --COMMIT, ROLLBACK--> Ready
//! ```
//!
//! A failure leads to `Failed`, where requests are ignored until `RESET`. Before authentication it ends the connection, as
//! does a request that its state does not allow.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::chunks::{Outbox, for_each_message};
use crate::cursor::Cursor;
use crate::failure::Failure;
use crate::handshake::Version;
use crate::limits::{BOLT_OPEN_RESULTS_MAX, BOLT_RECEIVE_TIMEOUT, BOLT_SILENCE_MAX};
use crate::packstream::{Write as _, to_fourth};
use crate::request::{Portion, Request, Secret, Settings, Statement};
use crate::routing::RoutingTable;

const SUCCESS: u8 = 0x70;
const IGNORED: u8 = 0x7E;
const FAILURE: u8 = 0x7F;

/// Two answers are fitted to this driver.
const PYTHON_DRIVER: &str = "neo4j-python/";

/// What the caller does next.
#[derive(Debug, PartialEq)]
#[must_use]
pub enum Step {
    /// Take the next request.
    Next,
    /// Carry this out, and give the result to [`Session::finish`].
    Call(Call),
    /// Write the outbox, and close the connection.
    Close,
}

/// There is no call to roll back: the transaction has ended as soon as [`Session::is_in_transaction`] is false.
#[derive(Debug, PartialEq)]
pub enum Call {
    Authenticate(Secret),
    Route {
        database: Option<String>,
        dialled: Option<String>,
    },
    /// Run a statement as a transaction of its own.
    Run(Statement, Settings),
    Begin(Settings),
    RunInTransaction(Statement),
    Commit,
    /// Confirm that the client may still read its records.
    Confirm,
}

#[derive(Debug)]
pub enum Answer {
    /// To `Authenticate`, `Begin` and `Confirm`.
    Done,
    Table(RoutingTable),
    Result(Box<Cursor>),
    Committed {
        bookmark: Option<String>,
    },
}

/// What the current request needs of the statement that is still running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Its next part.
    Part,
    /// Its end, without further rows.
    End,
    /// Its end, with all remaining rows.
    Rest,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Connected,
    Anonymous,
    Ready,
    Streaming,
    InTransaction,
    Failed,
}

/// The request whose call is under way, where its answer does not say.
#[derive(Clone, Copy)]
enum Pending {
    Hello,
    Logon,
    Begin,
    Commit,
    /// A `ROUTE` that names no database.
    HomeRoute,
    Pull(Portion),
}

/// A request that waits for the statement that is still running.
enum Waiting {
    /// With the records that it still lacks.
    Pull(Portion),
    Discard(Portion),
    /// A transaction runs one statement at a time.
    Run(Statement),
    Commit,
}

pub struct Session {
    version: Version,
    agent: String,
    connection_id: String,
    is_python: bool,
    state: State,
    pending: Option<Pending>,
    waiting: Option<Waiting>,
    /// By their ids, which count the statements of the transaction.
    results: BTreeMap<i64, Box<Cursor>>,
    statements: i64,
}

impl Session {
    /// `agent` is what the server calls itself.
    pub fn new(version: Version, agent: String, connection_id: String) -> Self {
        Self {
            version,
            agent,
            connection_id,
            is_python: false,
            state: State::Connected,
            pending: None,
            waiting: None,
            results: BTreeMap::new(),
            statements: 0,
        }
    }

    pub fn is_authenticated(&self) -> bool {
        !matches!(self.state, State::Connected | State::Anonymous)
    }

    pub fn is_in_transaction(&self) -> bool {
        self.state == State::InTransaction
    }

    /// Whether the client would lose a transaction or records with its connection.
    pub fn has_open_work(&self) -> bool {
        matches!(self.state, State::Streaming | State::InTransaction)
    }

    /// `is_overtaken`: a `RESET` has arrived after the request.
    pub fn step(
        &mut self,
        request: Result<Request, Failure>,
        is_overtaken: bool,
        out: &mut Outbox,
    ) -> Step {
        use State::{Anonymous, Connected, Failed, InTransaction, Ready, Streaming};
        if is_overtaken && self.is_authenticated() {
            self.enter(Failed);
        }
        let request = match request {
            Ok(Request::Goodbye) => return Step::Close,
            Ok(Request::Reset) if self.is_authenticated() => return self.succeed(Ready, out),
            _ if self.state == Failed => {
                out.message(|it| _ = it.structure(IGNORED, 0));
                return Step::Next;
            }
            Ok(request) => request,
            Err(failure) => return self.fail(&failure, out),
        };
        match (self.state, request) {
            (Connected, Request::Hello { driver, secret }) => {
                self.is_python = driver.starts_with(PYTHON_DRIVER);
                match self.version.has_logon() {
                    true => self.greet(Anonymous, out),
                    false => self.call(Pending::Hello, Call::Authenticate(secret)),
                }
            }
            (Anonymous, Request::Logon(it)) => self.call(Pending::Logon, Call::Authenticate(it)),
            (Ready, Request::Logoff) if self.version.has_logon() => self.succeed(Anonymous, out),
            (Ready, Request::Telemetry) | (InTransaction, Request::Rollback) => {
                self.succeed(Ready, out)
            }
            (Ready, Request::Route { database, dialled }) => {
                self.pending = database.is_none().then_some(Pending::HomeRoute);
                Step::Call(Call::Route { database, dialled })
            }
            (Ready, Request::Run(it, settings)) => Step::Call(Call::Run(it, settings)),
            (Ready, Request::Begin(settings)) => self.call(Pending::Begin, Call::Begin(settings)),
            (InTransaction, Request::Run(..)) if self.results.len() >= BOLT_OPEN_RESULTS_MAX => {
                let message = format!(
                    "the transaction has {BOLT_OPEN_RESULTS_MAX} unread results; read or discard some"
                );
                self.fail(&Failure::invalid(message), out)
            }
            (InTransaction, Request::Run(it, _)) => self.go_on(Waiting::Run(it), out),
            (InTransaction, Request::Commit) => self.go_on(Waiting::Commit, out),
            (Streaming | InTransaction, Request::Pull(portion)) => {
                self.call(Pending::Pull(portion), Call::Confirm)
            }
            (Streaming | InTransaction, Request::Discard(portion)) => {
                self.go_on(Waiting::Discard(portion), out)
            }
            (state, _) => {
                let message = format!("Bolt does not allow this request in the state {state:?}");
                let _ = self.fail(&Failure::invalid(message), out);
                Step::Close
            }
        }
    }

    /// Answers the request whose [`Call`] had this result.
    pub fn finish(&mut self, result: Result<Answer, Failure>, out: &mut Outbox) -> Step {
        match (result, self.pending.take()) {
            // It then raises `IncompleteCommit`. Other drivers might take a lost connection for a reason to retry.
            (Err(failure), Some(Pending::Commit))
                if failure.is_outcome_unknown() && self.is_python =>
            {
                self.enter(State::Failed);
                Step::Close
            }
            (Err(failure), _) => self.fail(&failure, out),
            (Ok(Answer::Done), Some(Pending::Hello)) => self.greet(State::Ready, out),
            (Ok(Answer::Done), Some(Pending::Logon)) => self.succeed(State::Ready, out),
            (Ok(Answer::Done), Some(Pending::Begin)) => self.succeed(State::InTransaction, out),
            (Ok(Answer::Done), Some(Pending::Pull(portion))) => {
                self.go_on(Waiting::Pull(portion), out)
            }
            (Ok(Answer::Done), _) => unreachable!("the call has an answer of its own"),
            (Ok(Answer::Table(table)), pending) => {
                // It files a table under the name in it. Without one under no name, sessions that name no database
                // would ask only the node in the URL, and fail for as long as that is down.
                let is_unnamed = self.is_python && matches!(pending, Some(Pending::HomeRoute));
                success(out, |it| table.write(it.map(1).string("rt"), !is_unnamed))
            }
            (Ok(Answer::Result(cursor)), _) => self.open(cursor, out),
            (Ok(Answer::Committed { bookmark }), _) => {
                self.enter(State::Ready);
                success(out, |it| match bookmark {
                    Some(bookmark) => _ = it.map(1).string("bookmark").string(&bookmark),
                    None => _ = it.map(0),
                })
            }
        }
    }

    /// Whether a partial cursor has yet to get its last part. If not, its statement is to be cancelled.
    pub fn has_running_statement(&self) -> bool {
        self.results
            .values()
            .next_back()
            .is_some_and(|it| it.is_open())
    }

    /// After [`Step::Next`]: unless this is `None`, the request has no summary yet, and [`Self::resume`] must follow.
    pub fn need(&self) -> Option<Need> {
        Some(match self.waiting.as_ref()? {
            Waiting::Discard(portion) if portion.records == usize::MAX => Need::End,
            Waiting::Pull(_) | Waiting::Discard(_) => Need::Part,
            Waiting::Run(_) => Need::Rest,
            Waiting::Commit => Need::End,
        })
    }

    /// Goes on with the request that had a [`Need`]. `None` says that the statement was cancelled, as [`Need::End`] allows.
    pub fn resume(&mut self, next: Result<Option<Box<Cursor>>, Failure>, out: &mut Outbox) -> Step {
        let waiting = self.waiting.take().expect("a request has a need");
        let cursor = self.results.values_mut().next_back();
        let cursor = cursor.expect("a statement is running");
        match next {
            Ok(Some(next)) => cursor.extend(next),
            Ok(None) => cursor.is_partial = false,
            Err(failure) => return self.fail(&failure, out),
        }
        self.go_on(waiting, out)
    }

    fn go_on(&mut self, request: Waiting, out: &mut Outbox) -> Step {
        match request {
            Waiting::Pull(portion) => self.advance(portion, true, out),
            Waiting::Discard(portion) => self.advance(portion, false, out),
            request if self.has_running_statement() => self.wait(request),
            Waiting::Run(statement) => Step::Call(Call::RunInTransaction(statement)),
            Waiting::Commit => self.call(Pending::Commit, Call::Commit),
        }
    }

    fn wait(&mut self, request: Waiting) -> Step {
        self.waiting = Some(request);
        Step::Next
    }

    /// Frees the records of a client that has been silent for too long.
    pub fn drop_results(&mut self) {
        self.results.clear();
    }

    fn enter(&mut self, state: State) {
        (self.state, self.statements) = (state, 0);
        self.results.clear();
    }

    fn call(&mut self, pending: Pending, call: Call) -> Step {
        self.pending = Some(pending);
        Step::Call(call)
    }

    fn succeed(&mut self, next: State, out: &mut Outbox) -> Step {
        self.enter(next);
        success(out, |it| _ = it.map(0))
    }

    fn greet(&mut self, next: State, out: &mut Outbox) -> Step {
        self.enter(next);
        success(out, |it| {
            it.map(3).string("server").string(&self.agent);
            it.string("connection_id").string(&self.connection_id);
            it.string("hints").map(1);
            it.string("connection.recv_timeout_seconds");
            it.int(BOLT_RECEIVE_TIMEOUT.as_secs().cast_signed());
        })
    }

    fn fail(&mut self, failure: &Failure, out: &mut Outbox) -> Step {
        out.message(|it| {
            it.structure(FAILURE, 1).map(2);
            it.string("code").string(&failure.code);
            it.string("message").string(&failure.message);
        });
        if !self.is_authenticated() {
            return Step::Close;
        }
        self.enter(State::Failed);
        Step::Next
    }

    fn open(&mut self, cursor: Box<Cursor>, out: &mut Outbox) -> Step {
        let (id, is_named) = (self.statements, self.is_in_transaction());
        let step = success(out, |it| {
            it.map(2 + usize::from(is_named));
            it.string("fields").strings(&cursor.columns);
            it.string("t_first").int(cursor.took.as_millis() as i64);
            if is_named {
                it.string("qid").int(id);
            }
        });
        if !is_named {
            self.state = State::Streaming;
        }
        self.results.insert(id, cursor);
        self.statements += 1;
        step
    }

    /// Sends or skips the records of a portion.
    fn advance(&mut self, mut portion: Portion, sends: bool, out: &mut Outbox) -> Step {
        let id = portion.result.unwrap_or(self.statements - 1);
        let Some(cursor) = self.results.get_mut(&id) else {
            let message = format!(
                "result {id} is not open: it was read to its end, or the client was silent for {} s",
                BOLT_SILENCE_MAX.as_secs()
            );
            return self.fail(&Failure::invalid(message), out);
        };
        let lacking = cursor.take(portion.records, |records| {
            if sends && self.version.is_fourth() {
                for_each_message(&records, |mut record| {
                    out.message(|it| to_fourth(&mut record, it))
                });
            } else if sends {
                out.framed(records);
            }
        });
        if lacking > 0 && cursor.is_open() {
            if portion.records != usize::MAX {
                portion.records = lacking;
            }
            return self.wait(match sends {
                true => Waiting::Pull(portion),
                false => Waiting::Discard(portion),
            });
        }
        if cursor.has_more() {
            return success(out, |it| _ = it.map(1).string("has_more").boolean(true));
        }
        let step = success(out, |it| cursor.write_summary(it));
        self.results.remove(&id);
        if self.state == State::Streaming {
            self.enter(State::Ready);
        }
        step
    }
}

fn success(out: &mut Outbox, metadata: impl FnOnce(&mut Vec<u8>)) -> Step {
    out.message(|it| metadata(it.structure(SUCCESS, 1)));
    Step::Next
}
