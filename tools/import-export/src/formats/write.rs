//! Chooses the writer of an export, and the names of its files.

use std::fs::File;
use std::io::{self, BufWriter};
use std::path::Path;

use serde::Serialize;

use super::delimited::Headings;
use super::layout::{EDGES, EMBEDDINGS, MEMORIES};
use super::records::Kind;
use super::sheet::Sheet;
use super::{delimited, graphml, parquet};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum ExportFormat {
    /// JSON Lines, and a .npy file of embeddings
    #[default]
    Jsonl,
    /// CSV with plain headers
    Csv,
    /// Tab-separated values with plain headers
    Tsv,
    /// CSV with Neo4j's headers
    Neo4j,
    /// CSV with Gremlin's headers
    Gremlin,
    /// One GraphML file
    Graphml,
    /// Parquet, with embeddings as lists of floats
    Parquet,
}

impl ExportFormat {
    /// Whether any format has a file of this name.
    pub fn has_file(name: &str) -> bool {
        let formats = <Self as clap::ValueEnum>::value_variants();
        formats.iter().any(|it| it.files().contains(&name))
    }

    /// The files that every export of this format has.
    pub fn files(self) -> &'static [&'static str] {
        match self {
            Self::Jsonl => &[MEMORIES, EMBEDDINGS, EDGES],
            Self::Csv | Self::Neo4j | Self::Gremlin => &["memories.csv", "edges.csv"],
            Self::Tsv => &["memories.tsv", "edges.tsv"],
            Self::Graphml => &["graph.graphml"],
            Self::Parquet => &["memories.parquet", "edges.parquet"],
        }
    }
}

/// The records of an export in a format with columns.
pub struct Staged {
    format: ExportFormat,
    memories: Sheet,
    edges: Sheet,
}

impl Staged {
    /// `None` for JSON Lines, which are written as they arrive.
    pub fn new(format: ExportFormat, directory: &Path) -> io::Result<Option<Self>> {
        if format == ExportFormat::Jsonl {
            return Ok(None);
        }
        Ok(Some(Self {
            format,
            memories: Sheet::new(Kind::Memories, directory)?,
            edges: Sheet::new(Kind::Edges, directory)?,
        }))
    }

    pub(crate) fn is_for_database(&self) -> bool {
        matches!(
            self.format,
            ExportFormat::Neo4j | ExportFormat::Gremlin | ExportFormat::Graphml
        )
    }

    pub fn add(&mut self, kind: Kind, record: &impl Serialize) -> io::Result<()> {
        match kind {
            Kind::Memories => self.memories.add(record),
            Kind::Edges => self.edges.add(record),
        }
    }

    /// Writes the [`ExportFormat::files`], which the caller has yet to flush.
    pub fn finish(mut self, directory: &Path) -> io::Result<Vec<BufWriter<File>>> {
        let create = |name| File::create(directory.join(name)).map(BufWriter::new);
        let files = self.format.files().iter().map(create);
        let mut files: Vec<_> = files.collect::<io::Result<_>>()?;
        if self.format == ExportFormat::Graphml {
            graphml::write(&mut self.memories, &mut self.edges, &mut files[0])?;
            return Ok(files);
        }
        for (sheet, file) in [&mut self.memories, &mut self.edges]
            .into_iter()
            .zip(&mut files)
        {
            match self.format {
                ExportFormat::Csv => delimited::write(sheet, b',', Headings::Plain, file),
                ExportFormat::Tsv => delimited::write(sheet, b'\t', Headings::Plain, file),
                ExportFormat::Neo4j => delimited::write(sheet, b',', Headings::Neo4j, file),
                ExportFormat::Gremlin => delimited::write(sheet, b',', Headings::Gremlin, file),
                ExportFormat::Parquet => parquet::write(sheet, file),
                ExportFormat::Jsonl | ExportFormat::Graphml => {
                    unreachable!("not one file per sheet")
                }
            }?;
        }
        Ok(files)
    }
}
