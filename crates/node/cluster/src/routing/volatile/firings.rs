//! Firing times across a change of primary (ADR 0031).
//!
//! A spread goes on once a majority of the group has the firings that the primary granted. A new primary collects them
//! from all nodes before its first claim, so they also survive a move and a split. A voter that starts does the same, or a
//! rolling restart would lose them.

use std::sync::Arc;

use engram_core::spread::{Claim, Firing, Firings};
use engram_core::types::{GroupId, Hlc, MemoryHash, NodeId, SpaceId};
use engram_proto::convert::{DecodeError, decode_record, encode_record};
use engram_proto::peer::{ListFiringsRequest, ListFiringsResponse, NoteFiringsRequest};
use futures::future::{join_all, ready};
use futures::stream::{FuturesUnordered, StreamExt as _};

use super::Volatile;
use crate::control::{ClusterMap, SpaceRecord};

/// Firings of one message, which stays below gRPC's default limit.
const FIRINGS_PER_MESSAGE: usize = 32_768;

type Page = Vec<(MemoryHash, Firing)>;

impl Volatile {
    async fn with_firings<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Firings, Hlc) -> T + Send + 'static,
    ) -> T {
        let firings = Arc::clone(&self.firings);
        let now = Hlc::from_millis(self.seams.clock.wall_millis());
        self.seams
            .blocking(move || work(&mut firings.lock(), now))
            .await
    }

    /// Lets the memories fire, except those that it returns.
    pub(in crate::routing) async fn claim(&self, claim: Claim, now: Hlc) -> Vec<MemoryHash> {
        let claiming = self.with_firings(move |firings, _| firings.claim(&claim, now));
        let (refractory, evicted) = claiming.await;
        metrics::counter!("engram_spread_firings_evicted_total").increment(evicted);
        refractory
    }

    /// Collects the firings of a space from the other nodes, once in each epoch of its group.
    pub(in crate::routing) async fn inherit(
        &self,
        space: SpaceId,
        tenure: (GroupId, u64),
        others: &[NodeId],
    ) {
        if self.inherited.lock().get(&space) != Some(&tenure) {
            join_all(others.iter().map(|node| self.collect(space, *node))).await;
            self.inherited.lock().insert(space, tenure);
        }
    }

    /// Collects the firings of the spaces whose first partition has a voter on this node.
    pub async fn recover(&self, map: &ClusterMap, local: NodeId) {
        let votes = |it: &&SpaceRecord| map.replicas(it.partitions[0].group).contains(&local);
        let spaces = map
            .spaces
            .values()
            .filter(|it| it.extensions.refractory_millis > 0);
        let spaces = Vec::from_iter(spaces.filter(votes).map(|it| it.config.space));
        let from = async |node: &NodeId| {
            for space in &spaces {
                // A node that is down is waited for once.
                self.collect(*space, *node).await?;
            }
            Some(())
        };
        join_all(map.nodes.keys().filter(|it| **it != local).map(from)).await;
    }

    /// `None` if the node does not answer.
    async fn collect(&self, space: SpaceId, node: NodeId) -> Option<()> {
        let mut request = ListFiringsRequest {
            space: space.0,
            ..Default::default()
        };
        loop {
            let asked = request.clone();
            let answer = self.ask(node, |mut client| async move {
                client.list_firings(asked).await
            });
            let page: Page = decode_record(&answer.await?.firings).ok()?;
            let Some((last, _)) = page.last() else {
                return Some(());
            };
            request.after = last.0.to_vec().into();
            self.with_firings(move |firings, now| firings.adopt(space, page, now))
                .await;
        }
    }

    pub(super) async fn page(&self, request: ListFiringsRequest) -> ListFiringsResponse {
        let after = request.after[..].try_into().ok().map(MemoryHash);
        let page = self.with_firings(move |firings, _| -> Page {
            let rest = firings.after(SpaceId(request.space), after);
            rest.take(FIRINGS_PER_MESSAGE).collect()
        });
        let firings = encode_record(&page.await);
        ListFiringsResponse { firings }
    }

    pub(super) async fn note(&self, request: NoteFiringsRequest) -> Result<(), DecodeError> {
        let claim = decode_record(&request.claim)?;
        self.with_firings(move |firings, now| firings.note(&claim, now))
            .await;
        Ok(())
    }

    /// Brings granted firings to the other voters, and returns when they are a majority with the primary.
    pub async fn replicate(&self, granted: &Claim, followers: &[NodeId], local: NodeId) {
        let mut part = Claim::new(granted.space, granted.period_millis, granted.query);
        for memories in granted.memories.chunks(FIRINGS_PER_MESSAGE) {
            part.memories = memories.to_vec();
            let claim = encode_record(&part);
            let send = |node: NodeId| {
                let request = NoteFiringsRequest {
                    claim: claim.clone(),
                };
                async move {
                    if node == local {
                        return self.note(request).await.is_ok();
                    }
                    let noted = self.ask(node, |mut client| async move {
                        client.note_firings(request).await
                    });
                    noted.await.is_some()
                }
            };
            let notes = FuturesUnordered::from_iter(followers.iter().copied().map(send));
            let noted = notes.filter(|is_noted| ready(*is_noted));
            noted.take(followers.len().div_ceil(2)).count().await;
        }
    }
}
