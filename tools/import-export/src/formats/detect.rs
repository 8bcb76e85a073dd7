//! Chooses the reader of a file by its content, since a pipe has no name.

use std::io::{self, Read as _};
use std::path::Path;

use super::convert::converted;
use super::decode::{Charset, PARQUET_MAGIC, gunzipped, invalid, peek};
use super::diff_file::is_header;
use super::mapping::Mapping;
use super::options::ReadOptions;
use super::reading::Reading;
use super::record::read;
use super::records::Kind;
use super::source::{SAMPLE_BYTES_MAX, Source};
use super::stream::temporary_copy;
use super::table::Table;
use super::{apoc_json, delimited, graphml, parquet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Json,
    /// CSV, TSV or an edge list.
    Delimited,
    /// With the encoding that it declares.
    GraphMl(Charset),
    Parquet,
    /// Nothing but comments.
    Empty,
}

/// What the command line says about one file.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    pub path: &'a Path,
    pub kind: Option<Kind>,
    /// The label of its memories, and the relation of associations that name none.
    pub name: Option<&'a str>,
    /// `engram export` wrote it.
    pub is_export: bool,
    /// The file has only rows, and this is their header.
    pub header: Option<&'a str>,
    pub options: &'a ReadOptions,
}

pub enum Opened {
    /// One source for each kind of record that the file has.
    Records(Vec<(Source, Reading)>),
    /// The file of `engram diff`.
    Diff(Box<Source>),
}

pub fn open(mut source: Source, request: Request<'_>) -> io::Result<Opened> {
    let options = request.options;
    let (name, charset) = (source.name.clone(), Charset::of_flag(options.encoding));
    source.charset = charset;
    let text = |mut source: Source, charset| -> io::Result<Source> {
        source.charset = charset;
        // An invalid byte is found before anything is stored.
        io::copy(&mut source.text()?, &mut io::sink())?;
        source.header = request
            .header
            .map(|it| format!("{it}\n"))
            .unwrap_or_default();
        Ok(source)
    };
    let tables: Vec<Table> = match format_of(&source, request)? {
        Format::Json => {
            let mut lines = source.lines()?;
            let first = lines.next_line()?.and_then(|it| it.text.ok());
            return Ok(match first.unwrap_or_default() {
                first if request.kind.is_none() && is_header(first) => {
                    Opened::Diff(Box::new(source))
                }
                first if apoc_json::is_element(first) => {
                    Opened::Records(without_empty(apoc_json::parts(&source, request)?))
                }
                _ => Opened::Records(vec![json(source, request)?]),
            });
        }
        Format::Empty => {
            let nothing = Source::embedded(&name, b"");
            return Ok(Opened::Records(vec![json(nothing, request)?]));
        }
        Format::Delimited => delimited::tables(text(source, charset)?, request)?,
        Format::GraphMl(declared) => graphml::tables(&text(source, declared)?, request)?,
        Format::Parquet => vec![parquet::table(uncompressed(source)?, options)?],
    };
    let (mut parts, mut chosen) = (Vec::new(), Vec::new());
    for table in tables {
        let (mapping, mut reading) = Mapping::of(&table, &name, request)?;
        chosen.append(&mut reading.chosen);
        parts.push((converted(&name, table, mapping), reading));
    }
    let mut parts = without_empty(parts);
    // An option that names a column of one part has found its column.
    for (_, reading) in &mut parts {
        reading.chosen.clone_from(&chosen);
    }
    Ok(Opened::Records(parts))
}

/// A graph without edges is not an empty file.
fn without_empty(mut parts: Vec<(Source, Reading)>) -> Vec<(Source, Reading)> {
    if parts.iter().any(|(source, _)| !source.is_known_empty()) {
        parts.retain(|(source, _)| !source.is_known_empty());
    } else {
        parts.truncate(1);
    }
    parts
}

