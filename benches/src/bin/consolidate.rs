//! Consolidation on WordNet: the purity of its groups beside k-means, and how its time grows.
//!
//! It measures `engram_core::consolidate::plan` on one thread, without reading or writing a store.

#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use engram_benches::report::{self, Figure};
use engram_core::consolidate::{Episode, Member, Plan, Rules, plan};
use engram_core::kernel::{Kernel, Row};
use engram_core::types::{MemoryId, Unit};

const DIMENSION: usize = 384;
const SIMILARITIES: [f64; 3] = [0.7, 0.5, 0.3];
const REPETITIONS: usize = 5;
const GROWTH_MAX: f64 = 15.0;
const ITERATIONS_MAX: usize = 25;
/// Points that k-means compares with one centre at a time, so that they stay in the cache.
const BLOCK_POINTS: usize = 16;

#[derive(Parser)]
struct Args {
    /// Directory that holds wordnet/
    #[arg(long, env = "ENGRAM_DATA")]
    data: PathBuf,
}

struct Synset {
    id: MemoryId,
    /// The lexicographer file.
    class: String,
    row: Row,
}

fn main() -> Result<()> {
    let synsets = read(&Args::parse().data.join("wordnet"))?;
    println!(
        "{} synsets, kernel {}\n",
        synsets.len(),
        Kernel::detect().name()
    );
    let mut figures = Vec::new();
    for similarity in SIMILARITIES {
        let [tenth, all] = [10, 1].map(|step| {
            let part = Vec::from_iter(synsets.iter().step_by(step));
            let mut seconds = [(); REPETITIONS].map(|()| consolidate(&part, similarity).1);
            seconds.sort_by(f64::total_cmp);
            seconds[REPETITIONS / 2]
        });
        let name = format!("Similarity {similarity}: time for all / for a tenth");
        figures.push(Figure::time_ratio(name, all * 1e3, tenth * 1e3).at_most(GROWTH_MAX));
    }
    println!("## Growth\n");
    report::print(&figures)?;
    println!("\n## Purity\n");
    println!("| Similarity | Grouped | Groups | Purity | k-means | Shuffled | k-means took |");
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    for similarity in SIMILARITIES {
        compare(&synsets, similarity);
    }
    Ok(())
}

/// The plan, and the seconds that it took.
fn consolidate(synsets: &[&Synset], similarity: f64) -> (Plan, f64) {
    let mut rules = Rules::default();
    rules.similarity = Unit::from_f64(similarity).expect("a cosine");
    let (began, scope) = (Instant::now(), rules.scope(None));
    let episode =
        |it: &&Synset| Episode::new(Member::new(it.id.clone(), None, "", &[]), scope, &it.row);
    let plan = plan(
        &rules,
        synsets.iter().filter_map(episode).collect(),
        Vec::new(),
    );
    (plan, began.elapsed().as_secs_f64())
}

/// k-means gets only the synsets that consolidation has grouped, since the others are harder.
fn compare(synsets: &[Synset], similarity: f64) {
    let by_id = BTreeMap::from_iter(synsets.iter().map(|it| (&it.id, it)));
    let (plan, _) = consolidate(&Vec::from_iter(synsets), similarity);
    let (mut grouped, mut groups) = (Vec::new(), Vec::new());
    for (group, record) in plan.values().enumerate() {
        grouped.extend(record.members().map(|member| by_id[&member.id]));
        groups.resize(grouped.len(), group);
    }
    let began = Instant::now();
    let (clusters, iterations) = k_means(
        &Vec::from_iter(grouped.iter().map(|it| &it.row)),
        plan.len(),
    );
    let seconds = began.elapsed().as_secs_f64();
    let mut shuffled = grouped.clone();
    shuffled.sort_by_key(|it| it.id.hash());
    println!(
        "| {similarity} | {} | {} | {:.3} | {:.3} | {:.3} | {seconds:.0} s, {iterations} iterations |",
        grouped.len(),
        plan.len(),
        purity(&grouped, &groups),
        purity(&grouped, &clusters),
        purity(&shuffled, &groups),
    );
}

/// The share of synsets that are of the most frequent class of their group.
fn purity(synsets: &[&Synset], groups: &[usize]) -> f64 {
    let mut counts: BTreeMap<usize, BTreeMap<&str, usize>> = BTreeMap::new();
    for (synset, group) in synsets.iter().zip(groups) {
        *counts
            .entry(*group)
            .or_default()
            .entry(&synset.class)
            .or_default() += 1;
    }
    let majorities = counts.values().filter_map(|classes| classes.values().max());
    majorities.sum::<usize>() as f64 / synsets.len() as f64
}

