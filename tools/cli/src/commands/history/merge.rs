//! `engram merge|revert`.

use std::path::PathBuf;

use clap::Args;
use engram_client::types::{self as v1, merge_response::State};
use engram_client::{Error, Outcome};
use serde_json::{Value, json};

use super::change::{arrow, excerpts, short_writer, side_fields};
use super::rules::{Rules, parse_resolution};
use crate::context::ClientArgs;
use crate::options::point::{parse_point, revision};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::progress::{counted, thousands};
use crate::terminal::text::escape;

/// Characters of one side of a conflict.
const SIDE_CHARACTERS: usize = 32;

#[derive(Clone, Debug, Args)]
pub struct MergeArgs {
    /// The branch or space to take changes from, optionally with :POINT
    source: String,
    /// Its parent, or one of its branches
    #[arg(long, value_name = "TARGET")]
    into: String,
    /// Show what would happen, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// The target wins the conflicts that --resolve and --rules leave open
    #[arg(long, conflicts_with = "theirs")]
    ours: bool,
    /// The source wins the conflicts that --resolve and --rules leave open
    #[arg(long)]
    theirs: bool,
    /// Choose the side that wins the conflicts of one memory, or of one association as in
    /// 'ann -paid-> bob=ours'. Repeatable
    #[arg(long, value_name = "ID=ours|theirs", value_parser = parse_resolution)]
    resolve: Vec<v1::MergeResolution>,
    /// JSON file that resolves conflicts by field: {"rules": [{"field": "content", "choice":
    /// "prefer-newer"}], "max_conflicts": 10}. Choices: ours, theirs, prefer-newer, prefer-longer
    #[arg(long, value_name = "FILE")]
    rules: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub struct RevertArgs {
    /// Name of the space or branch
    space: String,
    /// The state to go back to: a tag, a cursor, a time, a date, or an age such as "2h ago"
    #[arg(long, value_name = "POINT", value_parser = parse_point)]
    to: String,
    /// Show what would happen, and change nothing
    #[arg(long)]
    dry_run: bool,
}

impl MergeArgs {
    fn request(&self) -> Result<v1::MergeRequest, Failure> {
        let file = self.rules.as_deref().map(Rules::read).transpose()?;
        let file = file.unwrap_or_default();
        let rest = (self.ours.then_some(v1::MergeChoice::Ours))
            .or(self.theirs.then_some(v1::MergeChoice::Theirs));
        Ok(v1::MergeRequest {
            source: revision(&self.source, None)?,
            target: self.into.clone(),
            dry_run: self.dry_run,
            rules: file.to_api(rest),
            resolutions: self.resolve.clone(),
            max_conflicts: file.max_conflicts,
            ..Default::default()
        })
    }
}

pub(crate) async fn merge(args: &MergeArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let request = args.request()?;
    let answer = client_args.connect()?.merge(request).await;
    let answer = answer.map_err(failure)?;
    if answer.conflict_count == answer.conflicts.len() as u64 {
        let is_unused = |id: &&String| answer.conflicts.iter().all(|it| it.id != **id);
        for id in args.resolve.iter().map(|it| &it.id).filter(is_unused) {
            let message = format!("--resolve names {id:?}, which is not in conflict");
            client_args.output.warn(&message);
        }
    }
    let verb = if args.dry_run {
        "would merge"
    } else {
        "merged"
    };
    let what = format!("{verb} {} into {}", args.source, args.into);
    report(&answer, &what, args.dry_run, client_args)
}

pub(crate) async fn revert(args: &RevertArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let scope = client_args
        .scope()
        .map(|it| format!("{{{it}}}"))
        .unwrap_or_default();
    let request = v1::RevertRequest {
        revision: revision(&args.space, Some(&args.to))? + &scope,
        dry_run: args.dry_run,
        ..Default::default()
    };
    let answer = client_args.connect()?.revert(request).await;
    let verb = if args.dry_run {
        "would revert"
    } else {
        "reverted"
    };
    let what = format!("{verb} {}{scope} to {}", args.space, args.to);
    report(&answer.map_err(failure)?, &what, args.dry_run, client_args)
}

fn failure(error: Error) -> Failure {
    let mut failure = Failure::of_steps(error);
    if failure.outcome == Some(Outcome::Unknown) {
        "the same command again, with a longer --deadline; no change is applied twice"
            .clone_into(&mut failure.next);
    }
    failure
}

fn report(
    answer: &v1::MergeResponse,
    what: &str,
    dry_run: bool,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let dropped = |it: &v1::Edge| json!({ "from": it.from, "to": it.to, "relation": it.relation });
    let value = json!({
        "state": answer.state().as_str_name().to_lowercase(),
        "dry_run": dry_run,
        "memories": answer.memories,
        "edges": answer.edges,
        "conflict_count": answer.conflict_count,
        "open_conflict_count": answer.open_conflict_count,
        "conflicts": Value::from_iter(answer.conflicts.iter().map(conflict_json)),
        "dropped_edge_count": answer.dropped_edge_count,
        "dropped_edges": Value::from_iter(answer.dropped_edges.iter().map(dropped)),
    });
    client_args.output.print(&value, || {
        let mut parts = Vec::from_iter(answer.conflicts.iter().map(conflict_text));
        parts.extend(unlisted(answer.conflict_count, parts.len()));
        parts.extend(dropped_text(answer, dry_run));
        parts.push(verdict(answer, &escape(what), dry_run));
        parts.join("\n\n")
    })?;
    Ok(match answer.state() {
        State::Merged => Exit::Ok,
        State::Conflicts | State::Blocked => Exit::Negative,
        State::Running | State::Unspecified => Exit::Unavailable,
    })
}

fn conflict_json(conflict: &v1::MergeConflict) -> Value {
    let mut value = json!(conflict);
    if conflict.ours_edge.is_some() || conflict.theirs_edge.is_some() {
        value["base_edge"] = json!(conflict.base_edge);
        value["ours_edge"] = json!(conflict.ours_edge);
        value["theirs_edge"] = json!(conflict.theirs_edge);
    }
    value
}

fn conflict_text(conflict: &v1::MergeConflict) -> String {
    let sides = [
        (&conflict.base, &conflict.base_edge),
        (&conflict.ours, &conflict.ours_edge),
        (&conflict.theirs, &conflict.theirs_edge),
    ];
    let sides = sides.map(|(memory, edge)| {
        let mut fields = side_fields(memory.as_ref(), edge.as_ref());
        if let Some(edge) = edge {
            fields.insert("content".into(), json!(edge.json_properties()).to_string());
        }
        fields
    });
    let row = |field: &String| {
        // These two concern the whole record, for which its content or all its properties stand.
        let is_whole = matches!(field.as_str(), "existence" | "size");
        let shown = if is_whole { "content" } else { field };
        let values = sides.each_ref().map(|side| side.get(shown));
        let mut row = vec![field.clone()];
        row.extend(excerpts(values, SIDE_CHARACTERS));
        row
    };
    let ours = format!("OURS (by {})", short_writer(&conflict.ours_writer));
    let theirs = format!("THEIRS (by {})", short_writer(&conflict.theirs_writer));
    let state = if conflict.resolved {
        "resolved"
    } else {
        "open"
    };
    let rows = conflict.fields.iter().map(row);
    let table = table(&["FIELD", "BASE", &ours, &theirs], rows);
    format!("conflict in {} ({state})\n{table}", escape(&conflict.id))
}

fn unlisted(count: u64, listed: usize) -> Option<String> {
    let rest = count.saturating_sub(listed as u64);
    (rest > 0).then(|| format!("and {} more", thousands(rest)))
}

fn dropped_text(answer: &v1::MergeResponse, dry_run: bool) -> Option<String> {
    let verb = match !dry_run && answer.state() == State::Merged {
        true => "dropped",
        false => "to be dropped",
    };
    let mut lines = vec![format!(
        "associations {verb}, because the other side forgot an end:"
    )];
    let (count, edges) = (answer.dropped_edge_count, &answer.dropped_edges);
    lines.extend(edges.iter().map(arrow).chain(unlisted(count, edges.len())));
    (count > 0).then(|| lines.join("\n  "))
}

fn verdict(answer: &v1::MergeResponse, what: &str, dry_run: bool) -> String {
    let counts = format!(
        "{} and {}",
        counted(answer.memories, "memory", "memories"),
        counted(answer.edges, "association", "associations")
    );
    let effect = match dry_run || answer.memories + answer.edges == 0 {
        true => "nothing was changed".to_owned(),
        false => format!("{counts} were changed before the target's new writes got in the way"),
    };
    let conflicts = counted(answer.conflict_count, "conflict", "conflicts");
    match answer.state() {
        State::Merged if answer.conflict_count == 0 => format!("{what}: {counts}"),
        State::Merged => format!("{what}: {counts}; {conflicts} resolved"),
        State::Conflicts => format!(
            "not merged: {} open; {effect}\n  \
             try: --resolve ID=ours, --resolve ID=theirs, --ours, --theirs or --rules FILE",
            counted(answer.open_conflict_count, "conflict is", "conflicts are"),
        ),
        State::Blocked => format!("not merged: {conflicts}, more than max_conflicts; {effect}"),
        State::Running | State::Unspecified => "not finished; try: the same command again".into(),
    }
}