/// The first line of a file that has the header of others.
pub fn header_of(path: &Path, options: &ReadOptions) -> io::Result<String> {
    if !path.metadata()?.is_file() {
        return Err(invalid("it is no regular file; save the header in one"));
    }
    let mut source = Source::of_file("", std::fs::File::open(path)?);
    source.charset = Charset::of_flag(options.encoding);
    let sample = source.sample()?;
    let first = sample.split(['\n', '\r']).find(|it| !it.trim().is_empty());
    let empty = || invalid("it is empty, but the first of several files must have their header");
    first.map(str::to_owned).ok_or_else(empty)
}

fn format_of(source: &Source, request: Request<'_>) -> io::Result<Format> {
    if request.header.is_some() {
        return Ok(Format::Delimited);
    }
    let name = request.path.to_string_lossy().to_lowercase();
    let has_extension = |extension: &&str| name.trim_end_matches(".gz").ends_with(extension);
    if [".json", ".jsonl", ".ndjson"].iter().any(has_extension) {
        return Ok(Format::Json);
    }
    if gunzipped(source.raw()?)?.0.starts_with(PARQUET_MAGIC) {
        return Ok(Format::Parquet);
    }
    let mut bytes = Vec::new();
    (source.bytes()?.take(SAMPLE_BYTES_MAX as u64)).read_to_end(&mut bytes)?;
    let is_whole = bytes.len() < SAMPLE_BYTES_MAX && request.options.header_line.is_none();
    let head = source.charset.preview(&bytes);
    let head = head.trim_start_matches(|it: char| it.is_whitespace() || it == '\u{feff}');
    let is_xml = ["<?xml", "<!", "<graphml"]
        .iter()
        .any(|it| head.starts_with(it));
    Ok(if is_xml {
        Format::GraphMl(source.charset.of_markup(&bytes)?)
    } else if is_json(head) && ![".csv", ".tsv"].iter().any(has_extension) || head.is_empty() {
        Format::Json
    } else if is_whole && !delimited::has_rows(head) {
        Format::Empty
    } else {
        Format::Delimited
    })
}

/// Also true if the first lines are damaged: they are then rejected one by one.
fn is_json(head: &str) -> bool {
    // In a quoted cell of CSV, the quotation mark would be doubled.
    let is_record = |line: &str| {
        let key = line.trim_start().strip_prefix('{').map(str::trim_start);
        key.is_some_and(|key| key.starts_with('"') && !key.starts_with("\"\""))
    };
    let mut letters = head.chars().filter(|it| !it.is_whitespace());
    // An id may start with `{tag}`, and a title with `[`.
    matches!(
        (letters.next(), letters.next()),
        (Some('{'), None | Some('"' | '\'' | '}')) | (Some('['), None | Some('{' | '[' | ']'))
    ) || head.split(['\n', '\r']).any(is_record)
}

/// Parquet is read from its end, which gzip does not allow.
fn uncompressed(source: Source) -> io::Result<Source> {
    let (head, raw) = peek(source.raw()?)?;
    Ok(match head.starts_with(PARQUET_MAGIC) {
        true => source,
        false => Source::of_file(&source.name, temporary_copy(gunzipped(raw)?.1)?),
    })
}

fn json(mut source: Source, request: Request<'_>) -> io::Result<(Source, Reading)> {
    let kind = match request.kind {
        Some(kind) => kind,
        None => kind_of_json(&source)?,
    };
    (source.kind, source.tag) = (kind, request.name.map(str::to_owned));
    let mut reading = Reading::new(&source.name, "JSON", kind);
    reading.name = request.name.map(str::to_owned);
    Ok((source, reading))
}

fn kind_of_json(source: &Source) -> io::Result<Kind> {
    type Keys = std::collections::BTreeMap<String, serde::de::IgnoredAny>;
    let mut lines = source.lines()?;
    while let Some(line) = lines.next_line()? {
        match read::<Keys>(line.text.unwrap_or_default()) {
            Ok(keys) if keys.contains_key("from") => return Ok(Kind::Edges),
            Ok(_) => break,
            Err(_) => {}
        }
    }
    Ok(Kind::Memories)
}
