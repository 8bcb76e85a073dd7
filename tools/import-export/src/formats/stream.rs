//! The bytes of a regular file, a pipe or standard input.
//!
//! Invariants: an input is opened once; a pipe is read once, and whatever a preview took from it is
//! replayed to the final reader.

use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use engram_platform::files;
use tempfile::SpooledTempFile;

use super::decode::Reader;

/// A preview of a pipe keeps this many bytes in memory, and moves to a temporary file beyond it.
const SPOOL_MEMORY_BYTES_MAX: usize = 32 << 20;

pub struct Stream(Data);

enum Data {
    /// `start` is not 0 when the file is a standard input that was partly read before.
    File {
        file: File,
        start: u64,
    },
    Pipe(Pipe),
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

pub fn is_stdin(path: &Path) -> bool {
    path == Path::new("-")
}

/// The name of a path in messages.
pub fn name_of(path: &Path) -> String {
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
pub fn identity(path: &Path) -> Option<(u64, u64)> {
    let found = match is_stdin(path) {
        true => files::stdin().and_then(|it| files::identity_of(&it)),
        false => files::identity(path),
    };
    let null = files::identity(Path::new("/dev/null")).ok();
    found.ok().filter(|found| Some(*found) != null)
}

/// Whether both paths name one existing file or pipe.
pub fn is_same(one: &Path, other: &Path) -> bool {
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

impl Stream {
    /// Opens a file or a pipe; `-` is standard input.
    pub fn open(path: &Path) -> io::Result<Self> {
        let found = metadata(path)?;
        if found.is_dir() {
            return Err(io::Error::other(
                "it is a directory; to import an export, use --from DIR",
            ));
        }
        if !found.is_file() {
            return Ok(Self(Data::Pipe(Pipe {
                path: path.to_owned(),
                reader: None,
                spool: SpooledTempFile::new(SPOOL_MEMORY_BYTES_MAX),
            })));
        }
        let mut file = match is_stdin(path) {
            true => files::stdin()?,
            false => File::open(path)?,
        };
        let start = file.stream_position()?;
        Ok(Self(Data::File { file, start }))
    }

    /// The bytes from the start, without using the stream up.
    pub fn preview_raw(&mut self) -> io::Result<Reader<'_>> {
        Ok(match &mut self.0 {
            Data::File { file, start } => {
                file.seek(SeekFrom::Start(*start))?;
                Box::new(file)
            }
            Data::Pipe(pipe) => {
                pipe.spool.rewind()?;
                Box::new(Replay { pipe, keeps: true })
            }
        })
    }

    /// The bytes from the start.
    pub fn into_raw(self) -> io::Result<Reader<'static>> {
        Ok(match self.0 {
            Data::File { mut file, start } => {
                file.seek(SeekFrom::Start(start))?;
                Box::new(file)
            }
            Data::Pipe(mut pipe) => {
                pipe.spool.rewind()?;
                Box::new(Replay { pipe, keeps: false })
            }
        })
    }

    /// A file that holds exactly its bytes: its own, or else a temporary one.
    pub fn into_file(self) -> io::Result<File> {
        match self.0 {
            Data::File { file, start: 0 } => Ok(file),
            other => temporary_copy(Self(other).into_raw()?),
        }
    }
}
