//! Counts the records that lack a weight or a confidence although others in their file have one.
//!
//! The default is the highest value, so such a record outranks the others without anyone having said so.

use std::collections::BTreeMap;

use engram_seams::terminal::counted;

use super::batch::{Batch, Head};

#[derive(Debug, Default)]
pub struct Gaps {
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
        let has_edges = batch.heads.first().is_some_and(|it| it.ends.is_some());
        let mut add = |field, has_value: fn(&Head) -> bool| {
            let key = (file.to_owned(), has_edges, field);
            let tally = self.fields.entry(key).or_default();
            for head in &batch.heads {
                let has_value = has_value(head);
                if !has_value && tally.missing == 0 {
                    tally.first_line = head.line;
                }
                tally.has_value |= has_value;
                tally.missing += u64::from(!has_value);
            }
        };
        add("confidence", |it| it.has_confidence);
        if has_edges {
            add("weight", |it| it.has_weight);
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
