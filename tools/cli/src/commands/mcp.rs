//! `engram mcp`: serves memory to an agent. Standard output belongs to the protocol.

use std::io::IsTerminal as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use engram_mcp::limits::{FILE_BYTES_MAX, PAGE_BYTES_DEFAULT, PAGE_BYTES_MAX, PAGE_BYTES_MIN};
use engram_mcp::{Error, HttpListener, HttpOptions, MemoryFile, Options, Server};
use engram_seams::signals;
use engram_types::scope::split_space;
use tokio::sync::oneshot;

use super::space::embedder_name;
use crate::context::{ClientArgs, DatabaseUse, Open};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::{output, text};

/// Of a Cypher statement, unless `--deadline` is given.
const QUERY_DEADLINE: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Args)]
pub struct McpArgs {
    /// Confine all tools to this space [default: "memory", and a call may name another]
    #[arg(long, value_name = "NAME")]
    space: Option<String>,
    /// Offer only the tools that read
    #[arg(long)]
    read_only: bool,
    /// First import a memory.jsonl of the reference memory server; repeat for several files
    ///
    /// It adds what is missing. A file whose records were imported before is skipped.
    #[arg(long, value_name = "FILE", conflicts_with = "read_only")]
    import: Vec<PathBuf>,
    /// Embedder for a space that has none: builtin, builtin:int8, OWNER/MODEL, none, or a name from the configuration
    ///
    /// A space that this command creates gets builtin:int8 by default. The model loads in the background.
    #[arg(long, value_name = "NAME", conflicts_with = "read_only")]
    embedder: Option<String>,
    /// Also offer the code tools, on a space of `engram code index`
    #[arg(long, value_name = "SPACE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    code: Option<String>,
    /// The working tree of --code, for the impact of a diff [default: the current directory]
    #[arg(long, value_name = "DIR", requires = "code")]
    code_path: Option<PathBuf>,
    /// Also offer the tools that read with Cypher and describe the graph
    #[arg(long)]
    cypher: bool,
    /// Size at which an answer continues on another page
    #[arg(long, value_name = "BYTES", default_value_t = PAGE_BYTES_DEFAULT,
          value_parser = clap::builder::RangedU64ValueParser::<usize>::new()
              .range(PAGE_BYTES_MIN as u64..=PAGE_BYTES_MAX as u64))]
    page_bytes: usize,
    /// Serve streamable HTTP at /mcp instead of stdio, on IP:PORT or a loopback PORT
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1, default_missing_value = "7480",
          value_parser = parse_address, help_heading = "HTTP")]
    http: Option<SocketAddr>,
    /// File with the bearer token that MCP clients must send; required off loopback
    #[arg(long, value_name = "FILE", requires = "http", help_heading = "HTTP")]
    http_token_file: Option<PathBuf>,
    /// Also accept requests for this host name; repeat for several
    #[arg(long, value_name = "HOST", requires = "http", help_heading = "HTTP")]
    allow_host: Vec<String>,
    /// Accept requests with this Origin header, such as http://localhost:6274; repeat for several
    #[arg(long, value_name = "ORIGIN", requires = "http", help_heading = "HTTP")]
    allow_origin: Vec<String>,
}

/// Serves until standard input ends, or until SIGTERM or SIGINT.
pub(super) async fn run(args: &McpArgs, client: &ClientArgs, open: Open) -> Result<Exit, Failure> {
    if client.pack.is_some() && !args.read_only {
        return Err(Failure::usage(
            "a pack is read-only",
            "the same command with --read-only",
        ));
    }
    // Mistakes in the arguments come first, before a directory or a space is created.
    let files = args.import.iter().map(|path| read_file(path));
    let files = files.collect::<Result<Vec<_>, _>>()?;
    let listener = match args.http {
        Some(address) => Some(listen(args, address).await?),
        None => None,
    };
    let mut client = client.clone();
    client.local = client.local.as_deref().map(expand_home);
    let usage = match args.read_only {
        true => DatabaseUse::Existing,
        false => DatabaseUse::Create,
    };
    client.open_local(usage, open).await?;
    let ended = Box::pin(serve(args, &client, files, listener)).await;
    client.close_local().await;
    ended
}

