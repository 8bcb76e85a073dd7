//! `engram backup create --follow`, and restoring a moment of what it has written (ADR 0072).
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

use std::sync::{Arc, mpsc};
use std::time::Duration;

use engram_backup::BackupId;
use engram_backup::segments::{Segment, line_tag};
use engram_seams::Seams;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use self::bases::Bases;
pub use self::gaps::gaps;
use self::log::Log;
pub use self::moments::{
    as_of_arg, as_of_in, as_of_text, check_segments, open, refuse_removing_base, span,
};
use self::rounds::Rounds;
use super::create::CreateArgs;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};

/// The time from one round to the next, and between two looks at the settings of the spaces.
const ROUND_PERIOD: Duration = Duration::from_secs(2);
/// Begins the names of the backups that a follower makes and removes.
const BASE_PREFIX: &str = "follow-";
/// A shorter retention would have the follower pull all spaces without a pause.
const RETENTION_MIN: Duration = Duration::from_secs(5);

/// Users choose names too, so it takes the whole form of one that a follower gives.
fn is_base(id: &BackupId) -> bool {
    let rest = id.as_str().strip_prefix(BASE_PREFIX);
    rest.is_some_and(|it| it.replace(|it: char| it.is_ascii_digit(), "0") == "00000000T000000Z-000")
}

fn another_cluster() -> Failure {
    let next = "engram restore PLACE to get its data; follow this cluster into another directory or prefix";
    Failure::new(
        Exit::Refused,
        "the repository follows another cluster",
        next,
    )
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

/// Ends only with a failure.
pub async fn run(
    args: &CreateArgs,
    client_args: &ClientArgs,
    seams: &Seams,
    interrupt: &CancellationToken,
) -> Result<Exit, Failure> {
    if let Some(name) = args.spaces.iter().find(|it| it.contains(['@', ':'])) {
        let message =
            format!("--follow takes whole spaces, and {name:?} is a branch or a past state");
        return Err(Failure::usage(
            message,
            "--space with the name of its space",
        ));
    }
    if args.retention < RETENTION_MIN {
        let message = format!("--retention must be at least {} s", RETENTION_MIN.as_secs());
        return Err(Failure::usage(message, "--retention 7d"));
    }
    let (recipients, client) = (args.encryption.read()?, client_args.connect()?);
    let cluster = client.status().await?.cluster_id;
    let repository = (args.repository.place).open_or_create_until(seams, interrupt)?;
    let numbers = repository.segments()?;
    let last = Segment::last_moment(&*repository, &numbers, u64::MAX)?;
    if last
        .as_ref()
        .is_some_and(|it| it.is_encrypted && recipients.is_empty())
    {
        let message = "the repository's changes are encrypted, and the new ones would not be";
        return Err(Failure::new(
            Exit::Refused,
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
        return Err(another_cluster());
    }
    let next = numbers.last().map_or(0, |it| it + 1);
    let log = Arc::new(Mutex::new(Log::new(cluster, moment, next)));

    let bases = Bases::new(args, (&client, client_args), seams, (&repository, &log));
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
        client: &client,
        spaces: &args.spaces,
        repository: &*repository,
        recipients: &recipients,
        log: &log,
        seams,
        output: client_args.output,
    };
    tokio::select! {
        Some(failure) = failure => Err(failure),
        failure = Box::pin(rounds.run(written_millis)) => Err(failure),
    }
}
