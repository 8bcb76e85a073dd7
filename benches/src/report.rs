//! Figures, their targets, and the table that shows them.

use serde::Serialize;

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    AtMost(f64),
    AtLeast(f64),
}

#[derive(Debug, Serialize)]
pub struct Figure {
    name: String,
    value: f64,
    target: Option<Target>,
    /// The measurements that the value comes from.
    basis: String,
}

impl Figure {
    pub fn new(name: impl Into<String>, value: f64, basis: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            value,
            target: None,
            basis: basis.into(),
        }
    }

    /// The ratio of two times in milliseconds.
    pub fn time_ratio(name: impl Into<String>, millis: f64, reference: f64) -> Self {
        let basis = format!("{millis:.2} ms / {reference:.2} ms");
        Self::new(name, millis / reference, basis)
    }

    pub fn at_most(self, limit: f64) -> Self {
        let target = Some(Target::AtMost(limit));
        Self { target, ..self }
    }

    pub fn at_least(self, limit: f64) -> Self {
        let target = Some(Target::AtLeast(limit));
        Self { target, ..self }
    }

    fn row(&self) -> String {
        let verdict = |is_met| if is_met { "met" } else { "MISSED" };
        let (target, verdict) = match self.target {
            Some(Target::AtMost(limit)) => (format!("≤ {limit}"), verdict(self.value <= limit)),
            Some(Target::AtLeast(limit)) => (format!("≥ {limit}"), verdict(self.value >= limit)),
            None => (String::new(), ""),
        };
        let Self {
            name, value, basis, ..
        } = self;
        format!("| {name:<52} | {value:>8.3} | {target:<6} | {verdict:<6} | {basis} |")
    }
}

/// Prints a table for people and a JSON object for documents.
pub fn print(figures: &[Figure]) -> serde_json::Result<()> {
    let json = serde_json::to_string_pretty(&serde_json::json!({ "figures": figures }))?;
    println!("{}\n\n{json}", table(figures));
    Ok(())
}

fn table(figures: &[Figure]) -> String {
    let head = format!(
        "| {:<52} | {:>8} | Target | Result | From |\n| --- | ---: | --- | --- | --- |",
        "Figure", "Value"
    );
    let rows = std::iter::once(head).chain(figures.iter().map(Figure::row));
    rows.collect::<Vec<_>>().join("\n")
}

pub fn median(samples: &[f64]) -> f64 {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied().unwrap_or(f64::NAN)
}
