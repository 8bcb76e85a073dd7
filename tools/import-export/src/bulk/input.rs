//! What the loader reads: a source of records, and perhaps a file of their embeddings.

use std::io::BufReader;
use std::path::Path;

use crate::formats::error::LoadError;
use crate::formats::layout::SCHEMAS;
use crate::formats::npy::{NpyError, NpyReader};
use crate::formats::records::Kind;
use crate::formats::source::Source;

/// A `.npy` of embeddings.
#[derive(Clone)]
pub struct Rows {
    source: Source,
    count: usize,
    dimension: usize,
}

/// One source of records to load.
#[derive(Clone)]
pub struct Input {
    pub source: Source,
    /// One row for each memory.
    pub embeddings: Option<Rows>,
}

fn npy_error(source: &Source, error: NpyError) -> LoadError {
    let file = source.name.clone();
    LoadError::Npy { file, error }
}

impl Rows {
    /// # Errors
    /// When the source is not a `.npy` of embeddings.
    pub fn new(source: Source) -> Result<Self, LoadError> {
        let shape = || -> Result<_, NpyError> {
            let length = source.length()?;
            let reader = NpyReader::new(source.bytes()?)?;
            reader.check_length(length)?;
            Ok((reader.rows(), reader.dimension()))
        };
        let (count, dimension) = shape().map_err(|it| npy_error(&source, it))?;
        Ok(Self {
            source,
            count,
            dimension,
        })
    }

    #[must_use]
    pub fn dimension(&self) -> usize {
        self.dimension
    }

    /// Starts a pass. The function returns one row after the other.
    pub(super) fn read(
        &self,
    ) -> Result<impl FnMut() -> Result<Option<Vec<f32>>, LoadError>, LoadError> {
        let open = || NpyReader::new(BufReader::new(self.source.bytes()?));
        let mut reader = open().map_err(|it| npy_error(&self.source, it))?;
        Ok(move || reader.next_row().map_err(|it| npy_error(&self.source, it)))
    }
}

impl Input {
    pub fn memories(mut source: Source, embeddings: Option<Rows>) -> Self {
        source.kind = Kind::Memories;
        Self { source, embeddings }
    }

    pub fn edges(mut source: Source) -> Self {
        source.kind = Kind::Edges;
        let embeddings = None;
        Self { source, embeddings }
    }

    /// Finds damaged files, and rows that do not match the records, before anything is sent.
    pub fn check(&mut self) -> Result<(), LoadError> {
        let lines = self.source.count()?;
        match &self.embeddings {
            Some(rows) if rows.count as u64 != lines => Err(LoadError::RowCount {
                embeddings: rows.source.name.clone(),
                rows: rows.count,
                memories: self.source.name.clone(),
                lines,
            }),
            _ => Ok(()),
        }
    }

    pub(super) fn check_dimension(&self, expected: u32) -> Result<(), LoadError> {
        match &self.embeddings {
            Some(rows) if rows.dimension != expected as usize => Err(LoadError::Dimension {
                embeddings: rows.source.name.clone(),
                actual: rows.dimension,
                expected,
            }),
            _ => Ok(()),
        }
    }

    /// Whether it is the file of an export whose records are sent as memories, but are none.
    pub(super) fn holds_schemas(&self) -> bool {
        self.source.kind == Kind::Memories && Path::new(&self.source.name).ends_with(SCHEMAS)
    }
}
