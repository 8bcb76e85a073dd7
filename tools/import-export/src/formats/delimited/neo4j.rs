//! The rules for the CSV files of neo4j-admin and of APOC.

use std::io;

use super::apoc;
use crate::formats::decode::invalid;
use crate::formats::detect::Request;
use crate::formats::header::{Column, GENERATED_ID, Role, Type, can_be, choose};
use crate::formats::records::Kind;
use crate::formats::values::shown;

/// Where a file's cells are not read as those of any other table.
#[derive(Clone, Default)]
pub(super) struct CellRules {
    /// `--keep-spaces`.
    pub keeps_all_spaces: bool,
    /// For each column, whether it is a property in a file of Neo4j.
    pub verbatim: Vec<bool>,
    /// The spaces in such a column are data, also without quotation marks.
    pub keeps_spaces: bool,
    /// `""` in such a column is a value. APOC quotes missing values too.
    pub keeps_empty: bool,
    /// `engram export` wrote it, so its cells are not padded.
    pub is_exported: bool,
    /// It has an apostrophe before each text that a spreadsheet would run.
    pub is_escaped: bool,
    /// The nodes have no ids. With a row and its line, this gives one that is the same in every import.
    pub id_seed: Option<String>,
}

/// Puts `place:point{crs:WGS-84` and `height:0}` together again.
pub(super) fn rejoined(headings: Vec<String>, separator: u8) -> Vec<String> {
    let mut joined: Vec<String> = Vec::new();
    let closing = headings.iter().rposition(|it| it.ends_with('}'));
    for (at, heading) in headings.into_iter().enumerate() {
        let is_open = |last: &&mut String| {
            last.find('{') > Some(0) && !last.contains('}') && Some(at) <= closing
        };
        match joined.last_mut().filter(is_open) {
            Some(last) => *last = format!("{last}{}{heading}", char::from(separator)),
            None => joined.push(heading),
        }
    }
    joined
}

/// Whether the columns are those of nodes, but none is their id.
pub(super) fn lacks_ids(columns: &[Column], wanted: Option<Kind>) -> bool {
    let has_labels = columns
        .iter()
        .any(|it| it.is_marked && it.role == Some(Role::Labels));
    let has_end = columns
        .iter()
        .any(|it| matches!(it.role, Some(Role::From | Role::To)));
    has_labels && wanted != Some(Kind::Edges) && !has_end && !can_be(columns, Kind::Memories)
}

/// Whether a space follows a separator of the header, outside the options of a heading.
pub(super) fn is_padded(header: &str, separator: u8) -> bool {
    let padding = format!("{} ", char::from(separator));
    header
        .split(['{', '}'])
        .step_by(2)
        .any(|it| it.contains(&padding))
}

/// Gives the columns the types that Neo4j would. `headings` are as the file has them.
pub(super) fn prepare(
    columns: &mut Vec<Column>,
    headings: &[String],
    request: Request<'_>,
) -> io::Result<CellRules> {
    let is_apoc = apoc::is_export(columns);
    let is_admin = !is_apoc && columns.iter().any(|it| it.is_marked);
    // With `useTypes`, APOC leaves out the type of strings only.
    let has_types = is_apoc && headings.first().is_some_and(|it| it.contains(':'));
    let mut chosen = columns.clone();
    choose(&mut chosen, &request.options.columns);
    for (column, chosen) in columns.iter_mut().zip(&chosen) {
        if is_admin && column.name.starts_with(':') && chosen.role.is_none() {
            return Err(invalid(format!(
                "the heading {} is none of :ID, :LABEL, :START_ID, :END_ID, :TYPE and :IGNORE; correct it, or leave the \
                 column out with :IGNORE",
                shown(&column.heading)
            )));
        }
        if column.role.is_none() && column.declared.is_none() {
            column.declared = is_admin.then_some(Type::Text);
            column.is_untyped = is_admin;
            column.is_text_or_json = has_types;
        }
    }
    // In a file with both kinds, the ends and the type get their roles only when it is split.
    let of_edges = apoc::start_of_edges(columns).map_or(0..0, |at| at..at + apoc::EDGE.len());
    let is_property = |(at, it): (usize, &Column)| {
        it.role.is_none_or(|role| role == Role::Property) && !of_edges.contains(&at)
    };
    let mut rules = CellRules {
        verbatim: chosen
            .iter()
            .enumerate()
            .map(|it| (is_admin || is_apoc) && is_property(it))
            .collect(),
        keeps_empty: is_admin,
        ..CellRules::default()
    };
    if lacks_ids(&chosen, request.kind) {
        rules.id_seed = Some(format!("{:?}{headings:?}", request.name));
        columns.push(Column::marked(GENERATED_ID, Role::Id));
    }
    Ok(rules)
}
