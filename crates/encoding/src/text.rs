//! Text as editors save it, as UTF-8 with `\n` line ends.

use std::io::{self, BufRead as _, Cursor, Read};

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

const BLOCK_BYTES: u64 = 64 << 10;
/// Bytes that are not UTF-8 which any text may have. Beyond that they must be under a third of it:
/// more means an encoding for another script, which Windows-1252 would turn into nonsense.
const FOREIGN_BYTES_FREE: usize = 8;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NotText {
    #[error("it is not a text file")]
    Binary,
    #[error("its encoding is not UTF-8, UTF-16 or Windows-1252; save it as UTF-8")]
    Encoding,
}

/// Decodes UTF-8 or UTF-16, with or without a byte order mark, or Windows-1252.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    if bytes.starts_with(b"\xff\xfe\0\0") || bytes.starts_with(b"\0\0\xfe\xff") {
        return Err(NotText::Encoding);
    }
    let (encoding, mark) = Encoding::for_bom(bytes).unwrap_or_else(|| (unmarked(bytes), 0));
    let (bytes, mut text, mut foreign) = (&bytes[mark..], String::new(), 0);
    if encoding == UTF_8 {
        foreign = push_mixed(&mut text, bytes);
    } else {
        let decoded = encoding.decode_without_bom_handling_and_without_replacement(bytes);
        text = decoded.ok_or(NotText::Binary)?.into_owned();
    }
    // DOS editors end a file with Ctrl-Z.
    text.truncate(text.trim_end_matches('\x1a').len());
    if is_binary(&text) {
        return Err(NotText::Binary);
    }
    if foreign > FOREIGN_BYTES_FREE.max(bytes.len() / 3) {
        return Err(NotText::Encoding);
    }
    Ok(match memchr::memchr2(b'\r', 0, text.as_bytes()) {
        Some(_) => unix_lines(&text).replace('\0', ""),
        None => text,
    })
}

pub fn unix_lines(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// In UTF-16, spaces, line ends and Latin letters put zeros on one side of their two bytes.
fn unmarked(bytes: &[u8]) -> &'static Encoding {
    if memchr::memchr(0, bytes).is_none() {
        return UTF_8;
    }
    let odd = memchr::memchr_iter(0, bytes)
        .filter(|at| at % 2 == 1)
        .count();
    let even = memchr::memchr_iter(0, bytes).count() - odd;
    // Stray zeros in other text are rarer than its spaces and line ends.
    let blanks = memchr::memchr2_iter(b' ', b'\n', bytes).count();
    match (
        odd + even > (blanks / 2).max(bytes.len() / 200).max(1),
        odd > 2 * even,
        even > 2 * odd,
    ) {
        (true, true, _) => UTF_16LE,
        (true, _, true) => UTF_16BE,
        _ => UTF_8,
    }
}

pub fn is_binary(text: &str) -> bool {
    let is_unusual = |byte: &u8| u8::from(matches!(byte, 0..=8 | 0x0e..=0x1a | 0x1c..=0x1f));
    // A sum that fits a byte is vectorised.
    let unusual = |block: &[u8]| usize::from(block.iter().map(is_unusual).sum::<u8>());
    let blocks = text.as_bytes().chunks(128);
    text.starts_with("%PDF-") || blocks.map(unusual).sum::<usize>() > 1 + text.len() / 50
}

/// Appends UTF-8 as it is and any other byte as Windows-1252, so that one pasted character does not
/// change how the rest is read. Returns the number of other bytes.
fn push_mixed(text: &mut String, bytes: &[u8]) -> usize {
    if let Ok(valid) = str::from_utf8(bytes) {
        text.push_str(valid);
        return 0;
    }
    let mut foreign = 0;
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.push_str(&WINDOWS_1252.decode_without_bom_handling(chunk.invalid()).0);
        foreign += chunk.invalid().len();
    }
    foreign
}

/// [`push_mixed`] for a stream.
pub struct Mixed<R> {
    source: R,
    /// Present if the source is UTF-16.
    unit: Option<fn([u8; 2]) -> u16>,
    undecoded: Vec<u8>,
    decoded: Cursor<Vec<u8>>,
    has_foreign_bytes: bool,
}

impl<R: Read> Mixed<R> {
    pub fn new(source: R) -> Self {
        Self {
            source,
            unit: None,
            undecoded: Vec::new(),
            decoded: Cursor::default(),
            has_foreign_bytes: false,
        }
    }

