//! The memories that both systems store.

use std::collections::BTreeMap;

use engram_client::types as v1;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::Serialize;

pub const DIMENSION: u32 = 384;
const TOPICS: u64 = 100;
/// Directions in which the embeddings of one topic vary. A model's embeddings also fill only a small
/// part of their space, and uniform ones would be the worst case of any HNSW index.
const DIRECTIONS: usize = 16;
const CONTENT_BYTES: std::ops::Range<usize> = 200..800;
const WORDS: &str = "the a of to and in that we it for with on after because should never always \
    decided found fixed prefers measured moved renamed retries fails returns stores reads writes \
    cache index request token session deploy migration schema timeout latency branch release \
    customer invoice meeting review test build server client queue worker database backup \
    config endpoint password rotation Friday morning staging production slow flaky missing \
    duplicate expired large empty second first weekly budget design document library version";

#[derive(Serialize)]
pub struct Row {
    id: String,
    content: String,
    labels: Vec<String>,
    properties: BTreeMap<&'static str, String>,
    embedding: Vec<f32>,
}

impl Row {
    pub fn memory(&self) -> v1::Memory {
        let property = |(name, text): (&&str, &String)| {
            let kind = Some(v1::value::Kind::Text(text.clone()));
            ((*name).to_owned(), v1::Value { kind })
        };
        v1::Memory {
            id: self.id.clone(),
            content: self.content.clone(),
            labels: self.labels.clone(),
            properties: self.properties.iter().map(property).collect(),
            embedding: self.embedding.clone(),
            ..Default::default()
        }
    }
}

/// The same sequence of rows in every run.
pub struct Workload {
    random: StdRng,
    words: Vec<&'static str>,
    topics: Vec<Vec<f32>>,
}

impl Workload {
    pub fn new() -> Self {
        let mut random = StdRng::seed_from_u64(1);
        let mut topic = |_| Vec::from_iter((0..DIMENSION).map(|_| random.random_range(-1.0..1.0)));
        let topics = (0..TOPICS).map(&mut topic).collect();
        let words = WORDS.split_whitespace().collect();
        Self {
            random,
            words,
            topics,
        }
    }

    /// Each call gives the memory with this number another content and embedding.
    pub fn row(&mut self, number: u64) -> Row {
        let topic = self.random.random_range(0..self.topics.len());
        let kind = ["fact", "decision", "episode"][topic % 3];
        Row {
            id: format!("memory-{number:08}"),
            content: self.content(),
            labels: vec![kind.to_owned(), format!("topic-{topic}")],
            properties: BTreeMap::from([
                ("project", format!("project-{}", topic % 7)),
                ("session", format!("session-{}", number / 20)),
                (
                    "source",
                    format!("src/module_{topic}/file_{}.rs", number % 50),
                ),
            ]),
            embedding: self.embedding(topic),
        }
    }

    pub fn memories(&mut self, numbers: impl Iterator<Item = u64>) -> Vec<v1::Memory> {
        numbers.map(|number| self.row(number).memory()).collect()
    }

    fn content(&mut self) -> String {
        let (mut text, bytes) = (String::new(), self.random.random_range(CONTENT_BYTES));
        while text.len() < bytes {
            text += self.words[self.random.random_range(0..self.words.len())];
            text += if self.random.random_ratio(1, 12) {
                ". "
            } else {
                " "
            };
        }
        text
    }

    fn embedding(&mut self, topic: usize) -> Vec<f32> {
        let mut sum = self.topics[topic].clone();
        for direction in self.topics.iter().cycle().skip(topic + 1).take(DIRECTIONS) {
            let weight: f32 = self.random.random_range(-0.3..0.3);
            for (sum, component) in sum.iter_mut().zip(direction) {
                *sum += weight * component;
            }
        }
        let length = sum.iter().map(|it| it * it).sum::<f32>().sqrt();
        sum.iter().map(|it| it / length).collect()
    }
}
