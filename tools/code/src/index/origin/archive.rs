//! Reads tar, tar.gz and zip files.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek as _};
use std::path::{Path, PathBuf};

use engram_encoding::zip::Archive;
use flate2::read::MultiGzDecoder;
use tar::EntryType;

use super::{FETCHED_BYTES_MAX, FetchError, Unpacker};

/// The long names and attributes before one entry, which are read into memory.
const HEADER_BYTES_MAX: u64 = 1 << 20;
const TAR_MAGIC_AT: usize = 257;
/// A directory of such a name is part of the tree even if it is all that an archive has.
const SOURCE_DIRECTORIES: [&str; 7] = ["src", "lib", "app", "cmd", "internal", "packages", "docs"];

pub(super) fn unpack(path: &Path, unpacker: &mut Unpacker) -> Result<(), FetchError> {
    let (mut file, mut start) = (File::open(path)?, Vec::new());
    if file.metadata()?.len() > FETCHED_BYTES_MAX {
        return Err(FetchError::TooLarge);
    }
    file.by_ref().take(512).read_to_end(&mut start)?;
    file.rewind()?;
    match &start[..] {
        _ if start
            .get(TAR_MAGIC_AT..)
            .is_some_and(|it| it.starts_with(b"ustar")) =>
        {
            tar(BufReader::new(file), unpacker)
        }
        [b'P', b'K', 3 | 5, ..] => zip(file, unpacker),
        [0x1f, 0x8b, ..] => tar(MultiGzDecoder::new(file), unpacker),
        _ => Err(FetchError::Invalid(
            "it is not a tar, tar.gz or zip archive".to_owned(),
        )),
    }
}

/// Archives of a release have everything in one directory, whose name has the version.
pub(super) fn without_wrapper(root: PathBuf) -> io::Result<PathBuf> {
    let entries = fs::read_dir(&root)?
        .take(2)
        .collect::<io::Result<Vec<_>>>()?;
    let [only] = &entries[..] else {
        return Ok(root);
    };
    let is_wrapper = only.file_type()?.is_dir()
        && !SOURCE_DIRECTORIES.iter().any(|it| only.file_name() == *it)
        && !only.path().join("__init__.py").exists();
    Ok(if is_wrapper { only.path() } else { root })
}

fn damaged(error: impl std::fmt::Display) -> FetchError {
    FetchError::Invalid(format!(
        "it is damaged: {}",
        error.to_string().escape_debug()
    ))
}

/// Fails once more is read than is allowed.
struct Limited<'a, R> {
    source: R,
    allowed: &'a Cell<u64>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.source.read(buffer)?;
        let rest = self.allowed.get().checked_sub(read as u64);
        self.allowed
            .set(rest.ok_or_else(|| io::Error::other("a header is too long"))?);
        Ok(read)
    }
}

fn tar(source: impl Read, unpacker: &mut Unpacker) -> Result<(), FetchError> {
    let allowed = &Cell::new(HEADER_BYTES_MAX);
    let mut archive = tar::Archive::new(Limited { source, allowed });
    for entry in archive.entries().map_err(damaged)? {
        let mut entry = entry.map_err(damaged)?;
        let (name, bytes) = (entry.path_bytes().into_owned(), entry.size());
        if entry.raw_file_position().saturating_add(bytes) > FETCHED_BYTES_MAX {
            return Err(FetchError::TooLarge);
        }
        allowed.set(bytes + HEADER_BYTES_MAX);
        match entry.header().entry_type() {
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse
                if !name.ends_with(b"/") =>
            {
                unpacker.add(&name, bytes, &mut entry)?;
            }
            EntryType::Link => {
                unpacker.add_copy(&name, &entry.link_name_bytes().unwrap_or_default())?
            }
            EntryType::Symlink => unpacker.add_link(&name)?,
            EntryType::XGlobalHeader => {}
            _ => drop(unpacker.place(&name)?),
        }
        io::copy(&mut entry, &mut io::sink()).map_err(damaged)?;
        allowed.set(HEADER_BYTES_MAX);
    }
    // Half an archive must not look like a tree whose other files were deleted. A whole one ends in
    // two empty blocks, and the checksum of gzip comes after them.
    let mut rest = archive.into_inner().source.take(HEADER_BYTES_MAX);
    match io::copy(&mut rest, &mut io::sink()).map_err(damaged)? {
        0 => Err(damaged("its end is missing")),
        _ => Ok(()),
    }
}

fn zip(file: File, unpacker: &mut Unpacker) -> Result<(), FetchError> {
    let invalid = |error: io::Error| FetchError::Invalid(error.to_string());
    let archive = Archive::open(file).map_err(invalid)?;
    archive.for_each_member(|member| {
        let (name, bytes) = (&member.name, member.bytes);
        if name.ends_with(b"/") {
            unpacker.place(name).map(drop)
        } else if member.is_symlink {
            unpacker.add_link(name)
        } else if Unpacker::reads(name, bytes) {
            unpacker.add(name, bytes, archive.read(&member).map_err(invalid)?)
        } else {
            unpacker.add(name, bytes, io::empty())
        }
    })
}
