//! A query vector from a file or a pipe: a JSON array of numbers, or a `.npy` with one row.

use std::io::Read as _;
use std::path::PathBuf;
use std::str::FromStr;

use engram_types::limits::DIMENSION_MAX;

use crate::terminal::failure::{Exit, Failure};
use engram_import_export::formats::decode::{decompressed, peek, utf8};
use engram_import_export::formats::lines::LINE_BYTES_MAX;
use engram_import_export::formats::npy::{MAGIC, NpyReader};
use engram_import_export::formats::stream::{Stream, name_of};

#[derive(Clone, Debug)]
pub struct VectorFile(PathBuf);

impl FromStr for VectorFile {
    type Err = std::convert::Infallible;
    fn from_str(path: &str) -> Result<Self, Self::Err> {
        Ok(Self(path.into()))
    }
}

impl VectorFile {
    /// Reads the file once, and recognises its format by content; `-` is standard input.
    ///
    /// # Errors
    /// When the file does not hold exactly one vector.
    pub fn read(&self) -> Result<Vec<f32>, Failure> {
        let next = "a file with a JSON array of numbers, or a .npy with one row";
        let usage = |message| Failure::new(Exit::Usage, message, next);
        if self.0.is_dir() {
            return Err(usage(format!("{}: it is a directory", self.0.display())));
        }
        let stream = Stream::open(&self.0).map_err(anyhow::Error::from);
        let vector = stream.and_then(read_vector);
        vector.map_err(|error| usage(format!("{}: {error}", name_of(&self.0))))
    }
}

fn read_vector(stream: Stream) -> anyhow::Result<Vec<f32>> {
    let (head, bytes) = peek(decompressed(stream.into_raw()?)?)?;
    let vector = if head.starts_with(MAGIC) {
        let mut reader = NpyReader::new(bytes)?;
        let rows = reader.rows();
        anyhow::ensure!(rows == 1, "it has {rows} rows; expected one vector");
        let row = reader.next_row()?;
        // Reading to the end verifies the length and a gzip checksum.
        reader.next_row()?;
        row.unwrap_or_default()
    } else {
        let mut text = Vec::new();
        utf8(bytes)?
            .take(LINE_BYTES_MAX as u64 + 1)
            .read_to_end(&mut text)?;
        anyhow::ensure!(
            text.len() <= LINE_BYTES_MAX,
            "it is longer than {LINE_BYTES_MAX} bytes"
        );
        parse_json(text.trim_ascii_end())?
    };
    // An empty vector would be taken for no embedding at all.
    anyhow::ensure!(
        (1..=DIMENSION_MAX as usize).contains(&vector.len()),
        "the vector has {} components; expected 1 to {DIMENSION_MAX}",
        vector.len()
    );
    Ok(vector)
}

/// An array of numbers, or an array of one such array, as models return for a batch of one.
fn parse_json(text: &[u8]) -> anyhow::Result<Vec<f32>> {
    anyhow::ensure!(!text.is_empty(), "it is empty");
    let invalid = |error: serde_json::Error| {
        anyhow::anyhow!("it is not a JSON array of finite numbers: {error}")
    };
    let inner = text.trim_ascii_start().strip_prefix(b"[");
    if !inner.is_some_and(|inner| inner.trim_ascii_start().starts_with(b"[")) {
        return serde_json::from_slice(text).map_err(invalid);
    }
    let mut rows: Vec<Vec<f32>> = serde_json::from_slice(text).map_err(invalid)?;
    anyhow::ensure!(
        rows.len() == 1,
        "it has {} rows; expected one vector",
        rows.len()
    );
    Ok(rows.remove(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use engram_import_export::formats::npy::NpyWriter;

    #[test]
    fn both_formats_are_read_and_others_refused() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let file = |name: &str| VectorFile(directory.path().join(name));
        std::fs::write(&file("v.json").0, "[1, 2.5]").expect("writable");
        assert_eq!(file("v.json").read().expect("readable"), [1.0, 2.5]);
        std::fs::write(&file("bad.json").0, "{\"a\": 1}").expect("writable");
        assert_eq!(
            file("bad.json").read().expect_err("no array").exit,
            Exit::Usage
        );
        assert!(file("none.json").read().is_err());

        let target = std::fs::File::create(&file("v.npy").0).expect("writable");
        let mut writer = NpyWriter::new(target, 2).expect("writable");
        writer.write_row(&[1.0, 2.5]).expect("writable");
        writer.finish().expect("writable");
        assert_eq!(file("v.npy").read().expect("readable"), [1.0, 2.5]);
    }
}
