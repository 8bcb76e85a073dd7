//! Bytes as text. The encoding is that of a byte order mark, or else the [`Charset`]; it is never guessed.

use std::io::{self, BufRead as _, Cursor, ErrorKind, Read};

pub use encoding_rs::Encoding;
use encoding_rs::{Decoder, DecoderResult, UTF_8};

const BLOCK_BYTES: usize = 64 << 10;
/// Bytes at the start of a page in which it may declare its encoding.
const DECLARATION_BYTES: usize = 16 << 10;

/// The encoding of a text that has no byte order mark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Charset {
    /// `None` is UTF-8.
    pub encoding: Option<&'static Encoding>,
    /// How the user can name another encoding, for errors.
    pub option: Option<&'static str>,
}

/// Why bytes are refused. The message follows the file's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    #[error("it is not a text file{}", .0.map_or_else(String::new, |it| format!(", unless it is UTF-16 without a byte order mark; name that encoding as utf-16le or utf-16be with {it}")))]
    Binary(Option<&'static str>),
    #[error("line {line} is not valid {encoding}; {}", advice(*.option))]
    Invalid {
        line: u64,
        encoding: &'static str,
        option: Option<&'static str>,
    },
    #[error("it declares the encoding {}, but looks like UTF-8; correct its declaration{}", .0, .1.map_or_else(String::new, |it| format!(", or name the right one with {it}")))]
    Misdeclared(&'static str, Option<&'static str>),
}

fn advice(option: Option<&str>) -> String {
    match option {
        Some(it) => {
            format!("save the file as UTF-8, or name its encoding, such as windows-1252, with {it}")
        }
        None => "save the file as UTF-8".to_owned(),
    }
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::new(ErrorKind::InvalidData, error)
    }
}

/// The encoding with this name in the WHATWG's list.
pub fn encoding_named(name: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label_no_replacement(name.as_bytes()).ok_or_else(|| {
        "expected an encoding such as utf-8, utf-16le, windows-1252, shift_jis or gbk".to_owned()
    })
}

impl Charset {
    /// The value of a command's `--encoding`.
    pub fn of_flag(encoding: Option<&'static Encoding>) -> Self {
        let option = Some("--encoding");
        Self { encoding, option }
    }

    /// The encoding that HTML or XML declares at the start of `bytes`, or else this one.
    pub fn of_markup(self, bytes: &[u8]) -> Result<Self, NotText> {
        let Some(declared) = declaration(bytes).filter(|it| *it != UTF_8) else {
            return Ok(self);
        };
        // Editors convert a file without updating its declaration. The sample may end within a character.
        let is_utf8 = str::from_utf8(bytes).map_or_else(
            |it| it.error_len().is_none() && !bytes[..it.valid_up_to()].is_ascii(),
            |it| !it.is_ascii(),
        );
        match is_utf8 {
            false => Ok(Self {
                encoding: Some(declared),
                option: None,
            }),
            true if self.encoding.is_some() || Encoding::for_bom(bytes).is_some() => Ok(self),
            true => Err(NotText::Misdeclared(declared.name(), self.option)),
        }
    }

    /// The stream as UTF-8. Reading fails with a [`NotText`] when it reaches an invalid byte.
    pub fn reader<R: Read>(self, source: R) -> Decoded<R> {
        Decoded {
            source,
            blocks: Blocks::new(self),
            text: Cursor::default(),
            end: None,
        }
    }

    /// A whole file, with `\n` line ends.
    pub fn decode(self, bytes: &[u8]) -> Result<String, NotText> {
        let mut text = String::new();
        Blocks::new(self).decode(bytes, true, &mut text)?;
        // DOS editors end a file with Ctrl-Z.
        text.truncate(text.trim_end_matches('\x1a').len());
        if is_binary(&text) {
            return Err(NotText::Binary(self.option));
        }
        Ok(match memchr::memchr2(b'\r', 0, text.as_bytes()) {
            Some(_) => unix_lines(&text).replace('\0', ""),
            None => text,
        })
    }

