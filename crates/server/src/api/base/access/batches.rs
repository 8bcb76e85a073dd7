//! Streams of requests: each message is authorized by itself, and the first refusal ends the stream.

use engram_core::scope::split_space;
use engram_proto::v1;
use futures::stream;
use prost::Message as _;
use tonic::{Status, Streaming};

use super::{AccessFailure, Additions, Principal, Reservation, rules};
use crate::api::Answers;
use crate::api::base::{Base, scopes};

impl Base {
    /// Each batch comes with the room that it holds in its quota.
    pub(crate) fn authorized_batches(
        &self,
        principal: Principal,
        batches: Streaming<v1::ImportBatch>,
    ) -> Answers<(v1::ImportBatch, Option<Reservation>)> {
        let start = (self.clone(), principal, batches, true);
        Box::pin(stream::try_unfold(
            start,
            |(services, principal, mut batches, is_first)| async move {
                let Some(mut batch) = batches.message().await? else {
                    return Ok::<_, Status>(None);
                };
                if !is_first {
                    services.pace(&principal).await;
                }
                let room = services
                    .authorize(&principal, rules::import(&batch))
                    .await?
                    .admitted();
                let scope = split_space(&batch.space).1.map(str::to_owned);
                let entered = services.enter_scope(scope.as_deref(), &mut batch);
                entered.map_err(|failure| services.status(&failure))?;
                Ok(Some(((batch, room), (services, principal, batches, false))))
            },
        ))
    }

    /// The first part names the space of the load. The stream holds the load's room in its quota until it is dropped.
    pub(crate) fn authorized_parts(
        &self,
        principal: Principal,
        parts: Streaming<v1::BulkLoadPart>,
    ) -> Answers<v1::BulkLoadPart> {
        let so_far = None::<(String, u64, u64, Additions, Option<Reservation>)>;
        let start = (self.clone(), principal, parts, so_far);
        Box::pin(stream::try_unfold(
            start,
            |(services, principal, mut parts, so_far)| async move {
                let Some(part) = parts.message().await? else {
                    return Ok::<_, Status>(None);
                };
                if so_far.is_some() {
                    services.pace(&principal).await;
                }
                let (space, memories, bytes, mut added, _) = so_far
                    .unwrap_or_else(|| (part.space.clone(), 0, 0, Additions::default(), None));
                if split_space(&space).1.is_some() {
                    return Err(services.status(&scopes::takes_no_scope().into()));
                }
                let memories = memories + part.memories.len() as u64;
                let records = part.memories.len() + part.edges.len();
                let bytes = bytes + rules::stored_bytes(records, part.encoded_len());
                rules::add_each(&mut added, &part.memories, |it| &it.id, 1);
                rules::add_each(&mut added, &part.edges, |it| &it.from, 0);
                let scopes = part.last.then(|| std::mem::take(&mut added));
                let need = rules::bulk_load(&space, (memories, bytes), scopes);
                let room = services.authorize(&principal, need).await?.admitted();
                Ok(Some((
                    part,
                    (
                        services,
                        principal,
                        parts,
                        Some((space, memories, bytes, added, room)),
                    ),
                )))
            },
        ))
    }

    /// Counts a further message against the key's rate. It waits instead of refusing, which slows the
    /// sender and loses nothing of a long load.
    async fn pace(&self, principal: &Principal) {
        let Some(key) = principal.key() else {
            return;
        };
        while let Err(AccessFailure::Rate { wait, .. }) = self.charge(key, None) {
            self.router().seams().clock.sleep(wait).await;
        }
    }
}