/// Spherical k-means from k-means++ seeds. Returns each point's cluster, and the iterations.
fn k_means(points: &[&Row], k: usize) -> (Vec<usize>, usize) {
    let kernel = Kernel::detect();
    let (mut centres, mut clusters) = seeds(kernel, points, k);
    for iteration in 1..=ITERATIONS_MAX {
        let mut sums = vec![Row::new(&[0.0; DIMENSION]); k];
        for (point, cluster) in points.iter().zip(&clusters) {
            let components = sums[*cluster].iter_mut().zip(point.iter());
            components.for_each(|(sum, component)| *sum += component);
        }
        for (centre, mut sum) in centres.iter_mut().zip(sums) {
            if sum.normalise() {
                *centre = sum;
            }
        }
        let blocks = points.chunks(BLOCK_POINTS);
        let next = Vec::from_iter(blocks.flat_map(|block| nearest(kernel, block, &centres)));
        if std::mem::replace(&mut clusters, next) == clusters {
            return (clusters, iteration);
        }
    }
    (clusters, ITERATIONS_MAX)
}

fn nearest(kernel: Kernel, points: &[&Row], centres: &[Row]) -> Vec<usize> {
    let mut best = vec![(f32::MIN, 0); points.len()];
    for (cluster, centre) in centres.iter().enumerate() {
        for (best, point) in best.iter_mut().zip(points) {
            let similarity = kernel.dot(point, centre);
            if similarity > best.0 {
                *best = (similarity, cluster);
            }
        }
    }
    best.into_iter().map(|(_, cluster)| cluster).collect()
}

/// The centres, and the nearest one of each point.
fn seeds(kernel: Kernel, points: &[&Row], k: usize) -> (Vec<Row>, Vec<usize>) {
    // Half the squared distance to the nearest centre.
    let mut distances = vec![2.0_f64; points.len()];
    let (mut centres, mut clusters, mut state) = (Vec::new(), vec![0; points.len()], 1_u64);
    for cluster in 0..k {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let mut left = state as f64 / u64::MAX as f64 * distances.iter().sum::<f64>();
        let drawn = distances.iter().position(|distance| {
            left -= distance;
            left < 0.0
        });
        let centre = points[drawn.unwrap_or(0)];
        for (place, point) in points.iter().enumerate() {
            let distance = f64::from(1.0 - kernel.dot(point, centre)).max(0.0);
            if distance < distances[place] {
                (distances[place], clusters[place]) = (distance, cluster);
            }
        }
        centres.push(centre.clone());
    }
    (centres, clusters)
}

fn read(directory: &Path) -> Result<Vec<Synset>> {
    let read = |name| {
        let path = directory.join(name);
        std::fs::read(&path).with_context(|| path.display().to_string())
    };
    let (lines, npy) = (
        String::from_utf8(read("memories.jsonl")?)?,
        read("embeddings.f16.npy")?,
    );
    let halves = &npy[10 + usize::from(u16::from_le_bytes([npy[8], npy[9]]))..];
    let synset = |(line, halves): (&str, &[u8])| {
        let memory: serde_json::Value = serde_json::from_str(line)?;
        let components = halves
            .chunks(2)
            .map(|it| from_half(u16::from_le_bytes([it[0], it[1]])));
        let mut row = Row::new(&Vec::from_iter(components));
        ensure!(row.normalise(), "a vector has no direction");
        Ok(Synset {
            id: MemoryId::new(memory["id"].as_str().context("an id")?)?,
            class: memory["labels"][0].as_str().context("a label")?.to_owned(),
            row,
        })
    };
    lines
        .lines()
        .zip(halves.chunks(2 * DIMENSION))
        .map(synset)
        .collect()
}

fn from_half(bits: u16) -> f32 {
    let sign = if bits >> 15 == 0 { 1.0 } else { -1.0 };
    let (exponent, mantissa) = (i32::from(bits >> 10 & 31), f32::from(bits & 1023));
    match exponent {
        0 => sign * mantissa * 2_f32.powi(-24),
        _ => sign * (1.0 + mantissa / 1024.0) * 2_f32.powi(exponent - 15),
    }
}
