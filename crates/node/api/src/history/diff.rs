//! Diff: what differs between two revisions, partition by partition.

use std::sync::Arc;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{Deadline, HistoryQuestion};
use engram_core::history::Revision;
use engram_core::limits::PROPERTIES_MAX;
use engram_core::partition::DiffPlace;
use engram_core::transaction::is_schema_id;
use engram_proto::v1;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::HistoryRoom;
use crate::base::failure::{Failure, HistoryFailure};
use crate::base::input;
use crate::base::reads::linearizable;
use crate::{Answers, WAIT_DEFAULT};

struct Comparison {
    services: HistoryRoom,
    target: SpaceRecord,
    /// The base and the target, in slot order.
    parts: Vec<(Revision, Revision)>,
    with_embedding: bool,
    ignored_properties: Vec<String>,
}

/// A partition's place in the slot order, and the place in its differences.
type Place = (usize, DiffPlace);

impl Comparison {
    async fn page(&self, (part, from): Place) -> Result<Option<(v1::DiffBatch, Place)>, Failure> {
        let Some((&(base, target), place)) =
            self.parts.get(part).zip(self.target.partitions.get(part))
        else {
            return Ok(None);
        };
        let reading = linearizable(
            &self.target,
            self.services.base.router().deadline(WAIT_DEFAULT),
        );
        let with_embedding = self.with_embedding;
        let question = HistoryQuestion::Diff {
            base,
            target,
            from,
            with_embedding,
            ignored_properties: self.ignored_properties.clone(),
        };
        let (next, answer): (Option<DiffPlace>, _) = self
            .services
            .base
            .ask_history(&reading, *place, (&question, None))
            .await?;
        let mut differences = answer.differences;
        differences.retain(|it| {
            let mut records = it.base_memory.iter().chain(&it.target_memory);
            !records.any(|record| is_schema_id(&record.id))
        });
        let batch = v1::DiffBatch {
            differences,
            ..v1::DiffBatch::default()
        };
        Ok(Some((
            batch,
            next.map_or((part + 1, DiffPlace::default()), |next| (part, next)),
        )))
    }
}

impl HistoryRoom {
    pub(crate) async fn diff(
        &self,
        request: v1::DiffRequest,
        deadline: Deadline,
    ) -> Result<Answers<v1::DiffBatch>, Failure> {
        let ignored = request.ignored_properties.len();
        input::at_most("ignored_properties", "items", ignored, PROPERTIES_MAX)?;
        let (base, from) = self.base.resolved(&request.base, deadline).await?;
        let (target, to) = self.base.resolved(&request.target, deadline).await?;
        if base.root_name() != target.root_name() {
            let why = "a diff compares revisions of one space and its branches".into();
            return Err(HistoryFailure::Invalid(why).into());
        }
        self.base.check_kept(&base, &from, deadline).await?;
        self.base.check_kept(&target, &to, deadline).await?;
        let from = self.base.anchored(&base, from, deadline).await?;
        let to = self.base.anchored(&target, to, deadline).await?;
        let first = v1::DiffBatch {
            differences: Vec::new(),
            base_cursor: from.to_string(),
            target_cursor: to.to_string(),
        };
        let places = base.partitions.iter().zip(&target.partitions);
        let comparison = Arc::new(Comparison {
            services: self.clone(),
            parts: Vec::from_iter(places.map(|(one, two)| {
                (
                    (one.id, from.sequence(one.id)),
                    (two.id, to.sequence(two.id)),
                )
            })),
            target,
            with_embedding: request.with_embedding,
            ignored_properties: request.ignored_properties,
        });
        let pages = stream::try_unfold(Place::default(), move |place| {
            let comparison = Arc::clone(&comparison);
            async move {
                let page = comparison.page(place).await;
                page.map_err(|failure| comparison.services.base.status(&failure))
            }
        });
        let pages = pages.try_filter(|batch| std::future::ready(!batch.differences.is_empty()));
        Ok(Box::pin(stream::iter([Ok(first)]).chain(pages)))
    }
}
