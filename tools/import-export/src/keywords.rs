//! Waits until the keyword index of a space has all its memories.

use std::time::Duration;

use engram_client::{SpaceClient, types as v1};
use engram_seams::Seams;
use engram_seams::terminal::{shell_word, thousands};
use indicatif::ProgressBar;

use crate::{Bars, Error};

const POLL: Duration = Duration::from_millis(100);
/// Time without progress after which the wait fails.
const STALL_LIMIT: Duration = Duration::from_secs(120);

/// Gives the space a keyword index and waits for it, at most for `limit`. Returns how many memories
/// are not indexed yet.
pub async fn build(
    space: &SpaceClient,
    limit: Option<Duration>,
    seams: &Seams,
    bars: Bars,
) -> Result<u64, Error> {
    let total = space.index_keywords().await?.pending;
    if total == 0 {
        return Ok(0);
    }
    let bar = bars("keywords", Some(total));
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
pub async fn wait(space: &SpaceClient, seams: &Seams, spinner: &ProgressBar) -> Result<(), Error> {
    let probe = v1::SearchRequest {
        query: "index".to_owned(),
        mode: v1::SearchMode::Keyword.into(),
        limit: 1,
        ..Default::default()
    };
    let clock = &seams.clock;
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

/// The error of a wait that ends before the index is complete.
pub fn unfinished(space: &SpaceClient, cause: &str, pending: u64) -> Error {
    let pending = thousands(pending);
    let message = format!("{cause}; {pending} memories are not in the keyword index yet");
    let next = format!("engram space alter {} --keywords", shell_word(space.name()));
    Error::unavailable(message, next)
}
