//! What changes for every call on a node that serves a pack (ADR 0054).
//!
//! What must hold: an operation that could see the empty partition is refused.

use std::sync::Arc;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::wire::{Answer, Query};
use engram_cluster::routing::{Deadline, Read};
use engram_core::partition::GraphView;
use engram_core::scope::split_space;
use engram_pack::Pack;
use futures::future::BoxFuture;

use super::Base;
use super::failure::{Failure, InputError};
use super::past::POINT_SEPARATOR;
use super::unpacking::Unpacking;

/// The operations that read only through the pack or the cluster map.
const ANSWERED: [&str; 28] = [
    "back_up",
    "begin_transaction",
    "commit_transaction",
    "context",
    "count",
    "describe_history",
    "describe_space",
    "export",
    "find_path",
    "get",
    "get_layout",
    "list",
    "list_documents",
    "list_messages",
    "list_nodes",
    "list_scopes",
    "list_sessions",
    "list_spaces",
    "missing",
    "neighborhood",
    "neighbors",
    "query",
    "reaches",
    "read_session",
    "recall",
    "roll_back",
    "search",
    "spread",
];

/// Why a pack gives no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PackFailure {
    #[error("a pack is read-only, and has no history or cluster")]
    NotSupported,
    #[error("the pack was not read within the deadline")]
    Timeout,
    #[error(transparent)]
    Unusable(engram_pack::Error),
}

impl From<engram_pack::Error> for Failure {
    fn from(error: engram_pack::Error) -> Self {
        match error {
            engram_pack::Error::Invalid(why) => InputError::Invalid(why).into(),
            error => PackFailure::Unusable(error).into(),
        }
    }
}

/// Answers a partition's read from a pack.
type PackReader = for<'a> fn(&'a Pack, &'a Query) -> BoxFuture<'a, Result<Answer, Failure>>;

pub(super) struct ServedPack {
    pack: Arc<Pack>,
    reader: PackReader,
    unpacking: Unpacking,
}

impl Base {
    /// Sends all later reads to the pack.
    pub(crate) fn read_from(&self, pack: Arc<Pack>, reader: PackReader) {
        self.state.pack.get_or_init(|| ServedPack {
            pack,
            reader,
            unpacking: Unpacking::default(),
        });
    }

    pub fn pack(&self) -> Option<&Arc<Pack>> {
        self.state.pack.get().map(|served| &served.pack)
    }

    /// The pack as the view of a partition, once it has been scanned and unpacked.
    pub fn unpacked_view(&self, space: &SpaceRecord, now_millis: u64) -> Option<GraphView> {
        let served = self.state.pack.get()?;
        let (seams, room) = (self.router().seams(), self.inner.room.open_bytes_max());
        let unpacked = served.unpacking.get(&served.pack, seams, room)?;
        Some(unpacked.view(space.scope().map(|it| it.name().to_owned()), now_millis))
    }

    /// Refuses what a pack cannot answer, and tells it the time of the call.
    pub(super) async fn check_pack(
        &self,
        operation: &str,
        only_reads: bool,
    ) -> Result<(), Failure> {
        let Some(pack) = self.pack() else {
            return Ok(());
        };
        if !only_reads || !ANSWERED.contains(&operation) {
            return Err(PackFailure::NotSupported.into());
        }
        let now_millis = self.router().seams().clock.wall_millis();
        Ok(Box::pin(pack.set_time(now_millis)).await?)
    }

    pub(super) fn check_packed_name(&self, name: &str) -> Result<(), Failure> {
        let Some(pack) = self.pack() else {
            return Ok(());
        };
        let (name, scope) = split_space(name);
        if let Some(own) = scope.and(pack.origin().scope()) {
            let why = format!(
                "the pack holds only the scope {own:?}, with plain ids; read it without a scope"
            );
            return Err(InputError::Invalid(why).into());
        }
        match name.contains(POINT_SEPARATOR) {
            true => Err(PackFailure::NotSupported.into()),
            false => Ok(()),
        }
    }

    /// The cluster map gives every new space the newest analyser.
    pub(crate) fn with_packed_analyser(&self, mut space: SpaceRecord) -> SpaceRecord {
        if let Some((text, pack)) = space.text.as_mut().zip(self.pack()) {
            text.analyser = pack.origin().analyser.unwrap_or_default();
        }
        space
    }

    pub(super) async fn read_pack(
        &self,
        served: &ServedPack,
        query: &Query,
        deadline: Deadline,
    ) -> Result<Read, Failure> {
        Ok(Read {
            node: self.router().local(),
            position: Default::default(),
            answer: self
                .in_time(deadline, (served.reader)(&served.pack, query))
                .await??,
        })
    }

    pub async fn in_time<T>(
        &self,
        deadline: Deadline,
        read: impl Future<Output = T>,
    ) -> Result<T, PackFailure> {
        let seams = self.router().seams();
        // A read of a file is ready at once, so no timer ends a series of them.
        if deadline.has_passed(seams) {
            return Err(PackFailure::Timeout);
        }
        seams
            .timeout(deadline.left(seams), read)
            .await
            .map_err(|_| PackFailure::Timeout)
    }
}
