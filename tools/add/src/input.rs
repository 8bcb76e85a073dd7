//! One file or pipe, and the documents in it.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use engram_client::types as v1;
use engram_documents::notes::markdown::FRONT_MATTER;
use engram_import_export::Error;
use engram_import_export::formats::decode::{Charset, Reader, decoded, gunzipped, uncompressed};
use engram_import_export::formats::lines::Lines;
use engram_import_export::formats::stream::{Stream, name_of};

use super::notes::Note;
use super::{convert, record};

/// Size of a text or Markdown file that `add` reads, in bytes.
const TEXT_FILE_BYTES_MAX: usize = 8 << 20;
/// Bytes of the title that `add` takes from a Markdown file.
const MARKDOWN_TITLE_BYTES_MAX: usize = 1_024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// One document of plain text
    Text,
    /// One document, split at its headings
    Markdown,
    /// One document per line of JSON
    Jsonl,
    /// A PDF file with text
    Pdf,
    /// A Word document
    Docx,
    /// A web page, without its scripts, styles and navigation
    Html,
    /// A document in Rich Text Format
    Rtf,
    /// An EPUB book
    Epub,
    /// A Jupyter notebook
    Ipynb,
    /// A spreadsheet of Excel or OpenDocument
    Spreadsheet,
    /// A presentation of PowerPoint or OpenDocument
    Slides,
    /// A table with commas, semicolons or tabs between its cells
    Csv,
}

impl Format {
    pub(crate) fn of_extension(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_string_lossy().to_ascii_lowercase();
        match name.trim_end_matches(".gz").rsplit_once('.')?.1 {
            "txt" => Some(Self::Text),
            "md" | "markdown" | "mdx" => Some(Self::Markdown),
            "jsonl" | "ndjson" => Some(Self::Jsonl),
            other => convert::format_of_extension(other),
        }
    }
}

#[derive(Default)]
pub(super) struct Input {
    /// As the user wrote it, or beneath that.
    pub path: PathBuf,
    /// The absolute path without links. Empty for a pipe, and for a file that is given an id.
    pub origin: String,
    /// The directory that was named, if the file was found in one.
    pub directory: Option<String>,
    /// The value of its property `engram_directory`: `directory`, unless the space has the file already.
    pub stored_directory: Option<String>,
    /// The id of a text or Markdown document. Empty: derived from its content.
    pub id: String,
    /// The documents that it had before it was renamed.
    pub former_ids: Vec<String>,
    /// `None` until the content has decided it.
    pub format: Option<Format>,
    pub charset: Charset,
    /// A pipe stays open, because it can be read only once.
    pub pipe: Option<Stream>,
}

/// Why an input cannot be read.
#[derive(Debug)]
pub(super) struct Problem {
    pub line: Option<u64>,
    pub reason: String,
}

impl Problem {
    pub fn new(line: Option<u64>, reason: impl std::fmt::Display) -> Self {
        let reason = reason.to_string();
        Self { line, reason }
    }
}

impl From<io::Error> for Problem {
    fn from(error: io::Error) -> Self {
        Self::new(None, error)
    }
}

pub(crate) fn unreadable(path: &Path, problem: &Problem) -> Error {
    let message = format!("{}: {}", place(path, problem.line), problem.reason);
    Error::usage(message, "engram help add")
}

/// A file and perhaps a line, for messages.
pub(super) fn place(path: &Path, line: Option<u64>) -> String {
    match line {
        Some(line) => format!("{}, line {line}", name_of(path)),
        None => name_of(path),
    }
}

pub(super) fn open(path: &Path) -> Result<Stream, Problem> {
    Ok(Stream::open(path)?)
}

impl Input {
    pub fn is_records(&self) -> bool {
        self.format == Some(Format::Jsonl)
    }

