//! Writes the elements of PackStream, each in its shortest form.

use super::marker;

/// A list, map or structure is a header, which its items follow.
pub(crate) trait Write {
    fn null(&mut self) -> &mut Self;
    fn boolean(&mut self, value: bool) -> &mut Self;
    fn int(&mut self, value: i64) -> &mut Self;
    fn float(&mut self, value: f64) -> &mut Self;
    fn string(&mut self, text: &str) -> &mut Self;
    fn binary(&mut self, bytes: &[u8]) -> &mut Self;
    fn list(&mut self, items: usize) -> &mut Self;
    fn map(&mut self, entries: usize) -> &mut Self;
    fn structure(&mut self, tag: u8, fields: u8) -> &mut Self;

    fn strings(&mut self, texts: &[impl AsRef<str>]) -> &mut Self {
        self.list(texts.len());
        for text in texts {
            self.string(text.as_ref());
        }
        self
    }
}

fn put<'a>(out: &'a mut Vec<u8>, marker: u8, bytes: &[u8]) -> &'a mut Vec<u8> {
    out.push(marker);
    out.extend_from_slice(bytes);
    out
}

fn header(out: &mut Vec<u8>, tiny: Option<u8>, marker: u8, size: usize) -> &mut Vec<u8> {
    let bytes = u32::try_from(size)
        .expect("no value has 4 GiB")
        .to_be_bytes();
    match (size, tiny) {
        (0..0x10, Some(tiny)) => put(out, tiny | bytes[3], &[]),
        (0..0x100, _) => put(out, marker, &bytes[3..]),
        (0..0x1_0000, _) => put(out, marker + 1, &bytes[2..]),
        _ => put(out, marker + 2, &bytes),
    }
}

impl Write for Vec<u8> {
    fn null(&mut self) -> &mut Self {
        put(self, marker::NULL, &[])
    }

    fn boolean(&mut self, value: bool) -> &mut Self {
        put(self, if value { marker::TRUE } else { marker::FALSE }, &[])
    }

    #[allow(clippy::match_overlapping_arm, reason = "the first form that fits")]
    fn int(&mut self, value: i64) -> &mut Self {
        let bytes = value.to_be_bytes();
        match value {
            -0x10..0x80 => put(self, bytes[7], &[]),
            -0x80..0x80 => put(self, marker::INT_8, &bytes[7..]),
            -0x8000..0x8000 => put(self, marker::INT_16, &bytes[6..]),
            -0x8000_0000..0x8000_0000 => put(self, marker::INT_32, &bytes[4..]),
            _ => put(self, marker::INT_64, &bytes),
        }
    }

    fn float(&mut self, value: f64) -> &mut Self {
        put(self, marker::FLOAT, &value.to_be_bytes())
    }

    fn string(&mut self, text: &str) -> &mut Self {
        header(self, Some(marker::TINY_STRING), marker::STRING, text.len());
        self.extend_from_slice(text.as_bytes());
        self
    }

    fn binary(&mut self, bytes: &[u8]) -> &mut Self {
        header(self, None, marker::BYTES, bytes.len()).extend_from_slice(bytes);
        self
    }

    fn list(&mut self, items: usize) -> &mut Self {
        header(self, Some(marker::TINY_LIST), marker::LIST, items)
    }

    fn map(&mut self, entries: usize) -> &mut Self {
        header(self, Some(marker::TINY_MAP), marker::MAP, entries)
    }

    fn structure(&mut self, tag: u8, fields: u8) -> &mut Self {
        put(self, marker::STRUCTURE | fields, &[tag])
    }
}
