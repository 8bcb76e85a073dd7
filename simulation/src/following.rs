//! A follower reads the changes of a bank, through faults and a split (ADR 0072).
//!
//! What must hold: after each complete round, the records that it has are a state between two transfers, and in the end
//! they are the space's. The space is protected, so no node may drop it either.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_client::{Error, SpaceClient, types as v1};
use engram_core::types::{BackupKey, MemoryId};
use engram_proto::convert::{decode_chunk, decode_record};
use futures::future::{join, join_all};

use crate::plan::Host;
use crate::scenario::{self, Healing, retry};
use crate::world::ClientContext;

const SPACE: &str = "bank";
const ACCOUNTS: usize = 8;
const WRITERS: usize = 2;
const PAUSE: Duration = Duration::from_millis(50);
const CALL_LIMIT: Duration = Duration::from_secs(20);
/// The split begins after so many rounds.
const ROUNDS_BEFORE_SPLIT: u32 = 30;

#[derive(Clone, Default)]
struct Followed {
    cursor: String,
    /// An account has its balance. A receipt has 0, and each transfer replaces that of its writer.
    memories: BTreeMap<BackupKey, (MemoryId, i64)>,
}

impl Followed {
    async fn advanced(mut self, space: &SpaceClient) -> Result<Self, Error> {
        let (since, mut token) = (std::mem::take(&mut self.cursor), bytes::Bytes::new());
        loop {
            let page = space.read_changes(&since, token).await?;
            for changes in &page.changes {
                let written = decode_chunk(&changes.written, usize::MAX).expect("records");
                for memory in written.iter().filter_map(|it| it.memory()) {
                    let value = (memory.id.clone(), memory.content.parse().expect("a number"));
                    self.memories
                        .insert(BackupKey::Memory(memory.id.hash()), value);
                }
                for key in decode_record::<Vec<BackupKey>>(&changes.removed).expect("keys") {
                    self.memories.remove(&key);
                }
            }
            self.cursor.push_str(&page.cursor);
            token = page.next_page_token;
            if token.is_empty() {
                return Ok(self);
            }
        }
    }

    fn check(&self) -> Result<(), String> {
        let total: i64 = self.memories.values().map(|it| it.1).sum();
        match (self.memories.len(), total) {
            (count, 0) if count == ACCOUNTS + WRITERS => Ok(()),
            (count, total) => Err(format!("a moment has {count} memories that sum to {total}")),
        }
    }
}

async fn transfer(context: &ClientContext, writer: usize, healing: &Healing) {
    for number in (writer..)
        .step_by(WRITERS)
        .take_while(|_| !healing.has_begun())
    {
        let (from, to) = (number % ACCOUNTS, (number + 1 + number % 5) % ACCOUNTS);
        let text = format!(
            "MATCH (a {{_id: 'a{from}'}}), (b {{_id: 'a{to}'}}), (old:Receipt {{writer: {writer}}})
             SET a._content = toString(toInteger(a._content) - 1), b._content = toString(toInteger(b._content) + 1)
             DELETE old CREATE (:Receipt {{_id: 'r{number}', writer: {writer}, _content: '0'}})"
        );
        drop(Box::pin(context.client.space(SPACE).query(text)).await);
        context.clock.sleep(PAUSE).await;
    }
}

async fn work(
    context: ClientContext,
    nodes: Vec<engram_client::Client>,
    healing: Healing,
) -> Result<(), String> {
    let (client, clock) = (&context.client, &context.clock);
    let space = client.space(SPACE);
    retry(clock, || space.set_protected(true)).await?;
    // Nodes store the latest changes as commands. Further ones make them encode the map itself, which a restart reads.
    for millis in [1_000, 2_000, 0] {
        retry(clock, || space.set_refractory_period(millis)).await?;
    }
    let mut copy = Followed {
        cursor: retry(clock, || space.cursor()).await?,
        ..Followed::default()
    };
    let opening = format!(
        "FOREACH (i IN range(0, {ACCOUNTS} - 1) | MERGE ({{_id: 'a' + toString(i), _content: '0'}}))
         FOREACH (i IN range(0, {WRITERS} - 1) | MERGE (:Receipt {{_id: 'first' + toString(i), writer: i, _content: '0'}}))"
    );
    retry(clock, || space.query(opening.as_str())).await?;
    let writers = join_all((0..WRITERS).map(|it| transfer(&context, it, &healing)));
    let follower = async {
        for round in (0..).take_while(|_| !healing.has_begun()) {
            if round == ROUNDS_BEFORE_SPLIT {
                let request = v1::SplitSpaceRequest {
                    name: SPACE.into(),
                    partitions: 4,
                    ..Default::default()
                };
                drop(client.split_space(request).await);
            }
            if let Ok(next) = Box::pin(copy.clone().advanced(&space)).await {
                next.check()?;
                copy = next;
            }
            clock.sleep(PAUSE).await;
        }
        Ok::<_, String>(())
    };
    join(Box::pin(writers), Box::pin(follower)).await.1?;
    // A transfer of unknown outcome may still commit, so the space is read between two equal rounds.
    let mut last = retry(clock, || copy.clone().advanced(&space)).await?;
    loop {
        last.check()?;
        let ids = Vec::from_iter(last.memories.values().map(|it| it.0.to_string()));
        let request = || v1::GetRequest {
            ids: ids.clone(),
            ..Default::default()
        };
        let found = retry(clock, || space.get_with(request())).await?.memories;
        let next = retry(clock, || last.clone().advanced(&space)).await?;
        if next.memories == last.memories {
            let found = BTreeMap::from_iter(found.into_iter().map(|it| (it.id, it.content)));
            let copied = last
                .memories
                .values()
                .map(|it| (it.0.to_string(), it.1.to_string()));
            if found != BTreeMap::from_iter(copied) {
                return Err(format!("the follower's records differ from {found:?}"));
            }
            break;
        }
        last = next;
    }
    for node in &nodes {
        let space = node.space(SPACE);
        if !retry(clock, || space.protection()).await?.is_protected
            || node.drop_space(SPACE).await.is_ok()
        {
            return Err("a node has forgotten that the space is protected".into());
        }
    }
    Ok(())
}

pub fn run(seed: u64) -> Vec<String> {
    let plan = scenario::plan(seed, &[(SPACE, 2)], scenario::draw_fault);
    scenario::play(&plan, |world, healing| {
        let nodes = (0..plan.nodes)
            .map(|node| world.pinned_client(0, Host(node), CALL_LIMIT))
            .collect();
        work(world.client(0), nodes, healing)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_followed_moment_is_between_two_transfers() {
        assert_eq!(scenario::violations(run, 1), [""; 0]);
    }
}
