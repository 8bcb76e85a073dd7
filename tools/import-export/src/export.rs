//! Writes a space into a directory that an import reads back.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};

use engram_client::{SpaceClient, types as v1};
use engram_types::transaction::is_schema_id;
use indicatif::ProgressBar;
use serde::Serialize;

use crate::formats::jsonl::{EdgeLine, MemoryLine, WithTimes};
use crate::formats::layout::{
    BARE_MEMORIES, DANGLING_EDGES, EDGES, EMBEDDINGS, MANIFEST, MEMORIES, Manifest, SCHEMAS,
    Settings,
};
use crate::formats::npy::NpyWriter;
use crate::formats::records::Kind;
use crate::formats::{ExportFormat, Staged};
use crate::{Bars, Error};

/// How often an export starts again to get one moment. Then it fails.
const EXPORT_RESTARTS_MAX: u32 = 2;

/// One export of a space.
pub struct Export<'a> {
    pub directory: &'a Path,
    pub format: ExportFormat,
    /// Overwrites an earlier export.
    pub force: bool,
    pub progress: Bars,
    pub warn: &'a dyn Fn(&str),
}

impl Export<'_> {
    /// `total` is the number of memories and associations, if that is known. A failed export leaves no files.
    pub async fn run(
        &self,
        space: &SpaceClient,
        settings: &v1::Space,
        total: Option<u64>,
    ) -> Result<Written, Error> {
        let mut restarts = 0;
        loop {
            let mut writer = Writer::new(self.directory, settings, self.format, self.force)?;
            let copied = copy(space, &mut writer, (self.progress)("export", total)).await;
            let error = match copied.and_then(|()| writer.finish()) {
                Ok(written) => return Ok(written),
                Err(error) => error,
            };
            // Other programs would take the files for a whole export.
            for name in files_of(self.format) {
                drop(std::fs::remove_file(self.directory.join(name)));
            }
            let is_lost = matches!(&error, Error::Client(it) if it.code == "SNAPSHOT_LOST");
            if !is_lost || restarts == EXPORT_RESTARTS_MAX {
                return Err(error);
            }
            (self.warn)("the export lost its snapshot, and starts again");
            restarts += 1;
        }
    }
}

fn files_of(format: ExportFormat) -> Vec<&'static str> {
    [
        format.files(),
        &[BARE_MEMORIES, DANGLING_EDGES, SCHEMAS, MANIFEST],
    ]
    .concat()
}

async fn copy(space: &SpaceClient, writer: &mut Writer, bar: ProgressBar) -> Result<(), Error> {
    let request = v1::ExportRequest {
        memories: true,
        embeddings: true,
        edges: true,
        ..Default::default()
    };
    let mut stream = space.export_with_dangling_edges(request).await?;
    while let Some(batch) = stream.next().await? {
        bar.inc((batch.memories.len() + batch.edges.len()) as u64);
        batch
            .memories
            .into_iter()
            .try_for_each(|memory| writer.memory(memory))?;
        let targets: BTreeSet<String> = batch.edges.iter().map(|edge| edge.to.clone()).collect();
        let targets = Vec::from_iter(targets);
        let missing = space
            .missing(&targets, v1::Consistency::Linearizable)
            .await?;
        let missing = BTreeSet::from_iter(missing);
        for edge in &batch.edges {
            writer.edge(edge, missing.contains(&edge.to))?;
        }
    }
    bar.finish();
    Ok(())
}

#[derive(Serialize)]
struct WithProperties<'a> {
    #[serde(flatten)]
    line: &'a EdgeLine,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    properties: BTreeMap<String, serde_json::Value>,
}

/// The files of an export.
struct Writer {
    directory: PathBuf,
    dimension: usize,
    manifest: Manifest,
    body: Body,
    /// JSON Lines in every format, since other tools refuse an edge without its target.
    dangling: Option<BufWriter<File>>,
    /// Also JSON Lines in every format.
    schemas: Option<BufWriter<File>>,
    written: Written,
}

enum Body {
    Lines {
        memories: BufWriter<File>,
        embeddings: NpyWriter<BufWriter<File>>,
        bare: Option<BufWriter<File>>,
        edges: BufWriter<File>,
    },
    Staged(Staged),
}

/// What was written.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Written {
    /// Memories with an embedding.
    pub memories: u64,
    /// Memories without one.
    pub bare: u64,
    /// Associations whose target exists.
    pub edges: u64,
    pub dangling: u64,
}

