//! From the bytes of HTML, XML or JSON to text.

use encoding_rs::{Encoding, ISO_2022_JP, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

/// Bytes at the start of a page in which it may declare its encoding.
const DECLARATION_BYTES: usize = 16 << 10;

/// Valid UTF-8 wins over the declared encoding, because editors convert files without updating it.
/// Without a declaration, bytes that are not UTF-8 are Windows-1252.
pub(crate) fn text(bytes: &[u8], declared: Option<&'static Encoding>) -> String {
    let encoding = Encoding::for_bom(bytes).map(|(encoding, _)| encoding);
    let encoding = encoding.or(match bytes {
        [1..=255, 0, 1..=255, 0, ..] => Some(UTF_16LE),
        [0, 1..=255, 0, 1..=255, ..] => Some(UTF_16BE),
        _ => declared.filter(|it| *it == ISO_2022_JP || str::from_utf8(bytes).is_err()),
    });
    if let Some(encoding) = encoding.filter(|it| *it != UTF_8) {
        return encoding.decode(bytes).0.into_owned();
    }
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        text += &WINDOWS_1252.decode_without_bom_handling(chunk.invalid()).0;
    }
    text
}

pub(crate) fn is_binary(text: &str) -> bool {
    let controls = text.bytes().filter(|it| *it < b'\t').count();
    text.starts_with("%PDF-") || controls > 1 + text.len() / 100
}

/// HTML or XML, in the encoding of its `meta` element or its XML declaration.
pub(crate) fn markup(bytes: &[u8]) -> String {
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(DECLARATION_BYTES)]);
    let declared = head.to_ascii_lowercase().split('<').find_map(|tag| {
        let key = match tag.get(..4)? {
            "meta" => "charset",
            "?xml" => "encoding",
            _ => return None,
        };
        let (_, value) = tag.split_once(key)?;
        let value = value.trim_start_matches([' ', '=', '"', '\'']);
        let label = value.split([' ', '"', '\'', ';', '/', '>']).next()?;
        Encoding::for_label_no_replacement(label.as_bytes())
    });
    // A declaration that reads as ASCII is not in UTF-16, whatever it says.
    text(bytes, declared.map(Encoding::output_encoding))
}
