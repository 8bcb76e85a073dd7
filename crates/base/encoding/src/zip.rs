//! ZIP archives: any member of a file, or the only file of a stream.
//!
//! `rawzip` streams the list of members. The crate `zip`, which comes with the reader of Excel files, would first allocate
//! as many entries as an archive declares, and has no limit for them.

use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom};

use flate2::CrcReader;
use flate2::read::DeflateDecoder;
use rawzip::{
    CompressionMethod, FileReader, RECOMMENDED_BUFFER_SIZE, ReaderAt, ZipArchive,
    ZipArchiveEntryWayfinder, ZipLocator,
};

use crate::streams::{Reader, invalid, peek};

pub const ZIP_MAGIC: &[u8] = b"PK\x03\x04";
/// Size of a ZIP archive that `LOAD CSV` reads, in bytes. It is copied to a temporary file first.
const SPOOLED_ZIP_BYTES_MAX: u64 = 4 << 30;

/// An archive whose members are streamed from its file, or from memory.
pub struct Archive<R = FileReader>(ZipArchive<R>);

pub struct Member {
    /// With `/` between directories, and at the end of a directory's name.
    pub name: Vec<u8>,
    /// Its size without compression. Reading fails if the data is longer.
    pub bytes: u64,
    pub is_symlink: bool,
    pub is_encrypted: bool,
    place: ZipArchiveEntryWayfinder,
    method: CompressionMethod,
    crc: u32,
}

fn damaged(error: impl std::fmt::Display) -> io::Error {
    let error = error.to_string();
    invalid(format!("it is damaged: {}", error.escape_debug()))
}

impl Archive {
    pub fn open(file: File) -> io::Result<Self> {
        let zip = ZipArchive::from_file(file, &mut vec![0; RECOMMENDED_BUFFER_SIZE]);
        zip.map(Self).map_err(damaged)
    }
}

impl<'a> Archive<&'a [u8]> {
    pub fn of_bytes(bytes: &'a [u8]) -> io::Result<Self> {
        let buffer = &mut vec![0; RECOMMENDED_BUFFER_SIZE];
        let zip = ZipLocator::new().locate_in_reader(bytes, buffer, bytes.len() as u64);
        zip.map(Self).map_err(|(_, error)| damaged(error))
    }
}

impl<R: ReaderAt + Sync> Archive<R> {
    pub fn for_each_member<E: From<io::Error>>(
        &self,
        mut visit: impl FnMut(Member) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
        let mut headers = self.0.entries(&mut buffer);
        while let Some(header) = headers.next_entry().map_err(damaged)? {
            let path = header.file_path();
            let slash = |it: &u8| if *it == b'\\' { b'/' } else { *it };
            visit(Member {
                name: path.as_ref().iter().map(slash).collect(),
                bytes: header.uncompressed_size_hint(),
                is_symlink: header.mode().is_symlink(),
                place: header.wayfinder(),
                method: header.compression_method(),
                is_encrypted: header.flags().is_encrypted(),
                crc: header.crc32(),
            })?;
        }
        Ok(())
    }

    pub fn read(&self, member: &Member) -> io::Result<Reader<'_>> {
        let entry = self.0.get_entry(member.place).map_err(damaged)?;
        let content = member.inflated(entry.reader())?;
        Ok(Box::new(entry.verifying_reader(content)))
    }

    fn only_file(&self) -> io::Result<Member> {
        let mut found = None;
        self.for_each_member(|member| {
            let name = String::from_utf8_lossy(&member.name).into_owned();
            if name.ends_with('/') || is_hidden(&name) {
                return Ok(());
            }
            if name == "mimetype" || name == "[Content_Types].xml" || name.starts_with("xl/") {
                return Err(invalid("it is a workbook; save it as CSV"));
            }
            match found.replace((name.clone(), member)) {
                Some((first, _)) => Err(invalid(format!(
                    "the ZIP archive has several files, such as {first:?} and {name:?}; unpack the one to read"
                ))),
                None => Ok(()),
            }
        })?;
        found
            .map(|it| it.1)
            .ok_or_else(|| invalid("the ZIP archive has no file that is not hidden"))
    }
}

impl Member {
    fn inflated<'a>(&self, stored: impl Read + Send + 'a) -> io::Result<Reader<'a>> {
        match self.method {
            _ if self.is_encrypted => Err(invalid("it is encrypted")),
            CompressionMethod::STORE => Ok(Box::new(stored)),
            CompressionMethod::DEFLATE => Ok(Box::new(DeflateDecoder::new(stored))),
            _ => Err(invalid("its compression is not Deflate")),
        }
    }
}

/// Whether a path with slashes is, or lies in, a hidden file or the metadata of macOS.
pub fn is_hidden(path: &str) -> bool {
    let is_hidden =
        |part: &str| part.starts_with('.') && part != "." || part.eq_ignore_ascii_case("__MACOSX");
    path.split('/').any(is_hidden)
}

/// The one file of an archive, beside directories and hidden files. Any other stream is returned as it is.
pub fn unzipped(source: Reader<'_>) -> io::Result<Reader<'_>> {
    let (head, source) = peek(source)?;
    if !head.starts_with(ZIP_MAGIC) {
        return Ok(source);
    }
    // The list of an archive's files is at its end.
    let mut file = tempfile::tempfile()?;
    if io::copy(&mut source.take(SPOOLED_ZIP_BYTES_MAX + 1), &mut file)? > SPOOLED_ZIP_BYTES_MAX {
        let limit = SPOOLED_ZIP_BYTES_MAX >> 30;
        return Err(invalid(format!(
            "the ZIP archive has more than {limit} GiB; unpack it, or use gzip"
        )));
    }
    let archive = Archive::open(file.try_clone()?)?;
    let member = archive.only_file()?;
    let entry = archive.0.get_entry(member.place).map_err(damaged)?;
    let (start, end) = entry.compressed_data_range();
    file.seek(SeekFrom::Start(start))?;
    let content = member.inflated(file.take(end - start))?;
    Ok(Box::new(Verified(CrcReader::new(content), member.crc)))
}

/// Checks the sum at the end. The library's own verifier borrows the archive, so it cannot be returned.
struct Verified<R>(CrcReader<R>, u32);

impl<R: Read> Read for Verified<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer)? {
            0 if !buffer.is_empty() && self.0.crc().sum() != self.1 => {
                Err(damaged("its checksum is wrong"))
            }
            read => Ok(read),
        }
    }
}
