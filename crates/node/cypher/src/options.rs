//! What the caller supplies to one execution of a statement.

use std::ops::ControlFlow;
use std::time::Duration;

use engram_encoding::streams::Reader;
use engram_encoding::text::Encoding;

use crate::error::Result;
use crate::limits::Limits;
use crate::outcome::Outcome;
use crate::procedures::Procedures;
use crate::transaction::Changes;
use crate::value::{Map, Value};

/// The code of an error of the store or of [`Options::commit_batch`] that is due to the statement's values, so that
/// `ON ERROR` applies to it.
pub const WRITE_REFUSED: &str = "WriteRefused";

#[derive(Clone)]
#[non_exhaustive]
pub struct Options<'a> {
    pub parameters: Map,
    /// The time that `datetime()` and its kin return.
    pub now_unix_nanos: i128,
    /// Uniform random bits, for `rand()` and `randomUUID()`.
    pub random: &'a dyn Fn() -> u64,
    /// Called regularly. An error, usually of the kind `Interrupted`, ends the statement.
    pub interrupt: &'a dyn Fn() -> Result<()>,
    pub limits: Limits,
    /// Told the bytes in use whenever they pass their highest value so far by a further MiB, so that statements can
    /// share a pool. An error ends the statement.
    pub memory: &'a dyn Fn(usize) -> Result<()>,
    /// Carries out the procedures whose signatures were given to [`prepare`](crate::prepare).
    pub procedures: Option<&'a dyn Procedures>,
    /// Commits one batch of `CALL { .. } IN TRANSACTIONS`, which is refused without it. When it returns, the store must
    /// show the batch, and its handles and tokens must keep their meaning: what the batch has deleted gets a new handle if
    /// it is created again. An error of the kind `Conflict` says that the store shows a later state without the batch,
    /// which then runs again.
    pub commit_batch: Option<&'a dyn Fn(Changes) -> Result<()>>,
    /// Serves `SHOW DATABASES`, `CREATE DATABASE` and `DROP DATABASE`, which are refused without it.
    pub databases: Option<&'a dyn Databases>,
    /// Takes the rows of a large result while the statement runs. A statement that writes does not use it.
    pub sink: Option<&'a dyn RowSink>,
    /// Serves `LOAD CSV`, which is refused without it, and describes the server.
    pub environment: Option<&'a dyn Environment>,
}

impl<'a> Options<'a> {
    /// No parameters, no interruption and the default limits.
    pub fn new(now_unix_nanos: i128, random: &'a dyn Fn() -> u64) -> Self {
        Self {
            parameters: Map::default(),
            now_unix_nanos,
            random,
            interrupt: &|| Ok(()),
            limits: Limits::default(),
            memory: &|_| Ok(()),
            procedures: None,
            commit_batch: None,
            databases: None,
            sink: None,
            environment: None,
        }
    }
}

/// Takes a result in parts. The outcome of the statement has the rows that follow the last part.
pub trait RowSink {
    /// The bytes of rows that are held back at first. A smaller result has no parts.
    fn held_bytes(&self) -> usize;

    /// May block. A part has only columns and rows. `Break` ends the statement as a `LIMIT` would.
    fn take(&self, part: Outcome) -> Result<ControlFlow<()>>;
}

/// What surrounds a statement: files, its caller and the server.
pub trait Environment {
    /// The file at a URL of `LOAD CSV`, decompressed, and the encoding that its server declares. If reading fails
    /// with an [`Error`](crate::Error) inside, that is the error of the statement.
    fn open(&self, url: &str) -> Result<(Reader<'static>, Option<&'static Encoding>)>;

    /// The name of the database that the statement runs on.
    fn database(&self) -> String;

    /// The caller's name and role.
    fn user(&self) -> (String, String);

    /// The name, value and description of each setting that concerns statements.
    fn settings(&self) -> Vec<(&'static str, Value, &'static str)>;

    /// Blocks, unless the statement is interrupted.
    fn sleep(&self, time: Duration) -> Result<()>;
}

/// The caller's set of databases. Changes to it take effect at once, outside any transaction.
pub trait Databases {
    /// The database that the statement runs on.
    fn current(&self) -> String;

    fn names(&self) -> Result<Vec<String>>;

    /// Called only for a name that [`Databases::names`] lacks.
    fn create(&self, name: &str) -> Result<()>;

    /// Called only for a name that [`Databases::names`] has.
    fn remove(&self, name: &str) -> Result<()>;
}
