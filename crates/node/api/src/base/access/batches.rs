//! Streams of requests: each message is authorized by itself, and the first refusal ends the stream.

use engram_core::scope::split_space;
use engram_proto::v1;
use futures::stream;
use tonic::{Status, Streaming};

use super::{AccessFailure, Principal, Reservation, rules};
use crate::Answers;
use crate::base::Base;

impl Base {
    /// Each batch comes with the room that it holds in its quota.
    pub fn authorized_batches(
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
