//! Watch: the changes of a space, as a stream.
//!
//! A watch gets its next page only when the client has taken the last one. So a slow watcher holds
//! no buffer and slows nobody; it falls behind until the history is trimmed past its cursor.

use std::sync::Arc;

use engram_cluster::routing::Deadline;
use engram_core::transaction::is_schema_id;
use engram_proto::v1;
use futures::{StreamExt as _, stream};

use super::HistoryRoom;
use crate::Answers;
use crate::base::failure::{Failure, HistoryFailure};
use crate::base::input;

/// Watches that one node serves at once.
pub const WATCHES_MAX: usize = 4_096;

impl HistoryRoom {
    pub(crate) async fn watch(
        &self,
        request: v1::WatchRequest,
        deadline: Deadline,
    ) -> Result<Answers<v1::WatchResponse>, Failure> {
        if input::filter(&request.filter)?.is_some_and(|it| it.tests_edges()) {
            return Err(HistoryFailure::InvalidRule(
                "the filter of a watch cannot test edges".into(),
            )
            .into());
        }
        let permit = Arc::clone(&self.state.watches).try_acquire_owned();
        let permit = permit.map_err(|_| Failure::Busy {
            what: "watches",
            limit: WATCHES_MAX,
        })?;
        let space = self
            .base
            .space_with_history(&request.space, deadline)
            .await?;
        let from = Some(request.from.as_str()).filter(|from| !from.is_empty());
        let cursor = self.base.cursor_at(&space, from, deadline).await?;
        if from.is_some() {
            self.base.check_kept(&space, &cursor, deadline).await?;
        }
        let mut cursor = self.base.anchored(&space, cursor, deadline).await?;
        let first = v1::WatchResponse {
            changes: Vec::new(),
            cursor: cursor.to_string(),
        };
        let space = Arc::new(space);
        let followers = space.partitions.iter().map(|place| {
            let position = cursor.positions.get(&place.id).copied().unwrap_or_default();
            let anchor = cursor.anchors.get(&place.id).copied();
            let follower = self.follow(&space, *place, &request, (position, anchor));
            let pages = stream::unfold(follower, async |mut follower| {
                Some((follower.next().await, follower))
            });
            pages.boxed()
        });
        let stopped = self.base.stops().clone().cancelled_owned();
        let pages = stream::select_all(Vec::from_iter(followers)).take_until(Box::pin(stopped));
        let pages = pages.chain(stream::iter([Err(HistoryFailure::Stopping.into())]));
        let (services, mut has_failed) = (self.clone(), false);
        let pages = pages.take_while(move |page| {
            std::future::ready(!std::mem::replace(&mut has_failed, page.is_err()))
        });
        let responses = pages.map(move |page| {
            let _held = &permit;
            let (partition, (position, anchor), mut changes) =
                page.map_err(|failure| services.base.status(&failure))?;
            cursor.positions.insert(partition, position);
            cursor.anchors.remove(&partition);
            cursor.anchors.extend(anchor.map(|it| (partition, it)));
            cursor.millis = changes
                .iter()
                .fold(cursor.millis, |millis, it| millis.max(it.millis as u64));
            // A change of a schema only advances the cursor's time, which wakes a live sync.
            changes.retain(|change| !is_schema_id(&change.id));
            metrics::counter!("engram_watched_changes_total").increment(changes.len() as u64);
            let cursor = cursor.to_string();
            Ok(v1::WatchResponse { changes, cursor })
        });
        Ok(Box::pin(stream::iter([Ok(first)]).chain(responses)))
    }
}
