//! Makes a time or a cursor name a state with whole transactions. [`Window`] has the rules.
//!
//! What must hold: each round begins after its point is known, and its first question waits for the locks that it finds.
//! So every transaction with a part before the point has all its parts in the change logs.

use std::sync::atomic::{AtomicUsize, Ordering};

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, HistoryQuestion};
use engram_core::history::{Cursor, LoggedCommand, Position, Surroundings, Window};
use engram_core::types::Sequence;
use futures::future::try_join_all;

use crate::base::Base;
use crate::base::failure::{Failure, HistoryFailure};
use crate::base::reads::{Reading, linearizable};

/// Commands of all partitions in one window.
const WINDOW_COMMANDS_MAX: usize = 2_000_000;

impl Base {
    /// The first point from this one on that divides no transaction. One that is not kept stays as it is.
    pub(super) async fn whole(
        &self,
        space: &SpaceRecord,
        mut cursor: Cursor,
        deadline: Deadline,
    ) -> Result<Cursor, Failure> {
        let (reading, places) = (linearizable(space, deadline), &space.partitions);
        let mut point = Vec::from_iter(places.iter().map(|it| cursor.sequence(it.id)));
        while let Some(window) = self.window_around(&reading, &point).await? {
            let (before, count) = (point.clone(), AtomicUsize::new(0));
            let logs = (places.iter()).map(|it| self.commands_in(&reading, *it, window, &count));
            window.complete(&mut point, &try_join_all(Vec::from_iter(logs)).await?);
            if point == before {
                break;
            }
        }
        for (place, sequence) in places.iter().zip(point) {
            if sequence > cursor.sequence(place.id) {
                cursor.positions.insert(place.id, Position::after(sequence));
                cursor.anchors.remove(&place.id);
            }
        }
        Ok(cursor)
    }

    async fn window_around(
        &self,
        reading: &Reading<'_>,
        point: &[Sequence],
    ) -> Result<Option<Window>, Failure> {
        let questions = Vec::from_iter(point.iter().copied().map(HistoryQuestion::Surroundings));
        let mut asked = Vec::new();
        for (place, question) in reading.space.partitions.iter().zip(&questions) {
            asked.push(self.ask_history::<Option<Surroundings>>(reading, *place, (question, None)));
        }
        let answers = try_join_all(asked).await?.into_iter();
        let partitions: Option<Vec<_>> = answers.map(|(found, _)| found).collect();
        let may_divide = |it: &Vec<Surroundings>| it.len() > 1 || !it[0].delays.is_empty();
        Ok(partitions
            .filter(may_divide)
            .and_then(|it| Window::around(&it)))
    }

    /// `count` is shared by all partitions.
    async fn commands_in(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        window: Window,
        count: &AtomicUsize,
    ) -> Result<Vec<LoggedCommand>, Failure> {
        let (mut commands, mut after) = (Vec::new(), None);
        loop {
            let question = HistoryQuestion::Commands(window, after);
            let ((page, next), _): ((Vec<LoggedCommand>, _), _) =
                self.ask_history(reading, place, (&question, None)).await?;
            if count.fetch_add(page.len(), Ordering::Relaxed) + page.len() > WINDOW_COMMANDS_MAX {
                return Err(HistoryFailure::Invalid(format!(
                    "more than {WINDOW_COMMANDS_MAX} changes may belong to transactions that were unfinished at this point; choose another time, or a tag"
                ))
                .into());
            }
            commands.extend(page);
            after = next;
            if after.is_none() {
                return Ok(commands);
            }
        }
    }
}
