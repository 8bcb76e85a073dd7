//! The exporter's recorder, with help texts, a histogram beside each summary, and series that can end.

use std::collections::BTreeMap;
use std::sync::Arc;

use metrics::{
    Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder, SharedString, Unit,
};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusRecorder};
use parking_lot::{Mutex, RwLock};
use rustc_hash::FxHashMap;

use super::catalog;
use super::transient::{Kind, Subjects, Transient};

const SECONDS_BUCKETS: [f64; 18] = [
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0, 30.0, 60.0,
];
/// The samples of a series reach the exporter in batches of this size, which costs less than one at a time.
const SAMPLE_BATCH: usize = 64;

pub struct NodeRecorder {
    exporter: PrometheusRecorder,
    help: BTreeMap<&'static str, String>,
    /// The macros register on every use, and a pair is too costly to make each time.
    pairs: RwLock<FxHashMap<Key, Arc<Pair>>>,
    transient: Transient,
}

/// A summary of release 0.1 keeps its name, and Prometheus allows a name only one type.
fn histogram_name(summary: &str) -> String {
    match summary.strip_suffix("_seconds") {
        Some(stem) => format!("{stem}_duration_seconds"),
        None => format!("{summary}_distribution"),
    }
}

fn buckets(summary: &str) -> Vec<f64> {
    match summary.rsplit('_').next() {
        Some("seconds") => SECONDS_BUCKETS.to_vec(),
        // 256 B to 64 MiB.
        Some("bytes") => (4..=13).map(|power| f64::from(4_u32.pow(power))).collect(),
        _ => (0..=12).map(|power| f64::from(2_u32.pow(power))).collect(),
    }
}

impl NodeRecorder {
    pub fn new() -> Self {
        let mut builder = PrometheusBuilder::new();
        for entry in catalog::entries().filter(|entry| entry.kind == "summary") {
            builder = builder
                .set_buckets_for_metric(
                    Matcher::Full(histogram_name(entry.name)),
                    &buckets(entry.name),
                )
                .expect("no list of buckets is empty");
        }
        let exporter = builder.build_recorder();
        for entry in catalog::entries() {
            let (name, help) = (KeyName::from(entry.name), SharedString::from(entry.help));
            match entry.kind {
                "counter" => exporter.describe_counter(name, None, help),
                "gauge" => exporter.describe_gauge(name, None, help),
                _ => {
                    exporter.describe_histogram(
                        histogram_name(entry.name).into(),
                        None,
                        help.clone(),
                    );
                    exporter.describe_histogram(name, None, help);
                }
            }
        }
        Self {
            exporter,
            help: catalog::entries().map(|it| (it.name, it.help)).collect(),
            pairs: RwLock::default(),
            transient: Transient::default(),
        }
    }

    pub fn retain(&self, subjects: &Subjects) {
        self.transient.retain(subjects);
    }

    fn flush(&self) {
        for pair in self.pairs.read().values() {
            pair.flush(&mut pair.samples.lock());
        }
    }

    pub fn render(&self) -> String {
        self.flush();
        let mut text = self.exporter.handle().render();
        let written = self.transient.render(&self.help, &mut text);
        written.expect("writing to a string cannot fail");
        text
    }

    pub(crate) fn run_upkeep(&self) {
        self.flush();
        self.exporter.handle().run_upkeep();
    }
}

/// A summary and its histogram.
struct Pair {
    both: [Histogram; 2],
    samples: Mutex<Vec<f64>>,
}

impl Pair {
    fn flush(&self, samples: &mut Vec<f64>) {
        for value in samples.drain(..) {
            self.both.iter().for_each(|it| it.record(value));
        }
    }
}

impl HistogramFn for Pair {
    fn record(&self, value: f64) {
        let mut samples = self.samples.lock();
        samples.push(value);
        if samples.len() >= SAMPLE_BATCH {
            self.flush(&mut samples);
        }
    }
}

impl Recorder for NodeRecorder {
    fn describe_counter(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.exporter.describe_counter(key, unit, description);
    }

    fn describe_gauge(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.exporter.describe_gauge(key, unit, description);
    }

    fn describe_histogram(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.exporter.describe_histogram(key, unit, description);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        match self.transient.register(key, Kind::Counter) {
            Some(cell) => Counter::from_arc(cell),
            None => self.exporter.register_counter(key, metadata),
        }
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        match self.transient.register(key, Kind::Gauge) {
            Some(cell) => Gauge::from_arc(cell),
            None => self.exporter.register_gauge(key, metadata),
        }
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> Histogram {
        if let Some(pair) = self.pairs.read().get(key) {
            return Histogram::from(Arc::clone(pair));
        }
        let labels: Vec<_> = key.labels().cloned().collect();
        let bucketed = Key::from_parts(histogram_name(key.name()), labels);
        let both = [key, &bucketed].map(|key| self.exporter.register_histogram(key, metadata));
        let samples = Mutex::default();
        let (pair, mut pairs) = (Arc::new(Pair { both, samples }), self.pairs.write());
        Histogram::from(Arc::clone(pairs.entry(key.clone()).or_insert(pair)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scrape_counts_each_sample_once() {
        let (recorder, key) = (NodeRecorder::new(), Key::from_name("engram_log_batch_ops"));
        let metadata = Metadata::new("", metrics::Level::INFO, None);
        for _ in 0..=SAMPLE_BATCH {
            recorder.register_histogram(&key, &metadata).record(1.0);
        }
        let count = format!("_count {}\n", SAMPLE_BATCH + 1);
        for _ in 0..2 {
            assert_eq!(recorder.render().matches(&count).count(), 2);
        }
    }
}
