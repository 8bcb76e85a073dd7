//! `--local DIR` and `--pack FILE`: a directory or a pack instead of a cluster. The program that has the server opens it.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};
use engram_client::ClientBuilder;
use engram_seams::{BoxFuture, Stream};

use super::ClientArgs;
use crate::terminal::failure::Failure;

const PACK: &str = "pack";

/// The released [`ClientArgs`] can gain no field, so its value is read from the matches.
pub(super) fn pack_arg() -> Arg {
    Arg::new(PACK)
        .long(PACK)
        .value_name("FILE|URL")
        .value_parser(clap::value_parser!(PathBuf))
        .global(true)
        .help("Read from a file that `engram pack` wrote, without a node")
}

/// What a command needs of the directory that `--local` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DatabaseUse {
    None,
    Existing,
    /// The command creates a space, so it may create the database too.
    Create,
    /// The path is that of a pack, or its URL.
    Pack,
}

/// Opens a directory, and waits this long for another process that holds it.
#[doc(hidden)]
pub type Open = fn(PathBuf, DatabaseUse, Duration) -> BoxFuture<Result<Arc<dyn Database>, Failure>>;

/// The answer to a request for a file of the web console, or `None` for any other request.
#[doc(hidden)]
pub type ConsoleFiles = fn(&http::Method, &str) -> Option<http::Response<tonic::body::Body>>;

/// An open directory: all that the commands need of the server.
#[doc(hidden)]
pub trait Database: Send + Sync {
    fn client_builder(&self) -> ClientBuilder;
    /// A new connection to the node's client port.
    fn connect(&self) -> BoxFuture<io::Result<Box<dyn Stream>>>;
    fn console_files(&self) -> ConsoleFiles;
    fn close(&self) -> BoxFuture<()>;
}

impl ClientArgs {
    /// Chooses between `--pack`, `--local` and `--endpoint`: a flag beats the environment, which beats the default.
    pub(crate) fn choose_target(&mut self, matches: &ArgMatches) -> Result<(), Failure> {
        let (local, endpoint) = (
            matches.value_source("local"),
            matches.value_source("endpoint"),
        );
        let both = |message| {
            Err(Failure::usage(
                message,
                "the same command with only one of them",
            ))
        };
        if let Some(pack) = matches.get_one::<PathBuf>(PACK) {
            if local.max(endpoint) == Some(ValueSource::CommandLine) {
                return both("--pack replaces --local and --endpoint");
            }
            self.local = Some(pack.clone());
            self.connector.get_or_insert_default().is_pack = true;
        } else if local.is_some() && local == endpoint {
            return both("--local (ENGRAM_LOCAL) and --endpoint (ENGRAM_ENDPOINT) are both set");
        } else if local < endpoint {
            self.local = None;
        }
        Ok(())
    }

    pub(crate) fn is_pack(&self) -> bool {
        self.connector.as_ref().is_some_and(|it| it.is_pack)
    }

    /// Opens the directory of `--local`, if there is one, for [`Self::connect`].
    pub(crate) async fn open_local(
        &mut self,
        usage: DatabaseUse,
        open: Open,
    ) -> Result<(), Failure> {
        if let Some(path) = self.local.clone().filter(|_| usage != DatabaseUse::None) {
            let usage = if self.is_pack() {
                DatabaseUse::Pack
            } else {
                usage
            };
            let database = open(path, usage, self.deadline).await?;
            let connector = self.connector.get_or_insert_default();
            connector.builder = Some(Box::new(database.client_builder()));
            connector.database = Some(database);
        }
        Ok(())
    }

    /// The directory that [`Self::open_local`] has opened.
    pub(crate) fn database(&self) -> Result<&Arc<dyn Database>, Failure> {
        let database = self.connector.as_ref().and_then(|it| it.database.as_ref());
        database.ok_or_else(unsupported)
    }

    pub(crate) async fn close_local(&self) {
        if let Ok(database) = self.database() {
            database.close().await;
        }
    }
}

pub(super) fn unsupported() -> Failure {
    Failure::usage("this program has no local mode", "--endpoint HOST:PORT")
}
