//! `engram space reembed`.

use std::time::Duration;

use clap::Args;
use engram_client::types::{ReembedRequest, ReembedResponse, ReembedState};
use engram_client::{Client, SpaceClient};
use engram_seams::Seams;
use serde_json::json;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::json_with;
use crate::terminal::progress::{Progress, thousands};
use crate::terminal::text::{escape, shell_word};

/// How often the cluster is asked how far it is.
const POLL: Duration = Duration::from_millis(300);
/// Least deadline of the call that starts a change: the node may have to load the model.
const START_DEADLINE: Duration = Duration::from_secs(60);
/// Answers in a row that may fail before the wait does: nodes restart while one waits.
const FAILURES_MAX: u32 = 5;

#[derive(Clone, Debug, Args)]
pub struct ReembedArgs {
    /// Name of the space
    pub name: String,
    /// The embedder to change to: builtin, builtin:int8, OWNER/MODEL, or one from the nodes' configuration
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub embedder: Option<String>,
    /// Let memories that have a vector but no content lose their vector
    #[arg(long, requires = "embedder")]
    pub drop_vectors_without_content: bool,
    /// Confirm that the history starts again; required if the space keeps it for more than 24 hours
    #[arg(long, requires = "embedder")]
    pub drop_history: bool,
    /// Stop the running change and remove its vectors
    #[arg(long, conflicts_with = "embedder")]
    pub cancel: bool,
    /// Return as soon as the change or its cancellation has started
    #[arg(long)]
    pub no_wait: bool,
}

pub async fn run(
    args: &ReembedArgs,
    client: &Client,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let request = ReembedRequest {
        embedder: args.embedder.clone().unwrap_or_default(),
        drop_vectors_without_content: args.drop_vectors_without_content,
        drop_history: args.drop_history,
        cancel: args.cancel,
        ..Default::default()
    };
    let deadline = match args.embedder {
        Some(_) => client_args.deadline.max(START_DEADLINE),
        None => client_args.deadline,
    };
    let starter = client.with_deadline(deadline).space(&args.name);
    let mut progress = starter.reembed(request).await?;
    if !args.no_wait && (args.cancel || args.embedder.is_some()) {
        progress = wait(&client.space(&args.name), progress, seams).await?;
        args.check(&progress)?;
    }
    let state = state_name(progress.state());
    let value = json_with(&progress, json!({ "space": args.name, "state": state }));
    (client_args.output).print(&value, || summary(&args.name, &progress))?;
    Ok(Exit::Ok)
}

/// Returns once the change is over or cannot go on.
async fn wait(
    space: &SpaceClient,
    mut progress: ReembedResponse,
    seams: &Seams,
) -> Result<ReembedResponse, Failure> {
    let bar = Progress::Shown.bar("reembed", Some(progress.total));
    let mut failures = 0;
    let waited = loop {
        if progress.state() == ReembedState::Idle || !progress.failure.is_empty() {
            break Ok(progress);
        }
        bar.set_length(progress.total);
        bar.set_position(progress.embedded);
        seams.clock.sleep(POLL).await;
        let request = ReembedRequest {
            revision: progress.revision,
            ..Default::default()
        };
        match space.reembed(request).await {
            Ok(newer) => (progress, failures) = (newer, 0),
            Err(error) if error.retryable && failures < FAILURES_MAX => failures += 1,
            Err(error) => break Err(error.into()),
        }
    };
    bar.finish_and_clear();
    waited
}

impl ReembedArgs {
    /// Whether the wait ended with what was asked for.
    fn check(&self, ended: &ReembedResponse) -> Result<(), Failure> {
        let command = format!("engram space reembed {}", shell_word(&self.name));
        if !ended.failure.is_empty() {
            let message = format!("the change cannot go on: {}", escape(&ended.failure));
            let next = format!(
                "the cluster keeps trying; remove the cause and repeat this command, or run: {command} --cancel"
            );
            return Err(Failure {
                code: "REEMBED_STALLED".into(),
                ..Failure::new(Exit::Unavailable, message, next)
            });
        }
        match &self.embedder {
            Some(embedder) if *embedder != ended.embedder => Err(Failure {
                code: "REEMBED_CANCELLED".into(),
                ..Failure::new(
                    Exit::Negative,
                    "the change was cancelled by another client",
                    format!("{command} --embedder {}", shell_word(embedder)),
                )
            }),
            _ => Ok(()),
        }
    }
}

fn state_name(state: ReembedState) -> &'static str {
    match state {
        ReembedState::Unspecified => "unknown",
        ReembedState::Idle => "idle",
        ReembedState::Embedding => "embedding",
        ReembedState::Switching => "switching",
        ReembedState::Cancelling => "cancelling",
    }
}

fn summary(space: &str, progress: &ReembedResponse) -> String {
    let (space, target) = (escape(space), escape(&progress.target));
    let line = match progress.state() {
        ReembedState::Idle if progress.embedder.is_empty() => format!("{space} has no embedder"),
        ReembedState::Idle => format!(
            "{space} is embedded with {} ({} dimensions)",
            escape(&progress.embedder),
            progress.dimension
        ),
        ReembedState::Cancelling => format!("the change of {space} to {target} is being cancelled"),
        _ => format!(
            "{space} is changing to {target}: {} of {} memories are embedded",
            thousands(progress.embedded),
            thousands(progress.total)
        ),
    };
    match progress.failure.as_str() {
        "" => line,
        failure => format!("{line}\nit cannot go on: {}", escape(failure)),
    }
}