async fn serve(
    args: &McpArgs,
    client: &ClientArgs,
    files: Vec<MemoryFile>,
    listener: Option<HttpListener>,
) -> Result<Exit, Failure> {
    let mut options = Options::default();
    let (space, scope) = args.space.as_deref().map(split_space).unzip();
    options.space = space.map(str::to_owned);
    options.embedder = args
        .embedder
        .as_deref()
        .map(|it| embedder_name(it).to_owned());
    options.read_only = args.read_only;
    options.page_bytes = args.page_bytes;
    options.cypher = args.cypher;
    options.query_deadline = client.has_default_deadline.then_some(QUERY_DEADLINE);
    options.code_space.clone_from(&args.code);
    if let Some(path) = &args.code_path {
        options.code_path = expand_home(path);
    }
    options.warn = warn;
    let connected = match (scope.flatten(), client.scope()) {
        (Some(_), Some(_)) => return Err(Failure::usage("--space already names a scope", "")),
        (Some(scope), None) => client.connect()?.with_scope(scope),
        (None, _) => client.connect()?,
    };
    if client.pack.is_some() && options.space.is_none() {
        options.space = connected.list_spaces().await?.pop().map(|it| it.name);
    }
    let server = Server::open(connected, options).await;
    let server = server.map_err(failure)?;
    // A client gives the handshake a few seconds, so only the calls wait for the import.
    let (signal, interruption, hold) = (signals()?, signals()?, server.hold_calls());
    let (fail, failed) = oneshot::channel::<()>();
    let importing = async {
        let imported = tokio::select! {
            biased;
            imported = import_all(&server, &args.import, files) => imported,
            () = interruption => {
                let message = "the import was interrupted; the next start completes it";
                Err(Failure::new(Exit::Unavailable, message, ""))
            }
        };
        match imported {
            Ok(()) => hold.release(),
            Err(_) => drop((hold, fail.send(()))),
        }
        imported
    };
    let shutdown = async {
        tokio::select! {
            () = signal => {}
            Ok(()) = failed => {}
        }
    };
    let (ended, imported) = tokio::join!(biased; transport(&server, listener, shutdown), importing);
    imported?;
    ended.map(|()| Exit::Ok).map_err(failure)
}

async fn transport(
    server: &Server,
    listener: Option<HttpListener>,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    match listener {
        Some(listener) => {
            output::note(&format!("Serving MCP at {}", listener.url()));
            server.serve_http(listener, shutdown).await
        }
        None => {
            if std::io::stdin().is_terminal() {
                output::note("Waiting for an MCP client on standard input. Ctrl-D ends it.");
            }
            server.serve_stdio(shutdown).await
        }
    }
}

async fn import_all(
    server: &Server,
    paths: &[PathBuf],
    files: Vec<MemoryFile>,
) -> Result<(), Failure> {
    for (path, file) in paths.iter().zip(files) {
        import(server, path, &file).await?;
    }
    Ok(())
}

async fn import(server: &Server, path: &Path, file: &MemoryFile) -> Result<(), Failure> {
    let name = path.display();
    for warning in file.warnings() {
        warn(&format!("{name}: {warning}"));
    }
    let mut summary = match server.import(file).await.map_err(failure)? {
        None => format!("{name} was imported before; nothing was added"),
        Some(added) => format!(
            "Imported {name}: added {} entities, {} observations and {} relations",
            added.entities, added.observations, added.relations
        ),
    };
    if file.skipped() > 0 {
        summary = format!("{summary}; skipped {} damaged records", file.skipped());
    }
    output::note(&text::escape(&summary));
    Ok(())
}

async fn listen(args: &McpArgs, address: SocketAddr) -> Result<HttpListener, Failure> {
    let mut options = HttpOptions::default();
    options.address = address;
    options.hosts.clone_from(&args.allow_host);
    options.origins.clone_from(&args.allow_origin);
    if let Some(path) = &args.http_token_file {
        let bytes = engram_seams::settings::read(&expand_home(path));
        let bytes = bytes.map_err(|error| unusable(path, error))?;
        let token = text::decode(&bytes).map_err(|error| unusable(path, error))?;
        options.token = Some(token.trim().to_owned());
    }
    let listener = HttpListener::bind(options).await.map_err(failure)?;
    if !address.ip().is_loopback() {
        warn("this port has no TLS; keep it on a private network, or behind a proxy that has TLS");
    }
    Ok(listener)
}

fn read_file(path: &Path) -> Result<MemoryFile, Failure> {
    let text = text::read_file(&expand_home(path), FILE_BYTES_MAX as u64);
    let text = text.map_err(|error| unusable(path, error))?;
    MemoryFile::parse(&text).map_err(|error| unusable(path, error))
}

/// An MCP client starts its servers without a shell, which would have done this.
fn expand_home(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => path.to_owned(),
    }
}

fn parse_address(text: &str) -> Result<SocketAddr, String> {
    let port = text.strip_prefix("localhost:").unwrap_or(text);
    match port.parse::<u16>() {
        Ok(port) => Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port)),
        Err(_) => (text.parse())
            .map_err(|_| "expected PORT or IP:PORT, for example 127.0.0.1:7480".to_owned()),
    }
}

fn warn(message: &str) {
    output::note(&format!("warning: {}", text::escape(message)));
}

fn unusable(path: &Path, reason: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("{}: {reason}", path.display()), "engram help mcp")
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Client(error) => Failure::from(*error),
        Error::Invalid(message) => Failure::usage(message, "engram help mcp"),
        other => Failure::new(Exit::Unavailable, other.to_string(), ""),
    }
}
