//! Resolves the calls below a directory, without a server, for `benches/code/precision.py`.
//!
//! `resolved_calls DIRECTORY [NAME...]` skips the directories of each NAME. It prints one line of
//! JSON for each file, and to standard error the time of each phase on one thread.

#![allow(
    clippy::disallowed_methods,
    reason = "a benchmark reads the real clock"
)]

use std::error::Error;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use engram_code::languages::{self, Language};
use engram_code::resolve::Project;
use serde_json::json;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let root = arguments
        .next()
        .ok_or("usage: resolved_calls DIRECTORY [NAME...]")?;
    let files = read(Path::new(&root), arguments.collect())?;

    let facts: Vec<_> = timed("parsing and extraction", || {
        files
            .iter()
            .map(|(path, text)| languages::extract(path, text))
            .collect()
    });
    let mut project = Project::new();
    timed("insertion", || {
        for ((path, _), facts) in files.iter().zip(facts) {
            project.insert(path, Arc::new(facts));
        }
    });
    let resolved: Vec<_> = timed("resolution", || {
        files
            .iter()
            .map(|(path, _)| project.resolve(path))
            .collect()
    });
    eprintln!("files: {}", files.len());

    let mut out = BufWriter::new(std::io::stdout().lock());
    for ((path, _), resolved) in files.iter().zip(&resolved) {
        let facts = project.facts(path).ok_or("a file has no facts")?;
        let line = json!({
            "path": path,
            "partial": facts.has_syntax_errors || facts.is_truncated,
            "symbols": facts.symbols,
            "references": resolved.references,
            "unresolved": resolved.unresolved,
            "unresolved_references": resolved.unresolved_references,
        });
        writeln!(out, "{line}")?;
    }
    Ok(out.flush()?)
}

fn timed<T>(phase: &str, work: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let result = work();
    eprintln!("{phase}: {:.3} s", start.elapsed().as_secs_f64());
    result
}

/// The files of known languages that are UTF-8, sorted by path.
fn read(root: &Path, skipped: Vec<String>) -> Result<Vec<(String, String)>, Box<dyn Error>> {
    let mut walk = ignore::WalkBuilder::new(root);
    walk.standard_filters(false).sort_by_file_name(Ord::cmp);
    walk.filter_entry(move |entry| {
        !skipped
            .iter()
            .any(|name| entry.file_name() == name.as_str())
    });
    let mut files = Vec::new();
    for entry in walk.build() {
        let entry = entry?;
        let path = entry
            .path()
            .strip_prefix(root)?
            .to_string_lossy()
            .into_owned();
        if Language::of_path(&path).is_some()
            && let Ok(text) = std::fs::read_to_string(entry.path())
        {
            files.push((path, text));
        }
    }
    Ok(files)
}
