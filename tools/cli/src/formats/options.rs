//! The options of `engram import` that settle what a file leaves open.

use clap::Args;
use encoding_rs::Encoding;

use super::header::{Role, Type};
use super::values::Decimal;

#[derive(Clone, Debug, Default, Args)]
#[non_exhaustive]
pub struct ReadOptions {
    /// How to use a column, given by name or by number from 1. USE is id, content, labels,
    /// embedding, from, to, relation, weight, confidence, properties or skip; or string, int,
    /// float, boolean or json for a property of that type
    #[arg(long = "column", value_name = "COLUMN=USE", value_parser = choice)]
    pub(super) columns: Vec<Choice>,
    /// Character between cells, or "tab" or "space" [default: detected]
    #[arg(long, value_name = "CHARACTER", value_parser = separator)]
    pub(super) separator: Option<u8>,
    /// Decimal mark of numbers [default: detected]
    #[arg(long, value_enum)]
    pub(super) decimal: Option<Decimal>,
    /// Encoding of CSV, edge lists and GraphML, for example shift_jis [default: UTF-8, UTF-16 or
    /// Windows-1252]
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    pub(super) encoding: Option<&'static Encoding>,
    /// Line of the header; the lines above it are skipped [default: detected]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) header_line: Option<u64>,
    /// The first row is data. The columns are from, to and weight, unless --column says otherwise
    #[arg(long, conflicts_with = "header_line")]
    pub(super) no_header: bool,
    /// Keep capital letters in the names of properties [default: NAME and Name in a plain header
    /// become name]
    #[arg(long)]
    pub(super) keep_case: bool,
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
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Chosen {
    Role(Role),
    Type(Type),
}

impl ReadOptions {
    /// The first `--column` that none of these files has.
    pub(crate) fn unused_column(&self, readings: &[super::Reading]) -> Option<&str> {
        let mut columns = self.columns.iter().map(|choice| &choice.column);
        let unused = columns.find(|it| !readings.iter().any(|file| file.chosen.contains(it)));
        unused.map(String::as_str)
    }

    pub(crate) fn is_undirected(&self) -> bool {
        self.undirected
    }
}

pub(super) fn choice(text: &str) -> Result<Choice, String> {
    let (column, word) = text
        .rsplit_once('=')
        .ok_or("expected COLUMN=USE, for example name=id")?;
    let chosen = (Role::named(word).map(Chosen::Role)).or(Type::named(word).map(Chosen::Type));
    let chosen = chosen.ok_or_else(|| {
        format!("{word:?} is not a use of a column; the column comes first, as in name=id")
    })?;
    let column = column.trim().to_owned();
    Ok(Choice { column, chosen })
}

fn separator(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        b"space" => Ok(b' '),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("expected one ASCII character, \"tab\" or \"space\"".to_owned()),
    }
}

fn encoding(label: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or_else(|| "expected a name such as utf-8, windows-1251, shift_jis or gbk".to_owned())
}
