//! `engram forget --filter`.

use clap::Args;
use engram_backup::restore::Restoring;
use engram_client::{Outcome, SpaceClient, types as v1};
use engram_types::filter::Filter;
use engram_types::scope::{Scope, split_space};
use serde_json::json;

use super::ForgetArgs;
use super::purge_wait::Purge;
use crate::commands::list::memory_table;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};

/// Matches that a dry run shows.
const SAMPLE: u32 = 10;

#[derive(Clone, Debug, Default, Args)]
pub struct FilterArgs {
    /// Remove all memories that match this filter, instead of one by id; requires --yes or --dry-run
    #[arg(long, value_name = "EXPR", group = "many", conflicts_with_all = ["id", "expected_version"],
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub filter: Option<String>,
    /// Remove all memories of the scope; requires --yes or --dry-run
    #[arg(long, group = "many", conflicts_with_all = ["id", "expected_version"])]
    pub whole_scope: bool,
    /// Confirm the removal of all that match
    #[arg(long, requires = "many", conflicts_with = "id")]
    pub yes: bool,
    /// Show what matches, and remove nothing
    #[arg(long, requires = "many", conflicts_with = "id")]
    pub dry_run: bool,
}

impl FilterArgs {
    /// The filter of what is to be removed, unless that is one memory.
    pub(super) fn chosen(
        &self,
        space: &str,
        client_args: &ClientArgs,
    ) -> Result<Option<String>, Failure> {
        match client_args.scope().or(split_space(space).1).map(Scope::new) {
            _ if !self.whole_scope => Ok(self.filter.clone()),
            Some(Ok(scope)) => Ok(Some(Filter::of_scope(&scope).to_string())),
            _ => Err(Failure::usage(
                "--whole-scope needs a scope",
                "--scope NAME",
            )),
        }
    }
}

pub(super) async fn run(
    args: &ForgetArgs,
    filter: &str,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let FilterArgs { yes, dry_run, .. } = args.by_filter;
    if !yes && !dry_run {
        let message = "forgetting by filter cannot be undone, so it must be confirmed";
        return Err(Failure::usage(
            message,
            "--dry-run to see what matches, then --yes",
        ));
    }
    let client = client_args.connect()?;
    let space = client.space(&args.space);
    if dry_run {
        return preview(&space, filter, client_args).await;
    }
    let abandoned = match args.by_filter.whole_scope {
        true => Restoring::of_scope(&client, &args.space).await?,
        false => None,
    };
    let request = v1::ForgetWhereRequest {
        filter: filter.to_owned(),
        purge: args.purge,
        ..Default::default()
    };
    let (mut forgotten, mut detached) = (0, 0);
    loop {
        let answer = space.forget_where(request.clone()).await.map_err(|mut error| {
            let has_progress = forgotten + detached > 0;
            if has_progress {
                error.outcome = Outcome::Unknown;
            }
            let mut failure = Failure::of_steps(error);
            if has_progress {
                let done = format!("{forgotten} memories and {detached} incoming associations were removed before this error");
                failure.message = format!("{done}: {}", failure.message);
                let again = "the same command again, which removes the rest";
                failure.next = match failure.exit {
                    Exit::Refused => format!("{}; then {again}", failure.next),
                    _ => again.to_owned(),
                };
            }
            failure
        })?;
        forgotten += answer.forgotten;
        detached += answer.detached;
        if answer.complete {
            break;
        }
    }
    let purge = Purge::of(args, &space).await?;
    if let Some(restoring) = abandoned {
        restoring.finish(&args.space).await?;
    }
    let value = json!({ "forgotten": forgotten, "detached": detached, "purging": purge.goes_on() });
    client_args.output.print(&value, || {
        let detached = match detached {
            0 => String::new(),
            _ => format!("\nincoming associations removed: {detached}"),
        };
        format!(
            "memories forgotten: {forgotten}{detached}{}",
            purge.text(&args.space)
        )
    })?;
    Ok(purge.exit(Exit::Ok))
}

async fn preview(
    space: &SpaceClient,
    filter: &str,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let count = v1::CountRequest {
        filter: filter.to_owned(),
        ..Default::default()
    };
    let sample = v1::ListRequest {
        filter: filter.to_owned(),
        limit: SAMPLE,
        ..Default::default()
    };
    let count = space.count(count).await?.count;
    let sample = space.list(sample).await?.memories;
    let ids: Vec<&String> = sample.iter().map(|memory| &memory.id).collect();
    let value = json!({ "dry_run": true, "matched": count, "forgotten": 0, "sample": ids });
    let text = || {
        format!(
            "{}\nmemories that would be forgotten: {count}",
            memory_table(&sample)
        )
    };
    client_args.output.print(&value, text)?;
    Ok(Exit::Ok)
}
