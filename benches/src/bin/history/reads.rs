//! Recall and spread on a branch and as of a tag, beside their parent, with 1 % of WordNet changed.

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use anyhow::{Context as _, ensure};
use engram_benches::program::Nodes;
use engram_benches::report::{Figure, median};
use engram_benches::spaces::{self, LIMIT, timed};
use engram_client::{SpaceClient, types as v1};
use engram_cluster::seams::Seams;
use engram_import_export::formats::npy::NpyReader;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::Args;

const SPACE: &str = "wordnet";
const NEAREST: usize = 10;
/// One in this many memories and associations is changed.
const CHANGE_STRIDE: usize = 100;

/// Embeddings and queries have length 1.
struct WordNet {
    memories: Vec<v1::Memory>,
    edges: Vec<v1::ImportEdge>,
    queries: Vec<Vec<f32>>,
}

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
    weight: Option<f64>,
}

/// The parent, the branch or the tag, and what was measured on it.
struct Revision {
    space: SpaceClient,
    /// The embeddings that differ from WordNet's, by row.
    changed: BTreeMap<usize, Vec<f32>>,
    hits: Vec<Vec<String>>,
    recall_millis: Vec<f64>,
    spread_millis: Vec<f64>,
}

impl Revision {
    fn new(space: SpaceClient, changed: BTreeMap<usize, Vec<f32>>) -> Self {
        Self {
            space,
            changed,
            hits: Vec::new(),
            recall_millis: Vec::new(),
            spread_millis: Vec::new(),
        }
    }

    async fn ask(&mut self, query: &[f32], seed: &str, seams: &Seams) -> anyhow::Result<()> {
        let components = query.to_vec();
        let recall = v1::RecallRequest {
            query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
            limit: NEAREST as u32,
            ..Default::default()
        };
        let (answer, millis) = timed(seams, self.space.recall(recall)).await?;
        self.recall_millis.push(millis);
        self.hits
            .push(answer.hits.into_iter().map(|hit| hit.id).collect());
        let spread = v1::SpreadRequest {
            seeds: vec![v1::Seed {
                id: seed.into(),
                activation: None,
            }],
            require_complete: true,
            ..Default::default()
        };
        let (_, millis) = timed(seams, self.space.spread(spread)).await?;
        self.spread_millis.push(millis);
        Ok(())
    }
}

pub async fn measure(args: &Args, nodes: &Nodes, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let data = args.data.as_ref().context("ENGRAM_DATA is not set")?;
    let words = WordNet::read(&data.join("wordnet"), args)?;
    let mut revisions = prepare(&words, nodes, seams).await?;
    let mut first = Vec::new();
    for is_timed in [false, true] {
        for (number, query) in words.queries.iter().enumerate() {
            let seed = &words.edges[number * words.edges.len() / words.queries.len()].from;
            for turn in 0..revisions.len() {
                let revision = &mut revisions[(number + turn) % 3];
                revision.ask(query, seed, seams).await?;
            }
        }
        for revision in revisions.iter_mut().filter(|_| !is_timed) {
            first.push(revision.recall_millis[0]);
            let changed = std::mem::take(&mut revision.changed);
            *revision = Revision::new(revision.space.clone(), changed);
        }
    }
    let (quality, parent) = (words.recall_at_10(&revisions), &revisions[0]);
    let mut figures = Vec::new();
    for (index, name) in [(1, "on a branch"), (2, "as of a tag")] {
        let revision = &revisions[index];
        let ratio = |what: &str, own: &[f64], parent: &[f64]| {
            let name = format!("{what} {name}: median time / parent's");
            Figure::time_ratio(name, median(own), median(parent)).at_most(1.5)
        };
        let of_parent = format!("parent: {:.3}", quality[0]);
        let first_name = format!("recall {name}: first query / parent's");
        figures.extend([
            ratio("recall", &revision.recall_millis, &parent.recall_millis),
            Figure::new(format!("recall@10 {name}"), quality[index], of_parent).at_least(0.97),
            ratio("spread", &revision.spread_millis, &parent.spread_millis),
            Figure::time_ratio(first_name, first[index], first[0]),
        ]);
    }
    Ok(figures)
}

/// The parent, the branch and the tag. The parent changes too, so that the tag lies in its past.
async fn prepare(words: &WordNet, nodes: &Nodes, seams: &Seams) -> anyhow::Result<[Revision; 3]> {
    let settings = v1::CreateSpaceRequest {
        dimension: words.queries[0].len() as u32,
        ..spaces::settings(SPACE)
    };
    let parent = spaces::create(nodes, settings, seams).await?;
    spaces::import(&parent, &words.memories, &words.edges).await?;
    let client = nodes.client.with_deadline(LIMIT);
    spaces::settle(&client, SPACE, seams).await?;
    parent.create_tag("loaded").await?;
    let tag = parent.as_of("loaded");
    let branch = client.space(parent.create_branch("changed").await?.name);
    let in_parent = words.change(&parent, 0).await?;
    let in_branch = words.change(&branch, CHANGE_STRIDE / 2).await?;
    for space in [&parent, &branch] {
        spaces::settle(&client, space.name(), seams).await?;
    }
    Ok([
        Revision::new(parent, in_parent),
        Revision::new(branch, in_branch),
        Revision::new(tag, BTreeMap::new()),
    ])
}

