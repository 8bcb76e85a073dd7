//! Synthetic memories and associations.
//!
//! Every item is a function of the seed and its number, so nothing is stored. Independent random
//! vectors of a high dimension are all equally far apart, which no index handles well and no model
//! produces. These are clustered by topic in a few latent dimensions and then projected.

use std::collections::BTreeSet;

use engram_client::types as v1;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};

pub type Random = Xoshiro256PlusPlus;

const LATENT_DIMENSION: usize = 32;
/// Deviation of a memory from its topic's centre, relative to the deviation of the centres.
const TOPIC_WIDTH: f32 = 0.7;
/// Independent noise in every component, on the same scale.
const NOISE: f32 = 0.2;
/// Values of the property that filtered recalls test.
const GROUPS: u64 = 10;
/// Share of associations that stay within a topic.
const SAME_TOPIC_SHARE: f64 = 0.8;
/// Word frequencies follow Zipf's law between these ranks. Lower ranks would be stop words.
const WORD_RANKS: (f64, f64) = (50.0, 50_000.0);
const QUERY_WORDS: usize = 3;
/// The least content that holds all the words of a query.
pub const SEARCHABLE_BYTES: u64 = 21;

/// Independent sequences of random numbers.
#[derive(Clone, Copy)]
pub enum Stream {
    Projection,
    Centre,
    Embedding,
    Content,
    Associations,
    Operation,
}

#[derive(Clone, Copy, Debug)]
pub struct Shape {
    /// At least 1.
    pub memories: u64,
    pub dimension: usize,
    /// For each memory; fewer than `memories`.
    pub associations: u64,
    pub content_bytes: usize,
    pub seed: u64,
}

pub struct Dataset {
    pub shape: Shape,
    /// Memory `n` belongs to topic `n % topics`.
    topics: u64,
    /// One row for each latent dimension.
    projection: Vec<Vec<f32>>,
}

pub fn id(number: u64) -> String {
    format!("m{number}")
}

/// Uniform, with mean 0 and variance 1.
fn deviate(random: &mut Random) -> f32 {
    (random.random::<f32>() - 0.5) * 12_f32.sqrt()
}

impl Shape {
    /// `number` is below 2^56.
    pub fn random(&self, stream: Stream, number: u64) -> Random {
        // Nearby seeds must not merely permute the items.
        let seed = self.seed.wrapping_mul(0xd134_2543_de82_ef95);
        Random::seed_from_u64(seed ^ ((stream as u64) << 56) ^ number)
    }
}

impl Dataset {
    pub fn new(shape: Shape) -> Self {
        let scale = (LATENT_DIMENSION as f32).sqrt().recip();
        let row = |number: u64| -> Vec<f32> {
            let mut random = shape.random(Stream::Projection, number);
            (0..shape.dimension)
                .map(|_| scale * deviate(&mut random))
                .collect()
        };
        Self {
            shape,
            topics: shape.memories.isqrt(),
            projection: (0..LATENT_DIMENSION as u64).map(row).collect(),
        }
    }

    /// Numbers from `shape.memories` on give further memories of the same topics.
    pub fn memory(&self, number: u64) -> v1::Memory {
        let mut random = self.shape.random(Stream::Embedding, number);
        let mut memory = v1::Memory {
            id: id(number),
            content: self.content(number),
            embedding: self.vector_near(number, &mut random),
            ..Default::default()
        };
        memory.set_property("group", self.group(number));
        memory
    }

    /// A unit vector in the topic of a memory.
    pub(crate) fn vector_near(&self, number: u64, random: &mut Random) -> Vec<f32> {
        let mut centre = self.shape.random(Stream::Centre, number % self.topics);
        let mut vector: Vec<f32> = (0..self.shape.dimension)
            .map(|_| NOISE * deviate(random))
            .collect();
        for row in &self.projection {
            let latent = deviate(&mut centre) + TOPIC_WIDTH * deviate(random);
            for (component, factor) in vector.iter_mut().zip(row) {
                *component += latent * factor;
            }
        }
        let length = vector.iter().map(|it| it * it).sum::<f32>().sqrt();
        for component in &mut vector {
            // In very few dimensions the terms can cancel exactly.
            *component = if length > 0.0 {
                *component / length
            } else {
                1.0
            };
        }
        vector
    }