impl Writer {
    fn new(
        directory: &Path,
        space: &v1::Space,
        format: ExportFormat,
        force: bool,
    ) -> Result<Self, Error> {
        std::fs::create_dir_all(directory).map_err(|error| at(directory, &error))?;
        for name in files_of(format) {
            let path = directory.join(name);
            if path.exists() && !force {
                let message = format!("{} already exists", path.display());
                return Err(Error::usage(message, "another --output-dir, or --force"));
            }
        }
        let manifest = Manifest {
            complete: false,
            files: format.files().iter().copied().map(String::from).collect(),
            settings: Settings::of(space),
        };
        manifest
            .write(directory)
            .map_err(|error| at(&directory.join(MANIFEST), &error))?;
        // An earlier export may have left files that this one does not write.
        for name in [BARE_MEMORIES, DANGLING_EDGES, SCHEMAS] {
            drop(std::fs::remove_file(directory.join(name)));
        }
        let dimension = space.dimension as usize;
        let body = match Staged::new(format, directory).map_err(|error| at(directory, &error))? {
            Some(staged) => Body::Staged(staged),
            None => Body::Lines {
                memories: create(directory, MEMORIES)?,
                embeddings: NpyWriter::new(create(directory, EMBEDDINGS)?, dimension)?,
                bare: None,
                edges: create(directory, EDGES)?,
            },
        };
        Ok(Self {
            directory: directory.to_owned(),
            dimension,
            manifest,
            body,
            dangling: None,
            schemas: None,
            written: Written::default(),
        })
    }

    fn memory(&mut self, mut memory: v1::Memory) -> Result<(), Error> {
        if is_schema_id(&memory.id) {
            let line = WithTimes {
                created_millis: Some(memory.created_millis),
                updated_millis: memory.updated_millis,
                line: &MemoryLine::of(memory),
            };
            return write_line(created(&mut self.schemas, &self.directory, SCHEMAS)?, &line);
        }
        match memory.embedding.len() {
            0 => self.written.bare += 1,
            actual if actual == self.dimension => self.written.memories += 1,
            actual => {
                let message = format!(
                    "the embedding of memory {:?} has dimension {actual}, but the space has {}",
                    memory.id, self.dimension
                );
                return Err(Error::unavailable(message, "engram verify SPACE --deep"));
            }
        }
        let row = match self.body {
            Body::Lines { .. } => std::mem::take(&mut memory.embedding),
            Body::Staged(_) => Vec::new(),
        };
        let line = WithTimes {
            created_millis: Some(memory.created_millis),
            updated_millis: memory.updated_millis,
            line: &MemoryLine::of(memory),
        };
        match &mut self.body {
            Body::Staged(staged) => Ok(staged.add(Kind::Memories, &line)?),
            Body::Lines { bare, .. } if row.is_empty() => {
                write_line(created(bare, &self.directory, BARE_MEMORIES)?, &line)
            }
            Body::Lines {
                memories,
                embeddings,
                ..
            } => {
                embeddings.write_row(&row)?;
                write_line(memories, &line)
            }
        }
    }

    fn edge(&mut self, edge: &v1::Edge, is_dangling: bool) -> Result<(), Error> {
        match is_dangling {
            true => self.written.dangling += 1,
            false => self.written.edges += 1,
        }
        let mut properties = edge.json_properties();
        let mut lines = EdgeLine::of(edge);
        // Another database would make a relationship of each line.
        let is_one_row = matches!(&self.body, Body::Staged(it) if it.is_for_database());
        if is_one_row && !is_dangling && lines.len() > 1 {
            lines.truncate(1);
            lines[0].confidence = Some(edge.stored().1);
        }
        lines.iter().try_for_each(|line| {
            // The first line of an association carries its properties.
            let properties = std::mem::take(&mut properties);
            let line = WithTimes {
                line: &WithProperties { line, properties },
                created_millis: None,
                updated_millis: edge.updated_millis,
            };
            match &mut self.body {
                _ if is_dangling => write_line(
                    created(&mut self.dangling, &self.directory, DANGLING_EDGES)?,
                    &line,
                ),
                Body::Lines { edges, .. } => write_line(edges, &line),
                Body::Staged(staged) => Ok(staged.add(Kind::Edges, &line)?),
            }
        })
    }

