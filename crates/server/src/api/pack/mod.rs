//! Packs (ADR 0054): what one is made from, and the operations on one.
//!
//! A process that opens a pack runs these services without a disk or a network. Its only space has the pack's settings and one
//! empty partition, and every read of that partition goes to the pack instead. So the operations are the server's own.
//!
//! What must hold: an operation that could see the empty partition is refused.

mod answers;
mod chunks;
mod input;

use std::sync::Arc;

use engram_cluster::control::{LocalFallback, NewSpace, SpaceRecord, TextSettings};
use engram_cluster::routing::{Deadline, Read};
use engram_core::scope::split_space;
use engram_pack::Pack;
use engram_proto::peer::read_query::Query;
use engram_proto::v1;

use super::admin::spaces::api_space_of;
use super::base::failure::{Failure, InputError};
use super::base::past::POINT_SEPARATOR;
use super::{Services, WAIT_DEFAULT};

/// The operations that read only through the pack or the cluster map.
const ANSWERED: [&str; 26] = [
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
    "list_messages",
    "list_nodes",
    "list_spaces",
    "missing",
    "neighborhood",
    "neighbors",
    "query",
    "reaches",
    "recall",
    "retrieve",
    "retrieve_context",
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

impl Services {
    /// To be called once, on a new node, before it takes calls.
    #[cfg_attr(
        not(feature = "rocksdb"),
        expect(dead_code, reason = "only local mode opens packs")
    )]
    pub(crate) async fn serve_pack(&self, pack: Arc<Pack>) -> Result<(), Failure> {
        let (origin, deadline) = (pack.origin(), self.router().deadline(WAIT_DEFAULT));
        let space = NewSpace {
            config: origin.config.clone(),
            replicas: 1,
            placement: vec![vec![self.router().local()]],
            local_fallback: LocalFallback::default(),
        };
        let text = origin
            .analyser
            .map(|_| TextSettings::new(origin.embedder.clone()));
        let (id, _) = self
            .create_when_free(&space, (text, None, 0), deadline)
            .await?;
        self.wait_for_map(deadline, |map| map.spaces.contains_key(&id))
            .await;
        self.inner.pack.get_or_init(|| pack);
        Ok(())
    }

    pub(super) fn pack(&self) -> Option<&Arc<Pack>> {
        self.inner.pack.get()
    }

    pub(super) fn check_pack(&self, operation: &str, only_reads: bool) -> Result<(), PackFailure> {
        match self.pack().is_none() || only_reads && ANSWERED.contains(&operation) {
            true => Ok(()),
            false => Err(PackFailure::NotSupported),
        }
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
    pub(super) fn with_packed_analyser(&self, mut space: SpaceRecord) -> SpaceRecord {
        if let Some((text, pack)) = space.text.as_mut().zip(self.pack()) {
            text.analyser = pack.origin().analyser.unwrap_or_default();
        }
        space
    }

    pub(super) async fn describe_pack(
        &self,
        pack: &Pack,
        name: &str,
        deadline: Deadline,
    ) -> Result<v1::DescribeSpaceResponse, Failure> {
        let space = self.space(name, deadline).await?;
        let (memories, edges) = self
            .in_time(deadline, Box::pin(pack.size_of(space.scope())))
            .await??;
        Ok(v1::DescribeSpaceResponse {
            space: Some(api_space_of(&space)),
            partitions: vec![v1::Partition {
                id: space.partitions[0].id.0,
                ..Default::default()
            }],
            memories,
            edges,
            confirmed: true,
            ..Default::default()
        })
    }

    pub(super) async fn read_pack(
        &self,
        pack: &Pack,
        query: &Query,
        deadline: Deadline,
    ) -> Result<Read, Failure> {
        Ok(Read {
            node: self.router().local(),
            position: Default::default(),
            answer: self
                .in_time(deadline, Box::pin(answers::answer(pack, query)))
                .await??,
        })
    }

    pub(super) async fn in_time<T>(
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
