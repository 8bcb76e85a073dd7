//! `engram consolidate`.

use std::collections::HashMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::Args;
use engram_client::types as v1;
use engram_seams::time::timestamp;
use serde_json::json;

use crate::context::ClientArgs;
use crate::options::period::{parse_millis, parse_period, shown};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{json_with, shorten, table};
use crate::terminal::text::escape;
use engram_import_export::formats::decode::{invalid, utf8};

/// Groups and forgotten episodes that the table shows. JSON has all.
const SHOWN: usize = 20;
const EXCERPT_CHARACTERS: usize = 60;
/// The file of `--summaries`, which is sent in one request.
const SUMMARIES_FILE_BYTES_MAX: u64 = 32 << 20;
const RULES: [&str; 6] = [
    "filter",
    "within",
    "similarity",
    "min_size",
    "forget_older_than",
    "forget_weaker_than",
];

#[derive(Clone, Debug, Args)]
pub struct ConsolidateArgs {
    /// Name of the space
    space: String,
    /// Consolidate only the memories that match this filter
    #[arg(long, value_name = "EXPR")]
    filter: Option<String>,
    /// Group only episodes with the same value of this property, such as a user's id; scopes are always kept apart
    #[arg(long, value_name = "PROPERTY", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    within: Option<String>,
    /// Least mean cosine between the episodes of two groups that merge [default: 0.7]
    #[arg(long, value_name = "COSINE")]
    similarity: Option<f64>,
    /// Fewest episodes of a new semantic memory [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..))]
    min_size: Option<u32>,
    /// Forget the consolidated episodes that are weakly associated and this old, for example 30d
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    forget_older_than: Option<u64>,
    /// An association of at least this weight keeps an episode [default: 0.5]
    #[arg(long, value_name = "WEIGHT", requires = "forget_older_than")]
    forget_weaker_than: Option<f64>,
    /// JSON file with an object from the ids of semantic memories to their contents
    #[arg(long, value_name = "FILE")]
    summaries: Option<PathBuf>,
    /// Show what would be grouped and forgotten, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Make these options the space's schedule instead of running once: a duration such as 24h, or off
    #[arg(long, value_name = "TIME", value_parser = parse_period, conflicts_with_all = ["dry_run", "summaries"])]
    every: Option<u64>,
    /// Show the space's schedule and the outcome of its last run
    #[arg(long, conflicts_with_all = RULES, conflicts_with_all = ["dry_run", "summaries", "every"])]
    show_schedule: bool,
    /// Run the schedule again, which a restore has paused
    #[arg(long, conflicts_with_all = RULES, conflicts_with_all = ["dry_run", "summaries", "every", "show_schedule"])]
    resume_schedule: bool,
}

pub(crate) async fn run(args: &ConsolidateArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let rules = v1::ConsolidationRules {
        filter: args.filter.clone().unwrap_or_default(),
        within: args.within.clone().unwrap_or_default(),
        similarity: args.similarity,
        min_size: args.min_size.unwrap_or(0),
        forget_older_than_millis: args.forget_older_than,
        forget_weaker_than: args.forget_weaker_than,
    };
    let summaries = args.summaries.as_deref().map(read_summaries).transpose()?;
    let space = client_args.connect()?.space(&args.space);
    if args.show_schedule || args.resume_schedule || args.every.is_some() {
        let mut schedule = match args.every {
            Some(millis) => space.set_schedule(millis, rules, false).await?,
            None => space.consolidation_schedule().await?,
        };
        if args.resume_schedule && schedule.paused {
            let (millis, rules) = (schedule.every_millis, schedule.rules.unwrap_or_default());
            schedule = space.set_schedule(millis, rules, false).await?;
        }
        let text = || schedule_text(&schedule);
        client_args.output.print(&json!(schedule), text)?;
        return Ok(Exit::Ok);
    }
    let request = v1::ConsolidateRequest {
        rules: Some(rules),
        dry_run: args.dry_run,
        summaries: summaries.unwrap_or_default(),
        ..Default::default()
    };
    let (mut groups, mut forgotten) = (Vec::new(), Vec::new());
    let collect = |event: v1::ConsolidateEvent| {
        groups.extend(event.groups);
        forgotten.extend(event.forgotten);
    };
    let report = space.consolidate(request, collect).await;
    let report = report.map_err(Failure::of_steps)?;
    for id in &report.unused_summaries {
        let message = format!("the summary of {id} was not used: no such semantic memory");
        client_args.output.warn(&message);
    }
    let value = json_with(
        &report,
        json!({ "dry_run": args.dry_run, "groups": groups, "forgotten": forgotten }),
    );
    let text = || report_text(args, &report, &groups, &forgotten);
    client_args.output.print(&value, text)?;
    Ok(Exit::Ok)
}

