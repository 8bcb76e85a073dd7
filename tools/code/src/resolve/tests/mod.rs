//! Each test is a small project whose sources say what their calls resolve to.
//!
//! A line that ends in a comment `=> name target, …` expects exactly these calls of each name on
//! that line. A target is `path:qualified`, or the reason why the call is unresolved.

mod components;
mod documents;
mod go;
mod incremental;
mod limits;
mod newer_syntax;
mod projects;
mod python;
mod receivers;
mod recovery;
mod rust;
mod script;
mod uses;

use std::sync::Arc;

use super::{Project, Reference, Relation};
use crate::languages::extract;

type Files<'a> = &'a [(&'a str, &'a str)];

fn project(files: Files) -> Project {
    let mut project = Project::new();
    for (path, text) in files {
        project.insert(path, Arc::new(extract(path, text)));
    }
    project
}

fn target(reference: &Reference) -> String {
    match &reference.to.symbol {
        Some(symbol) => format!("{}:{symbol}", reference.to.path),
        None => reference.to.path.clone(),
    }
}

/// `from -> to` for each reference of one relation.
fn edges(project: &Project, path: &str, relation: Relation) -> Vec<String> {
    let references = project.resolve(path).references.into_iter();
    references
        .filter(|reference| reference.relation == relation)
        .map(|at| {
            format!(
                "{} -> {}",
                at.from.as_deref().unwrap_or("file"),
                target(&at)
            )
        })
        .collect()
}

fn qualified_names(path: &str, text: &str) -> Vec<String> {
    extract(path, text)
        .symbols
        .into_iter()
        .map(|symbol| symbol.qualified)
        .collect()
}

/// Checks the expectations in the comments of all files.
#[track_caller]
fn check(files: Files) -> Project {
    let project = project(files);
    let mut wrong = Vec::new();
    let mut checked = 0;
    for (path, text) in files {
        let resolved = project.resolve(path);
        for (line, number) in text.lines().zip(1..) {
            let Some((_, expected)) = line.split_once("# => ").or(line.split_once("// => ")) else {
                continue;
            };
            for (name, expected) in expected
                .split(", ")
                .map(|item| item.split_once(' ').unwrap())
            {
                let is_named = |at: &&Reference| {
                    line[at.column as usize..]
                        .split(|c: char| !c.is_alphanumeric() && c != '_')
                        .next()
                        == Some(name)
                };
                let calls = resolved
                    .references
                    .iter()
                    .filter(|at| at.relation == Relation::Calls && at.line == number);
                let open = resolved
                    .unresolved
                    .iter()
                    .filter(|at| at.line == number && at.name == name);
                let found: Vec<_> = calls
                    .filter(is_named)
                    .map(target)
                    .chain(open.map(|at| at.reason.name().to_owned()))
                    .collect();
                if found.join(" ") != expected {
                    wrong.push(format!(
                        "{path}:{number}: {name} is {found:?}, not {expected}"
                    ));
                }
                checked += 1;
            }
        }
    }
    assert!(checked > 0 && wrong.is_empty(), "{}", wrong.join("\n"));
    project
}
