//! `engram hold`: local mode for a parent process in another language, such as the Python client.
//!
//! The parent calls the node through the directory's socket. It keeps this process's standard input
//! open, so its end is noticed however it ends.

use std::path::PathBuf;

use engram_cluster::seams::{Seams, signals};
use engram_server::local::OpenOptions;

use super::failure::{Exit, Failure};
use super::local::failure;
use super::output;

#[derive(Debug, clap::Args)]
pub struct HoldArgs {
    /// Directory of the database
    directory: PathBuf,
    /// Create the database if the directory is missing or empty
    #[arg(long)]
    create: bool,
}

/// Prints `ready` once the socket is served. Ends at once if another process serves it.
pub async fn run(args: &HoldArgs, seams: &Seams) -> Result<Exit, Failure> {
    let signal = signals()?;
    let input_closed =
        seams.blocking(|| std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
    let mut released = std::pin::pin!(async {
        tokio::select! {
            () = signal => {},
            _ = input_closed => {},
        }
    });
    let options = OpenOptions::default().create(args.create);
    let local = tokio::select! {
        biased;
        opened = options.open(&args.directory) => {
            opened.map_err(|error| failure(&error, &args.directory))?
        },
        () = &mut released => return Ok(Exit::Ok),
    };
    let announced = output::line("ready");
    if announced.is_ok() && local.is_holder().await {
        released.await;
    }
    local.close().await;
    announced.map(|()| Exit::Ok)
}