fn read_summaries(path: &Path) -> Result<HashMap<String, String>, Failure> {
    let read = || -> std::io::Result<HashMap<String, String>> {
        let mut bytes = Vec::new();
        let text = utf8(Box::new(std::fs::File::open(path)?))?;
        text.take(SUMMARIES_FILE_BYTES_MAX + 1)
            .read_to_end(&mut bytes)?;
        if bytes.len() as u64 > SUMMARIES_FILE_BYTES_MAX {
            let limit = SUMMARIES_FILE_BYTES_MAX >> 20;
            return Err(invalid(format!("it is larger than {limit} MiB; split it")));
        }
        Ok(serde_json::from_slice(&bytes)?)
    };
    read().map_err(|cause| {
        let message = format!("cannot read the summaries in {}: {cause}", path.display());
        Failure::usage(message, r#"a file such as {"semantic:ID": "the summary"}"#)
    })
}

fn report_text(
    args: &ConsolidateArgs,
    report: &v1::ConsolidationReport,
    groups: &[v1::ConsolidatedGroup],
    forgotten: &[String],
) -> String {
    let mut lines = Vec::new();
    let mut largest = Vec::from_iter(groups);
    largest.sort_by_key(|group| std::cmp::Reverse(group.support));
    let rows = largest.iter().take(SHOWN).map(|group| {
        let (added, support) = (group.episodes.len(), group.support);
        let excerpt = shorten(&group.excerpt, EXCERPT_CHARACTERS);
        vec![
            group.id.clone(),
            added.to_string(),
            support.to_string(),
            excerpt,
        ]
    });
    if !groups.is_empty() {
        lines.push(table(&["ID", ">ADDED", ">SUPPORT", "CONTENT"], rows) + "\n");
    }
    lines.push(format!(
        "{} of {} episodes consolidated into {} new and {} existing semantic memories",
        report.consolidated, report.episodes, report.created, report.extended
    ));
    if report.skipped > 0 {
        lines.push(format!(
            "{} memories skipped: no embedding, an expiry, too long, or without the property of --within",
            report.skipped
        ));
    }
    if args.summaries.is_some() {
        lines.push(format!("summaries stored: {}", report.summarized));
    }
    if args.forget_older_than.is_some() {
        lines.push(format!("episodes forgotten: {}", report.forgotten));
        lines.extend(
            forgotten
                .iter()
                .take(SHOWN)
                .map(|id| format!("  {}", escape(id))),
        );
    }
    let mixed = &report.across_scopes;
    if !mixed.is_empty() {
        let what =
            "an earlier release made these semantic memories outside the scopes of their episodes";
        lines.push(format!("{what}; `engram forget` removes one:"));
        lines.extend(
            mixed
                .iter()
                .take(SHOWN)
                .map(|id| format!("  {}", escape(id))),
        );
    }
    if groups.len().max(forgotten.len()).max(mixed.len()) > SHOWN {
        lines.push(format!("only {SHOWN} are listed; --output json lists all"));
    }
    if args.dry_run {
        lines.push("dry run: nothing was changed".to_owned());
    }
    lines.join("\n")
}

fn schedule_text(schedule: &v1::ConsolidationSchedule) -> String {
    let Some(rules) = &schedule.rules else {
        return "no consolidation is scheduled".to_owned();
    };
    let mut lines = vec![format!(
        "consolidation every {}: similarity {}, groups of {} or more",
        shown(schedule.every_millis),
        rules.similarity(),
        rules.min_size
    )];
    for (name, text) in [("filter", &rules.filter), ("within", &rules.within)] {
        lines.extend((!text.is_empty()).then(|| format!("{name}: {}", escape(text))));
    }
    lines.extend(rules.forget_older_than_millis.map(|millis| {
        let (age, weight) = (shown(millis), rules.forget_weaker_than());
        format!("forgets episodes older than {age} whose associations are weaker than {weight}")
    }));
    let ended = timestamp(schedule.last_run_millis.unsigned_abs());
    lines.push(
        match (schedule.last_run_millis, schedule.failure.as_str()) {
            _ if schedule.paused => "paused by a restore; --resume-schedule runs it".to_owned(),
            (0, _) => "no run has ended yet".to_owned(),
            (_, "") => format!("the last run ended at {ended}"),
            (_, failure) => format!("the last run failed at {ended}: {}", escape(failure)),
        },
    );
    lines.join("\n")
}
