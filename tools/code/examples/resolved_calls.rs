//! Resolves the calls below a directory, without a server, for `benches/code/precision.py`.
//!
//! `resolved_calls DIRECTORY [NAME...]` skips the directories of each NAME. It prints one line of
//! JSON for each call, and to standard error the time of each phase on one thread.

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
use engram_code::resolve::{Project, Relation, Resolved};
use serde_json::json;

fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let root = arguments
        .next()
        .ok_or("usage: resolved_calls DIRECTORY [NAME...]")?;
    let files = read(Path::new(&root), arguments.collect())?;

    timed("parsing alone", || {
        files
            .iter()
            .for_each(|(path, text)| languages::parse_only(path, text))
    });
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
        print(&mut out, &project, path, resolved)?;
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

fn print(
    out: &mut impl Write,
    project: &Project,
    path: &str,
    resolved: &Resolved,
) -> Result<(), Box<dyn Error>> {
    let mut calls: Vec<_> = resolved
        .references
        .iter()
        .filter(|at| at.relation == Relation::Calls)
        .collect();
    // A call of a class has a second reference, to its constructor.
    calls.dedup_by_key(|call| (call.line, call.column));
    for call in calls {
        let symbols = &project
            .facts(&call.to.path)
            .ok_or("a target has no facts")?
            .symbols;
        let symbol = symbols
            .iter()
            .find(|at| Some(&at.qualified) == call.to.symbol.as_ref());
        let symbol = symbol.ok_or("a target is no symbol")?;
        let line = json!({
            "path": path, "line": call.line, "column": call.column, "how": call.how.name(),
            "to_path": call.to.path, "to_name": symbol.name, "to_kind": symbol.kind.name(),
            "to_lines": [symbol.start_line, symbol.end_line],
        });
        writeln!(out, "{line}")?;
    }
    for call in &resolved.unresolved {
        let line = json!({ "path": path, "line": call.line, "name": call.name, "reason": call.reason.name() });
        writeln!(out, "{line}")?;
    }
    Ok(())
}