    /// Its documents from the start. `last`: it will not be read again.
    pub fn documents(&mut self, last: bool) -> Result<Documents<'_>, Problem> {
        let format = match self.format {
            Some(format) => format,
            None => self.detect_format()?,
        };
        self.format = Some(format);
        let (path, origin, charset) = (self.path.clone(), self.origin.clone(), self.charset);
        let bytes = self.bytes(last)?;
        Ok(match (format, convert::needed_for(format)) {
            (Format::Jsonl, _) => Documents::Records(lines(bytes, charset)?),
            (Format::Markdown, _) => {
                let note = Note::read(&text_document(bytes, charset)?.text, &origin);
                let warning = (note.warning).map(|it| format!("{}: {it}", place(&path, None)));
                Documents::One(Some(markdown_document(note).into()), warning)
            }
            (_, None) => Documents::One(Some(text_document(bytes, charset)?.into()), None),
            (_, Some(format)) => {
                let (document, warning) = convert::read(&path, bytes, format, charset)?;
                Documents::One(Some(Box::new(document)), warning)
            }
        })
    }

    fn detect_format(&mut self) -> Result<Format, Problem> {
        let starts_with_record = |mut lines: Lines<_>| {
            let first = lines.next_line().ok().flatten();
            first.is_some_and(|line| line.text.is_ok_and(record::is_record))
        };
        let charset = self.charset;
        if lines(self.bytes(false)?, charset).is_ok_and(starts_with_record) {
            return Ok(Format::Jsonl);
        }
        let path = self.path.clone();
        convert::format_of_content(&path, self.bytes(false)?)
    }

    /// Without gzip compression. Other archives pass, because Word and EPUB files are ZIP archives.
    fn bytes(&mut self, last: bool) -> Result<Reader<'_>, Problem> {
        let raw = match (self.pipe.take_if(|_| last), &mut self.pipe) {
            (Some(pipe), _) => pipe.into_raw()?,
            (None, Some(pipe)) => pipe.preview_raw()?,
            (None, None) => open(&self.path)?.into_raw()?,
        };
        Ok(gunzipped(raw)?.1)
    }
}

pub(super) enum Documents<'a> {
    /// With a warning about what was left out.
    One(Option<Box<v1::Document>>, Option<String>),
    Records(Lines<Reader<'a>>),
}

impl Documents<'_> {
    pub fn take_warning(&mut self) -> Option<String> {
        match self {
            Self::One(_, warning) => warning.take(),
            Self::Records(_) => None,
        }
    }

    /// The next document, and its line if it is a record.
    pub fn next(&mut self) -> Result<Option<(v1::Document, Option<u64>)>, Problem> {
        let line = match self {
            Self::One(document, _) => {
                return Ok(document.take().map(|document| (*document, None)));
            }
            Self::Records(lines) => lines.next_line()?,
        };
        let Some(line) = line else { return Ok(None) };
        let text = line.text.map_err(|error| error.to_string());
        match text.and_then(record::document) {
            Ok(document) => Ok(Some((document, Some(line.number)))),
            Err(reason) => Err(Problem::new(Some(line.number), reason)),
        }
    }
}

fn lines(bytes: Reader<'_>, charset: Charset) -> io::Result<Lines<Reader<'_>>> {
    Ok(Lines::new(decoded(uncompressed(bytes)?, charset)?))
}

pub(super) fn read_text(path: &Path, charset: Charset) -> Result<String, Problem> {
    Ok(text_document(gunzipped(open(path)?.into_raw()?)?.1, charset)?.text)
}

pub(super) fn text_document(source: Reader<'_>, charset: Charset) -> Result<v1::Document, Problem> {
    let too_large = || {
        let limit = TEXT_FILE_BYTES_MAX >> 20;
        Problem::new(None, format!("it is larger than {limit} MiB; split it"))
    };
    let mut bytes = Vec::new();
    (uncompressed(source)?.take(TEXT_FILE_BYTES_MAX as u64 + 1)).read_to_end(&mut bytes)?;
    if bytes.len() > TEXT_FILE_BYTES_MAX {
        return Err(too_large());
    }
    let mut text = charset
        .decode(&bytes)
        .map_err(|error| Problem::new(None, error))?;
    text.truncate(text.trim_end().len());
    if text.len() > TEXT_FILE_BYTES_MAX {
        return Err(too_large());
    }
    Ok(v1::Document {
        text,
        ..Default::default()
    })
}

fn markdown_document(note: Note) -> v1::Document {
    let mut parsed = note.markdown;
    let fields = (note.properties.into_iter()).map(|(key, value)| (key, value.into()));
    let length = parsed.title.floor_char_boundary(MARKDOWN_TITLE_BYTES_MAX);
    parsed.title.truncate(length);
    let matter = Some(parsed.front_matter).filter(|matter| !matter.is_empty());
    let matter = matter.map(|it| (FRONT_MATTER.to_owned(), serde_json::Value::from(it).into()));
    v1::Document {
        title: parsed.title,
        text: engram_documents::label_tables(parsed.body),
        format: v1::DocumentFormat::Markdown.into(),
        properties: fields.chain(matter).collect(),
        ..Default::default()
    }
}
