//! `engram sync resolve`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use engram_client::{ConflictSide, SyncConflict, SyncStatus, types as v1};
use engram_seams::time::timestamp;
use serde_json::{Value, json};

use super::connection::device;
use crate::commands::history::change::{excerpts, side_fields};
use crate::commands::history::rules::Rules;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::progress::counted;
use crate::terminal::text::escape;

/// Characters of one side of a conflict.
const SIDE_CHARACTERS: usize = 44;

// How conflicts are decided. No doc comment: clap would show it as the help of the command.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Conflicts")]
pub(super) struct ChoiceArgs {
    /// This device wins
    #[arg(long, conflicts_with_all = ["theirs", "newer"])]
    ours: bool,
    /// The cluster wins
    #[arg(long, conflicts_with = "newer")]
    theirs: bool,
    /// The later write wins
    #[arg(long)]
    newer: bool,
    /// JSON file that decides by field, as for merge; it goes before the flags above
    #[arg(long, value_name = "FILE")]
    rules: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub(super) struct ResolveArgs {
    /// Name of the space on this device
    space: String,
    /// The memories to decide, or associations as in 'ann -paid-> bob' [default: all]
    #[arg(value_name = "ID", conflicts_with = "rules")]
    ids: Vec<String>,
    /// Conflicts to show
    #[arg(long, default_value_t = 100)]
    limit: usize,
    #[command(flatten)]
    choice: ChoiceArgs,
}

impl ChoiceArgs {
    fn side(&self) -> Option<v1::MergeChoice> {
        (self.ours.then_some(v1::MergeChoice::Ours))
            .or(self.theirs.then_some(v1::MergeChoice::Theirs))
            .or(self.newer.then_some(v1::MergeChoice::Newer))
    }

    pub fn rules(&self) -> Result<Vec<v1::MergeRule>, Failure> {
        let file = self
            .rules
            .as_deref()
            .map(Rules::read)
            .transpose()?
            .unwrap_or_default();
        if file.max_conflicts.is_some() {
            let message = "max_conflicts applies to merges, and a sync is never blocked";
            return Err(Failure::usage(message, "a rules file without it"));
        }
        Ok(file.to_api(self.side()))
    }
}

pub(super) async fn run(args: &ResolveArgs, client: &ClientArgs) -> Result<Exit, Failure> {
    let sync = device(&args.space, client)?;
    let (mut rules, mut resolutions) = (args.choice.rules()?, Vec::new());
    if !args.ids.is_empty() {
        let undecided = || Failure::usage("no side is chosen", "--ours, --theirs or --newer");
        let choice = args.choice.side().ok_or_else(undecided)?.into();
        let ids = BTreeSet::from_iter(args.ids.iter().cloned());
        resolutions.extend(ids.into_iter().map(|id| v1::MergeResolution { id, choice }));
        rules.clear();
    }
    let mut resolved = 0;
    if !rules.is_empty() || !resolutions.is_empty() {
        resolved = sync.resolve(&rules, &resolutions).await?;
    }
    if resolved < resolutions.len() as u64 {
        let unused = counted(resolutions.len() as u64 - resolved, "id was", "ids were");
        client.output.warn(&format!("{unused} not in conflict"));
    }
    let (status, open) = (sync.status().await?, sync.conflicts(args.limit).await?);
    let value = json!({
        "resolved": resolved,
        "open_conflict_count": status.conflicts,
        "conflicts": Value::from_iter(open.iter().map(conflict_json)),
    });
    client.output.print(&value, || {
        let mut parts = Vec::from_iter(open.iter().map(|it| conflict_text(it, &status)));
        if resolved > 0 {
            let resolved = counted(resolved, "conflict", "conflicts");
            parts.push(format!(
                "resolved {resolved}; the next push sends the results"
            ));
        }
        parts.push(match status.conflicts {
            0 => "no conflict is open".to_owned(),
            open => format!(
                "{} open\n  try: [ID...] --ours, --theirs or --newer",
                counted(open, "conflict is", "conflicts are")
            ),
        });
        parts.join("\n\n")
    })?;
    Ok(Exit::answer(status.conflicts == 0))
}

fn conflict_json(conflict: &SyncConflict) -> Value {
    let side = |side: &ConflictSide| {
        let mut value = json!({ "memory": side.memory.as_ref().map(v1::Memory::to_json), "device": side.device, "millis": side.millis });
        if let Some(edge) = &side.edge {
            value["edge"] = edge.to_json();
        }
        value
    };
    json!({
        "id": conflict.id,
        "fields": conflict.fields,
        "ours": side(&conflict.ours),
        "theirs": side(&conflict.theirs),
    })
}

fn conflict_text(conflict: &SyncConflict, status: &SyncStatus) -> String {
    let both = [&conflict.ours, &conflict.theirs];
    let [ours, theirs] = both.map(|side| side_fields(side.memory.as_ref(), side.edge.as_ref()));
    let names = BTreeSet::from_iter(ours.keys().chain(theirs.keys()));
    let differing = names
        .into_iter()
        .filter(|name| ours.get(*name) != theirs.get(*name));
    let row = |name: &String| {
        let values = excerpts([ours.get(name), theirs.get(name)], SIDE_CHARACTERS);
        Vec::from_iter([name.clone()].into_iter().chain(values))
    };
    let author = |side: &ConflictSide| match &side.device {
        None => "the cluster".to_owned(),
        Some(device) if *device == status.device => "this device".to_owned(),
        Some(device) => format!("device {device}"),
    };
    let verb = |side: &ConflictSide| {
        if side.memory.is_some() || side.edge.is_some() {
            "written"
        } else {
            "forgotten"
        }
    };
    let head = [
        vec!["by".to_owned(), author(both[0]), author(both[1])],
        Vec::from_iter(
            ["time".to_owned()]
                .into_iter()
                .chain(both.map(|it| format!("{} {}", verb(it), timestamp(it.millis)))),
        ),
    ];
    let table = table(
        &["FIELD", "OURS", "THEIRS"],
        head.into_iter().chain(differing.map(row)),
    );
    let fields = escape(&conflict.fields.join(", ")).into_owned();
    format!("conflict in {} ({fields})\n{table}", escape(&conflict.id))
}
