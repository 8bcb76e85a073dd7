//! Functions that are copies of each other.
//!
//! Those of one structure are found by sorting. Near copies agree in a band of their sketches, so
//! sorting by each band puts them side by side, and a function is compared with a few neighbours only.

use std::cmp::Reverse;
use std::collections::HashMap;

use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::limits::{COPIES_MAX, LISTED_MAX, NEIGHBOURS_MAX};
use super::unused::within_scan;
use super::{CodeGraph, Error, Index, Item};
use crate::index::{BANDS, Shape};
use crate::questions::caveats::containers;
use crate::questions::error::within;
use crate::questions::item::text_property;
use crate::schema::property;

/// Below this, functions seldom agree in a band.
const SIMILARITY_MIN: f64 = 0.6;

/// What [`CodeGraph::duplicates`] looks for.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DuplicateOptions {
    /// Most groups.
    pub limit: usize,
    /// Only the groups with a function in this file or directory. Empty: all.
    pub under: String,
    /// Ignores functions with fewer lines of code.
    pub min_lines: u32,
    /// From 0.6 to 1. At 1, only names, comments and layout may differ.
    pub min_similarity: f64,
}

impl Default for DuplicateOptions {
    fn default() -> Self {
        Self {
            limit: 50,
            under: String::new(),
            min_lines: 5,
            min_similarity: 0.8,
        }
    }
}

/// The answer of [`CodeGraph::duplicates`].
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Duplicates {
    pub index: Index,
    /// Those with the most repeated code first, and tests last.
    pub groups: Vec<DuplicateGroup>,
    /// Their number, including those beyond the limit.
    pub total: usize,
    pub truncated: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct DuplicateGroup {
    /// The number of functions.
    pub size: usize,
    /// The longest, with which the others are compared.
    pub first: Item,
    /// The most similar first; of a large group, only some.
    pub copies: Vec<Duplicate>,
}

#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Duplicate {
    #[serde(flatten)]
    pub item: Item,
    pub likeness: Likeness,
    /// From 0 to 1. An estimate for a near copy.
    pub similarity: f64,
}

/// What differs in a copy, besides comments and layout: nothing, names, or more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Likeness {
    Exact,
    Renamed,
    Near,
}

struct Function {
    id: String,
    shape: Shape,
    is_wanted: bool,
    is_test: bool,
}

#[derive(Clone)]
struct Member<'a> {
    function: &'a Function,
    likeness: Likeness,
    similarity: f64,
}

/// Of two different structures.
fn similarity(a: &Shape, b: &Shape) -> f64 {
    ((a.similarity(b) * 100.0).round() / 100.0).min(0.99)
}

/// For each shape, the most similar one before it among its neighbours in any band.
fn nearest(shapes: &[&Shape], min_similarity: f64) -> Vec<Option<(f64, usize)>> {
    let mut best = vec![None::<(f64, usize)>; shapes.len()];
    for band in (0..BANDS).filter(|_| min_similarity < 1.0) {
        let mut keyed = Vec::from_iter(shapes.iter().map(|it| it.band(band)).zip(0_usize..));
        keyed.sort_unstable();
        for bucket in keyed.chunk_by(|a, b| a.0 == b.0) {
            for (position, &(_, at)) in bucket.iter().enumerate() {
                for &(_, other) in &bucket[position.saturating_sub(NEIGHBOURS_MAX)..position] {
                    let similarity = similarity(shapes[at], shapes[other]);
                    if similarity >= min_similarity && best[at].is_none_or(|it| it.0 < similarity) {
                        best[at] = Some((similarity, other));
                    }
                }
            }
        }
    }
    best
}

/// Each member of a group is similar to its first, so that a chain of small edits makes no group.
fn groups(functions: &mut [Function], min_similarity: f64) -> Vec<Vec<Member<'_>>> {
    functions.sort_unstable_by(|a, b| {
        let key = |it: &Function| (Reverse(it.shape.tokens), it.shape.structure);
        key(a).cmp(&key(b)).then_with(|| a.id.cmp(&b.id))
    });
    let alike = Vec::from_iter(functions.chunk_by(|a, b| a.shape.structure == b.shape.structure));
    let shapes = Vec::from_iter(alike.iter().map(|it| &it[0].shape));
    let (mut groups, mut leaders) = (vec![Vec::new(); shapes.len()], Vec::<usize>::new());
    for (at, nearest) in nearest(&shapes, min_similarity).into_iter().enumerate() {
        let leader = nearest.map(|(_, other)| leaders[other]);
        let leader = leader.filter(|it| similarity(shapes[at], shapes[*it]) >= min_similarity);
        let leader = leader.unwrap_or(at);
        leaders.push(leader);
        // Those of one structure are as similar as the one that stands for them.
        let near = (leader != at).then(|| similarity(shapes[at], shapes[leader]));
        groups[leader].extend(alike[at].iter().map(|function| Member {
            function,
            likeness: match near {
                Some(_) => Likeness::Near,
                None if function.shape.names == shapes[at].names => Likeness::Exact,
                None => Likeness::Renamed,
            },
            similarity: near.unwrap_or(1.0),
        }));
    }
    groups.retain(|group| group.len() > 1 && group.iter().any(|it| it.function.is_wanted));
    let mut groups = without_nested(groups);
    groups.sort_by_cached_key(|group| {
        let repeated = group[1..]
            .iter()
            .map(|it| u64::from(it.function.shape.tokens));
        (
            group.iter().all(|it| it.function.is_test),
            Reverse(repeated.sum::<u64>()),
        )
    });
    groups
}

