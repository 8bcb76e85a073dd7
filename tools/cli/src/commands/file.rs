//! `engram file`, and the option `--file` (docs/guides/file-references.md).

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use engram_client::files::{self, FILE_PROPERTY, FileReference, GitClone, KnownClones};
use engram_client::{Error, ErrorKind};
use serde_json::{Value, json};

use crate::context::{ClientArgs, DatabaseUse};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, table, verbatim};
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub struct FileArgs {
    #[command(subcommand)]
    command: FileCommand,
}

#[derive(Clone, Debug, Subcommand)]
enum FileCommand {
    /// Print the path on this machine of the file that a memory refers to
    Locate {
        /// Name of the space
        space: String,
        /// Id of the memory
        id: String,
        #[command(flatten)]
        search: SearchArgs,
    },
    /// Print the path on this machine of a file of a repository; needs no database
    Resolve {
        /// URL of the repository, in any form
        repository: String,
        /// Path in the repository
        path: String,
        #[command(flatten)]
        search: SearchArgs,
    },
    /// Show the reference that --file would store; needs no database
    Reference {
        /// A file or a directory in a git clone
        path: PathBuf,
    },
    /// Keep the list of this user's clones, in which references resolve from any directory
    #[command(subcommand)]
    Clone(CloneCommand),
}

#[derive(Clone, Debug, Args)]
struct SearchArgs {
    /// A clone to look in before the current directory's and the listed ones. Repeatable
    #[arg(long = "clone", value_name = "DIR")]
    clones: Vec<PathBuf>,
}