    /// Transcodes UTF-16 in the byte order of `unit` instead. Invalid input becomes a byte that is
    /// invalid in UTF-8, so that its line is rejected and not stored with a replacement character.
    #[doc(hidden)]
    pub fn utf16(source: R, unit: fn([u8; 2]) -> u16) -> Self {
        Self {
            unit: Some(unit),
            ..Self::new(source)
        }
    }

    /// Whether any byte so far was read as Windows-1252.
    pub fn has_foreign_bytes(&self) -> bool {
        self.has_foreign_bytes
    }

    fn refill(&mut self) -> io::Result<()> {
        let read = (self.source.by_ref().take(BLOCK_BYTES)).read_to_end(&mut self.undecoded)?;
        let ended = (read as u64) < BLOCK_BYTES;
        self.decoded = Cursor::new(match self.unit {
            Some(unit) => self.take_utf16(unit, ended),
            None => self.take_mixed(ended)?,
        });
        Ok(())
    }

    fn take_utf16(&mut self, unit: fn([u8; 2]) -> u16, ended: bool) -> Vec<u8> {
        const INVALID: u8 = 0xff;
        let pairs = self.undecoded.as_chunks::<2>().0;
        let mut units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        // The second half of a surrogate pair may be in the next block.
        units.pop_if(|last| !ended && (0xd800..0xdc00).contains(last));
        self.undecoded.drain(..units.len() * 2);
        let mut text = Vec::with_capacity(units.len());
        for letter in char::decode_utf16(units) {
            match letter {
                Ok(letter) => text.extend(letter.encode_utf8(&mut [0; 4]).as_bytes()),
                Err(_) => text.push(INVALID),
            }
        }
        if ended && self.undecoded.pop().is_some() {
            text.push(INVALID);
        }
        text
    }

    fn take_mixed(&mut self, ended: bool) -> io::Result<Vec<u8>> {
        // The rest of a character may be in the next block.
        let tail = &self.undecoded[self.undecoded.len().saturating_sub(size_of::<char>())..];
        let last = tail.utf8_chunks().last().filter(|_| !ended);
        let whole = self.undecoded.len() - last.map_or(0, |chunk| chunk.invalid().len());
        let mut text = String::new();
        let foreign = push_mixed(&mut text, &self.undecoded[..whole]);
        self.has_foreign_bytes |= foreign > 0;
        if foreign > FOREIGN_BYTES_FREE.max(whole / 3) {
            return Err(io::Error::other(NotText::Encoding));
        }
        self.undecoded.drain(..whole);
        Ok(text.into_bytes())
    }
}

impl<R: Read> Read for Mixed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.decoded.fill_buf()?.is_empty() {
            self.refill()?;
        }
        self.decoded.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "Café “Quay”\n\ncosts 5 €";

    #[test]
    fn every_common_way_to_save_a_text_reads_the_same() {
        let utf16 =
            |text: &str, unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect();
        let marked = format!("\u{feff}{CLEAN}");
        let saved: [Vec<u8>; 10] = [
            CLEAN.replace('5', "5\0").into(),
            marked.clone().into(),
            CLEAN.replace('\n', "\r\n").into(),
            CLEAN.replace('\n', "\r").into(),
            WINDOWS_1252.encode(CLEAN).0.into(),
            [CLEAN.trim_end_matches('€').as_bytes(), b"\x80"].concat(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(CLEAN, u16::to_le_bytes),
            utf16(CLEAN, u16::to_be_bytes),
        ];
        for bytes in saved {
            assert_eq!(decode(&bytes).as_deref(), Ok(CLEAN), "{bytes:?}");
        }
    }

    #[test]
    fn what_would_be_misread_is_refused() {
        let all: Vec<u8> = (0..=255).collect();
        for binary in [
            &b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR"[..],
            b"%PDF-1.7\n",
            &all,
            b"\x01\0\x02\0\x03\0",
        ] {
            assert_eq!(decode(binary), Err(NotText::Binary), "{binary:?}");
        }
        let russian = encoding_rs::WINDOWS_1251.encode("Маяк стоит на скале").0;
        assert_eq!(decode(&russian), Err(NotText::Encoding));
    }

    #[test]
    fn a_stream_keeps_characters_that_span_blocks() {
        let euros = "€".repeat(BLOCK_BYTES as usize);
        let (bytes, mut text) = ([euros.as_bytes(), b"\xe9"].concat(), String::new());
        Mixed::new(&bytes[..]).read_to_string(&mut text).unwrap();
        assert_eq!(text, euros + "é");
    }
}
