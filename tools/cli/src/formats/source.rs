//! An input of an import: a regular file, a pipe, standard input or bytes in the program.
//!
//! Invariants: an input is opened once; a pipe is read once, and whatever a preview took from it is
//! replayed to the final reader.

use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use engram_platform::files;
use tempfile::SpooledTempFile;

use super::decode::{Charset, GZIP_MAGIC, Reader, decoded, decompressed, peek};
use super::error::{LoadError, io_error};
use super::lines::{Lines, count};
use super::records::{Conversion, Records, Tag};

/// A preview of a pipe keeps this many bytes in memory, and moves to a temporary file beyond it.
const SPOOL_MEMORY_BYTES_MAX: usize = 32 << 20;

/// An input to load.
pub struct Source {
    pub name: String,
    /// Size on disk; 0 for a pipe.
    pub bytes: u64,
    data: Data,
    records: Option<u64>,
    /// Applied to JSON records.
    pub(crate) tag: Option<Tag>,
    /// Its associations create the memories that they join, if those do not exist.
    pub(crate) creates_ends: bool,
    /// Each of its associations is a relationship of its own, as in a graph database, and never evidence for another.
    pub(crate) lists_relationships: bool,
    pub(crate) charset: Charset,
}

enum Data {
    Static(&'static [u8]),
    /// `start` is not 0 when the file is a standard input that was partly read before.
    File {
        file: File,
        start: u64,
    },
    Pipe(Pipe),
    Converted(Conversion),
}

struct Pipe {
    path: PathBuf,
    /// Opened at the first read: opening a FIFO blocks, and its writer may fill another one first.
    reader: Option<Reader<'static>>,
    spool: SpooledTempFile,
}

impl Pipe {
    fn reader(&mut self) -> io::Result<&mut Reader<'static>> {
        let reader: Reader<'static> = match self.reader.take() {
            Some(reader) => reader,
            None if is_stdin(&self.path) => Box::new(io::stdin()),
            None => Box::new(File::open(&self.path)?),
        };
        Ok(self.reader.insert(reader))
    }
}

/// Replays the spool, then reads on from the pipe.
struct Replay<P> {
    pipe: P,
    /// Whether new bytes are added to the spool for a later reader.
    keeps: bool,
}

impl<P: std::borrow::BorrowMut<Pipe>> Read for Replay<P> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let pipe = self.pipe.borrow_mut();
        let replayed = pipe.spool.read(buffer)?;
        if replayed > 0 {
            return Ok(replayed);
        }
        let read = pipe.reader()?.read(buffer)?;
        if self.keeps {
            pipe.spool.write_all(&buffer[..read]).map_err(|error| {
                io::Error::other(format!(
                    "cannot buffer the pipe in a temporary file: {error}; set TMPDIR to a \
                     writable directory with enough space"
                ))
            })?;
        }
        Ok(read)
    }
}

pub(crate) fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

/// The name of a path in messages.
pub(crate) fn name_of(path: &Path) -> String {
    match is_stdin(path) {
        true => "standard input".to_owned(),
        false => path.display().to_string(),
    }
}

fn metadata(path: &Path) -> io::Result<std::fs::Metadata> {
    match is_stdin(path) {
        true => files::stdin()?.metadata(),
        false => path.metadata(),
    }
}

/// Device and inode of an existing file or pipe. `/dev/null` may be named any number of times.
pub(crate) fn identity(path: &Path) -> Option<(u64, u64)> {
    let found = match is_stdin(path) {
        true => files::stdin().and_then(|it| files::identity_of(&it)),
        false => files::identity(path),
    };
    let null = files::identity(Path::new("/dev/null")).ok();
    found.ok().filter(|found| Some(*found) != null)
}

/// Whether both paths name one existing file or pipe.
pub(crate) fn is_same(one: &Path, other: &Path) -> bool {
    identity(one).is_some_and(|one| Some(one) == identity(other))
}

