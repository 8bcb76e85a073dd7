//! The spaces, and the calls on them.

use std::collections::{HashMap, HashSet};
use std::fs::{File, read_to_string};
use std::io::BufReader;
use std::path::Path;

use anyhow::{Context as _, ensure};
use engram_benches::program::Nodes;
use engram_benches::{rmat, spaces};
use engram_client::{SpaceClient, types as v1};
use engram_cluster::seams::Seams;
use engram_demo::harness::wait::until;
use engram_import_export::formats::npy::NpyReader;
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub const RESULTS: usize = 10;
/// Consecutive memories of WordNet form a scope, with the associations among them.
const SCOPE_MEMORIES: usize = 100;
const RMAT_MEMORIES: u64 = 1 << 18;
const RMAT_EDGES: usize = 5 << 18;
const HOPS: u32 = 3;

#[derive(Deserialize)]
struct MemoryLine {
    id: String,
    content: String,
}

#[derive(Deserialize)]
struct EdgeLine {
    from: String,
    to: String,
    relation: String,
    weight: f64,
}

#[derive(Deserialize)]
struct QueryLine {
    nearest: Vec<String>,
}

pub struct Graph {
    memories: Vec<v1::Memory>,
    edges: Vec<v1::ImportEdge>,
}

pub struct WordNet {
    pub graph: Graph,
    /// Each vector, and the ids of its exact nearest.
    queries: Vec<(Vec<f32>, HashSet<String>)>,
}

fn lines<T: DeserializeOwned>(path: &Path) -> anyhow::Result<Vec<T>> {
    let text = read_to_string(path).with_context(|| path.display().to_string())?;
    Ok((text.lines().map(serde_json::from_str)).collect::<Result<_, _>>()?)
}

fn rows(path: &Path) -> anyhow::Result<Vec<Vec<f32>>> {
    let mut reader = NpyReader::new(BufReader::new(File::open(path)?))?;
    Ok(std::iter::from_fn(|| reader.next_row().transpose()).collect::<Result<_, _>>()?)
}

fn edge(from: String, to: String, relation: String, weight: f64) -> v1::ImportEdge {
    v1::ImportEdge {
        from,
        to,
        relation,
        weight: Some(weight),
        confidence: None,
    }
}

impl WordNet {
    pub fn read(directory: &Path) -> anyhow::Result<Self> {
        let memories = lines::<MemoryLine>(&directory.join("memories.jsonl"))?.into_iter();
        let memories = memories.zip(rows(&directory.join("embeddings.f16.npy"))?);
        let memories = memories.map(|(line, embedding)| v1::Memory {
            embedding,
            ..spaces::memory(line.id, line.content)
        });
        let edges = lines::<EdgeLine>(&directory.join("edges.jsonl"))?.into_iter();
        let edges = edges.map(|it| edge(it.from, it.to, it.relation, it.weight));
        let nearest = lines::<QueryLine>(&directory.join("queries.jsonl"))?.into_iter();
        let nearest = nearest.map(|it| it.nearest.into_iter().take(RESULTS).collect());
        let vectors = rows(&directory.join("queries.f16.npy"))?.into_iter();
        Ok(Self {
            graph: Graph {
                memories: memories.collect(),
                edges: edges.collect(),
            },
            queries: vectors.zip(nearest).collect(),
        })
    }

    /// The same memories, each with the tag of its scope.
    pub fn in_scopes(&self) -> Graph {
        let Graph { memories, edges } = &self.graph;
        let scopes = memories.iter().enumerate();
        let scopes: HashMap<&str, usize> = scopes
            .map(|(row, memory)| (memory.id.as_str(), row / SCOPE_MEMORIES))
            .collect();
        let tagged = |id: &str| format!("{{u{}}}{id}", scopes[id]);
        let memories = memories.iter().map(|it| v1::Memory {
            id: tagged(&it.id),
            ..it.clone()
        });
        let is_inside = |it: &&v1::ImportEdge| scopes[&*it.from] == scopes[&*it.to];
        let edges = edges.iter().filter(is_inside).map(|it| v1::ImportEdge {
            from: tagged(&it.from),
            to: tagged(&it.to),
            ..it.clone()
        });
        Graph {
            memories: memories.collect(),
            edges: edges.collect(),
        }
    }

    /// A memory and its scope. Consecutive numbers give memories that are far apart.
    pub fn memory(&self, number: u64) -> (&v1::Memory, String) {
        let row = number as usize * 7_919 % self.graph.memories.len();
        let scope = format!("u{}", row / SCOPE_MEMORIES);
        (&self.graph.memories[row], scope)
    }

    /// Returns how many of the exact nearest it has found.
    pub async fn recall(&self, space: &SpaceClient, number: u64) -> anyhow::Result<usize> {
        let (vector, nearest) = &self.queries[number as usize % self.queries.len()];
        let components = vector.clone();
        let request = v1::RecallRequest {
            query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
            limit: RESULTS as u32,
            ..Default::default()
        };
        let hits = space.recall(request).await?.hits;
        Ok(hits.iter().filter(|it| nearest.contains(&it.id)).count())
    }
}

/// Returns how many memories it has activated.
pub async fn spread(space: &SpaceClient, seed: &str) -> anyhow::Result<u64> {
    let request = v1::SpreadRequest {
        seeds: vec![v1::Seed {
            id: seed.to_owned(),
            activation: None,
        }],
        hops: HOPS,
        limit: RESULTS as u32,
        require_complete: true,
        ..Default::default()
    };
    let activated = space.spread(request).await?.activated_total;
    ensure!(activated > 0, "{seed} was not found");
    Ok(activated)
}

impl Graph {
    pub fn rmat() -> Self {
        let memory = |number| spaces::memory(rmat::id(number), String::new());
        let edges = rmat::Edges::new(RMAT_MEMORIES).take(RMAT_EDGES).map(|it| {
            let weight = it.weight as f64 / 1_000.0;
            edge(rmat::id(it.from), rmat::id(it.to), "r".into(), weight)
        });
        Self {
            memories: (0..RMAT_MEMORIES).map(memory).collect(),
            edges: edges.collect(),
        }
    }

    /// Makes a space with one replica of each partition, all on different nodes.
    pub async fn load(
        &self,
        nodes: &Nodes,
        partitions: usize,
        keywords: bool,
        seams: &Seams,
    ) -> anyhow::Result<SpaceClient> {
        let settings = v1::CreateSpaceRequest {
            dimension: self.memories[0].embedding.len().max(1) as u32,
            partitions: partitions as u32,
            replicas: 1,
            keywords,
            ..spaces::settings("scale")
        };
        let space = spaces::create(nodes, settings, seams).await?;
        let is_even = async || {
            let layout = space.layout().await.ok()?;
            let primaries: HashSet<u64> = layout.partitions.iter().map(|it| it.primary).collect();
            (primaries.len() == partitions).then_some(())
        };
        let uneven = "two partitions are on one node";
        until(&*seams.clock, spaces::LIMIT, uneven, is_even).await?;
        spaces::import(&space, &self.memories, &self.edges).await?;
        spaces::settle(&nodes.client, space.name(), seams).await?;
        Ok(space)
    }
}
