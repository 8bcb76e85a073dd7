//! `engram pack`: joins the command to the writer, which needs the engine.

use clap::ArgMatches;
use engram_cli::pack::{PackArgs, Packed};
use engram_seams::Seams;
use engram_server::commands::pack::{self, PackError};

use super::failure::{Exit, Failure};

pub async fn run(args: PackArgs, matches: &ArgMatches, seams: &Seams) -> Result<Exit, Failure> {
    let running = args.run(
        matches,
        super::local::open,
        async |space, path, progress| match pack::write(space, path, seams, progress).await {
            Ok(it) => Ok(Packed {
                memories: it.memories,
                edges: it.edges,
                bytes: it.bytes,
                parts: it.parts,
            }),
            Err(PackError::Client(error)) => Err((*error).into()),
            Err(PackError::Io(error)) => Err(Failure::usage(
                format!("cannot write {}: {error}", path.display()),
                "",
            )),
        },
    );
    running.await
}
