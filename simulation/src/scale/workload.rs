//! The operations whose messages `make simulate-scale` counts.

use engram_client::{Client, Error, SpaceClient, types as v1};

const DIMENSION: u32 = 384;
const REPLICAS: u32 = 3;
/// Memories with an embedding and associations, which recalls and spreads read.
const MEMORIES: u64 = 256;
const EDGES_PER_MEMORY: u64 = 4;
const CONTENT_BYTES: usize = 256;
const RESULTS: u32 = 10;
const HOPS: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// A new memory without an embedding.
    Write,
    /// Linearizable, as is the spread.
    Recall,
    Spread,
}

impl Operation {
    pub const ALL: [Self; 3] = [Self::Write, Self::Recall, Self::Spread];

    /// Does it once. No two writes may have the same number.
    ///
    /// # Errors
    /// When the call fails.
    pub async fn perform(self, space: &SpaceClient, number: u64) -> Result<(), Error> {
        match self {
            Self::Write => {
                let memory = v1::Memory {
                    id: format!("written-{number}"),
                    content: "v".repeat(CONTENT_BYTES),
                    ..Default::default()
                };
                space.remember(memory).await.map(drop)
            }
            Self::Recall => {
                let components = embedding(MEMORIES + number);
                let request = v1::RecallRequest {
                    query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
                    limit: RESULTS,
                    ..Default::default()
                };
                space.recall(request).await.map(drop)
            }
            Self::Spread => {
                let request = v1::SpreadRequest {
                    seeds: vec![v1::Seed {
                        id: id(number),
                        activation: None,
                    }],
                    hops: HOPS,
                    limit: RESULTS,
                    ..Default::default()
                };
                space.spread(request).await.map(drop)
            }
        }
    }
}

/// Creates a space and fills it with what the reads need.
///
/// # Errors
/// When a call fails.
pub async fn prepare(client: &Client, partitions: u32) -> Result<SpaceClient, Error> {
    let name = format!("scale-{partitions}");
    let request = v1::CreateSpaceRequest {
        name: name.clone(),
        dimension: DIMENSION,
        partitions,
        replicas: REPLICAS,
        ..Default::default()
    };
    client.create_space(request).await?;
    let space = client.space(&name);
    for number in 0..MEMORIES {
        let edge = |place| v1::OutEdge {
            to: id(scattered(number * EDGES_PER_MEMORY + place)),
            relation: format!("r{place}"),
            ..Default::default()
        };
        let memory = v1::Memory {
            id: id(number),
            content: "v".repeat(CONTENT_BYTES),
            embedding: embedding(number),
            ..Default::default()
        };
        let request = v1::RememberRequest {
            memory: Some(memory),
            edges: (0..EDGES_PER_MEMORY).map(edge).collect(),
            ..Default::default()
        };
        space.remember_with(request).await?;
    }
    // The first spread has the arrays built.
    Operation::Spread.perform(&space, 0).await?;
    Ok(space)
}

fn id(number: u64) -> String {
    format!("memory-{}", number % MEMORIES)
}

fn embedding(number: u64) -> Vec<f32> {
    let component = |place| (scattered((number << 16) | u64::from(place)) % 2_001) as f32 - 1_000.0;
    (0..DIMENSION).map(component).collect()
}

/// The finalizer of SplitMix64.
pub(super) fn scattered(number: u64) -> u64 {
    let mixed = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