    /// A filter that this memory passes, with a tenth of every topic.
    pub(crate) fn filter_for(&self, number: u64) -> String {
        format!("property.group = \"{}\"", self.group(number))
    }

    /// Words that occur in this memory.
    pub(crate) fn query_for(&self, number: u64) -> String {
        let words: Vec<String> = self.words(number).take(QUERY_WORDS).collect();
        words.join(" ")
    }

    /// The outgoing associations of a memory, to distinct other memories.
    pub fn associations(&self, number: u64) -> Vec<v1::ImportEdge> {
        let (memories, topic) = (self.shape.memories, number % self.topics);
        let members = (memories - topic).div_ceil(self.topics);
        let mut random = self.shape.random(Stream::Associations, number);
        let mut taken = BTreeSet::from([number]);
        let association = |_| {
            let mut target = match random.random_bool(SAME_TOPIC_SHARE) {
                true => topic + self.topics * random.random_range(0..members),
                false => random.random_range(0..memories),
            };
            while !taken.insert(target) {
                target = random.random_range(0..memories);
            }
            v1::ImportEdge {
                from: id(number),
                to: id(target),
                relation: "related".to_owned(),
                weight: Some(random.random_range(0.1..1.0)),
                confidence: None,
            }
        };
        (0..self.shape.associations).map(association).collect()
    }

    fn group(&self, number: u64) -> String {
        format!("g{}", number / self.topics % GROUPS)
    }

    fn content(&self, number: u64) -> String {
        let mut content = String::new();
        for word in self.words(number) {
            if content.len() >= self.shape.content_bytes {
                break;
            }
            content.push_str(&word);
            content.push(' ');
        }
        content.truncate(self.shape.content_bytes);
        content
    }

    fn words(&self, number: u64) -> impl Iterator<Item = String> {
        let mut random = self.shape.random(Stream::Content, number);
        let (first, last) = WORD_RANKS;
        std::iter::repeat_with(move || {
            let rank = first * (last / first).powf(random.random::<f64>());
            format!("w{}", rank as u32)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHAPE: Shape = Shape {
        memories: 400,
        dimension: 128,
        associations: 5,
        content_bytes: SEARCHABLE_BYTES as usize,
        seed: 1,
    };

    #[test]
    fn the_seed_decides_the_data() {
        let memory = |seed| Dataset::new(Shape { seed, ..SHAPE }).memory(7);
        assert_eq!(memory(1), memory(1));
        assert_ne!(memory(1).embedding, memory(2).embedding);
        assert_ne!(memory(1).content, memory(2).content);
    }

    #[test]
    fn vectors_are_similar_only_within_a_topic() {
        let data = Dataset::new(SHAPE);
        let mean_cosine = |offset: u64| {
            let cosine = |number: u64| {
                let (a, b) = (data.memory(number), data.memory(number + offset));
                let products = a.embedding.iter().zip(&b.embedding).map(|(a, b)| a * b);
                products.sum::<f32>()
            };
            (0..100).map(cosine).sum::<f32>() / 100.0
        };
        assert!((mean_cosine(0) - 1.0).abs() < 1e-4);
        assert!((0.55..0.75).contains(&mean_cosine(data.topics)));
        assert!(mean_cosine(1).abs() < 0.15);
    }

    #[test]
    fn a_query_is_the_start_of_its_memory() {
        let data = Dataset::new(SHAPE);
        for number in 0..SHAPE.memories {
            let content = data.content(number);
            assert_eq!(content.len(), SHAPE.content_bytes);
            assert!(content.starts_with(&(data.query_for(number) + " ")));
        }
    }

    #[test]
    fn associations_lead_to_distinct_other_memories() {
        for (memories, associations) in [(1, 0), (2, 1), (7, 6), (50, 5)] {
            let data = Dataset::new(Shape {
                memories,
                associations,
                ..SHAPE
            });
            let ids: BTreeSet<String> = (0..memories).map(id).collect();
            for number in 0..memories {
                let edges = data.associations(number).into_iter();
                let targets: BTreeSet<String> = edges.map(|edge| edge.to).collect();
                assert_eq!(targets.len() as u64, associations);
                assert!(targets.is_subset(&ids) && !targets.contains(&id(number)));
            }
        }
    }
}
