//! A direct import under faults (ADR 0059). `simulate` shrinks the limits, so that the loader spills several runs.
//!
//! What must hold: once a repeated import has filled all partitions, every node shows each row exactly once, with the
//! properties of its last observation. History does not show the rows at a time when they were still being sent.

use std::collections::BTreeSet;
use std::time::Duration;

use engram_client::{Client, Error, SpaceClient, types as v1};
use engram_core::types::{Value, Values};

use crate::libc_seam::WALL_START;
use crate::plan::Host;
use crate::scenario::{self, retry};
use crate::world::ClientContext;

const SPACE: &str = "imported";
const LOAD: [u8; 16] = [7; 16];
const MEMORIES: u32 = 24;
/// Each part observes every edge, and is large enough to be spilled.
const PARTS: u32 = 3;
/// The faults come this many times sooner than in other scenarios, so that they meet the one load.
const HASTE: u32 = 5;
const ATTEMPTS_MAX: u32 = 200;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(300);
/// Longer than a step of the world, by which the clocks of two machines can differ.
const CLOCK_MARGIN: Duration = Duration::from_millis(30);
const CALL_LIMIT: Duration = Duration::from_secs(20);

fn memory(number: u32) -> v1::Memory {
    v1::Memory {
        id: format!("m{number}"),
        content: format!("memory {number}"),
        // No metric changes these.
        embedding: vec![(number % 2) as f32, ((number + 1) % 2) as f32],
        ..Default::default()
    }
}

fn edge(number: u32) -> v1::ImportEdge {
    v1::ImportEdge {
        from: memory(number).id,
        to: memory(number * number % MEMORIES).id,
        relation: "r".into(),
        ..Default::default()
    }
}

fn properties(part: u32) -> Values {
    let keys = ["last".to_owned(), format!("only{part}")];
    keys.map(|key| (key, Value::Integer(part.into()))).into()
}

fn memory_line(memory: &v1::Memory) -> String {
    format!("{}: {} {:?}", memory.id, memory.content, memory.embedding)
}

fn edge_line([from, to]: [&str; 2], evidence: f64, properties: &Values) -> String {
    format!("{from} to {to}: {evidence} {properties:?}")
}

fn expected() -> BTreeSet<String> {
    let merged = Values::from_iter((0..PARTS).flat_map(properties));
    let line = |it: v1::ImportEdge| edge_line([&it.from, &it.to], PARTS.into(), &merged);
    let memories = (0..MEMORIES).map(|it| memory_line(&memory(it)));
    memories.chain((0..MEMORIES).map(edge).map(line)).collect()
}

async fn exported(space: &SpaceClient) -> Result<BTreeSet<String>, Error> {
    let request = v1::ExportRequest {
        memories: true,
        embeddings: true,
        edges: true,
        ..Default::default()
    };
    let (mut stream, mut lines) = (Box::pin(space.export(request)).await?, BTreeSet::new());
    while let Some(batch) = stream.next().await? {
        lines.extend(batch.memories.iter().map(memory_line));
        for edge in batch.edges {
            let evidence = edge.stored().1;
            let values = engram_proto::convert::values_from_api(edge.properties);
            lines.insert(edge_line(
                [&edge.from, &edge.to],
                evidence,
                &values.unwrap_or_default(),
            ));
        }
    }
    Ok(lines)
}

struct Importer {
    context: ClientContext,
    /// One client for each node.
    nodes: Vec<Client>,
    /// A time before the first attempt sent its last part.
    unfinished_at: Option<Duration>,
}

impl Importer {
    /// Returns whether all partitions are filled.
    async fn attempt(&mut self, number: u32) -> Result<bool, Error> {
        let space = self.nodes[number as usize % self.nodes.len()].space(SPACE);
        let mut load = crate::workload::load::held(&space, LOAD, number > 0).await?;
        for part in 0..PARTS {
            let memories = (part..MEMORIES)
                .step_by(PARTS as usize)
                .map(memory)
                .collect();
            let edges = (0..MEMORIES).map(edge).collect();
            let values = vec![properties(part); MEMORIES as usize];
            load.send(memories, Vec::new()).await?;
            load.send_records(crate::workload::load::packed_edges(edges, &values))
                .await?;
        }
        let clock = &self.context.clock;
        clock.sleep(CLOCK_MARGIN).await;
        self.unfinished_at.get_or_insert(clock.now());
        clock.sleep(CLOCK_MARGIN).await;
        let done = load.commit(|_| ()).await?;
        Ok(done.iter().all(|it| it.failure.is_empty()))
    }

    async fn work(mut self) -> Result<(), String> {
        let clock = self.context.clock.clone();
        for number in 0..=ATTEMPTS_MAX {
            match Box::pin(self.attempt(number)).await {
                Ok(true) => break,
                last if number == ATTEMPTS_MAX => {
                    return Err(format!("the import keeps failing: {last:?}"));
                }
                _ => clock.sleep(ATTEMPT_PAUSE).await,
            }
        }
        for node in &self.nodes {
            let space = node.space(SPACE);
            let found = retry(&clock, || exported(&space)).await?;
            if let Some(line) = found.symmetric_difference(&expected()).next() {
                return Err(format!("the space and the rows differ in {line}"));
            }
        }
        let millis = (WALL_START + self.unfinished_at.unwrap_or_default()).as_millis();
        let time = engram_core::time::format(millis as i64);
        let past = self.context.client.space(SPACE).as_of(&time);
        match retry(&clock, || exported(&past)).await?.first() {
            Some(line) => Err(format!("history shows {line} before the import ended")),
            None => Ok(()),
        }
    }
}

pub fn run(seed: u64) -> Vec<String> {
    let mut plan = scenario::plan(seed, &[(SPACE, 2)], scenario::draw_fault);
    plan.clock_offsets.clear();
    plan.safety /= HASTE;
    plan.faults.iter_mut().for_each(|it| it.at /= HASTE);
    scenario::play(&plan, |world, _| {
        let pinned = |node| world.pinned_client(0, Host(node), CALL_LIMIT);
        let importer = Importer {
            nodes: (0..plan.nodes).map(pinned).collect(),
            context: world.client(0),
            unfinished_at: None,
        };
        importer.work()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_under_faults_stores_each_row_once() {
        for seed in 1..=2 {
            assert_eq!(scenario::violations(run, seed), [""; 0], "seed {seed}");
        }
    }
}
