//! `engram export`: a directory that `engram import` reads back.

use std::path::PathBuf;

use clap::Args;
use engram_import_export::export::{Export, Written};
use engram_import_export::formats::ExportFormat;
use engram_import_export::formats::layout::DANGLING_EDGES;
use engram_seams::Seams;
use serde_json::json;

use crate::context::ClientArgs;
use crate::options::point::{AsOfArgs, without_point};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, count_associations, count_memories, rate, thousands};
use crate::terminal::text::shell_word;

#[derive(Clone, Debug, Args)]
pub struct ExportArgs {
    /// Name of the space
    pub space: String,
    /// Directory to write to; created if it does not exist
    #[arg(long, value_name = "DIR")]
    pub output_dir: PathBuf,
    /// Overwrite an earlier export in the directory
    #[arg(long)]
    pub force: bool,
    /// Format of the files
    #[arg(long, value_enum, default_value_t)]
    pub format: ExportFormat,
    #[command(flatten)]
    pub past: AsOfArgs,
}

pub async fn run(
    args: &ExportArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let client = client_args.connect()?;
    let space = args.past.fixed(&client, &args.space).await?;
    let described = client.describe_space(&without_point(&args.space)).await?;
    let settings = described.space.unwrap_or_default();
    let started = seams.clock.monotonic();
    let is_present = space.name() == without_point(space.name());
    let total = is_present.then_some(described.memories + described.edges);
    let export = Export {
        directory: &args.output_dir,
        format: args.format,
        force: args.force,
        progress: Progress::Shown.bars(),
        warn: &|message| client_args.output.warn(message),
    };
    let written = export.run(&space, &settings, total).await?;
    let time = seams.clock.monotonic() - started;
    let directory = args.output_dir.display().to_string();
    let command = import_command(&directory);
    let value = json!({
        "directory": directory,
        "memories": written.memories + written.bare,
        "edges": written.edges,
        "edges_without_target": written.dangling,
        "import_command": command,
        "seconds": time.as_secs_f64(),
    });
    client_args
        .output
        .print(&value, || summary(&command, &written, time))?;
    Ok(Exit::Ok)
}

fn import_command(directory: &str) -> String {
    // Otherwise the directory would be read as an option.
    let prefix = if directory.starts_with('-') { "./" } else { "" };
    let directory = format!("{prefix}{directory}");
    format!(
        "engram import NEW-NAME --create --from {}",
        shell_word(&directory)
    )
}

fn summary(command: &str, written: &Written, time: std::time::Duration) -> String {
    let memories = written.memories + written.bare;
    let dangling = match written.dangling {
        0 => String::new(),
        count => format!(
            "\nassociations whose target does not exist: {} more, in {DANGLING_EDGES}",
            thousands(count)
        ),
    };
    format!(
        "{} and {} in {:.1} s ({}){dangling}\n\nto read it back:\n  {command}",
        count_memories(memories),
        count_associations(written.edges),
        time.as_secs_f64(),
        rate(memories + written.edges, time),
    )
}
