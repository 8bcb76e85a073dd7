//! `engram space alter --protect` and `--unprotect`. The released `SpaceCommand::Alter` can gain no field, so they are
//! read from the matches.

use clap::{Arg, ArgAction, ArgMatches};
use engram_client::SpaceClient;
use serde_json::json;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};

pub(super) fn args() -> [Arg; 2] {
    let others = [
        "replicas",
        "partitions",
        "keywords",
        "history",
        "refractory",
        "read_replicas",
        "split_at",
        "dry_run",
    ];
    let flag = |name: &'static str| {
        Arg::new(name)
            .long(name)
            .action(ArgAction::SetTrue)
            .conflicts_with_all(others)
    };
    [
        flag("protect").help("Refuse every drop of this space or branch"),
        flag("unprotect")
            .conflicts_with("protect")
            .help("Allow a drop again"),
    ]
}

/// Whether the space is to be protected, if the command says so.
pub(super) fn wanted(matches: Option<&ArgMatches>) -> Option<bool> {
    let alter = matches?.subcommand_matches("alter")?;
    (alter.get_flag("protect") || alter.get_flag("unprotect")).then(|| alter.get_flag("protect"))
}

pub(super) async fn alter(
    (space, name): (&SpaceClient, &str),
    wanted: bool,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let is_protected = space.set_protected(wanted).await?.is_protected;
    let value = json!({ "space": name, "protected": is_protected });
    client_args.output.print(&value, || match is_protected {
        true => format!("space {name} is protected against a drop"),
        false => format!("space {name} can be dropped"),
    })?;
    Ok(Exit::Ok)
}
