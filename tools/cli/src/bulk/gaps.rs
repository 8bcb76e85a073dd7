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
        let mut add = |field, values: &mut dyn Iterator<Item = bool>| {
            let key = (file.to_owned(), batch.items.has_edges(), field);
            let tally = self.fields.entry(key).or_default();
            for (position, has_value) in values.enumerate() {
                if !has_value && tally.missing == 0 {
                    tally.first_line = batch.origins.get(position).map_or(0, |it| it.line);
                }
                tally.has_value |= has_value;
                tally.missing += u64::from(!has_value);
            }
        };
        let heads = batch.items.heads();
        add("confidence", &mut heads.iter().map(|it| it.has_confidence));
        if batch.items.has_edges() {
            add("weight", &mut heads.iter().map(|it| it.has_weight));
        }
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