#[derive(Clone, Debug, Subcommand)]
enum CloneCommand {
    /// Add a clone to the list
    Add {
        /// A directory in the clone
        #[arg(value_name = "DIR", default_value = ".")]
        directory: PathBuf,
    },
    /// Show the listed clones and their repositories
    List,
    /// Remove a clone from the list; its files stay
    Remove {
        /// The clone's top directory
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
}

impl FileArgs {
    pub(crate) fn database_use(&self) -> DatabaseUse {
        match self.command {
            FileCommand::Locate { .. } => DatabaseUse::Existing,
            _ => DatabaseUse::None,
        }
    }
}

/// No cluster has refused anything: a path that the user named is unusable.
fn unusable(error: Error) -> Failure {
    Failure {
        exit: Exit::Usage,
        ..error.into()
    }
}

/// A file that is not on this machine is a negative result.
fn not_located(error: Error) -> Failure {
    match error.kind {
        ErrorKind::NotFound => Failure {
            exit: Exit::Negative,
            ..error.into()
        },
        _ => unusable(error),
    }
}

/// Adds the reference of `--file` to the properties of the other options.
pub(crate) fn add_reference(
    properties: &mut BTreeMap<String, Value>,
    file: Option<&Path>,
) -> Result<(), Failure> {
    let Some(file) = file else { return Ok(()) };
    if properties.contains_key(FILE_PROPERTY) {
        let message = format!("--file sets the property {FILE_PROPERTY:?}, which is also given");
        return Err(Failure::usage(message, "only one of them"));
    }
    let reference = FileReference::of_path(file).map_err(unusable)?;
    properties.insert(FILE_PROPERTY.to_owned(), reference.to_json());
    Ok(())
}

pub(crate) async fn run(args: &FileArgs, client: &ClientArgs) -> Result<Exit, Failure> {
    let output = client.output;
    match &args.command {
        FileCommand::Locate { space, id, search } => {
            let memory = client.connect()?.space(space).get(id).await?;
            let memory = memory.ok_or_else(|| Failure {
                code: "UNKNOWN_MEMORY".to_owned(),
                ..Failure::new(
                    Exit::Negative,
                    format!("{id:?}: no such memory"),
                    "engram list",
                )
            })?;
            let reference = FileReference::of_memory(&memory).map_err(not_located)?;
            print_location(&reference, search, output)
        }
        FileCommand::Resolve {
            repository,
            path,
            search,
        } => {
            let reference = FileReference::new(repository, path).map_err(unusable)?;
            print_location(&reference, search, output)
        }
        FileCommand::Reference { path } => {
            let reference = FileReference::of_path(path).map_err(unusable)?;
            let text = || escape(&reference.to_string()).into_owned();
            output.print(&reference.to_json(), text).map(|()| Exit::Ok)
        }
        FileCommand::Clone(command) => keep_list(command, output),
    }
}

fn print_location(
    reference: &FileReference,
    search: &SearchArgs,
    output: Output,
) -> Result<Exit, Failure> {
    for named in &search.clones {
        GitClone::containing(named).map_err(unusable)?;
    }
    let listed = KnownClones::of_user().map_or(Ok(Vec::new()), |list| list.directories());
    let directories = [
        search.clones.clone(),
        vec![".".into()],
        listed.map_err(unusable)?,
    ];
    let path = files::locate(reference, directories.concat()).map_err(not_located)?;
    let not_text = || Failure::usage(format!("the path {path:?} is not valid UTF-8"), "");
    let path = path.to_str().ok_or_else(not_text)?;
    let mut value = reference.to_json();
    value["local_path"] = path.into();
    match output {
        Output::Json => output.print(&value, String::new)?,
        Output::Table | Output::Dot | Output::Csv => exact_line(path)?,
    }
    Ok(Exit::Ok)
}

/// A script gets the exact path, and a terminal an escaped one.
fn exact_line(path: &str) -> Result<(), Failure> {
    match std::io::stdout().is_terminal() {
        true => verbatim(&escape(path)),
        false => verbatim(&format!("{path}\n")),
    }
}

fn keep_list(command: &CloneCommand, output: Output) -> Result<Exit, Failure> {
    let homeless = || Failure::usage("this user has no home directory", "set XDG_CONFIG_HOME");
    let list = KnownClones::of_user().ok_or_else(homeless)?;
    let report = |directory: &Path, key: &str, is_done: bool, otherwise: &str| {
        let directory = directory.to_string_lossy();
        output.print(
            &json!({ "directory": directory, key: is_done }),
            || match is_done {
                true => format!("{key} {}", escape(&directory)),
                false => format!("{} {otherwise}", escape(&directory)),
            },
        )
    };
    match command {
        CloneCommand::Add { directory } => {
            let clone = GitClone::containing(directory).map_err(unusable)?;
            let is_new = list.add(&clone).map_err(unusable)?;
            report(clone.root(), "added", is_new, "is already listed")?;
        }
        CloneCommand::Remove { directory } => {
            let was_listed = list.remove(directory).map_err(unusable)?;
            report(directory, "removed", was_listed, "is not listed")?;
            if !was_listed {
                return Ok(Exit::Negative);
            }
        }
        CloneCommand::List => print_list(&list.directories().map_err(unusable)?, output)?,
    }
    Ok(Exit::Ok)
}

fn print_list(directories: &[PathBuf], output: Output) -> Result<(), Failure> {
    let (mut values, mut rows) = (Vec::new(), Vec::new());
    for directory in directories {
        let (clone, directory) = (GitClone::containing(directory), directory.to_string_lossy());
        let repositories = Vec::from_iter(clone.iter().flat_map(GitClone::repositories));
        let problem = clone.as_ref().err().map(|error| &error.message);
        values.push(
            json!({ "directory": directory, "repositories": repositories, "problem": problem }),
        );
        let state = problem.cloned().unwrap_or_else(|| repositories.join(", "));
        rows.push(vec![directory.into_owned(), state]);
    }
    output.print(&json!({ "clones": values }), || match rows.is_empty() {
        true => "no clone is listed\n  try: engram file clone add DIR".to_owned(),
        false => table(&["DIRECTORY", "REPOSITORIES"], rows),
    })
}