/// Leaves out the groups of functions that were copied with those around them.
fn without_nested(mut groups: Vec<Vec<Member>>) -> Vec<Vec<Member>> {
    let mut numbers = HashMap::new();
    for (number, group) in groups.iter().enumerate() {
        numbers.extend(group.iter().map(|it| (it.function.id.as_str(), number)));
    }
    groups.retain(|group| {
        let outer = |it: &Member| numbers.get(containers(&it.function.id).next()?).copied();
        outer(&group[0]).is_none() || group.iter().any(|it| outer(it) != outer(&group[0]))
    });
    groups
}

impl CodeGraph {
    /// The groups of functions and methods that are exact or near copies of each other. It reads
    /// all memories of the space.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn duplicates<'a>(
        &'a self,
        options: &'a DuplicateOptions,
    ) -> BoxFuture<'a, Result<Duplicates, Error>> {
        Box::pin(async move {
            within("the limit", options.limit, 1, LISTED_MAX)?;
            within(
                "the least similarity",
                options.min_similarity,
                SIMILARITY_MIN,
                1.0,
            )?;
            let index = self.current_index(&options.under).await?;
            let mut functions = Vec::new();
            self.each_memory(|memory| {
                if let Some(shape) = Shape::decode(&text_property(memory, property::SHAPE))
                    && shape.lines >= options.min_lines
                    && let Some(item) = Item::live(memory)
                {
                    functions.push(Function {
                        is_wanted: item.is_under(&options.under),
                        is_test: item.is_test(),
                        id: item.id,
                        shape,
                    });
                }
                within_scan(functions.len())
            })
            .await?;
            let mut groups = groups(&mut functions, options.min_similarity);
            let total = groups.len();
            groups.truncate(options.limit);
            Ok(Duplicates {
                index,
                truncated: total > groups.len(),
                groups: self.describe_groups(groups).await?,
                total,
            })
        })
    }

    async fn describe_groups(
        &self,
        mut groups: Vec<Vec<Member<'_>>>,
    ) -> Result<Vec<DuplicateGroup>, Error> {
        let sizes = Vec::from_iter(groups.iter().map(Vec::len));
        for group in &mut groups {
            group[1..].sort_by_key(|it| {
                (
                    !it.function.is_wanted,
                    it.likeness,
                    Reverse(it.similarity.to_bits()),
                )
            });
            group.truncate(COPIES_MAX + 1);
        }
        let ids = groups.iter().flatten().map(|it| it.function.id.clone());
        let mut items = self.questions.items(ids.collect()).await?;
        let describe = |(group, size): (&Vec<Member>, usize)| {
            let first = items.remove(&group[0].function.id)?;
            let copies = group[1..].iter().filter_map(|it| {
                Some(Duplicate {
                    item: items.remove(&it.function.id)?,
                    likeness: it.likeness,
                    similarity: it.similarity,
                })
            });
            let copies = copies.collect();
            Some(DuplicateGroup {
                size,
                first,
                copies,
            })
        };
        Ok(groups.iter().zip(sizes).filter_map(describe).collect())
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::languages::Language;

    #[test]
    fn edited_copies_are_found_among_many_functions_and_nothing_else_is() {
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        let mut line = move || {
            let [a, b, c] = [0; 3].map(|_| random.random_range(0..50));
            format!("    v{a} = call{b}(v{c}.field{a}, {c})\n")
        };
        let mut functions = Vec::new();
        for number in 0..500 {
            let mut lines = Vec::from_iter((0..12).map(|_| line()));
            let mut add = |lines: &[String], name: &str| {
                let text = format!("def f():\n{}", lines.concat()).replace('v', name);
                functions.push(Function {
                    id: format!("{number} {name}"),
                    shape: Shape::of(Language::Python, &text).unwrap(),
                    is_wanted: true,
                    is_test: false,
                });
            };
            add(&lines, "a");
            if number % 5 == 0 {
                lines[7] = line();
                add(&lines, "b");
            }
        }
        let found = groups(&mut functions, DuplicateOptions::default().min_similarity);
        assert!(found.len() >= 98, "{} of 100", found.len());
        for group in found {
            assert_eq!(group.len(), 2);
            assert_eq!(
                group[0].function.id.split(' ').next(),
                group[1].function.id.split(' ').next()
            );
        }
        assert!(groups(&mut functions, 1.0).is_empty());
    }
}
