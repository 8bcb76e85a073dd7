//! The options of `engram import` that settle what a file leaves open.

use clap::Args;

use super::decode::{Encoding, encoding_named};
use super::graph_values::Tagged;
use super::header::{Role, Type};
use super::notation::Notation;
use super::records::Kind;
use super::table::Layout;
use super::values::Decimal;

#[derive(Clone, Debug, Default, Args)]
pub struct ReadOptions {
    /// Character between the members of a list or between labels [default: ;]
    #[arg(long, value_name = "CHARACTER", alias = "array-delimiter", value_parser = array_separator)]
    pub(super) array_separator: Option<char>,
    /// Type of the property of a column NAME:ID: string or integer [default: string]
    #[arg(long, value_name = "TYPE", value_parser = id_type)]
    pub(super) id_type: Option<Type>,
    /// Put a table's label before each of its ids, as in Person:1, for tables that number their rows
    /// alike. --column COLUMN=from:Person and COLUMN=to:City do so for the ends of associations
    #[arg(long)]
    pub(super) prefix_ids: bool,
    /// How to use a column, given by name or by number from 1, as in title=content or born=date.
    ///
    /// USE is id, content, labels, embedding, from, to, relation, weight, confidence, properties or
    /// skip; or string, int, float, boolean or json for a property of that type; number for amounts
    /// such as $12.50; or date, date-dmy, date-mdy, datetime, localdatetime, time, localtime,
    /// duration or point. Several columns for id, from or to are joined with ":"
    #[arg(long = "column", value_name = "COLUMN=USE", value_parser = choice)]
    pub(super) columns: Vec<Choice>,
    /// Store the id or the content of a table's memories as a property too, under the name of its
    /// column. A column of integers gives integers
    #[arg(long, value_name = "id,content", value_delimiter = ',', value_parser = kept_role)]
    pub(super) keep_as_property: Vec<Role>,
    /// Replace a label of a table's memories by one or several, as in city=City or
    /// Post=Post,Message. Repeatable
    #[arg(long, value_name = "LABEL=LABELS", value_parser = relabelling)]
    pub(super) relabel: Vec<(String, Vec<String>)>,
    /// Character between cells, or "tab" or "space" [default: detected]
    #[arg(long, value_name = "CHARACTER", value_parser = separator)]
    pub(super) separator: Option<u8>,
    /// Decimal mark of numbers [default: detected]
    #[arg(long, value_enum)]
    pub(super) decimal: Option<Decimal>,
    /// Encoding of the files that have no byte order mark and declare none, for example windows-1252
    /// or shift_jis [default: utf-8]
    #[arg(long, value_name = "NAME", value_parser = encoding_named)]
    pub(super) encoding: Option<&'static Encoding>,
    /// Line of the header; the lines above it are skipped [default: detected]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) header_line: Option<u64>,
    /// The first row is data. The columns are from, to and weight, unless --column says otherwise
    #[arg(long, conflicts_with = "header_line")]
    pub(super) no_header: bool,
    /// Keep the spaces around the text of a cell, also without quotation marks
    #[arg(long)]
    pub(super) keep_spaces: bool,
    /// Read quotation marks as ordinary characters
    #[arg(long)]
    pub(super) no_quotes: bool,
    /// Store each association of a table, edge list or GraphML file in both directions
    #[arg(long, conflicts_with = "keep_times")]
    pub(super) undirected: bool,
}

/// One `--column`.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    pub column: String,
    pub chosen: Chosen,
    /// As in `from:Person`.
    pub id_space: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chosen {
    Role(Role),
    Type(Type),
    Notation(Notation),
    Tagged(Tagged),
}

impl Chosen {
    pub fn name(self) -> &'static str {
        match self {
            Self::Role(role) => role.key(),
            Self::Type(of) => of.name(),
            Self::Notation(notation) => notation.name(),
            Self::Tagged(of) => of.name(),
        }
    }
}

impl ReadOptions {
    /// The first `--column` that none of these files has.
    pub fn unused_column(&self, readings: &[super::Reading]) -> Option<&str> {
        let mut columns = self.columns.iter().map(|choice| &choice.column);
        let unused = columns.find(|it| !readings.iter().any(|file| file.chosen.contains(it)));
        unused.map(String::as_str)
    }

