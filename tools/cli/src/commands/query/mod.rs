//! `engram query`: Cypher from an argument, a file or an interactive shell.

mod cells;
mod errors;
mod files;
mod parameters;
mod parts;
mod print;
mod script;
mod session;
mod shell;

use std::fs::File;
use std::io::{self, IsTerminal as _, Read as _};
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Arg, Args};

use self::parameters::Parameter;
use self::script::Script;
use self::session::Session;
use crate::context::ClientArgs;
use crate::options::reads::ReadArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::Output;
use engram_import_export::formats::decode::{
    Charset, Encoding, Reader, encoding_named, gunzipped, invalid,
};
use engram_import_export::formats::stream::{is_stdin, name_of};

/// A file of statements or of parameters, after decompression.
const SCRIPT_BYTES_MAX: u64 = 256 << 20;

#[derive(Clone, Debug, Args)]
pub struct QueryArgs {
    /// Name of the space
    space: String,
    /// The statement [default: a shell on a terminal, or else standard input]
    text: Option<String>,
    /// Run the statements of this file, separated by semicolons; - reads standard input
    #[arg(long, short, value_name = "FILE", conflicts_with = "text")]
    file: Option<PathBuf>,
    /// Set the parameter $NAME. VALUE is JSON if it parses as JSON, and otherwise text. Repeatable
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parameters::parse)]
    parameters: Vec<Parameter>,
    /// Take parameters from a JSON object in this file; --param overrides them
    #[arg(long, value_name = "FILE")]
    params_file: Option<PathBuf>,
    /// Let LOAD CSV read this file of yours, as 'file:///NAME'. Repeatable
    #[arg(long, value_name = "FILE")]
    csv: Vec<PathBuf>,
    /// Encoding of the files of --file, --params-file and --csv that have no byte order mark, for
    /// example windows-1252 [default: utf-8]
    #[arg(long, value_name = "NAME", value_parser = encoding_named)]
    encoding: Option<&'static Encoding>,
    /// Run all statements as one transaction
    #[arg(long, conflicts_with_all = ["stale", "as_of"])]
    transaction: bool,
    /// Refuse a statement that can write
    #[arg(long)]
    read_only: bool,
    #[command(flatten)]
    read: ReadArgs,
}

/// Adds `csv` to `--output`.
pub(super) fn with_csv(output: Arg) -> Arg {
    let formats = PossibleValuesParser::new(["table", "csv", "json"]);
    output.value_parser(formats.map(|name| match name.as_str() {
        "json" => Output::Json,
        "csv" => Output::Csv,
        _ => Output::Table,
    }))
}

/// Makes `--deadline` as long as a node lets a statement run.
pub(super) fn with_long_default(deadline: Arg) -> Arg {
    deadline.default_value("60s")
}

pub(super) async fn run(args: &QueryArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let parameters = parameters::of(args)?;
    let (input, files) = (input(args)?, files::Files::read(&args.csv, args.encoding)?);
    let space = (args.read.past.fixed(&client_args.connect()?, &args.space)).await?;
    let mut session = Session::new(space, args, (parameters, files), client_args.output);
    if args.transaction {
        session.begin().await?;
    }
    let ended = match &input {
        Some((name, text)) => run_all(&mut session, Script::new(name.as_deref(), text), args).await,
        None => shell::run(&mut session).await,
    };
    session.roll_back().await;
    ended.map(|()| Exit::Ok)
}

async fn run_all(
    session: &mut Session,
    script: Script<'_>,
    args: &QueryArgs,
) -> Result<(), Failure> {
    // `:exit` only ends the script early.
    let _ = session.run_script(script).await?;
    match (session.is_in_transaction(), args.transaction) {
        (false, _) => Ok(()),
        (true, true) => session.commit().await,
        (true, false) => Err(Failure::usage(
            "the input ends inside a transaction, which was rolled back",
            "end it with :commit",
        )),
    }
}

/// The name of the file, if the statements are in one, and their text. `None` for the shell.
fn input(args: &QueryArgs) -> Result<Option<(Option<String>, String)>, Failure> {
    let path = match (&args.text, &args.file) {
        (Some(text), _) if Script::new(None, text).entries().next().is_none() => {
            return Err(Failure::usage("the statement is empty", "'RETURN 1'"));
        }
        (Some(text), _) => return Ok(Some((None, text.clone()))),
        (None, Some(path)) => path,
        (None, None) if io::stdin().is_terminal() => return Ok(None),
        (None, None) => Path::new("-"),
    };
    if is_stdin(path) && args.params_file.as_deref().is_some_and(is_stdin) {
        let message = "standard input cannot hold both the statements and the parameters";
        return Err(Failure::usage(message, "--params-file FILE"));
    }
    Ok(Some((Some(name_of(path)), read_text(path, args)?)))
}

fn read_text(path: &Path, args: &QueryArgs) -> Result<String, Failure> {
    let read = || {
        let source: Reader<'_> = match is_stdin(path) {
            true => Box::new(io::stdin()),
            false => Box::new(File::open(path)?),
        };
        let mut bytes = Vec::new();
        let mut limited = gunzipped(source)?.1.take(SCRIPT_BYTES_MAX + 1);
        if limited.read_to_end(&mut bytes)? as u64 > SCRIPT_BYTES_MAX {
            let limit = SCRIPT_BYTES_MAX >> 20;
            return Err(invalid(format!("it has more than {limit} MiB; split it")));
        }
        Ok(Charset::of_flag(args.encoding).decode(&bytes)?)
    };
    read().map_err(|error| Failure::usage(format!("{}: {error}", name_of(path)), ""))
}
