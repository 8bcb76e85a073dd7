//! `engram tag` and `engram branch`.

use clap::{Args, Subcommand};
use engram_client::{Error, Outcome, types as v1};
use engram_seams::time::timestamp;
use serde_json::json;

use crate::context::ClientArgs;
use crate::options::point::{parse_point, revision, without_point};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::text::{escape, shell_word};

#[derive(Clone, Debug, Args)]
pub struct TagArgs {
    #[command(subcommand)]
    command: TagCommand,
}

#[derive(Clone, Debug, Subcommand)]
enum TagCommand {
    /// Name a state of a space or branch, and keep it readable
    Create(PinArgs),
    /// List the tags of a space or branch
    List {
        /// Name of the space or branch
        space: String,
    },
    /// Drop a tag, and release the history that only it keeps
    Drop {
        /// Name of the space or branch
        space: String,
        /// Name of the tag
        name: String,
    },
}

#[derive(Clone, Debug, Args)]
pub struct BranchArgs {
    #[command(subcommand)]
    command: BranchCommand,
}

#[derive(Clone, Debug, Subcommand)]
enum BranchCommand {
    /// Start the branch SPACE@NAME; nothing is copied
    Create(PinArgs),
    /// List the branches of a space, and their branches
    List {
        /// Name of the space or branch
        space: String,
    },
    /// Delete a branch and its changes
    Drop {
        /// Name of the space, or SPACE@NAME
        space: String,
        /// Name of the branch
        name: Option<String>,
        /// Confirm the deletion
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Clone, Debug, Args)]
struct PinArgs {
    /// Name of the space or branch
    space: String,
    /// The new name: up to 64 letters, digits and _-./
    name: String,
    /// A tag, a cursor, a time, a date, or an age such as "2h ago" [default: now]
    #[arg(long, value_name = "POINT", value_parser = parse_point)]
    from: Option<String>,
}

impl PinArgs {
    fn revision(&self) -> Result<String, Failure> {
        revision(&self.space, self.from.as_deref())
    }
}

/// After an unknown outcome, only the list tells what happened.
fn failure(error: Error, command: &str, space: &str) -> Failure {
    let mut failure = Failure::from(error);
    if failure.outcome == Some(Outcome::Unknown) {
        let space = shell_word(&without_point(space)).into_owned();
        failure.next = format!("engram {command} list {space}");
    }
    failure
}

fn time(millis: i64) -> String {
    timestamp(millis.unsigned_abs())
}

pub(crate) async fn tag(args: &TagArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let (client, output) = (client_args.connect()?, client_args.output);
    match &args.command {
        TagCommand::Create(pin) => {
            let tag = client.space(pin.revision()?).create_tag(&pin.name).await;
            let tag = tag.map_err(|error| failure(error, "tag", &pin.space))?;
            let text = || format!("created tag {} as of {}", tag.name, time(tag.millis));
            output.print(&json!(tag), text)?;
        }
        TagCommand::List { space } => {
            let tags = client.space(space).describe_history().await?.tags;
            let value = json!({ "tags": tags });
            let row = |tag: &v1::Tag| vec![tag.name.clone(), time(tag.millis)];
            output.print(&value, || match tags.is_empty() {
                true => format!("no tags; try: engram tag create {} NAME", shell_word(space)),
                false => table(&["NAME", "AS OF"], tags.iter().map(row)),
            })?;
        }
        TagCommand::Drop { space, name } => {
            let dropped = client.space(space).drop_tag(name).await;
            dropped.map_err(|error| failure(error, "tag", space))?;
            let text = || format!("dropped tag {name}");
            output.print(&json!({ "dropped": name }), text)?;
        }
    }
    Ok(Exit::Ok)
}

pub(crate) async fn branch(args: &BranchArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let (client, output) = (client_args.connect()?, client_args.output);
    match &args.command {
        BranchCommand::Create(pin) => {
            let branch = client.space(pin.revision()?).create_branch(&pin.name).await;
            let branch = branch.map_err(|error| failure(error, "branch", &pin.space))?;
            output.print(&json!(branch), || {
                let (name, parent, time) = (&branch.name, &branch.parent, time(branch.millis));
                format!("created branch {name} from {parent} as of {time}")
            })?;
        }
        BranchCommand::List { space } => {
            let all = client.space(space).describe_history().await?.branches;
            let value = json!({ "branches": all });
            let row = |it: &v1::Branch| vec![it.name.clone(), it.parent.clone(), time(it.millis)];
            let space = shell_word(space);
            output.print(&value, || match all.is_empty() {
                true => format!("no branches; try: engram branch create {space} NAME"),
                false => table(&["NAME", "PARENT", "AS OF"], all.iter().map(row)),
            })?;
        }
        BranchCommand::Drop { space, name, yes } => {
            let (root, name) = branch_to_drop(space, name.as_deref())?;
            let name = format!("{root}@{name}");
            if !yes {
                return Err(Failure::usage(
                    format!("dropping {} deletes its unmerged changes", escape(&name)),
                    format!("engram branch drop {} --yes", shell_word(&name)),
                ));
            }
            let dropped = client.drop_space(&name).await;
            dropped.map_err(|error| failure(error, "branch", root))?;
            let text = || format!("dropped branch {name}");
            output.print(&json!({ "dropped": name }), text)?;
        }
    }
    Ok(Exit::Ok)
}

/// The root space and the branch's own name, so that this command can never drop a root space.
fn branch_to_drop<'a>(
    space: &'a str,
    name: Option<&'a str>,
) -> Result<(&'a str, &'a str), Failure> {
    let parts = space.split_once('@');
    let root = parts.map_or(space, |(root, _)| root);
    let own = |name: &'a str| name.strip_prefix(&format!("{root}@")).unwrap_or(name);
    let name = name.map(own).or(parts.map(|(_, name)| name));
    name.map(|name| (root, name)).ok_or_else(|| {
        let next = format!("engram branch drop {} NAME", shell_word(space));
        Failure::usage("the name of the branch is missing", next)
    })
}
