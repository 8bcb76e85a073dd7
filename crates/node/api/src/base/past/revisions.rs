//! From the name of a revision to a space and a cursor.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use engram_cluster::control::{Point, SpaceRecord};
use engram_cluster::routing::{Deadline, HistoryQuestion};
use engram_core::history::{CURSOR_PREFIX, Cursor};
use engram_core::partition::HistoryStatus;
use engram_core::scope::split_space;
use engram_core::types::Sequence;
use engram_proto::v1;

use super::history_of;
use crate::base::Base;
use crate::base::failure::{Failure, HistoryFailure};
use crate::base::reads::linearizable;

/// Separates a point from the name of its space.
pub const POINT_SEPARATOR: char = ':';
/// How far ahead of this node's clock a time may be, since the caller has another clock.
const CLOCK_SLACK: Duration = Duration::from_secs(5);
/// Characters of a caller's text that an error repeats.
const QUOTED_CHARS: usize = 80;

fn invalid(text: &str, why: &str) -> Failure {
    let quoted: String = text.chars().take(QUOTED_CHARS).collect();
    HistoryFailure::Invalid(format!("{quoted:?} {why}")).into()
}

fn is_tag(point: &str) -> bool {
    point.starts_with(|first: char| first.is_ascii_alphabetic())
        && !point.starts_with(CURSOR_PREFIX)
}

/// A name without its point, but with its scope; and the point.
fn split_point(name: &str) -> (String, Option<&str>) {
    let (revision, scope) = name.split_at(split_space(name).0.len());
    match revision.split_once(POINT_SEPARATOR) {
        Some((space, point)) => ([space, scope].concat(), Some(point)),
        None => (name.to_owned(), None),
    }
}

impl Base {
    pub(crate) async fn get_cursor(
        &self,
        request: v1::GetCursorRequest,
        deadline: Deadline,
    ) -> Result<v1::GetCursorResponse, Failure> {
        let (space, cursor) = self.resolved(&request.revision, deadline).await?;
        self.check_kept(&space, &cursor, deadline).await?;
        let cursor = self.anchored(&space, cursor, deadline).await?;
        Ok(v1::GetCursorResponse {
            cursor: cursor.to_string(),
        })
    }

    /// The space of a revision, with `as_of` set if it names a point.
    pub(crate) async fn revision(
        &self,
        name: &str,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let (name, Some(point)) = &split_point(name) else {
            return self.space(name, deadline).await;
        };
        let mut space = self.space_with_history(name, deadline).await?;
        let mut point = self.point(&space, point, deadline).await?;
        if point.pin.is_none() {
            point.cursor = Box::pin(self.whole(&space, point.cursor, deadline)).await?;
        }
        space.as_of = Some(Arc::new(point));
        Ok(space)
    }

    /// The space of a revision, which reads the newest state, and the revision's cursor.
    pub(crate) async fn resolved(
        &self,
        name: &str,
        deadline: Deadline,
    ) -> Result<(SpaceRecord, Cursor), Failure> {
        let (name, point) = split_point(name);
        let space = self.space_with_history(&name, deadline).await?;
        let mut cursor = self.cursor_at(&space, point, deadline).await?;
        if !point.is_some_and(is_tag) {
            cursor = Box::pin(self.whole(&space, cursor, deadline)).await?;
        }
        Ok((space, cursor))
    }

    /// The cursor of a point, or of now, as a feed resumes from it. It can divide a transaction.
    pub(crate) async fn cursor_at(
        &self,
        space: &SpaceRecord,
        point: Option<&str>,
        deadline: Deadline,
    ) -> Result<Cursor, Failure> {
        if let Some(text) = point {
            let point = self.point(space, text, deadline).await?;
            if point.pin.is_none() {
                return Ok(point.cursor);
            }
            // No partition sees the pin here, so the tag is looked up in a map that is up to date.
            let space = self.space_as_read(space, deadline).await?;
            return Ok(self.point(&space, text, deadline).await?.cursor);
        }
        let statuses = self.history_statuses(space, deadline).await?;
        Ok(self.cursor_of(space, None, statuses.iter().map(|status| status.sequence)))
    }

    /// A space that keeps history. Another node may have just turned it on.
    pub(crate) async fn space_with_history(
        &self,
        name: &str,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let mut space = self.space(name, deadline).await?;
        if space.history.is_none() {
            space = self.space_as_read(&space, deadline).await?;
        }
        history_of(&space)?;
        Ok(space)
    }

