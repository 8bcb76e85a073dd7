//! Local mode: the node inside this process, behind the ordinary client (ADR 0023).
//!
//! The process that has the store's lock is the *holder*: it runs the node, without a network port. Every other
//! process is a *guest* and reaches that node through a Unix socket in the directory. A guest whose connection
//! breaks competes for the lock again, and the client's retries do the rest.

mod access;
mod directory;
mod net;
mod no_disk;
mod node;
mod pack;
pub mod socket;

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_client::{Client, ClientBuilder};
use engram_cluster::seams::Stream;

use self::access::{Access, Connector};
use crate::server::ServerError;

pub use pack::open_pack;
pub use socket::SOCKET_FILE;

const WAIT_DEFAULT: Duration = Duration::from_secs(60);
/// The client needs an address. It is never dialled, and counts as loopback for tokens.
const ENDPOINT: &str = "localhost:0";

/// Why a directory cannot be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    #[error("there is no Engram database in {}", .0.display())]
    Missing(PathBuf),
    #[error("{} is not empty and is not an Engram database", .0.display())]
    Foreign(PathBuf),
    #[error("{} belongs to a node of a larger cluster, and that node is not running", .0.display())]
    Clustered(PathBuf),
    #[error("another process holds {} and did not answer on its socket within {waited:?}", path.display())]
    Busy { path: PathBuf, waited: Duration },
    #[error("{} has been closed", .0.display())]
    Closed(PathBuf),
    #[error("cannot use {}: {source}", path.display())]
    Io {
        path: PathBuf,
        source: std::io::Error,
    },
    #[error("the node cannot start: {0}")]
    Start(#[from] Box<ServerError>),
    #[error(transparent)]
    Client(#[from] Box<engram_client::Error>),
    #[error("{}: {reason}", place.display())]
    Pack { place: PathBuf, reason: String },
}

impl OpenError {
    fn io(path: &Path) -> impl Fn(std::io::Error) -> Self + '_ {
        move |source| Self::Io {
            path: path.to_owned(),
            source,
        }
    }

    fn start(error: impl Into<ServerError>) -> Self {
        Self::Start(Box::new(error.into()))
    }
}

/// How to open a directory.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct OpenOptions {
    create: bool,
    wait: Duration,
}

impl Default for OpenOptions {
    fn default() -> Self {
        Self {
            create: true,
            wait: WAIT_DEFAULT,
        }
    }
}

impl OpenOptions {
    /// Whether a missing or empty directory becomes a new database. Default true.
    pub fn create(self, create: bool) -> Self {
        Self { create, ..self }
    }

    /// How long to wait for another process that holds the directory but does not serve it, for example while it
    /// starts or stops. Default 60 s.
    pub fn wait(self, wait: Duration) -> Self {
        Self { wait, ..self }
    }

    /// Opens the database in `path`. Call inside a tokio runtime.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub async fn open(self, path: impl AsRef<Path>) -> Result<Local, OpenError> {
        // The working directory may change before this process has to take over.
        let path = std::path::absolute(&path).map_err(OpenError::io(path.as_ref()))?;
        let access = Arc::new(Access::new(path, self.wait));
        access.connect(self.create).await?;
        let client = client_builder(&access).build().map_err(Box::new)?;
        Ok(Local { client, access })
    }
}

/// Opens the database in the directory `path`, and creates it if the directory is missing or empty. Call inside a
/// tokio runtime. [`OpenOptions`] has the alternatives.
///
/// # Errors
/// See [`OpenError`].
pub async fn open(path: impl AsRef<Path>) -> Result<Local, OpenError> {
    OpenOptions::default().open(path).await
}

/// An open directory. It dereferences to its [`Client`].
///
/// Without [`Self::close`], the node stops in the background when the last of its clients is dropped. Every
/// acknowledged write is on disk either way.
#[derive(Clone)]
pub struct Local {
    client: Client,
    access: Arc<Access>,
}

impl Local {
    /// A builder for a client of this directory with other settings, such as a deadline or a token.
    pub fn client_builder(&self) -> ClientBuilder {
        client_builder(&self.access)
    }

    /// Whether this process runs the node at present.
    pub async fn is_holder(&self) -> bool {
        self.access.is_holder().await
    }

    /// Whether this process has converted the directory of an earlier release, which then no longer opens it.
    pub async fn has_upgraded(&self) -> bool {
        self.access.has_upgraded().await
    }

    /// A new connection to the node's client port.
    pub async fn connect_stream(&self) -> Result<Box<dyn Stream>, OpenError> {
        self.access.connect(false).await
    }

    /// Stops the node if this process runs it, after the calls of other processes have finished, and releases the
    /// directory. The clients of this handle open no further connection.
    pub async fn close(self) {
        self.access.close().await;
    }
}

impl Deref for Local {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl std::fmt::Debug for Local {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Local").field(&self.access.path()).finish()
    }
}

fn client_builder(access: &Arc<Access>) -> ClientBuilder {
    let builder = Client::builder()
        .endpoint(ENDPOINT)
        .routing(false)
        .machine(Arc::new(Connector(Arc::clone(access))));
    match access.is_pack() {
        // No second attempt would be quicker, so the first gets the whole deadline.
        true => builder.attempt_timeout(Duration::MAX),
        false => builder,
    }
}

/// Compiles the example of the guide.
#[cfg(doctest)]
#[doc = include_str!("../../../../../docs/guides/local-mode.md")]
struct LocalModeGuide;