    /// The first bytes of a file with invalid ones replaced, only to recognise its format.
    pub fn preview(self, head: &[u8]) -> String {
        self.encoding.unwrap_or(UTF_8).decode(head).0.into_owned()
    }
}

/// The encoding in a `meta` element or an XML declaration.
fn declaration(bytes: &[u8]) -> Option<&'static Encoding> {
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(DECLARATION_BYTES)]);
    let declared = head.to_ascii_lowercase().split('<').find_map(|tag| {
        let key = match tag.get(..4)? {
            "meta" => "charset",
            "?xml" => "encoding",
            _ => return None,
        };
        let (_, value) = tag.split_once(key)?;
        let value = value.trim_start_matches([' ', '=', '"', '\'']);
        encoding_named(value.split([' ', '"', '\'', ';', '/', '>']).next()?).ok()
    });
    // A declaration that reads as ASCII is not in UTF-16, whatever it says.
    declared.map(Encoding::output_encoding)
}

/// [`Charset::decode`] for a file whose encoding no option can name.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    Charset::default().decode(bytes)
}

pub fn unix_lines(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

pub fn is_binary(bytes: impl AsRef<[u8]>) -> bool {
    let bytes = bytes.as_ref();
    let is_unusual = |byte: &u8| u8::from(matches!(byte, 0..=8 | 0x0e..=0x1a | 0x1c..=0x1f));
    // A sum that fits a byte is vectorised.
    let unusual = |block: &[u8]| usize::from(block.iter().map(is_unusual).sum::<u8>());
    bytes.starts_with(b"%PDF-")
        || bytes.chunks(128).map(unusual).sum::<usize>() > 1 + bytes.len() / 50
}

/// Decodes the blocks of one text, and counts its lines for errors.
struct Blocks {
    decoder: Decoder,
    option: Option<&'static str>,
    line: u64,
    /// The last byte of the text so far.
    last: Option<u8>,
}

impl Blocks {
    fn new(charset: Charset) -> Self {
        Self {
            decoder: charset.encoding.unwrap_or(UTF_8).new_decoder(),
            option: charset.option,
            line: 1,
            last: None,
        }
    }

    /// Fills the empty `text`, up to the first invalid byte.
    fn decode(&mut self, bytes: &[u8], is_last: bool, text: &mut String) -> Result<(), NotText> {
        let decoder = &mut self.decoder;
        let longest = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        text.reserve(longest.unwrap_or_default());
        let (result, _) = decoder.decode_to_string_without_replacement(bytes, text, is_last);
        let (is_valid, encoding) = (result == DecoderResult::InputEmpty, decoder.encoding());
        // ASCII in UTF-16 or UTF-32 is valid UTF-8 too, with zeros in the first line or right after it.
        let first_line = || {
            text.bytes()
                .take(text.find('\n').map_or(usize::MAX, |it| it + 2))
        };
        let has_zeros = || first_line().any(|it| it == 0);
        if self.last.is_none()
            && (has_zeros() || !is_valid && encoding == UTF_8 && is_binary(bytes))
        {
            text.clear();
            return Err(NotText::Binary(self.option));
        }
        if is_valid && is_last {
            return Ok(());
        }
        let text = text.as_bytes();
        for at in memchr::memchr2_iter(b'\n', b'\r', text) {
            let before = at.checked_sub(1).map_or(self.last, |it| Some(text[it]));
            self.line += u64::from((before, text[at]) != (Some(b'\r'), b'\n'));
        }
        self.last = text.last().copied().or(self.last);
        is_valid.then_some(()).ok_or(NotText::Invalid {
            line: self.line,
            encoding: encoding.name(),
            option: self.option,
        })
    }
}

/// See [`Charset::reader`].
pub struct Decoded<R> {
    source: R,
    blocks: Blocks,
    text: Cursor<Vec<u8>>,
    /// What follows `text`, if no further block does.
    end: Option<Result<(), NotText>>,
}

impl<R: Read> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.text.fill_buf()?.is_empty() {
            if let Some(end) = self.end {
                return end.map(|()| 0).map_err(io::Error::from);
            }
            let (mut bytes, mut text) = (Vec::with_capacity(BLOCK_BYTES), String::new());
            let mut block = self.source.by_ref().take(BLOCK_BYTES as u64);
            let is_last = block.read_to_end(&mut bytes)? < BLOCK_BYTES;
            let decoded = self.blocks.decode(&bytes, is_last, &mut text);
            self.end = (is_last || decoded.is_err()).then_some(decoded);
            self.text = Cursor::new(text.into_bytes());
        }
        self.text.read(buffer)
    }
}

