//! The server: what it is opened with, and what runs beside its transport.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use engram_client::Client;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::oneshot;

use crate::error::Error;
use crate::graph::{Graph, Imported, MemoryFile};
use crate::handler::Handler;
use crate::hold::{Gate, Hold};
use crate::http::HttpListener;
use crate::limits::{PAGE_BYTES_DEFAULT, PAGE_BYTES_MAX, PAGE_BYTES_MIN};
use crate::space::Setup;
use crate::stdio;
use crate::tools::Context;

const DEFAULT_SPACE: &str = "memory";

/// What the tools may do.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// The only space that the tools can reach. Without it they use the space `memory`, and a call
    /// of one of Engram's own tools may name another.
    pub space: Option<String>,
    /// The embedder to give a space that has none; empty for none. Without it, a space that the
    /// server creates gets the built-in one, and others stay as they are.
    pub embedder: Option<String>,
    /// Offer only the tools that read, and write nothing.
    pub read_only: bool,
    /// The size at which an answer continues on another page.
    pub page_bytes: usize,
    /// The space, or `SPACE@BRANCH`, of a code graph. With it, the server also offers the code tools,
    /// which read that space and its branches.
    pub code_space: Option<String>,
    /// The working tree of that code graph.
    pub code_path: PathBuf,
    /// Also offer the tools that run Cypher and describe the graph. They only read.
    pub cypher: bool,
    /// The time that a Cypher statement may take, instead of the client's deadline.
    pub query_deadline: Option<Duration>,
    /// Receives warnings for the operator. It must not write to standard output.
    pub warn: fn(&str),
}

impl Default for Options {
    fn default() -> Self {
        Self {
            space: None,
            embedder: None,
            read_only: false,
            page_bytes: PAGE_BYTES_DEFAULT,
            code_space: None,
            code_path: PathBuf::from("."),
            cypher: false,
            query_deadline: None,
            warn: |_| {},
        }
    }
}

/// An MCP server over one database.
pub struct Server {
    context: Arc<Context>,
    setup: Setup,
}

impl Server {
    /// Creates the space if it is missing. It does not wait for a model.
    ///
    /// # Errors
    /// If the database does not answer, or the space does not suit the options.
    pub fn open(client: Client, mut options: Options) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            options.page_bytes = options.page_bytes.clamp(PAGE_BYTES_MIN, PAGE_BYTES_MAX);
            let name = options.space.as_deref().unwrap_or(DEFAULT_SPACE);
            let setup = Setup::begin(&client, name, &options).await?;
            let graph = Graph::new(client.space(name));
            let context = Arc::new(Context {
                client,
                graph,
                options,
                gate: Gate::default(),
            });
            Ok(Self { context, setup })
        })
    }

    /// Adds what the graph lacks of a file. `None` if the same records were imported before.
    ///
    /// # Errors
    /// If the server is read-only or a write fails. A repetition completes the import.
    pub fn import<'a>(
        &'a self,
        file: &'a MemoryFile,
    ) -> BoxFuture<'a, Result<Option<Imported>, Error>> {
        Box::pin(async move {
            if self.context.options.read_only {
                return Err(Error::Invalid("a read-only server cannot import".into()));
            }
            self.context.graph.import(file).await
        })
    }

    /// Makes tool calls and reads of the resource wait, so that [`Self::import`] can run while the
    /// server answers the handshake. Use one hold at a time.
    pub fn hold_calls(&self) -> Hold {
        self.context.gate.hold()
    }

    /// Serves one client on standard input and output, until the input ends or `shutdown` completes.
    ///
    /// # Errors
    /// If the client does not speak MCP.
    pub async fn serve_stdio(&self, shutdown: impl Future<Output = ()>) -> Result<(), Error> {
        self.serve(None, shutdown).await
    }

    /// Serves streamable HTTP until `shutdown` completes.
    ///
    /// # Errors
    /// If the socket fails.
    pub async fn serve_http(
        &self,
        listener: HttpListener,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        self.serve(Some(listener), shutdown).await
    }

    /// The only part that is compiled in the caller's crate.
    async fn serve(
        &self,
        listener: Option<HttpListener>,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let (stop, stopped) = oneshot::channel();
        let mut serving = self.transport(listener, stopped);
        tokio::select! {
            ended = &mut serving => return ended,
            () = shutdown => drop(stop),
        }
        serving.await
    }

    fn transport(
        &self,
        listener: Option<HttpListener>,
        stopped: oneshot::Receiver<()>,
    ) -> BoxFuture<'_, Result<(), Error>> {
        let handler = Handler::new(Arc::clone(&self.context));
        let shutdown = stopped.map(drop);
        let serving = match listener {
            Some(listener) => listener.serve(handler, shutdown).boxed(),
            None => stdio::serve(handler.with_subscriptions(), shutdown).boxed(),
        };
        self.with_upkeep(serving).boxed()
    }

    /// Upkeep stops wherever it is when serving ends: the next start resumes it.
    async fn with_upkeep<T>(&self, serving: impl Future<Output = T>) -> T {
        let Context {
            client,
            graph,
            options,
            gate,
        } = &*self.context;
        let upkeep = async {
            if !options.read_only && gate.opens().await {
                self.setup.finish(client, options.warn).await;
                graph.index_deferred_entities(options.warn).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            ended = serving => ended,
            never = Box::pin(upkeep) => never,
        }
    }
}
