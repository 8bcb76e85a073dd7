//! `engram console`: opens the web console of a cluster, or serves that of a directory (ADR 0033).

mod browser;
mod relay;

use std::sync::Arc;

use clap::Args;
use engram_client::ErrorKind;
use engram_proto::CONSOLE_PATH;
use engram_seams::{Seams, signals};

use self::relay::Relay;
use crate::context::{ClientArgs, Database};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{self, Output};

#[derive(Clone, Debug, Args)]
pub struct ConsoleArgs {
    /// Print the address without opening a browser
    #[arg(long)]
    no_open: bool,
    /// Loopback port for the console of a directory (--local) [default: any free port]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
}

pub(super) async fn run(
    args: &ConsoleArgs,
    client: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    match &client.database {
        Some(database) => Box::pin(serve(args, database.clone(), client, seams)).await,
        None => Box::pin(open_cluster(args, client)).await,
    }
}

/// The user's key stays out of the address, which a browser keeps in its history. The console asks for it.
async fn open_cluster(args: &ConsoleArgs, client: &ClientArgs) -> Result<Exit, Failure> {
    if args.port.is_some() {
        let message = "--port needs --local: a node serves the console on its client port";
        return Err(Failure::usage(message, "--endpoint HOST:PORT"));
    }
    let endpoint = first_answering(client).await?;
    let authority = endpoint.rsplit("://").next().unwrap_or(endpoint);
    let scheme = if client.ca.is_some() { "https" } else { "http" };
    let authority = authority.trim().trim_end_matches('/');
    let url = format!("{scheme}://{authority}{CONSOLE_PATH}");
    announce(client.output, &url)?;
    if !args.no_open {
        browser::open(url.as_ref(), client.output);
    }
    Ok(Exit::Ok)
}

async fn first_answering(client: &ClientArgs) -> Result<&str, Failure> {
    let mut failure = Failure::usage("no endpoint is configured", "--endpoint HOST:PORT");
    for endpoint in &client.endpoint {
        let mut only = client.clone();
        only.endpoint = vec![endpoint.clone()];
        let refusals = [ErrorKind::Unauthenticated, ErrorKind::PermissionDenied];
        match only.connect()?.status().await {
            Err(error) if !refusals.contains(&error.kind) => failure = error.into(),
            _ => return Ok(endpoint.as_str()),
        }
    }
    Err(failure)
}

/// Serves until SIGTERM or SIGINT.
async fn serve(
    args: &ConsoleArgs,
    database: Arc<dyn Database>,
    client: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    // The page cannot ask for a token that the directory's node wants, so that fails here.
    client.connect()?.list_spaces().await?;
    let shutdown = signals()?;
    let token = client.token()?;
    let relay = Relay::bind(args.port.unwrap_or(0), database, token.as_deref(), seams).await?;
    announce(client.output, relay.url())?;
    if client.output != Output::Json {
        output::note(
            "Anyone on this machine who has this link can use the database. Ctrl-C stops the console.",
        );
    }
    let _page = match args.no_open {
        true => None,
        false => Some(browser::open_privately(relay.url(), client.output)?),
    };
    tokio::select! {
        ended = relay.serve() => ended?,
        () = shutdown => {},
    }
    Ok(Exit::Ok)
}

fn announce(output: Output, url: &str) -> Result<(), Failure> {
    output.print(&serde_json::json!({ "url": url }), || url.to_owned())
}