#[cfg(test)]
mod tests {
    use encoding_rs::{SHIFT_JIS, UTF_16BE, UTF_16LE, WINDOWS_1250, WINDOWS_1251, WINDOWS_1254};

    use super::*;

    const CLEAN: &str = "Café “Quay”\n\ncosts 5 €";

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    fn streamed(bytes: &[u8], charset: Charset) -> Result<String, String> {
        io::read_to_string(charset.reader(bytes)).map_err(|it| it.to_string())
    }

    #[test]
    fn a_byte_order_mark_decides_before_the_flag() {
        let marked = format!("\u{feff}{}", CLEAN.replace('\n', "\r\n"));
        let (little, big) = (
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
        );
        for bytes in [marked.as_bytes(), &little, &big] {
            for encoding in [None, Some(SHIFT_JIS)] {
                assert_eq!(
                    Charset::of_flag(encoding).decode(bytes).as_deref(),
                    Ok(CLEAN)
                );
            }
        }
    }

    #[test]
    fn another_encoding_is_read_only_when_it_is_named() {
        for (city, encoding) in [
            ("Łódź", WINDOWS_1250),
            ("Muğla", WINDOWS_1254),
            ("Москва", WINDOWS_1251),
            ("大阪", SHIFT_JIS),
        ] {
            let text = format!("id,name,city\r\n0,Bo,Oslo\r1,Ann Lee,{city}\n");
            let bytes = encoding.encode(&text).0;
            let error = streamed(&bytes, Charset::of_flag(None)).unwrap_err();
            assert!(
                error.starts_with("line 3 is not valid UTF-8") && error.ends_with("--encoding"),
                "{error}"
            );
            assert_eq!(
                streamed(&bytes, Charset::of_flag(Some(encoding))).unwrap(),
                text
            );
        }
        for text in ["id,name\n1,Ann", "Имя\nАнна", CLEAN] {
            for (bytes, encoding) in [
                (utf16(text, u16::to_le_bytes), UTF_16LE),
                (utf16(text, u16::to_be_bytes), UTF_16BE),
            ] {
                assert!(
                    streamed(&bytes, Charset::of_flag(None))
                        .unwrap_err()
                        .contains("utf-16le")
                );
                assert_eq!(
                    streamed(&bytes, Charset::of_flag(Some(encoding))).unwrap(),
                    text
                );
            }
        }
        let error = streamed(b"a\n\x91", Charset::of_flag(Some(SHIFT_JIS))).unwrap_err();
        assert!(
            error.starts_with("line 2 is not valid Shift_JIS"),
            "{error}"
        );
    }

    #[test]
    fn binary_data_is_refused() {
        let all: Vec<u8> = (0..=255).collect();
        for binary in [
            &b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR"[..],
            b"%PDF-1.7\n",
            &all,
            b"\xff\xfe\0\0a\0\0\0",
        ] {
            assert_eq!(decode(binary), Err(NotText::Binary(None)), "{binary:?}");
        }
    }

    #[test]
    fn characters_and_line_ends_may_span_blocks() {
        let text = "€\r\n".repeat(BLOCK_BYTES);
        assert_eq!(streamed(text.as_bytes(), Charset::default()).unwrap(), text);
        let error = streamed(&[text.as_bytes(), b"\xe9"].concat(), Charset::default()).unwrap_err();
        assert!(
            error.starts_with(&format!("line {} ", BLOCK_BYTES + 1)),
            "{error}"
        );
    }
}
