//! A query vector from a file or a pipe: a JSON array of numbers, or a `.npy` with one row.

use std::io::Read as _;
use std::path::PathBuf;
use std::str::FromStr;

use engram_client::types as v1;
use engram_types::limits::DIMENSION_MAX;
use engram_types::model::Metric;

use crate::formats::decode::{peek, utf8};
use crate::formats::lines::LINE_BYTES_MAX;
use crate::formats::npy::{MAGIC, NpyReader};
use crate::formats::source::{Source, name_of};
use crate::terminal::failure::{Exit, Failure};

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
        let source = Source::open(&self.0).map_err(|error| usage(error.to_string()))?;
        read_vector(source).map_err(|error| usage(format!("{}: {error}", name_of(&self.0))))
    }
}

fn read_vector(source: Source) -> anyhow::Result<Vec<f32>> {
    let (head, bytes) = peek(source.into_bytes()?)?;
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

#[must_use]
pub fn metric_of(metric: v1::Metric) -> Metric {
    match metric {
        v1::Metric::Unspecified | v1::Metric::Cosine => Metric::Cosine,
        v1::Metric::Dot => Metric::Dot,
        v1::Metric::L2 => Metric::L2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::npy::NpyWriter;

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
