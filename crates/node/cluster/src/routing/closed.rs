//! Partitions that may be closed, as requests reach them. Surveys and comparisons ask about all partitions again and
//! again, so a closed one answers them from its [`Summary`].

use std::sync::Arc;

use engram_core::partition::Partition;
use engram_core::types::{GroupId, PartitionId};
use engram_proto::peer::{MarkAnswer, MarkDigests, MarkQuery, StatusAnswer, StatusQuery};
use prost::Message as _;

use super::transactions::LocksQuery;
use super::wire::{Ask as _, ReadQuery, Served};
use super::{Here, ReadAt, answer, digests};
use crate::replica::{Purpose, Summary};

/// [`Summary::status`] and [`Summary::digests`] of a partition whose purges are done.
#[must_use]
pub fn closed_answers(partition: &Partition) -> (Box<[u8]>, Option<Box<[u8]>>) {
    let mut status = answer::status(partition);
    status.purge_done = status.purge_last;
    let query = MarkQuery {
        newest: true,
        ..MarkQuery::default()
    };
    let digests = digests::answer(partition, query)
        .ok()
        .and_then(|it| it.digests);
    (
        status.encode_to_vec().into(),
        digests.map(|it| it.encode_to_vec().into()),
    )
}

/// Surveys and comparisons keep no partition open.
pub(super) fn purpose_of(query: &ReadQuery, at: &ReadAt) -> Purpose {
    match (query.query.name(), at) {
        (StatusQuery::NAME | MarkQuery::NAME | LocksQuery::NAME, ReadAt::Stale) => Purpose::Visit,
        _ => Purpose::Use,
    }
}

impl Here {
    /// The partitions that may have work to do.
    #[must_use]
    pub fn open_partitions(&self) -> Vec<(GroupId, Arc<Partition>)> {
        (self.locals().replicas()).map_or_else(|| self.partitions(), |it| it.open_partitions())
    }

    /// The replica of the partition on this node, unless it is closed.
    #[must_use]
    pub fn open_partition(&self, partition: PartitionId) -> Option<Arc<Partition>> {
        (self.locals().replicas())
            .map_or_else(|| self.partition(partition), |it| it.if_open(partition))
    }

    pub(crate) fn summary(&self, partition: PartitionId) -> Option<Arc<Summary>> {
        self.locals().replicas()?.summary(partition)
    }

    /// Blocks. See [`crate::replica::Replicas::visit`].
    pub(crate) fn visit(&self, partition: PartitionId) -> Option<Arc<Partition>> {
        (self.locals().replicas())
            .map_or_else(|| self.partition(partition), |it| it.visit(partition))
    }

    /// As [`Self::partition`], without blocking while it is opened.
    pub(super) async fn fetch(
        &self,
        partition: PartitionId,
        purpose: Purpose,
    ) -> Option<Arc<Partition>> {
        match self.locals().replicas() {
            Some(replicas) => replicas.fetch(partition, purpose).await,
            None => self.partition(partition),
        }
    }

    /// Blocks. Retires the partitions of a group, so that they accept no more local changes.
    pub(crate) fn retire(&self, group: GroupId) {
        self.locals()
            .replicas()
            .inspect(|it| it.retire_closed(group));
        for (_, partition) in self.open_partitions().iter().filter(|(of, _)| *of == group) {
            partition.retire();
        }
    }

    /// The answer to a stale read, if the partition is closed and its summary has it.
    pub(super) fn read_closed(&self, partition: PartitionId, query: &ReadQuery) -> Option<Served> {
        let summary = self
            .summary(partition)
            .filter(|_| query.as_of.is_none() && query.model.is_none())?;
        let is_newest =
            |it: &MarkQuery| it.newest && !it.deep && it.scrubbed_within_millis.is_none();
        let query = &query.query;
        let answer = match query.name() {
            StatusQuery::NAME if !StatusQuery::from_query(query)?.measures_records => {
                StatusQuery::wrap_answer(StatusAnswer::decode(&*summary.status).ok()?)
            }
            MarkQuery::NAME if is_newest(MarkQuery::from_query(query)?) => {
                let digests = Some(MarkDigests::decode(summary.digests.as_deref()?).ok()?);
                MarkQuery::wrap_answer(MarkAnswer { digests })
            }
            // A lock keeps its partition open.
            LocksQuery::NAME => LocksQuery::wrap_answer(Vec::new()),
            _ => return None,
        };
        let position = summary.context.clone();
        Some(Served { position, answer })
    }
}