impl WordNet {
    fn read(directory: &Path, args: &Args) -> anyhow::Result<Self> {
        let texts: Vec<MemoryLine> = lines(&directory.join("memories.jsonl"))?;
        let embeddings = rows(&directory.join("embeddings.f16.npy"), args.words)?;
        let memories = texts.into_iter().zip(embeddings);
        let memories = Vec::from_iter(memories.map(|(line, embedding)| v1::Memory {
            embedding,
            ..spaces::memory(line.id, line.content)
        }));
        let ids: HashSet<&String> = memories.iter().map(|memory| &memory.id).collect();
        let mut edges: Vec<EdgeLine> = lines(&directory.join("edges.jsonl"))?;
        edges.retain(|edge| ids.contains(&edge.from) && ids.contains(&edge.to));
        let edges = Vec::from_iter(edges.into_iter().map(|line| v1::ImportEdge {
            from: line.from,
            to: line.to,
            relation: line.relation,
            weight: line.weight,
            confidence: None,
        }));
        let queries = rows(&directory.join("queries.f16.npy"), args.queries)?;
        ensure!(
            memories.len() >= CHANGE_STRIDE && !edges.is_empty() && !queries.is_empty(),
            "too few memories or queries"
        );
        Ok(Self {
            memories,
            edges,
            queries,
        })
    }

    /// Moves each changed memory halfway to a query, so that a read of the wrong state loses recall.
    async fn change(
        &self,
        space: &SpaceClient,
        first: usize,
    ) -> anyhow::Result<BTreeMap<usize, Vec<f32>>> {
        let rows = (first..self.memories.len()).step_by(CHANGE_STRIDE);
        let moved = rows.zip(self.queries.iter().cycle()).map(|(row, query)| {
            let pairs = self.memories[row].embedding.iter().zip(query);
            (row, unit(pairs.map(|(own, query)| own + query).collect()))
        });
        let moved = BTreeMap::from_iter(moved);
        let memories = Vec::from_iter(moved.iter().map(|(row, embedding)| v1::Memory {
            embedding: embedding.clone(),
            ..self.memories[*row].clone()
        }));
        let edges = self.edges.iter().skip(first).step_by(CHANGE_STRIDE);
        let edges = Vec::from_iter(edges.map(|edge| v1::ImportEdge {
            weight: Some(0.1),
            ..edge.clone()
        }));
        spaces::import(space, &memories, &edges).await?;
        Ok(moved)
    }

    /// For each revision, the share of the exact nearest that its hits contain.
    fn recall_at_10(&self, revisions: &[Revision; 3]) -> [f64; 3] {
        let mut found = [0; 3];
        for (number, query) in self.queries.iter().enumerate() {
            let scores = self.memories.iter().map(|it| dot(&it.embedding, query));
            let scores = Vec::from_iter(scores.zip(&self.memories));
            for (revision, found) in revisions.iter().zip(&mut found) {
                let mut scores = scores.clone();
                for (row, embedding) in &revision.changed {
                    scores[*row].0 = dot(embedding, query);
                }
                scores.select_nth_unstable_by(NEAREST, |a, b| b.0.total_cmp(&a.0));
                let (nearest, hits) = (scores[..NEAREST].iter(), &revision.hits[number]);
                *found += nearest.filter(|(_, it)| hits.contains(&it.id)).count();
            }
        }
        found.map(|found| found as f64 / (self.queries.len() * NEAREST) as f64)
    }
}

fn dot(one: &[f32], other: &[f32]) -> f32 {
    one.iter().zip(other).map(|(a, b)| a * b).sum()
}

fn unit(mut vector: Vec<f32>) -> Vec<f32> {
    let length = dot(&vector, &vector).sqrt();
    vector.iter_mut().for_each(|it| *it /= length);
    vector
}

fn open(path: &Path) -> anyhow::Result<BufReader<File>> {
    let file = File::open(path).with_context(|| path.display().to_string())?;
    Ok(BufReader::new(file))
}

fn lines<T: DeserializeOwned>(path: &Path) -> anyhow::Result<Vec<T>> {
    let lines = open(path)?.lines();
    lines
        .map(|line| Ok(serde_json::from_str(&line?)?))
        .collect()
}

fn rows(path: &Path, limit: usize) -> anyhow::Result<Vec<Vec<f32>>> {
    let (mut reader, mut rows) = (NpyReader::new(open(path)?)?, Vec::new());
    while rows.len() < limit
        && let Some(row) = reader.next_row()?
    {
        rows.push(unit(row));
    }
    Ok(rows)
}
