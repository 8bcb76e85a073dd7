//! `engram space alter --keywords`, and waiting for a keyword index.

use std::time::Duration;

use engram_client::{Client, SpaceClient, types as v1};
use engram_seams::Seams;
use serde_json::json;

use crate::commands::cluster::watch::WaitArgs;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, count_memories, thousands};
use crate::terminal::text::shell_word;

const POLL: Duration = Duration::from_millis(100);
/// Time without progress after which the wait fails.
const STALL_LIMIT: Duration = Duration::from_secs(120);

pub(crate) async fn alter(
    client: &Client,
    name: &str,
    wait: &WaitArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let limit = wait.no_wait.then_some(Duration::ZERO).or(wait.wait_limit);
    let space = &client.space(name);
    let pending = build(space, limit, seams).await?;
    if pending > 0 && !wait.no_wait {
        return Err(unfinished(space, "--wait-limit has passed", pending));
    }
    let value = json!({ "space": name, "keywords": true, "pending": pending });
    client_args.output.print(&value, || match pending {
        0 => format!("space {name} has a keyword index"),
        _ => format!("indexing {} of space {name}", count_memories(pending)),
    })?;
    Ok(Exit::Ok)
}

/// Gives the space a keyword index and waits for it, at most for `limit`. Returns how many memories
/// are not indexed yet.
pub(crate) async fn build(
    space: &SpaceClient,
    limit: Option<Duration>,
    seams: &Seams,
) -> Result<u64, Failure> {
    let total = space.index_keywords().await?.pending;
    if total == 0 {
        return Ok(0);
    }
    let bar = Progress::Shown.bar("keywords", Some(total));
    let (clock, mut pending) = (&seams.clock, total);
    let (began, mut changed) = (clock.monotonic(), clock.monotonic());
    while pending > 0 && limit.is_none_or(|limit| clock.monotonic() - began < limit) {
        clock.sleep(POLL).await;
        let before = std::mem::replace(&mut pending, space.index_keywords().await?.pending);
        if pending != before {
            changed = clock.monotonic();
        } else if clock.monotonic() - changed > STALL_LIMIT {
            return Err(unfinished(space, "indexing makes no progress", pending));
        }
        bar.set_position(total.saturating_sub(pending));
    }
    bar.finish_and_clear();
    Ok(pending)
}

/// Waits until an existing index is complete. Unlike [`build`], this needs no admin role and keeps the analyser.
pub(crate) async fn wait(space: &SpaceClient, seams: &Seams) -> Result<(), Failure> {
    let probe = v1::SearchRequest {
        query: "index".to_owned(),
        mode: v1::SearchMode::Keyword.into(),
        limit: 1,
        ..Default::default()
    };
    let (clock, spinner) = (&seams.clock, Progress::Shown.spinner("keywords"));
    let (mut progress, mut changed) = (String::new(), clock.monotonic());
    while let Err(error) = space.search(probe.clone()).await {
        let is_stalled = error.message == progress && clock.monotonic() - changed > STALL_LIMIT;
        if error.code != "INDEX_BUILDING" || is_stalled {
            return Err(error.into());
        }
        if error.message != progress {
            spinner.set_message(error.message.clone());
            (progress, changed) = (error.message, clock.monotonic());
        }
        clock.sleep(POLL).await;
    }
    spinner.finish_and_clear();
    Ok(())
}

fn unfinished(space: &SpaceClient, cause: &str, pending: u64) -> Failure {
    let pending = thousands(pending);
    let message = format!("{cause}; {pending} memories are not in the keyword index yet");
    let next = format!("engram space alter {} --keywords", shell_word(space.name()));
    Failure::new(Exit::Unavailable, message, next)
}
