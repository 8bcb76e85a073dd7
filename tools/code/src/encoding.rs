//! The text of a source file.

use engram_encoding::text::{Charset, Encoding, NotText, encoding_named};

/// UTF-8, unless the file has a byte order mark or declares another encoding.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let encoding = bytes.split(|it| *it == b'\n').take(2).find_map(declared);
    Charset {
        encoding,
        option: None,
    }
    .decode(bytes)
}

/// Python's comment `# -*- coding: latin-1 -*-`.
fn declared(line: &[u8]) -> Option<&'static Encoding> {
    let comment = String::from_utf8_lossy(line.trim_ascii_start().strip_prefix(b"#")?);
    let value = comment.split_once("coding")?.1.strip_prefix([':', '='])?;
    let name = value.split_whitespace().next()?;
    let spellings = [
        name.to_owned(),
        name.replace('_', "-"),
        name.replace(['-', '_'], ""),
    ];
    let encoding = spellings.iter().find_map(|it| encoding_named(it).ok())?;
    Some(encoding.output_encoding())
}
