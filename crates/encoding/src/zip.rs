//! ZIP archives: any member of a file, or the first file of a stream that cannot seek.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};

use flate2::Crc;
use flate2::bufread::DeflateDecoder;
use rawzip::{
    CompressionMethod, FileReader, RECOMMENDED_BUFFER_SIZE, ZipArchive, ZipArchiveEntryWayfinder,
};

use crate::streams::{Reader, invalid};

pub const ZIP_MAGIC: &[u8] = b"PK\x03\x04";
const DESCRIPTOR_MAGIC: [u8; 4] = *b"PK\x07\x08";
const IS_ENCRYPTED: u16 = 1;
/// The checksum and the sizes follow the data.
const HAS_DESCRIPTOR: u16 = 8;

/// An archive whose members are streamed from its file.
pub struct Archive(ZipArchive<FileReader>);

pub struct Member {
    /// With `/` between directories, and at the end of a directory's name.
    pub name: Vec<u8>,
    /// Its size without compression. Reading fails if the data is longer.
    pub bytes: u64,
    pub is_symlink: bool,
    place: ZipArchiveEntryWayfinder,
    method: CompressionMethod,
    is_encrypted: bool,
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
            })?;
        }
        Ok(())
    }

    pub fn read(&self, member: &Member) -> io::Result<Reader<'_>> {
        let entry = self.0.get_entry(member.place).map_err(damaged)?;
        let content: Reader<'_> = match member.method {
            _ if member.is_encrypted => return Err(invalid("it is encrypted")),
            CompressionMethod::STORE => Box::new(entry.reader()),
            CompressionMethod::DEFLATE => {
                Box::new(flate2::read::DeflateDecoder::new(entry.reader()))
            }
            _ => return Err(invalid("its compression is not Deflate")),
        };
        Ok(Box::new(entry.verifying_reader(content)))
    }
}

enum Data<R> {
    Stored(io::Take<R>),
    Deflated(DeflateDecoder<R>),
}

struct Entry<R> {
    data: Data<R>,
    crc: Crc,
    /// `None` until the descriptor has been read.
    expected: Option<u32>,
}

/// Leading directories are skipped.
pub fn first_file(source: Reader<'_>) -> io::Result<Reader<'_>> {
    let mut source = BufReader::new(source);
    loop {
        let mut header = [0; 30];
        source.read_exact(&mut header)?;
        let short = |at: usize| u16::from_le_bytes([header[at], header[at + 1]]);
        let long = |at: usize| u32::from(short(at)) | u32::from(short(at + 2)) << 16;
        let (flags, method, size, name_bytes) =
            (short(6), short(8), long(18), usize::from(short(26)));
        if !header.starts_with(ZIP_MAGIC) {
            return Err(invalid(
                "the ZIP archive does not begin with a file; unpack it",
            ));
        }
        let mut name = vec![0; name_bytes + usize::from(short(28))];
        source.read_exact(&mut name)?;
        let is_sized = flags & HAS_DESCRIPTOR == 0;
        if name[..name_bytes].ends_with(b"/") && is_sized {
            io::copy(&mut source.by_ref().take(size.into()), &mut io::sink())?;
            continue;
        }
        if name[..name_bytes].ends_with(b".xml")
            || name.starts_with(b"_rels/")
            || name.starts_with(b"mimetype")
        {
            return Err(invalid("it is a workbook; save it as CSV"));
        }
        let data = match method {
            _ if flags & IS_ENCRYPTED != 0 => {
                return Err(invalid("the ZIP archive is encrypted; unpack it"));
            }
            0 if is_sized && size != u32::MAX => Data::Stored(source.take(size.into())),
            8 => Data::Deflated(DeflateDecoder::new(source)),
            _ => {
                return Err(invalid(
                    "the ZIP archive has an unusual compression; unpack it",
                ));
            }
        };
        return Ok(Box::new(Entry {
            data,
            crc: Crc::new(),
            expected: is_sized.then(|| long(14)),
        }));
    }
}

impl<R: BufRead> Read for Entry<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = match &mut self.data {
            Data::Stored(it) => it.read(buffer)?,
            Data::Deflated(it) => it.read(buffer)?,
        };
        self.crc.update(&buffer[..read]);
        if read > 0 || buffer.is_empty() {
            return Ok(read);
        }
        if let (None, Data::Deflated(it)) = (self.expected, &mut self.data) {
            let mut word = [0; 4];
            it.get_mut().read_exact(&mut word)?;
            if word == DESCRIPTOR_MAGIC {
                it.get_mut().read_exact(&mut word)?;
            }
            self.expected = Some(u32::from_le_bytes(word));
        }
        match self.expected == Some(self.crc.sum()) {
            true => Ok(0),
            false => Err(invalid("the ZIP archive is damaged or truncated")),
        }
    }
}
