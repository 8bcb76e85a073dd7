//! Metrics: every string literal `"engram_…"` in a file that records metrics.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{SourceFile, quoted_words};

pub struct Metric {
    /// The type in the Prometheus text.
    pub kind: &'static str,
    pub labels: BTreeSet<String>,
}

/// The exporter renders histograms as summaries.
const MACROS: [(&str, &str); 3] = [
    ("counter!(", "counter"),
    ("gauge!(", "gauge"),
    ("histogram!(", "summary"),
];

pub fn all(sources: &[SourceFile]) -> BTreeMap<String, Metric> {
    let mut metrics = BTreeMap::new();
    for SourceFile { text, .. } in sources {
        for (at, name) in quoted_words(text).filter(|(_, word)| word.starts_with("engram_")) {
            // The name is an argument of the macro, or of a closure just above that calls it.
            let calls = MACROS
                .iter()
                .filter_map(|(call, kind)| Some((text[..at].rfind(call)? + call.len(), *kind)));
            let Some((start, kind)) = calls.max() else {
                continue;
            };
            let arguments = up_to_closing_parenthesis(&text[start..]);
            let labels = quoted_words(arguments).map(|(_, word)| word);
            let labels = labels.filter(|word| arguments.contains(&format!("\"{word}\" =>")));
            let metric = metrics.entry(name.to_owned()).or_insert_with(|| Metric {
                kind,
                labels: BTreeSet::new(),
            });
            metric.labels.extend(labels.map(str::to_owned));
        }
    }
    metrics
}

fn up_to_closing_parenthesis(text: &str) -> &str {
    let mut depth = 1;
    let end = text.find(|it: char| {
        depth += i32::from(it == '(') - i32::from(it == ')');
        depth == 0
    });
    &text[..end.expect("balanced parentheses")]
}
