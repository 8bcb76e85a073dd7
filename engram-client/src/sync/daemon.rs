//! Keeps a device in sync: at an interval, or whenever either side's change feed has news.

use std::pin::pin;
use std::time::Duration;

use engram_proto::v1;
use engram_types::backoff::Backoff;
use engram_types::history::Cursor;
use futures::future::{pending, select};

use super::{DeviceSync, SyncReport};
use crate::client::Client;
use crate::error::{Error, ErrorKind};
use crate::history::WatchStream;
use crate::machine;
use crate::memories::SpaceClient;

/// Pauses after failed rounds.
const BACKOFF: Backoff = Backoff::doubling(Duration::from_secs(1)).up_to(BACKOFF_MAX);
const BACKOFF_MAX: Duration = Duration::from_secs(300);
/// A live sync waits this long after a change, so that a burst of writes takes one round.
const SETTLE: Duration = Duration::from_millis(50);
/// The longest time between two live syncs.
const LIVE_PERIOD: Duration = Duration::from_secs(300);
/// The same, if a side keeps no history and so has no change feed.
const POLL_PERIOD: Duration = Duration::from_secs(5);

/// `None` for a space without a change feed.
async fn feed(space: &SpaceClient, filter: &str) -> Result<Option<WatchStream>, Error> {
    let request = v1::WatchRequest {
        filter: filter.to_owned(),
        ..v1::WatchRequest::default()
    };
    match space.watch(request).await {
        Err(error) if error.code == "NO_HISTORY" => Ok(None),
        opened => opened.map(Some),
    }
}

/// Also ends when the feed fails: the next round finds out why.
async fn next_change(feed: Option<WatchStream>) {
    let Some(mut feed) = feed else {
        return pending().await;
    };
    // A change of the schema is not listed, but it advances the cursor's time.
    let time_of = |cursor: &str| Cursor::parse(cursor).map(|it| it.millis);
    let opened = time_of(feed.cursor());
    let is_quiet =
        |news: v1::WatchResponse| news.changes.is_empty() && time_of(&news.cursor) <= opened;
    while feed.next().await.is_ok_and(is_quiet) {}
}

fn may_pass(error: &Error) -> bool {
    error.retryable
        || matches!(
            error.code.as_str(),
            "QUOTA_EXCEEDED" | "INCOMPLETE_DOCUMENT"
        )
        || matches!(
            error.kind,
            ErrorKind::Unavailable | ErrorKind::DeadlineExceeded
        )
}

impl DeviceSync {
    /// Syncs every `interval`, or without one whenever either side changes. `on_round` gets each
    /// report, and each failure that may pass together with the pause before the next attempt.
    ///
    /// Returns only a failure that repeating cannot cure, such as `DEVICE_RETIRED`. Drop the future to stop.
    pub async fn keep_in_sync(
        &self,
        hub: &Client,
        interval: Option<Duration>,
        mut on_round: impl FnMut(Result<SyncReport, (Error, Duration)>),
    ) -> Error {
        let mut failures = 0;
        loop {
            match Box::pin(self.sync_and_wait(hub, interval, &mut on_round)).await {
                Ok(()) => failures = 0,
                Err(error) if may_pass(&error) => {
                    let source = &self.space.client.inner.source;
                    let pause = source.jittered(BACKOFF.pause(failures));
                    on_round(Err((error, pause)));
                    machine::sleep(pause).await;
                    failures += 1;
                }
                Err(error) => return error,
            }
        }
    }

    async fn sync_and_wait(
        &self,
        hub: &Client,
        interval: Option<Duration>,
        on_round: &mut impl FnMut(Result<SyncReport, (Error, Duration)>),
    ) -> Result<(), Error> {
        if let Some(interval) = interval {
            on_round(Ok(self.all(hub).await?));
            machine::sleep(interval).await;
            return Ok(());
        }
        // Opened before the round, so that no change falls between the two.
        let status = self.status().await?;
        let remote = feed(&hub.space(status.remote_space), &status.filter).await?;
        let local = feed(&self.space, "").await?;
        on_round(Ok(self.all(hub).await?));
        let period = match remote.is_some() && local.is_some() {
            true => LIVE_PERIOD,
            false => POLL_PERIOD,
        };
        let changes = (pin!(next_change(remote)), pin!(next_change(local)));
        machine::within(period, select(changes.0, changes.1)).await;
        machine::sleep(SETTLE).await;
        Ok(())
    }
}