pub(crate) fn temporary_copy(mut bytes: impl Read) -> io::Result<File> {
    let copied = tempfile::tempfile().and_then(|mut file| {
        io::copy(&mut bytes, &mut file)?;
        Ok(file)
    });
    copied.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => error,
        _ => io::Error::other(format!(
            "cannot copy it to a temporary file: {error}; set TMPDIR to a writable directory with \
             enough space"
        )),
    })
}

fn has_no_bytes() -> io::Error {
    io::Error::other("internal error: converted records have no bytes")
}

impl Source {
    /// Opens a file or a pipe; `-` is standard input.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn open(path: &Path) -> Result<Self, LoadError> {
        let name = name_of(path);
        let (data, bytes) = Data::open(path).map_err(io_error(&name))?;
        Ok(Self::new(name, bytes, data))
    }

    fn new(name: String, bytes: u64, data: Data) -> Self {
        Self {
            name,
            bytes,
            data,
            records: None,
            tag: None,
            creates_ends: false,
            lists_relationships: false,
            charset: Charset::default(),
        }
    }

    /// Lines that are part of the program.
    #[must_use]
    pub fn embedded(name: &str, bytes: &'static [u8]) -> Self {
        Self::new(name.to_owned(), bytes.len() as u64, Data::Static(bytes))
    }

    /// All of an open file.
    pub(crate) fn of_file(name: &str, file: File) -> io::Result<Self> {
        let bytes = file.metadata()?.len();
        Ok(Self::new(
            name.to_owned(),
            bytes,
            Data::File { file, start: 0 },
        ))
    }

    /// Copies a pipe to a temporary file, so that it can be checked before anything is stored.
    pub(crate) fn spooled(self) -> Result<Self, LoadError> {
        if !matches!(self.data, Data::Pipe(_)) {
            return Ok(self);
        }
        let name = self.name.clone();
        let file = self.into_file();
        file.and_then(|it| Self::of_file(&name, it))
            .map_err(io_error(&name))
    }

    /// The records of a file with this many rows.
    pub(crate) fn converted(name: &str, rows: u64, conversion: Conversion) -> Self {
        Self {
            records: Some(rows),
            ..Self::new(name.to_owned(), 0, Data::Converted(conversion))
        }
    }

    pub(crate) fn conversion(&self) -> Option<&Conversion> {
        match &self.data {
            Data::Converted(conversion) => Some(conversion),
            Data::Static(_) | Data::File { .. } | Data::Pipe(_) => None,
        }
    }

    /// A second source of the same records, unless it is a pipe. The two share a file position, so only
    /// one may be read at a time.
    pub(crate) fn duplicate(&self) -> Option<Self> {
        let data = match &self.data {
            Data::Static(bytes) => Data::Static(bytes),
            Data::File { file, start } => Data::File {
                file: file.try_clone().ok()?,
                start: *start,
            },
            Data::Pipe(_) => return None,
            Data::Converted(conversion) => Data::Converted(conversion.clone()),
        };
        Some(Self {
            name: self.name.clone(),
            data,
            tag: self.tag.clone(),
            ..*self
        })
    }

    /// The records from the start, of a [`Self::duplicate`].
    pub(crate) fn reopened(&self) -> io::Result<Records<'static>> {
        let again = self.duplicate();
        again
            .ok_or_else(|| io::Error::other("it cannot be opened again"))?
            .into_records()
    }

    pub(crate) fn is_known_empty(&self) -> bool {
        self.records == Some(0)
    }

    /// The number of records, if it is known without reading.
    pub(crate) fn known_count(&self) -> Option<u64> {
        self.records
    }

    /// The records from the start, without using the source up.
    pub(crate) fn preview(&mut self) -> io::Result<Records<'_>> {
        if let Some(conversion) = self.conversion() {
            return (conversion.open)().map(Records::Converted);
        }
        let tag = self.tag.clone();
        Ok(Records::Json(Lines::new(self.preview_text()?), tag))
    }

    /// The text from the start, without using the source up.
    pub(crate) fn preview_text(&mut self) -> io::Result<Reader<'_>> {
        let charset = self.charset;
        decoded(self.preview_bytes()?, charset)
    }

    /// The bytes from the start, without using the source up.
    pub(crate) fn preview_raw(&mut self) -> io::Result<Reader<'_>> {
        self.data.preview()
    }

    /// The decompressed bytes from the start, without using the source up.
    pub(crate) fn preview_bytes(&mut self) -> io::Result<Reader<'_>> {
        decompressed(self.data.preview()?)
    }

    /// The number of records. Finds damaged compression, too.
    pub(crate) fn count(&mut self) -> Result<u64, LoadError> {
        if let Some(records) = self.records {
            return Ok(records);
        }
        let records = self.preview_text().and_then(count);
        let records = records.map_err(io_error(&self.name))?;
        Ok(*self.records.insert(records))
    }

    /// The decompressed size of a source that is no pipe.
    pub(crate) fn length(&mut self) -> io::Result<u64> {
        let (head, raw) = peek(self.data.preview()?)?;
        if head.starts_with(GZIP_MAGIC) {
            return io::copy(&mut decompressed(raw)?, &mut io::sink());
        }
        Ok(self.bytes)
    }

    /// The decompressed bytes from the start.
    pub(crate) fn into_bytes(self) -> io::Result<Reader<'static>> {
        decompressed(self.data.into_raw()?)
    }

    /// The bytes from the start.
    pub(crate) fn into_raw(self) -> io::Result<Reader<'static>> {
        self.data.into_raw()
    }

    /// A file that holds exactly its bytes: its own, or else a temporary one.
    pub(crate) fn into_file(self) -> io::Result<File> {
        match self.data {
            Data::File { file, start: 0 } => Ok(file),
            other => temporary_copy(other.into_raw()?),
        }
    }

    /// The records from the start.
    pub(crate) fn into_records(mut self) -> io::Result<Records<'static>> {
        if let Some(conversion) = self.conversion() {
            return (conversion.open)().map(Records::Converted);
        }
        let (tag, charset) = (self.tag.take(), self.charset);
        Ok(Records::Json(
            Lines::new(decoded(self.into_bytes()?, charset)?),
            tag,
        ))
    }
}

