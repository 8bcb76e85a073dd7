//! A backup that follows the cluster, and restoring a moment of what it has written (ADR 0072).
//!
//! ```text
//! log       which segments bring each space and branch from the base to the present
//! rounds    every few seconds, appends the changes up to a cut
//! bases     on a thread of its own, pulls whole spaces when they need it, and prunes
//! moments   finds what to restore, and checks the segments
//! gaps      finds the times for which there is no moment
//! patches   lays the changes over the chunks of the base
//! ```

mod bases;
mod gaps;
mod log;
mod moments;
mod patches;
mod rounds;

use std::convert::Infallible;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use engram_client::Client;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use self::bases::Bases;
pub(crate) use self::gaps::gaps;
use self::log::Log;
pub(crate) use self::moments::{check_segments, open, refuse_removing_base, span};
use self::rounds::Rounds;
use crate::create::Options;
use crate::segments::{Segment, line_tag};
use crate::{BackupError, BackupId, Host, Place};

/// The time from one round to the next, and between two looks at the settings of the spaces.
const ROUND_PERIOD: Duration = Duration::from_secs(2);
/// Begins the names of the backups that a follower makes and removes.
const BASE_PREFIX: &str = "follow-";

/// Users choose names too, so it takes the whole form of one that a follower gives.
fn is_base(id: &BackupId) -> bool {
    let rest = id.as_str().strip_prefix(BASE_PREFIX);
    rest.is_some_and(|it| it.replace(|it: char| it.is_ascii_digit(), "0") == "00000000T000000Z-000")
}

/// Waits for the thread of the bases when it is dropped, so that no lock stays in the repository.
struct BasesThread {
    stop: CancellationToken,
    ended: mpsc::Receiver<()>,
}

impl Drop for BasesThread {
    fn drop(&mut self) {
        self.stop.cancel();
        _ = self.ended.recv();
    }
}

/// Ends only with a failure. `options` name whole spaces, and the last `retention` stays restorable.
pub async fn run(
    place: &Place,
    options: &Options,
    retention: Duration,
    client: &Client,
    host: &Host,
    interrupt: &CancellationToken,
) -> Result<Infallible, BackupError> {
    let (seams, recipients) = (&host.seams, &options.recipients);
    let cluster = client.status().await?.cluster_id;
    let repository = place.open_or_create(seams, interrupt)?;
    let numbers = repository.segments()?;
    let last = Segment::last_moment(&*repository, &numbers, u64::MAX)?;
    if last
        .as_ref()
        .is_some_and(|it| it.is_encrypted && recipients.is_empty())
    {
        let message = "the repository's changes are encrypted, and the new ones would not be";
        return Err(BackupError::refused(
            message,
            "--recipient KEY, or another repository",
        ));
    }
    let written_millis = last.as_ref().map_or(0, |it| it.written_millis);
    let moment = last.and_then(|it| it.moment);
    // After a disaster, a follower that starts by itself must not make the empty new cluster the newest state.
    if moment
        .as_ref()
        .is_some_and(|it| it.cluster != line_tag(&cluster, ""))
    {
        return Err(BackupError::AnotherCluster);
    }
    let next = numbers.last().map_or(0, |it| it + 1);
    let log = Arc::new(Mutex::new(Log::new(cluster, moment, next)));

    let bases = Bases::new((options, retention), client, host, (&repository, &log));
    let ((ends, ended), stop) = (mpsc::channel(), interrupt.child_token());
    let _thread = BasesThread {
        stop: stop.clone(),
        ended,
    };
    let runtime = tokio::runtime::Handle::current();
    let (work, failure) = engram_seams::with_result(move || {
        let _ends: mpsc::Sender<()> = ends;
        runtime.block_on(stop.run_until_cancelled(Box::pin(bases.run())))
    });
    seams.tasks.spawn_blocking(work);
    let rounds = Rounds {
        client,
        spaces: &options.spaces,
        repository: &*repository,
        recipients,
        log: &log,
        host,
    };
    tokio::select! {
        Some(failure) = failure => Err(failure),
        failure = Box::pin(rounds.run(written_millis)) => Err(failure),
    }
}
