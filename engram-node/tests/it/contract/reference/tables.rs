//! Pages with one hand-written row for each error code, limit or metric.

use std::collections::{BTreeMap, BTreeSet};

use super::{Page, row};
use crate::contract::surface;
use crate::contract::surface::source::SourceFile;

/// What the code says about one row.
pub struct Entry {
    /// The cells that follow the name.
    pub derived: Vec<String>,
    /// Placeholders for the remaining cells, which a person writes.
    pub written: &'static [&'static str],
    pub is_required: bool,
}

/// Fills in the derived cells of the rows that start with a name in backticks, and returns the names.
pub fn fill(old: &str, entries: &BTreeMap<String, Entry>) -> (Page, BTreeSet<String>) {
    let (mut page, mut listed) = (Page::default(), BTreeSet::new());
    let complete = |name: &str, entry: &Entry, written: &[&str]| {
        let mut cells = vec![format!("`{name}`")];
        cells.extend(entry.derived.iter().cloned());
        cells.extend(written.iter().map(|it| (*it).to_owned()));
        row(&cells)
    };
    for line in old.lines() {
        let mut new = line.to_owned();
        if let Some((name, rest)) = line.strip_prefix("| `").and_then(|it| it.split_once("` |")) {
            let cells: Vec<&str> = rest.split_terminator('|').map(str::trim).collect();
            match entries.get(name) {
                None => page.problems.push(format!(
                    "The code has no `{name}`: remove or rename its row. (A limit whose name several \
                     files use is written `TOPIC: NAME`.)"
                )),
                Some(entry) => match cells.get(entry.derived.len()..) {
                    Some(written)
                        if written.len() == entry.written.len() && !written.contains(&"") =>
                    {
                        new = complete(name, entry, written);
                    }
                    _ => page.problems.push(format!(
                        "Give this row the following form, in the table with these columns:\n{}",
                        complete(name, entry, entry.written)
                    )),
                },
            }
            listed.insert(name.to_owned());
        }
        page.text.push_str(&new);
        page.text.push('\n');
    }
    for (name, entry) in entries {
        if entry.is_required && !listed.contains(name) {
            let template = complete(name, entry, entry.written);
            page.problems.push(format!(
                "Add this row to the table that fits, and fill it in:\n{template}"
            ));
        }
    }
    (page, listed)
}

pub fn errors(old: &str, sources: &[SourceFile]) -> Page {
    let entry = |reported: surface::errors::Reported| Entry {
        derived: if reported.statuses.is_empty() {
            Vec::new()
        } else {
            vec![
                Vec::from_iter(reported.statuses).join(" or "),
                Vec::from_iter(reported.outcomes).join(" or "),
                if reported.retryable { "yes" } else { "no" }.to_owned(),
            ]
        },
        written: &["MEANING", "WHAT TO DO"],
        is_required: true,
    };
    let codes = surface::errors::codes(sources).into_iter();
    fill(old, &codes.map(|(code, it)| (code, entry(it))).collect()).0
}

pub fn metrics(old: &str, sources: &[SourceFile]) -> Page {
    let entry = |metric: &surface::metrics::Metric| {
        let labels: Vec<String> = metric.labels.iter().map(|it| format!("`{it}`")).collect();
        Entry {
            derived: vec![metric.kind.to_owned(), labels.join(", ")],
            written: &["MEANING"],
            is_required: true,
        }
    };
    let metrics = surface::metrics::all(sources).into_iter();
    fill(old, &metrics.map(|(name, it)| (name, entry(&it))).collect()).0
}
