//! Lets a long read wait for columns that are being built (ADR 0058).
//!
//! Nothing tells beforehand whether a statement reads a few records or all. So it first gets a fraction of the time
//! that the build takes, and starts again on the columns if that is not enough.

use std::time::Duration;

use engram_api::base::failure::{Failure, QueryFailure};
use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::partition::PendingColumns;
use engram_cypher::ErrorKind;

use super::link::Link;
use super::running::Running;
use super::snapshot::Settle;
use super::{Reply, Statement};

/// The first attempt gets this time, and a microsecond more for so many records of the build.
const FIRST_ATTEMPT: Duration = Duration::from_millis(50);
const RECORDS_PER_MICROSECOND: usize = 10;
/// The first attempt gets at most this share of the call's time, and the second at least.
const ATTEMPT_SHARE: u32 = 4;
const POLL_PERIOD: Duration = Duration::from_millis(10);
/// Columns that another node builds show only when the statement asks that node.
const REMOTE_POLL_PERIOD: Duration = Duration::from_millis(100);

/// Runs a statement that only reads, as a transaction of its own.
pub async fn read_alone<R: Reply>(
    link: &Link,
    space: SpaceRecord,
    statement: &Statement,
    settle: Settle,
) -> Result<R, Failure> {
    if let Some((response, _)) = super::point::execute_point(link, &space, statement).await? {
        return Ok(response);
    }
    let mut running = Running::open(link, space, false, settle).await?;
    let pending = running.pending_columns();
    if !pending.is_empty() {
        let (seams, space) = (link.seams(), running.space());
        let share = link.deadline().left(seams) / ATTEMPT_SHARE;
        let records: usize = pending.iter().map(|it| it.records).sum();
        let time =
            FIRST_ATTEMPT + Duration::from_micros((records / RECORDS_PER_MICROSECOND) as u64);
        let deadline = Deadline::after(seams, time.min(share));
        let (first, _cancel) = link.until(deadline);
        // No row leaves before it is known that this attempt is the last.
        let statement = Statement {
            outlet: None,
            ..statement.clone()
        };
        match running.with_link(first).execute_alone(&statement).await {
            Err(failure) if deadline.has_passed(seams) || is_exhaustion(&failure) => {}
            outcome => return outcome.map(|it| it.0),
        }
        while pending.iter().any(PendingColumns::is_pending) && link.deadline().left(seams) > share
        {
            seams.clock.sleep(POLL_PERIOD).await;
        }
        running = Running::open(link, space, false, settle).await?;
    }
    let lacks_columns = pending.iter().any(PendingColumns::is_pending);
    let share = link.deadline().left(link.seams()) / ATTEMPT_SHARE;
    loop {
        let space = running.space();
        link.set_awaits_columns(link.deadline().left(link.seams()) > share + REMOTE_POLL_PERIOD);
        let outcome = running.execute_alone(statement).await;
        let is_repeated = link.awaits_columns();
        link.set_awaits_columns(false);
        match outcome {
            Err(Failure::Query(QueryFailure::ColumnsPending)) if is_repeated => {}
            Err(failure) => return Err(with_cause(failure, lacks_columns)),
            Ok(done) => return Ok(done.0),
        }
        link.seams().clock.sleep(REMOTE_POLL_PERIOD).await;
        running = Running::open(link, space, false, settle).await?;
    }
}

fn with_cause(failure: Failure, lacks_columns: bool) -> Failure {
    match failure {
        Failure::Query(QueryFailure::Timeout) if lacks_columns => {
            QueryFailure::ColumnsPending.into()
        }
        other => other,
    }
}

/// Whether the statement ran out of time or memory, of which it needs less with columns.
fn is_exhaustion(failure: &Failure) -> bool {
    match failure {
        Failure::Query(QueryFailure::Statement(error)) => error.kind() == ErrorKind::Limit,
        Failure::Query(
            QueryFailure::Timeout
            | QueryFailure::MemoryFull { .. }
            | QueryFailure::MemoryShareFull
            | QueryFailure::ExceedsMemory { .. },
        ) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_timeout_without_columns_blames_their_build() {
        let blames = |failure: QueryFailure, lacks_columns| {
            with_cause(failure.into(), lacks_columns)
                .to_string()
                .contains("still being built")
        };
        assert!(blames(QueryFailure::Timeout, true));
        assert!(!blames(QueryFailure::Timeout, false));
        assert!(!blames(QueryFailure::ReadOnly, true));
    }
}
