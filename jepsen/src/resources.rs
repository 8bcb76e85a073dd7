//! What nodes hold during a long run: memory, descriptors and disk must stay flat.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::cluster::Cluster;
use crate::events::{History, Settings};
use crate::judge::Checked;

pub const NOTE: &str = "resources";
/// A shorter run shows only how caches fill.
const LONG_RUN_SECONDS: u64 = 600;
/// The store's caches in such a run, so that they are full within its first quarter.
pub const STORE_MEMORY_BYTES: &str = "16777216";
/// Likewise, so that the logs reach their greatest length early.
pub const SNAPSHOT_EVERY_ENTRIES: &str = "1000";
const PERIOD: Duration = Duration::from_secs(5);
/// The peak of the last quarter may be so many times that of the second, plus the slack of its resource.
const GROWTH_MAX: f64 = 1.2;
const RESOURCES: [(&str, f64); 3] = [
    ("MiB of anonymous memory", 8.0),
    ("descriptors", 16.0),
    ("MiB of disk", 16.0),
];

#[derive(Serialize, Deserialize)]
struct Sample {
    node: String,
    /// In the order of [`RESOURCES`].
    held: [u64; 3],
}

pub fn is_long(settings: &Settings) -> bool {
    settings.seconds >= LONG_RUN_SECONDS
}

fn disk_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|it| disk_bytes(&it.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |it| it.len()),
    }
}

fn held(process: u32, data: &Path) -> Option<[u64; 3]> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:"))?;
    let kibibytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    let descriptors = fs::read_dir(format!("/proc/{process}/fd")).ok()?.count();
    Some([kibibytes >> 10, descriptors as u64, disk_bytes(data) >> 20])
}

/// Notes what each running node holds, until `end`.
pub async fn watch(cluster: &Cluster, end: Duration) {
    while is_long(&cluster.settings) && cluster.recorder.elapsed() < end {
        for node in &cluster.nodes {
            if let Some(held) = node.process_id().and_then(|it| held(it, &node.data)) {
                let node = node.name.clone();
                cluster.recorder.note(NOTE, json!(Sample { node, held }));
            }
        }
        cluster.sleep(PERIOD).await;
    }
}

pub fn check(history: &History) -> Result<Checked> {
    let mut nodes = BTreeMap::<String, Vec<[u64; 3]>>::new();
    for event in history.notes(NOTE) {
        let sample: Sample = event.parse()?;
        nodes.entry(sample.node).or_default().push(sample.held);
    }
    nodes.retain(|_, samples| samples.len() >= 4);
    ensure!(!nodes.is_empty(), "there are too few samples");
    let (mut checked, mut summaries) = (Checked::default(), Vec::new());
    for (place, (unit, slack)) in RESOURCES.into_iter().enumerate() {
        let mut greatest = (0, 0);
        for (node, samples) in &nodes {
            let peak = |quarter: usize| {
                let part = &samples[samples.len() * quarter / 4..samples.len() * (quarter + 1) / 4];
                part.iter().map(|it| it[place]).max().unwrap_or(0)
            };
            let (early, late) = (peak(1), peak(3));
            greatest = (greatest.0.max(early), greatest.1.max(late));
            if late as f64 > early as f64 * GROWTH_MAX + slack {
                checked.report(format!("{node} went from {early} to {late} {unit}"), &[]);
            }
        }
        summaries.push(format!("{} and {} {unit}", greatest.0, greatest.1));
    }
    checked.summary = format!(
        "peaks of the second and last quarter: {}",
        summaries.join(", ")
    );
    Ok(checked)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::Actor;
    use crate::events::script::Script;

    fn findings(held: impl Fn(u64) -> [u64; 3]) -> Vec<String> {
        let sample = |script: Script, time| {
            let (node, held) = ("n1".to_owned(), held(time));
            script.other(Actor::Harness, NOTE, json!(Sample { node, held }))
        };
        let checked = check(&(0..40).fold(Script::new("set"), sample).history()).unwrap();
        Vec::from_iter(checked.findings.into_iter().map(|it| it.message))
    }

    #[test]
    fn a_leak_is_told_from_caches_that_fill_and_logs_that_are_cut() {
        assert!(findings(|time| [time.min(9) * 50, 40, time % 7 * 100]).is_empty());
        let leak = findings(|time| [100, 40 + 2 * time, 100]);
        assert_eq!(leak, ["n1 went from 78 to 118 descriptors"]);
    }
}