    fn finish(mut self) -> Result<Written, Error> {
        let (mut files, bare) = match self.body {
            Body::Lines {
                memories,
                embeddings,
                bare,
                edges,
            } => (vec![memories, edges, embeddings.finish()?], bare),
            Body::Staged(staged) => {
                let failed =
                    |error| Error::usage(format!("{}: {error}", self.directory.display()), "");
                (staged.finish(&self.directory).map_err(failed)?, None)
            }
        };
        for (name, file) in [
            (BARE_MEMORIES, bare),
            (DANGLING_EDGES, self.dangling),
            (SCHEMAS, self.schemas),
        ] {
            if let Some(file) = file {
                self.manifest.files.push(name.to_owned());
                files.push(file);
            }
        }
        // The manifest must not claim data that a power cut could still take.
        for mut file in files {
            let synced = file.flush().and_then(|()| file.get_ref().sync_all());
            synced.map_err(|error| at(&self.directory, &error))?;
        }
        self.manifest.complete = true;
        self.manifest
            .write(&self.directory)
            .map_err(|error| at(&self.directory, &error))?;
        Ok(self.written)
    }
}

fn at(path: &Path, error: &std::io::Error) -> Error {
    Error::usage(
        format!("{}: {error}", path.display()),
        "another --output-dir",
    )
}

fn create(directory: &Path, name: &str) -> Result<BufWriter<File>, Error> {
    let path = directory.join(name);
    File::create(&path)
        .map(BufWriter::new)
        .map_err(|error| at(&path, &error))
}

/// An optional file, which is created at its first use.
fn created<'a>(
    file: &'a mut Option<BufWriter<File>>,
    directory: &Path,
    name: &str,
) -> Result<&'a mut BufWriter<File>, Error> {
    Ok(match file {
        Some(file) => file,
        None => file.insert(create(directory, name)?),
    })
}

fn write_line(file: &mut BufWriter<File>, line: &impl Serialize) -> Result<(), Error> {
    let write = || -> std::io::Result<()> {
        serde_json::to_writer(&mut *file, line)?;
        file.write_all(b"\n")
    };
    let mut write = write;
    Ok(write()?)
}

#[cfg(test)]
mod tests {
    use engram_types::rows::PackedRow;

    use super::*;
    use crate::formats::npy::NpyReader;
    use crate::formats::source::Source;

    fn memory(id: &str, embedding: Vec<f32>) -> v1::Memory {
        v1::Memory {
            id: id.into(),
            content: "c".into(),
            embedding,
            ..Default::default()
        }
    }

    #[test]
    fn an_export_reads_back_row_by_line() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let space = v1::Space {
            dimension: 2,
            ..Default::default()
        };
        let mut writer = Writer::new(directory.path(), &space, ExportFormat::Jsonl, false)
            .expect("an empty directory");
        let memories = [
            memory("a", vec![1.0, 2.0]),
            memory("b", vec![]),
            memory("c", vec![3.0, 4.0]),
        ];
        for memory in memories.clone() {
            writer.memory(memory).expect("writable");
        }
        let edge = v1::Edge {
            from: "a".into(),
            to: "c".into(),
            relation: "r".into(),
            weight: 0.5,
            evidence: 1.5,
            ..Default::default()
        };
        writer.edge(&edge, false).expect("writable");
        let written = writer.finish().expect("writable");
        assert_eq!(
            written,
            Written {
                memories: 2,
                bare: 1,
                edges: 1,
                dangling: 0
            }
        );

        let open = |name: &str| {
            std::io::BufReader::new(File::open(directory.path().join(name)).expect("written"))
        };
        let mut rows = NpyReader::new(open(EMBEDDINGS)).expect("a .npy");
        let source = Source::open(&directory.path().join(MEMORIES)).expect("written");
        let mut records = source.records().expect("readable");
        for expected in [&memories[0], &memories[2]] {
            let record = records.next_record().expect("readable").expect("a line");
            let Ok(PackedRow::Memory(found)) = record.row else {
                panic!("{} is no memory", record.text);
            };
            let row = rows.next_row().expect("readable").expect("a row");
            assert_eq!(found.content, expected.content);
            assert_eq!(memory(found.id, row), *expected);
        }
        assert!(rows.next_row().expect("the end").is_none());
        let again = Writer::new(directory.path(), &space, ExportFormat::Jsonl, false);
        assert!(
            matches!(again, Err(Error::Usage { .. })),
            "files are not overwritten unasked"
        );
        assert!(Writer::new(directory.path(), &space, ExportFormat::Jsonl, true).is_ok());
    }
}