    pub(crate) async fn history_statuses(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<Vec<HistoryStatus>, Failure> {
        self.ask_all_history(&linearizable(space, deadline), &HistoryQuestion::Status)
            .await
    }

    /// Fails unless every partition can read the cursor and all changes after it.
    pub(crate) async fn check_kept(
        &self,
        space: &SpaceRecord,
        cursor: &Cursor,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let statuses = self.history_statuses(space, deadline).await?;
        for (place, status) in space.partitions.iter().zip(statuses) {
            let sequence = cursor.sequence(place.id);
            if !status.is_on {
                return Err(HistoryFailure::Off.into());
            }
            if !(status.floor..=status.sequence).contains(&sequence) {
                return Err(HistoryFailure::Expired.into());
            }
        }
        Ok(())
    }

    /// `sequences` are in slot order. Without a time, it is now.
    pub(crate) fn cursor_of(
        &self,
        space: &SpaceRecord,
        millis: Option<u64>,
        sequences: impl Iterator<Item = Sequence>,
    ) -> Cursor {
        let millis = millis.unwrap_or_else(|| self.router().seams().clock.wall_millis());
        Cursor::new(
            millis,
            space.partitions.iter().map(|it| it.id).zip(sequences),
        )
    }

    async fn point(
        &self,
        space: &SpaceRecord,
        text: &str,
        deadline: Deadline,
    ) -> Result<Point, Failure> {
        let cursor = if text.starts_with(CURSOR_PREFIX) {
            let given =
                Cursor::parse(text).ok_or_else(|| invalid(text, "is not a whole cursor"))?;
            let Some(mut cursor) = space.translate(&given) else {
                if !space.splits().pending.is_empty()
                    || given.positions.len() > space.partitions.len()
                {
                    // This node may not know of a split yet. If it learns of one, the call is repeated.
                    self.space_as_read(space, deadline).await?;
                }
                let map = self.router().map();
                let mut others = map.spaces.values();
                let lineage = |place: &_| space.lineage(*place);
                if (space.partitions.iter().flat_map(lineage))
                    .any(|it| given.positions.contains_key(&it))
                {
                    return Err(invalid(
                        text,
                        "is a cursor of one scope, and not of the whole space",
                    ));
                }
                return Err(match others.any(|it| it.translate(&given).is_some()) {
                    true => invalid(text, "is a cursor of another space or branch"),
                    false => HistoryFailure::Diverged.into(),
                });
            };
            Box::pin(self.check_anchors(space, (&given, &mut cursor), deadline)).await?;
            cursor
        } else if is_tag(text) {
            return self.tagged(space, text, deadline).await;
        } else {
            let millis = self.past_millis(text)?;
            let question = HistoryQuestion::SequenceAt { millis };
            let sequences = self
                .ask_all_history(&linearizable(space, deadline), &question)
                .await?;
            self.cursor_of(space, Some(millis), sequences.into_iter())
        };
        Ok(Point { cursor, pin: None })
    }

    pub(crate) async fn tagged(
        &self,
        space: &SpaceRecord,
        name: &str,
        deadline: Deadline,
    ) -> Result<Point, Failure> {
        let find = |space: &SpaceRecord| space.history.as_ref()?.tags.get(name).cloned();
        let mut tag = find(space);
        if tag.is_none() {
            tag = find(&self.space_as_read(space, deadline).await?);
        }
        let tag = tag.ok_or_else(|| HistoryFailure::UnknownTag {
            space: space.config.name.clone(),
            tag: name.chars().take(QUOTED_CHARS).collect(),
        })?;
        Ok(Point {
            cursor: tag.cursor,
            pin: Some(tag.pin),
        })
    }

    fn past_millis(&self, text: &str) -> Result<u64, Failure> {
        let utc = text
            .strip_suffix("+00:00")
            .map_or(text.to_owned(), |it| format!("{it}Z"));
        let time = humantime::parse_rfc3339(&utc).ok();
        let since = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let why = "is not a tag, a cursor or a time in UTC such as 2026-05-01T12:00:00Z";
        let since = since.ok_or_else(|| invalid(text, why))?;
        let now = Duration::from_millis(self.router().seams().clock.wall_millis());
        if since > now + CLOCK_SLACK {
            return Err(invalid(text, "is in the future"));
        }
        Ok(since.as_millis() as u64)
    }
}
