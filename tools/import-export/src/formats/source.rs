//! An input of an import, which can be read any number of times. A pipe is copied to a temporary file, so that it can
//! be checked before anything is stored.
//!
//! A source and its clones share a file position, so only one pass may be under way at a time.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::path::Path;
use std::sync::Arc;

use super::decode::{Charset, GZIP_MAGIC, Reader, decoded, decompressed, peek};
use super::error::{LoadError, io_error};
use super::lines::{Lines, count};
use super::record::JsonRecords;
use super::records::{Conversion, Kind, Records};
use super::stream::{Stream, name_of, temporary_copy};

/// The beginning of a text, from which its format and dialect are detected.
pub(super) const SAMPLE_BYTES_MAX: usize = 256 << 10;

#[derive(Clone)]
pub struct Source {
    pub name: String,
    pub kind: Kind,
    data: Data,
    records: Option<u64>,
    /// For JSON records: a label for all memories, or the relation of the associations that name none.
    pub tag: Option<String>,
    /// Its associations create the memories that they join, if those do not exist.
    pub creates_ends: bool,
    /// Each of its associations is a relationship of its own, as in a graph database, and never evidence for another.
    pub lists_relationships: bool,
    pub charset: Charset,
    /// A line from another file, with its end, which precedes the text.
    pub(super) header: String,
}

#[derive(Clone)]
enum Data {
    Static(&'static [u8]),
    File(Arc<File>),
    Converted(Conversion),
}

impl Source {
    /// Opens a file, or reads a pipe to its end; `-` is standard input.
    pub fn open(path: &Path) -> Result<Self, LoadError> {
        let name = name_of(path);
        let file = Stream::open(path).and_then(Stream::into_file);
        Ok(Self::of_file(&name, file.map_err(io_error(&name))?))
    }

    fn new(name: &str, data: Data) -> Self {
        Self {
            name: name.to_owned(),
            kind: Kind::Memories,
            data,
            records: None,
            tag: None,
            creates_ends: false,
            lists_relationships: false,
            charset: Charset::default(),
            header: String::new(),
        }
    }

    /// Lines that are part of the program.
    #[must_use]
    pub fn embedded(name: &str, bytes: &'static [u8]) -> Self {
        Self::new(name, Data::Static(bytes))
    }

    /// All of an open file.
    pub fn of_file(name: &str, file: File) -> Self {
        Self::new(name, Data::File(Arc::new(file)))
    }

    /// The records of a file with this many rows.
    pub fn converted(name: &str, (kind, rows): (Kind, u64), conversion: Conversion) -> Self {
        Self {
            kind,
            records: Some(rows),
            ..Self::new(name, Data::Converted(conversion))
        }
    }

    pub fn conversion(&self) -> Option<&Conversion> {
        match &self.data {
            Data::Converted(conversion) => Some(conversion),
            Data::Static(_) | Data::File(_) => None,
        }
    }

    pub(crate) fn is_known_empty(&self) -> bool {
        self.records == Some(0)
    }

    /// Starts a pass over its records.
    pub fn records(&self) -> io::Result<Records> {
        match self.conversion() {
            Some(conversion) => (conversion.open)(),
            None => Ok(Box::new(JsonRecords::new(self)?)),
        }
    }

    /// Starts a pass over its JSON texts.
    pub(crate) fn lines(&self) -> io::Result<Lines<Reader<'static>>> {
        self.text().map(Lines::new)
    }

    /// Starts a pass over its text, which is valid UTF-8 without a byte order mark.
    pub(super) fn text(&self) -> io::Result<Reader<'static>> {
        let own = decoded(self.bytes()?, self.charset)?;
        Ok(Box::new(io::Cursor::new(self.header.clone()).chain(own)))
    }

    /// The first lines of its text.
    pub(super) fn sample(&self) -> io::Result<String> {
        let mut bytes = Vec::new();
        let mut text = self.text()?.take(SAMPLE_BYTES_MAX as u64);
        if text.read_to_end(&mut bytes)? == SAMPLE_BYTES_MAX {
            bytes.truncate(memchr::memrchr2(b'\n', b'\r', &bytes).unwrap_or(bytes.len()));
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Starts a pass over its decompressed bytes.
    pub(crate) fn bytes(&self) -> io::Result<Reader<'static>> {
        decompressed(self.raw()?)
    }

    pub(super) fn raw(&self) -> io::Result<Reader<'static>> {
        match &self.data {
            Data::Static(bytes) => Ok(Box::new(*bytes)),
            Data::File(file) => {
                file.as_ref().rewind()?;
                Ok(Box::new(Arc::clone(file)))
            }
            Data::Converted(_) => Err(io::Error::other(
                "internal error: converted records have no bytes",
            )),
        }
    }

    /// A file that holds exactly its bytes, at its start: its own, or else a temporary one.
    pub(super) fn file(&self) -> io::Result<File> {
        let mut file = match &self.data {
            Data::File(file) => file.try_clone()?,
            _ => temporary_copy(self.raw()?)?,
        };
        file.rewind()?;
        Ok(file)
    }

    /// The number of records. Finds damaged compression, too.
    pub fn count(&mut self) -> Result<u64, LoadError> {
        if let Some(records) = self.records {
            return Ok(records);
        }
        let records = self.text().and_then(count);
        let records = records.map_err(io_error(&self.name))?;
        Ok(*self.records.insert(records))
    }

    /// The decompressed size.
    pub fn length(&self) -> io::Result<u64> {
        let (head, raw) = peek(self.raw()?)?;
        match &self.data {
            Data::File(file) if !head.starts_with(GZIP_MAGIC) => Ok(file.metadata()?.len()),
            _ => io::copy(&mut decompressed(raw)?, &mut io::sink()),
        }
    }
}
