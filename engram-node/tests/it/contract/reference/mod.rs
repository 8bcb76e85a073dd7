//! The pages in docs/reference must match the code. `make references` rewrites them.
//!
//! Text above the marker line of a page is written by hand, and text below it is generated. In the
//! hand-written tables of errors, limits and metrics, the cells that the code decides are filled in.

mod grpc;
mod limits;
mod options;
mod state;
mod tables;

use std::fs;

use crate::contract::surface::source;
use crate::contract::{read, workspace};

const MARKER: &str = "<!-- `make references` generates the rest of this page. -->\n";

/// A page as it should be, and what a person must add or remove before it is complete.
#[derive(Default)]
struct Page {
    text: String,
    problems: Vec<String>,
}

impl Page {
    /// Starts with the hand-written part of `old`.
    fn below_marker(old: &str) -> Self {
        let (written, _) = old
            .split_once(MARKER)
            .expect("the page has the marker line");
        Self {
            text: format!("{written}{MARKER}"),
            problems: Vec::new(),
        }
    }

    fn paragraph(&mut self, text: &str) {
        if !text.is_empty() {
            self.text.push_str(&format!("\n{text}\n"));
        }
    }

    fn table<const N: usize>(&mut self, headings: [&str; N], rows: &[[String; N]]) {
        if rows.is_empty() {
            return;
        }
        let mut lines = vec![
            row(&headings.map(str::to_owned)),
            row(&headings.map(|_| "---".to_owned())),
        ];
        lines.extend(
            rows.iter()
                .map(|cells| row(&cells.each_ref().map(|it| it.replace('|', "\\|")))),
        );
        self.paragraph(&lines.join("\n"));
    }
}

fn row(cells: &[String]) -> String {
    format!("| {} |", cells.join(" | "))
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn committed(name: &str) -> String {
    read(&workspace().join("docs/reference").join(name))
}

fn check(name: &str, update: impl FnOnce(&str) -> Page) {
    let old = committed(name);
    let Page { text, mut problems } = update(&old);
    // The server includes a page, and would be compiled again if that were rewritten unchanged.
    if text != old && std::env::var_os("ENGRAM_WRITE_REFERENCES").is_some() {
        fs::write(workspace().join("docs/reference").join(name), text).expect("written");
    } else if text != old {
        let new = text
            .lines()
            .filter(|line| !old.lines().any(|it| it == *line));
        let new: Vec<&str> = new.take(10).collect();
        problems.push(format!(
            "The page is out of date: run `make references`.\n{}",
            new.join("\n")
        ));
    }
    assert!(
        problems.is_empty(),
        "docs/reference/{name}:\n{}",
        problems.join("\n")
    );
}

#[test]
fn the_grpc_page_is_current() {
    check("grpc.md", |old| {
        grpc::page(old, &crate::contract::surface::grpc::descriptor())
    });
}

#[test]
fn the_openapi_document_is_current() {
    check("openapi.json", |_| Page {
        text: engram_server::doors::http::openapi().to_owned(),
        problems: Vec::new(),
    });
}

#[test]
fn the_configuration_page_is_current() {
    check("configuration.md", options::configuration);
}

#[test]
fn the_commands_page_is_current() {
    check("commands.md", options::commands);
}

#[test]
fn the_errors_page_is_current() {
    check("errors.md", |old| tables::errors(old, &source::files()));
}

#[test]
fn the_limits_page_is_current() {
    check("limits.md", |old| limits::page(old, &source::files()));
}

#[test]
fn the_metrics_page_is_current() {
    check("metrics.md", |old| tables::metrics(old, &source::files()));
}

#[test]
fn the_state_page_is_current() {
    check("state.md", state::page);
}

#[test]
fn an_undocumented_addition_is_reported_with_the_row_to_add() {
    let mut sources = source::files();
    sources.push(source::SourceFile {
        path: "engram-node/src/limits.rs".to_owned(),
        text: r#"const NEW_BYTES_MAX: usize = 3 << 20;
            fn judge() { passing(Code::DataLoss, "NEW_CODE", ""); }
            fn count() { metrics::counter!("engram_new_total", "why" => f(1)); }"#
            .to_owned(),
    });
    for (page, expected) in [
        (
            limits::page(&committed("limits.md"), &sources),
            "| `NEW_BYTES_MAX` | 3 MiB |",
        ),
        (
            tables::errors(&committed("errors.md"), &sources),
            "| `NEW_CODE` | DATA_LOSS | not applied | yes |",
        ),
        (
            tables::metrics(&committed("metrics.md"), &sources),
            "| `engram_new_total` | counter | `why` |",
        ),
    ] {
        assert!(
            page.problems.iter().any(|it| it.contains(expected)),
            "{expected}: {:?}",
            page.problems
        );
    }

    let mut file = crate::contract::surface::grpc::descriptor();
    file.source_code_info = None;
    let problems = grpc::page(MARKER, &file).problems;
    assert!(problems.iter().any(|it| it.contains("Seed.id")));
}
