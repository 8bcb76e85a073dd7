//! Waiting for an operation: progress with rate and time left, and what Ctrl-C does.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, ValueEnum};
use engram_client::{Client, types as v1};
use indicatif::ProgressBar;

use crate::context::parse_duration;
use crate::terminal::failure::Failure;
use crate::terminal::progress::Progress;
use engram_seams::Seams;

/// How often the cluster is asked how far it is.
const POLL: Duration = Duration::from_millis(300);
/// Answers in a row that may fail before the wait does: nodes restart while one waits.
const FAILURES_MAX: u32 = 20;
/// In which all nodes that answer have the newest cluster map. On an older one, an operation that has
/// just begun looks like one that was called off.
const MAP_SPREADS: Duration = Duration::from_secs(5);

// Options of commands that wait. (A doc comment would become the help of its users.)
#[derive(Clone, Debug, Args)]
pub struct WaitArgs {
    /// Return as soon as the operation has started
    #[arg(long)]
    pub no_wait: bool,
    /// Stop waiting after this time; the operation continues
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub wait_limit: Option<Duration>,
    /// What Ctrl-C does to the operation
    #[arg(long, value_enum, default_value_t, value_name = "ACTION")]
    pub on_interrupt: OnInterrupt,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OnInterrupt {
    /// Stop waiting and let the operation continue
    #[default]
    Leave,
    /// Cancel the operation and roll it back
    Cancel,
}

/// How a wait ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waited {
    Done,
    /// It has ended, and not by us, without what was asked for.
    CalledOff,
    /// `--wait-limit` has passed.
    Late,
    /// Ctrl-C, and the operation goes on.
    Left,
    /// Ctrl-C, and the operation is to be called off.
    ToCancel,
}

/// What is waited for.
pub struct Wait<'a> {
    pub client: &'a Client,
    pub seams: &'a Seams,
    pub args: &'a WaitArgs,
    /// Groups whose moves belong to the operation; `None`: all.
    pub groups: Option<BTreeSet<u64>>,
    pub work: Work,
}

/// What the bar counts, and how much of it was planned.
#[derive(Clone, Copy, Debug)]
pub enum Work {
    /// Bytes that are to be sent.
    Bytes(u64),
    /// Partitions that a node is to hand over.
    Primaries { node: u64, count: u32 },
}

impl Wait<'_> {
    /// Asks again and again until `ended` says how the operation did. `interrupt` has listened since
    /// before the operation was begun, so that Ctrl-C never leaves it half begun.
    pub async fn until(
        &self,
        interrupt: impl Future<Output = ()>,
        mut ended: impl AsyncFnMut(&Client, &[v1::Move]) -> Result<Option<Waited>, engram_client::Error>,
    ) -> Result<Waited, Failure> {
        if self.args.no_wait {
            return Ok(Waited::Left);
        }
        let bar = match self.work {
            Work::Bytes(0) | Work::Primaries { count: 0, .. } => ProgressBar::hidden(),
            Work::Bytes(bytes) => Progress::Shown.bar("moving", Some(bytes)),
            Work::Primaries { count, .. } => Progress::Shown.bar("primaries", Some(count.into())),
        };
        tokio::pin!(interrupt);
        let begun = self.seams.clock.monotonic();
        let mut failures = 0;
        let mut missed_since: Option<Duration> = None;
        let waited = loop {
            let asked = self.seams.clock.monotonic();
            match self.look(&bar, &mut ended).await {
                Ok(Some(Waited::CalledOff)) => {
                    failures = 0;
                    if asked >= *missed_since.get_or_insert(asked) + MAP_SPREADS {
                        break Waited::CalledOff;
                    }
                }
                Ok(Some(waited)) => break waited,
                Ok(None) => (failures, missed_since) = (0, None),
                Err(error) => {
                    failures += 1;
                    if failures > FAILURES_MAX {
                        return Err(error.into());
                    }
                }
            }
            let passed = self.seams.clock.monotonic().saturating_sub(begun);
            if self.args.wait_limit.is_some_and(|limit| passed >= limit) {
                break Waited::Late;
            }
            tokio::select! {
                () = &mut interrupt => break match self.args.on_interrupt {
                    OnInterrupt::Leave => Waited::Left,
                    OnInterrupt::Cancel => Waited::ToCancel,
                },
                () = self.seams.clock.sleep(POLL) => {}
            }
        };
        bar.finish_and_clear();
        Ok(waited)
    }

    async fn look(
        &self,
        bar: &ProgressBar,
        ended: &mut impl AsyncFnMut(
            &Client,
            &[v1::Move],
        ) -> Result<Option<Waited>, engram_client::Error>,
    ) -> Result<Option<Waited>, engram_client::Error> {
        let moves = self.client.moves().await?;
        let ours = |it: &v1::Move| {
            self.groups
                .as_ref()
                .is_none_or(|all| all.contains(&it.group))
        };
        let ours: Vec<v1::Move> = moves.into_iter().filter(|it| ours(it)).collect();
        if !bar.is_hidden() {
            bar.set_position(self.done(&ours).await?);
        }
        ended(self.client, &ours).await
    }

    /// How much of the work is done.
    async fn done(&self, moves: &[v1::Move]) -> Result<u64, engram_client::Error> {
        Ok(match self.work {
            Work::Bytes(bytes) => bytes.saturating_sub(moves.iter().map(bytes_left).sum()),
            Work::Primaries { node, count } => {
                let nodes = self.client.nodes().await?;
                let left = nodes.iter().find(|it| it.id == node);
                u64::from(count.saturating_sub(left.map_or(0, |it| it.primaries)))
            }
        })
    }
}

fn bytes_left(it: &v1::Move) -> u64 {
    let sent = match it.phase() {
        v1::r#move::Phase::Switching => it.bytes,
        _ => it.bytes_sent.min(it.bytes),
    };
    it.bytes - sent
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_sent_or_switching_is_not_left() {
        let mut it = v1::Move {
            bytes: 100,
            bytes_sent: 30,
            ..Default::default()
        };
        assert_eq!(bytes_left(&it), 70);
        it.bytes_sent = 400;
        assert_eq!(bytes_left(&it), 0, "sizes are estimates");
        it.bytes_sent = 0;
        it.set_phase(v1::r#move::Phase::Switching);
        assert_eq!(bytes_left(&it), 0);
    }
}
