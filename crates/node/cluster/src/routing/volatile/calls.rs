//! The reads and writes that each group has served lately, for the balancer.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_core::types::{GroupId, NodeId};
use engram_proto::peer::CountCallsRequest;
use futures::future::join_all;

use super::Volatile;

/// By group, in this minute and in the one before.
#[derive(Default)]
pub(super) struct Calls {
    minute: u64,
    counts: BTreeMap<u64, [u64; 2]>,
}

impl Calls {
    fn advance(&mut self, now: Duration) {
        let minute = self.minute.max(now.as_secs() / 60);
        match minute - std::mem::replace(&mut self.minute, minute) {
            0 => {}
            1 => self.counts.retain(|_, counts| {
                *counts = [0, counts[0]];
                counts[1] > 0
            }),
            _ => self.counts.clear(),
        }
    }

    pub fn recent(&mut self, now: Duration) -> BTreeMap<u64, u64> {
        self.advance(now);
        (self
            .counts
            .iter()
            .map(|(group, it)| (*group, it[0] + it[1])))
        .collect()
    }
}

impl Volatile {
    pub(in crate::routing) fn count_call(&self, group: GroupId) {
        let mut calls = self.calls.lock();
        calls.advance(self.seams.clock.monotonic());
        calls.counts.entry(group.0).or_default()[0] += 1;
    }

    /// The calls of the last one to two minutes on this node and on those others that answer.
    pub async fn calls_with(&self, others: &[NodeId]) -> BTreeMap<GroupId, u64> {
        let count = |node: &NodeId| {
            self.ask(*node, |mut client| async move {
                client.count_calls(CountCallsRequest {}).await
            })
        };
        let answers = join_all(others.iter().map(count)).await.into_iter();
        let own = self.calls.lock().recent(self.seams.clock.monotonic());
        let mut sums = BTreeMap::new();
        for (group, calls) in answers.flatten().flat_map(|it| it.calls).chain(own) {
            *sums.entry(GroupId(group)).or_default() += calls;
        }
        sums
    }
}