    /// The options that were given, and apply to none of these files.
    pub fn without_effect(&self, readings: &[super::Reading]) -> Vec<&'static str> {
        let layouts = || readings.iter().filter_map(|it| it.layout);
        let has_cells =
            layouts().any(|it| matches!(it, Layout::Delimited { .. } | Layout::EdgeList));
        let has_text =
            readings.is_empty() || readings.iter().any(|it| it.layout != Some(Layout::Parquet));
        let has_table = layouts().next().is_some();
        let has_edges = readings.iter().any(|it| it.kind == Kind::Edges);
        let has_memory_table =
            (readings.iter()).any(|it| it.kind == Kind::Memories && it.layout.is_some());
        let options = [
            (
                "--keep-as-property",
                !self.keep_as_property.is_empty(),
                has_memory_table,
            ),
            ("--relabel", !self.relabel.is_empty(), has_memory_table),
            (
                "--array-separator",
                self.array_separator.is_some(),
                has_table,
            ),
            ("--id-type", self.id_type.is_some(), has_memory_table),
            ("--prefix-ids", self.prefix_ids, has_memory_table),
            ("--keep-spaces", self.keep_spaces, has_cells),
            ("--separator", self.separator.is_some(), has_cells),
            ("--decimal", self.decimal.is_some(), has_table),
            ("--encoding", self.encoding.is_some(), has_text),
            ("--header-line", self.header_line.is_some(), has_cells),
            ("--no-header", self.no_header, has_cells),
            ("--no-quotes", self.no_quotes, has_cells),
            ("--undirected", self.undirected, has_edges),
        ];
        let unused = options
            .iter()
            .filter(|(_, is_given, applies)| *is_given && !applies);
        unused.map(|it| it.0).collect()
    }

    pub fn is_undirected(&self) -> bool {
        self.undirected
    }
}

pub(super) fn choice(text: &str) -> Result<Choice, String> {
    let (column, word) = text
        .rsplit_once('=')
        .ok_or("expected COLUMN=USE, for example name=id")?;
    let is_id = |(word, space): &(&str, &str)| {
        Role::named(word).is_some_and(Role::is_id) && !space.is_empty()
    };
    let prefixed = word.split_once(':').filter(is_id);
    let word = prefixed.map_or(word, |it| it.0);
    let chosen = (Role::named(word).map(Chosen::Role))
        .or(Notation::named(word).map(Chosen::Notation))
        .or(Tagged::named(word).map(Chosen::Tagged))
        .or(Type::named(word).map(Chosen::Type));
    let chosen = chosen.ok_or_else(|| {
        format!("{word:?} is not a use of a column; the column comes first, as in name=id")
    })?;
    let column = column.trim().to_owned();
    Ok(Choice {
        column,
        chosen,
        id_space: prefixed.map(|it| it.1.to_owned()),
    })
}

fn kept_role(text: &str) -> Result<Role, String> {
    let role = Role::named(text.trim()).filter(|it| matches!(it, Role::Id | Role::Content));
    role.ok_or_else(|| "expected id or content".to_owned())
}

fn relabelling(text: &str) -> Result<(String, Vec<String>), String> {
    let (old, new) = text.split_once('=').unwrap_or_default();
    let new = Vec::from_iter(new.split(',').map(|label| label.trim().to_owned()));
    match old.trim().is_empty() || new.iter().any(String::is_empty) {
        true => Err("expected LABEL=LABELS, for example Post=Post,Message".to_owned()),
        false => Ok((old.trim().to_owned(), new)),
    }
}

fn separator(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        b"space" => Ok(b' '),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("expected one ASCII character, \"tab\" or \"space\"".to_owned()),
    }
}

fn array_separator(text: &str) -> Result<char, String> {
    let expected = |_| "expected one character, \"tab\" or \"space\"".to_owned();
    separator(text)
        .map(char::from)
        .or_else(|_| text.parse().map_err(expected))
}

pub(super) fn id_type(text: &str) -> Result<Type, String> {
    let of = Type::named(text).filter(|it| matches!(it, Type::Text | Type::Integer));
    of.ok_or_else(|| "expected string or integer".to_owned())
}