impl Data {
    fn into_raw(self) -> io::Result<Reader<'static>> {
        Ok(match self {
            Self::Static(bytes) => Box::new(bytes),
            Self::File { mut file, start } => {
                file.seek(SeekFrom::Start(start))?;
                Box::new(file)
            }
            Self::Pipe(mut pipe) => {
                pipe.spool.rewind()?;
                Box::new(Replay { pipe, keeps: false })
            }
            Self::Converted(_) => return Err(has_no_bytes()),
        })
    }

    fn open(path: &Path) -> io::Result<(Self, u64)> {
        let found = metadata(path)?;
        if found.is_dir() {
            return Err(io::Error::other(
                "it is a directory; to import an export, use --from DIR",
            ));
        }
        if !found.is_file() {
            let pipe = Pipe {
                path: path.to_owned(),
                reader: None,
                spool: SpooledTempFile::new(SPOOL_MEMORY_BYTES_MAX),
            };
            return Ok((Self::Pipe(pipe), 0));
        }
        let mut file = match is_stdin(path) {
            true => files::stdin()?,
            false => File::open(path)?,
        };
        let start = file.stream_position()?;
        Ok((
            Self::File { file, start },
            found.len().saturating_sub(start),
        ))
    }

    fn preview(&mut self) -> io::Result<Reader<'_>> {
        Ok(match self {
            Self::Static(bytes) => Box::new(*bytes),
            Self::File { file, start } => {
                file.seek(SeekFrom::Start(*start))?;
                Box::new(file)
            }
            Self::Pipe(pipe) => {
                pipe.spool.rewind()?;
                Box::new(Replay { pipe, keeps: true })
            }
            Self::Converted(_) => return Err(has_no_bytes()),
        })
    }
}
