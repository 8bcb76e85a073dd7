//! A file that can be read several times, and its text.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::sync::Arc;

use encoding_rs::Encoding;
use encoding_rs_io::DecodeReaderBytesBuilder;
use engram_code::encoding::{Mixed, NotText};

use super::decode::{Reader, decompressed, invalid, utf8};

/// The beginning of a text, from which its format and dialect are detected.
pub(super) const SAMPLE_BYTES_MAX: usize = 256 << 10;

#[derive(Clone)]
pub(super) struct Stored {
    file: Arc<File>,
    /// `None`: UTF-8, UTF-16 or Windows-1252.
    encoding: Option<&'static Encoding>,
    /// A line from another file, which precedes the text.
    header: String,
}

impl Stored {
    pub fn new(file: File, encoding: Option<&'static Encoding>) -> Self {
        let file = Arc::new(file);
        let header = String::new();
        Self {
            file,
            encoding,
            header,
        }
    }

    pub fn with_header(mut self, header: Option<&str>) -> Self {
        self.header = header.map(|it| format!("{it}\n")).unwrap_or_default();
        self
    }

    pub fn rewound(&self) -> io::Result<File> {
        let mut file = self.file.try_clone()?;
        file.rewind()?;
        Ok(file)
    }

    fn bytes(&self) -> io::Result<Reader<'static>> {
        decompressed(Box::new(self.rewound()?))
    }

    /// The text as valid UTF-8, without a byte order mark.
    pub fn text(&self) -> io::Result<Reader<'static>> {
        match self.header.is_empty() {
            true => self.own_text(),
            false => Ok(Box::new(
                io::Cursor::new(self.header.clone()).chain(self.own_text()?),
            )),
        }
    }

    fn own_text(&self) -> io::Result<Reader<'static>> {
        let Some(encoding) = self.encoding else {
            return Ok(Box::new(Mixed::new(utf8(self.bytes()?)?)));
        };
        let mut decoder = DecodeReaderBytesBuilder::new();
        decoder.encoding(Some(encoding)).bom_override(true);
        Ok(Box::new(decoder.strip_bom(true).build(self.bytes()?)))
    }

    /// The first lines of the text.
    pub fn sample(&self) -> io::Result<String> {
        let mut bytes = Vec::new();
        let mut text = self.text()?.take(SAMPLE_BYTES_MAX as u64);
        if text.read_to_end(&mut bytes)? == SAMPLE_BYTES_MAX {
            bytes.truncate(memchr::memrchr2(b'\n', b'\r', &bytes).unwrap_or(bytes.len()));
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Reads the whole text, and returns a warning if its encoding is in doubt.
    pub fn check_encoding(&self) -> io::Result<Option<String>> {
        let with_flag = |error: io::Error| match error.get_ref() {
            Some(cause) if cause.is::<NotText>() => invalid(format!(
                "{cause}, or name its encoding with --encoding NAME"
            )),
            _ => error,
        };
        if let Some(encoding) = self.encoding {
            let is_damaged = has_replacement(self.text()?)?;
            return Ok(is_damaged.then(|| {
                let name = encoding.name();
                format!("some bytes are not valid {name}, and are read as U+FFFD; check --encoding")
            }));
        }
        let mut text = Mixed::new(utf8(self.bytes()?)?);
        io::copy(&mut text, &mut io::sink()).map_err(with_flag)?;
        Ok(text.has_foreign_bytes().then(|| {
            "it is not UTF-8, and is read as Windows-1252; --encoding NAME changes that".to_owned()
        }))
    }
}

fn has_replacement(text: Reader<'_>) -> io::Result<bool> {
    let mut last = [0; 3];
    for byte in io::BufReader::new(text).bytes() {
        last = [last[1], last[2], byte?];
        if last == "\u{fffd}".as_bytes() {
            return Ok(true);
        }
    }
    Ok(false)
}
