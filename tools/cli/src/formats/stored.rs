//! A file that can be read several times, and its text.

use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::sync::Arc;

use super::decode::{Charset, Reader, decoded, decompressed};

/// The beginning of a text, from which its format and dialect are detected.
pub(super) const SAMPLE_BYTES_MAX: usize = 256 << 10;

#[derive(Clone)]
pub(super) struct Stored {
    file: Arc<File>,
    charset: Charset,
    /// A line from another file, which precedes the text.
    header: String,
}

impl Stored {
    pub fn new(file: File, charset: Charset) -> Self {
        let file = Arc::new(file);
        let header = String::new();
        Self {
            file,
            charset,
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
        decoded(self.bytes()?, self.charset)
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

    /// Reads the whole text, so that an invalid byte is found before anything is stored.
    pub fn check_encoding(&self) -> io::Result<()> {
        io::copy(&mut self.own_text()?, &mut io::sink()).map(drop)
    }
}
