//! Functions that are copies of each other.
//!
//! Those of one structure are found by sorting. Near copies agree in a band of their sketches, so
//! sorting by each band puts them side by side, and a function is compared with a few neighbours only.

use std::cmp::Reverse;

use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::error::within;
use super::item::text_property;
use super::limits::{COPIES_MAX, LISTED_MAX, NEIGHBOURS_MAX};
use super::unused::within_scan;
use super::{CodeGraph, Error, Index, Item};
use crate::index::{BANDS, Shape};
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
    /// Ignores shorter functions.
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
    /// Those with the most repeated code first.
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
}

fn compare(a: &Shape, b: &Shape) -> (Likeness, f64) {
    match (a.structure == b.structure, a.names == b.names) {
        (true, true) => (Likeness::Exact, 1.0),
        (true, false) => (Likeness::Renamed, 1.0),
        (false, _) => (
            Likeness::Near,
            ((a.similarity(b) * 100.0).round() / 100.0).min(0.99),
        ),
    }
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
                    let similarity = compare(shapes[at], shapes[other]).1;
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
fn groups(functions: &mut [Function], min_similarity: f64) -> Vec<Vec<&Function>> {
    functions.sort_unstable_by(|a, b| {
        let key = |it: &Function| (Reverse(it.shape.tokens), it.shape.structure);
        key(a).cmp(&key(b)).then_with(|| a.id.cmp(&b.id))
    });
    let alike = Vec::from_iter(functions.chunk_by(|a, b| a.shape.structure == b.shape.structure));
    let shapes = Vec::from_iter(alike.iter().map(|it| &it[0].shape));
    let (mut groups, mut leaders) = (vec![Vec::new(); shapes.len()], Vec::<usize>::new());
    for (at, nearest) in nearest(&shapes, min_similarity).into_iter().enumerate() {
        let leader = nearest.map(|(_, other)| leaders[other]);
        let leader = leader.filter(|it| compare(shapes[at], shapes[*it]).1 >= min_similarity);
        leaders.push(leader.unwrap_or(at));
        groups[leaders[at]].extend(alike[at]);
    }
    groups.retain(|group| group.len() > 1 && group.iter().any(|it| it.is_wanted));
    groups.sort_by_cached_key(|group| {
        Reverse(
            group[1..]
                .iter()
                .map(|it| u64::from(it.shape.tokens))
                .sum::<u64>(),
        )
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
                    && let Some(item) = Item::live(memory)
                    && item.end_line.saturating_sub(item.start_line) + 1 >= options.min_lines
                {
                    let (is_wanted, id) = (item.is_under(&options.under), item.id);
                    functions.push(Function {
                        id,
                        shape,
                        is_wanted,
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
        mut groups: Vec<Vec<&Function>>,
    ) -> Result<Vec<DuplicateGroup>, Error> {
        let sizes = Vec::from_iter(groups.iter().map(Vec::len));
        for group in &mut groups {
            let first = group[0];
            group[1..].sort_by_cached_key(|it| {
                let (likeness, similarity) = compare(&first.shape, &it.shape);
                (!it.is_wanted, likeness, Reverse(similarity.to_bits()))
            });
            group.truncate(COPIES_MAX + 1);
        }
        let ids = groups.iter().flatten().map(|it| it.id.clone());
        let mut items = self.items(ids.collect()).await?;
        let describe = |(group, size): (&Vec<&Function>, usize)| {
            let first = items.remove(&group[0].id)?;
            let copies = group[1..].iter().filter_map(|it| {
                let (likeness, similarity) = compare(&group[0].shape, &it.shape);
                let item = items.remove(&it.id)?;
                Some(Duplicate {
                    item,
                    likeness,
                    similarity,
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
            assert_eq!(group[0].id.split(' ').next(), group[1].id.split(' ').next());
        }
        assert!(groups(&mut functions, 1.0).is_empty());
    }
}
