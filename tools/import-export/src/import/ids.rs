//! Refuses an import in which one memory would take the place of another, as when two tables are numbered from 1.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, Write as _};

use engram_client::{SpaceClient, types as v1};
use engram_types::rows::PackedRow;
use futures::future::try_join_all;

use super::inputs::Inputs;
use crate::Error;
use crate::formats::error::io_error;
use crate::formats::records::Kind;
use crate::formats::repeats::{Clash, Memories, find_clash};
use crate::formats::source::Source;

/// Memories in one read, so that the largest ones fit into its answer.
const IDS_PER_READ: usize = 12;
const READS_IN_FLIGHT: usize = 32;

const PREFIX_IDS: &str = "--prefix-ids with LABEL=FILE, which gives ids such as Person:1, and \
                          --column COLUMN=from:Person or to:Person for the ends of associations";

pub fn check_files(inputs: &Inputs, replaces: bool) -> Result<(), Error> {
    let memories = inputs
        .all
        .iter()
        .filter(|it| it.source.kind == Kind::Memories);
    let files = Vec::from_iter(memories.map(|it| Memories {
        source: &it.source,
        has_rows: it.embeddings.is_some(),
    }));
    let Some(Clash { id, places }) = find_clash(&files, replaces)? else {
        return Ok(());
    };
    let [(file, line), (other_file, other_line)] = places;
    let next = match file == other_file {
        true => {
            "--column NAME=id for each column of a unique key, or --replace, which keeps the last row"
        }
        false => PREFIX_IDS,
    };
    let message = format!(
        "{file}, line {line} and {other_file}, line {other_line} are different memories with the id {id:?}; nothing \
         was stored"
    );
    Err(Error::usage(message, next))
}

/// A row may update a memory, but one that shares no label with it is something else.
pub async fn check_space(inputs: &Inputs, space: &SpaceClient) -> Result<(), Error> {
    let files = inputs.all.iter().zip(&inputs.readings);
    // A record of JSON names the memory that it means, and may well change its labels.
    let tables = files.filter(|(_, it)| it.is_table() || it.name.is_some());
    let memories = tables.filter(|(it, _)| it.source.kind == Kind::Memories);
    let sources = Vec::from_iter(memories.map(|(it, _)| &it.source));
    let first = v1::ListRequest {
        limit: 1,
        ..Default::default()
    };
    if sources.is_empty() || space.list(first).await?.memories.is_empty() {
        return Ok(());
    }
    for source in sources {
        let file = source.name.clone();
        let failed = io_error(&file);
        let mut lines = BufReader::new(labelled_rows(source).map_err(&failed)?).lines();
        loop {
            let batch = lines.by_ref().take(IDS_PER_READ * READS_IN_FLIGHT);
            let rows: io::Result<Vec<Row>> =
                batch.map(|it| Ok(serde_json::from_str(&it?)?)).collect();
            let rows = rows.map_err(&failed)?;
            if rows.is_empty() {
                break;
            }
            let reads = Vec::from_iter(
                rows.chunks(IDS_PER_READ)
                    .map(|it| check_rows(&file, it, space)),
            );
            try_join_all(reads).await?;
        }
    }
    Ok(())
}

/// A line, with its id and its labels.
type Row = (u64, String, Vec<String>);

/// A temporary file of the rows that have labels.
fn labelled_rows(source: &Source) -> io::Result<File> {
    let (mut records, mut out) = (source.records()?, BufWriter::new(tempfile::tempfile()?));
    while let Some(record) = records.next_record()? {
        if let Ok(PackedRow::Memory(row)) = &record.row
            && !row.labels.is_empty()
        {
            serde_json::to_writer(&mut out, &(record.number, row.id, &row.labels))?;
            out.write_all(b"\n")?;
        }
    }
    let mut file = out.into_inner()?;
    file.rewind()?;
    Ok(file)
}

async fn check_rows(file: &str, rows: &[Row], space: &SpaceClient) -> Result<(), Error> {
    let request = v1::GetRequest {
        ids: rows.iter().map(|it| it.1.clone()).collect(),
        ..Default::default()
    };
    let memories = Box::pin(space.get_with(request)).await?.memories;
    for (line, id, labels) in rows {
        let is_other = |it: &&v1::Memory| {
            it.id == *id
                && !it.labels.is_empty()
                && !labels.iter().any(|label| it.labels.contains(label))
        };
        if let Some(v1::Memory { labels: stored, .. }) = memories.iter().find(is_other) {
            let message = format!(
                "{file}, line {line}: the id {id:?} is that of a memory with the labels {stored:?}, but the row has \
                 {labels:?}; nothing was stored"
            );
            return Err(Error::refused(
                message,
                format!("{PREFIX_IDS}; or --replace"),
            ));
        }
    }
    Ok(())
}
