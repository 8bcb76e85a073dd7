//! Counts the records that lack a weight or a confidence although others in their file have one.
//!
//! The default is the highest value, so such a record outranks the others without anyone having said so.

use std::collections::BTreeMap;

use super::batches::Batch;
use crate::terminal::progress::counted;

#[derive(Debug, Default)]
pub(crate) struct Gaps {
    /// By file, whether they are associations, and field.
    fields: BTreeMap<(String, bool, &'static str), Tally>,
}

#[derive(Debug, Default)]
struct Tally {
    has_value: bool,
    missing: u64,
    first_line: u64,
}

impl Gaps {
    pub(super) fn note(&mut self, file: &str, batch: &Batch) {
        let mut add = |field, values: &mut dyn Iterator<Item = Option<f64>>| {
            let key = (file.to_owned(), !batch.edges.is_empty(), field);
            let tally = self.fields.entry(key).or_default();
            for (position, value) in values.enumerate() {
                if value.is_none() && tally.missing == 0 {
                    tally.first_line = batch.origins.get(position).map_or(0, |it| it.line);
                }
                tally.has_value |= value.is_some();
                tally.missing += u64::from(value.is_none());
            }
        };
        let memories = batch.memories.iter().map(|it| it.confidence);
        let edges = batch.edges.iter().map(|it| it.confidence);
        add("confidence", &mut memories.chain(edges));
        add("weight", &mut batch.edges.iter().map(|it| it.weight));
    }

    pub fn warnings(&self) -> Vec<String> {
        let mixed = self
            .fields
            .iter()
            .filter(|(_, it)| it.has_value && it.missing > 0);
        let warning = |((file, _, field), tally): (&(String, bool, &str), &Tally)| {
            let count = counted(tally.missing, "record has", "records have");
            let line = tally.first_line;
            format!("{file}: {count} no {field}, so it is 1; the first is on line {line}")
        };
        mixed.map(warning).collect()
    }
}
