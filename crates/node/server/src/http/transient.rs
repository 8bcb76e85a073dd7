//! Series that end with their partition or space. The exporter can forget a series only when it is idle, which a
//! healthy gauge often is, so these are kept and rendered here.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use metrics::Key;
use metrics::atomics::AtomicU64;
use metrics_exporter_prometheus::formatting::{sanitize_description, sanitize_label_value};
use parking_lot::Mutex;

const PARTITION: &str = "partition";
const SPACE: &str = "space";

/// The values of the labels `partition` and `space` that are current.
#[derive(Default)]
#[non_exhaustive]
pub struct Subjects {
    /// Partitions with a replica on this node.
    pub partitions: BTreeSet<String>,
    pub spaces: BTreeSet<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Counter,
    Gauge,
}

type Labels = Vec<(String, String)>;
/// A gauge's cell holds the bits of an `f64`.
type Family = BTreeMap<Labels, Arc<AtomicU64>>;

#[derive(Default)]
pub struct Transient(Mutex<BTreeMap<(String, Kind), Family>>);

impl Transient {
    /// The cell of a series, or `None` if the series has neither label.
    pub fn register(&self, key: &Key, kind: Kind) -> Option<Arc<AtomicU64>> {
        key.labels()
            .find(|it| [PARTITION, SPACE].contains(&it.key()))?;
        let labels = key.labels();
        let labels = labels.map(|it| (it.key().to_owned(), it.value().to_owned()));
        let mut families = self.0.lock();
        let family = families.entry((key.name().to_owned(), kind)).or_default();
        Some(Arc::clone(family.entry(labels.collect()).or_default()))
    }

    pub fn retain(&self, subjects: &Subjects) {
        let is_current = |(label, value): &(String, String)| match label.as_str() {
            PARTITION => subjects.partitions.contains(value),
            SPACE => subjects.spaces.contains(value),
            _ => true,
        };
        self.0.lock().retain(|_, family| {
            family.retain(|labels, _| labels.iter().all(is_current));
            !family.is_empty()
        });
    }

    pub fn render(&self, help: &BTreeMap<&str, String>, text: &mut String) -> std::fmt::Result {
        for ((name, kind), family) in self.0.lock().iter() {
            if let Some(help) = help.get(name.as_str()) {
                writeln!(text, "# HELP {name} {}", sanitize_description(help))?;
            }
            match kind {
                Kind::Counter => writeln!(text, "# TYPE {name} counter")?,
                Kind::Gauge => writeln!(text, "# TYPE {name} gauge")?,
            }
            for (labels, cell) in family {
                let labels = labels.iter();
                let labels = labels
                    .map(|(label, value)| format!("{label}=\"{}\"", sanitize_label_value(value)));
                let labels = labels.collect::<Vec<_>>().join(",");
                let bits = cell.load(Ordering::Acquire);
                match kind {
                    Kind::Counter => writeln!(text, "{name}{{{labels}}} {bits}")?,
                    Kind::Gauge => writeln!(text, "{name}{{{labels}}} {}", f64::from_bits(bits))?,
                }
            }
            text.push('\n');
        }
        Ok(())
    }
}
