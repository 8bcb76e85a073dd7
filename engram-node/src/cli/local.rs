//! Opens the directory of `--local`, or the file of `--pack`, for the client commands.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_cli::context::{ConsoleFiles, Database, DatabaseUse};
use engram_client::ClientBuilder;
use engram_seams::{BoxFuture, Stream};
use engram_server::doors::http::console_file;
use engram_server::local::{Local, OpenError, OpenOptions, open_pack};

use super::failure::{Exit, Failure};
use super::start::no_start;
use super::text::shell_word;

pub fn open(
    path: PathBuf,
    usage: DatabaseUse,
    wait: Duration,
) -> BoxFuture<Result<Arc<dyn Database>, Failure>> {
    let options = OpenOptions::default().create(usage == DatabaseUse::Create);
    Box::pin(async move {
        let opened = match usage {
            DatabaseUse::Pack => open_pack(&path).await,
            _ => options.wait(wait).open(&path).await,
        };
        let local = opened.map_err(|error| failure(&error, &path))?;
        let has_upgraded = local.has_upgraded().await;
        Ok(Arc::new(Directory(local, has_upgraded)) as Arc<dyn Database>)
    })
}

/// With whether opening it has upgraded it.
struct Directory(Local, bool);

impl Database for Directory {
    fn client_builder(&self) -> ClientBuilder {
        self.0.client_builder()
    }

    fn connect(&self) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        let local = self.0.clone();
        Box::pin(async move { local.connect_stream().await.map_err(io::Error::other) })
    }

    fn has_upgraded(&self) -> bool {
        self.1
    }

    fn console_files(&self) -> ConsoleFiles {
        console_file
    }

    fn close(&self) -> BoxFuture<()> {
        Box::pin(self.0.clone().close())
    }
}

pub(super) fn failure(error: &OpenError, path: &Path) -> Failure {
    let path = path.to_string_lossy();
    let path = shell_word(&path);
    let (exit, code, next) = match error {
        OpenError::Start(error) => return no_start(error),
        OpenError::Client(error) => return Failure::from((**error).clone()),
        OpenError::Missing(_) => (
            Exit::Usage,
            "NO_DATABASE",
            format!("check the path, or create one: engram space create NAME --local {path}"),
        ),
        OpenError::Foreign(_) => (
            Exit::Usage,
            "NOT_A_DATABASE",
            "--local with a new or empty directory".to_owned(),
        ),
        OpenError::Clustered(_) => (
            Exit::Usage,
            "PART_OF_CLUSTER",
            format!(
                "engram start --data-dir {path}, or --endpoint with another node of the cluster"
            ),
        ),
        OpenError::Busy { .. } => (
            Exit::Unavailable,
            "DIRECTORY_BUSY",
            "a longer --deadline".to_owned(),
        ),
        OpenError::Pack { .. } => (Exit::Refused, "PACK_UNREADABLE", String::new()),
        _ => return Failure::usage(error.to_string(), ""),
    };
    Failure {
        code: code.to_owned(),
        ..Failure::new(exit, error.to_string(), next)
    }
}
