//! Compares the associations of an import with those of the space, so that none is lost or doubled.

use std::fs::{self, File};
use std::path::PathBuf;

use clap::ValueEnum;
use engram_client::{SpaceClient, types as v1};
use engram_platform::{directories, files};
use engram_seams::terminal::{counted, thousands};

use crate::bulk::input::Input;
use crate::formats::Numbering;
use crate::formats::records::Kind;
use crate::{Bars, Error};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum EqualRows {
    /// They are further relationships, such as next month's rent
    Add,
    /// They are the stored relationships, as in a newer copy of a table
    Skip,
}

/// The space that an import adds to.
pub struct Target<'a> {
    pub space: &'a SpaceClient,
    pub id: u64,
    pub equal_rows: Option<EqualRows>,
    pub progress: Bars,
}

/// The records that were left out, because the space has their relationships.
#[derive(Default)]
pub struct Present {
    pub count: u64,
    /// The files that have some.
    pub files: Vec<String>,
    /// An empty file that says that the space has a part of these very records.
    mark: Option<PathBuf>,
}

impl Present {
    /// Without the mark, a repetition only has to be confirmed. So an error is ignored.
    pub fn begin(&self) {
        if let Some((mark, directory)) = self.mark.as_ref().and_then(|it| Some((it, it.parent()?)))
        {
            drop(files::create_private(directory).and_then(|()| File::create(mark)));
        }
    }

    /// The space has all records.
    pub fn finish(&self) {
        drop(self.mark.as_ref().map(fs::remove_file));
    }
}

/// Without a `target`, the records are numbered as if the space were empty.
pub async fn keep_apart(
    inputs: &mut [Input],
    target: Option<Target<'_>>,
) -> Result<Present, Error> {
    let edges = inputs.iter_mut().filter(|it| it.source.kind == Kind::Edges);
    let mut sources = Vec::from_iter(edges.map(|it| &mut it.source));
    let names = Vec::from_iter(sources.iter().map(|it| it.name.clone()));
    let mut numbering = Numbering::read(&mut sources)?;
    let (mut present, mut is_decided) = (Present::default(), true);
    if let Some(target) = target.filter(|_| !sources.is_empty()) {
        if target.equal_rows == Some(EqualRows::Add) {
            numbering.add_equal_records();
        } else {
            let identity = format!(
                "{} {} {}",
                target.space.name(),
                target.id,
                numbering.digest()
            );
            let name = format!("engram/imports/{}", blake3::hash(identity.as_bytes()));
            present.mark = directories::state().map(|it| it.join(name));
        }
        is_decided =
            target.equal_rows.is_some() || present.mark.as_ref().is_some_and(|it| it.exists());
        Box::pin(add_stored(&target, &mut numbering)).await?;
    }
    for (name, overlap) in names.into_iter().zip(numbering.apply(sources)?) {
        if !is_decided && overlap.equal > 0 && overlap.present < overlap.records {
            let equal = counted(
                overlap.equal,
                "row equals a stored relationship",
                "rows equal stored relationships",
            );
            let new = thousands(overlap.records - overlap.present);
            return Err(Error::refused(
                format!(
                    "{name}: {equal} and may be new or repeated, beside {new} that the space lacks; nothing was stored"
                ),
                "the same command with --equal-rows add, if all rows are new; or with --equal-rows skip, if the file repeats earlier rows",
            ));
        }
        present.count += overlap.present;
        present.files.extend((overlap.present > 0).then_some(name));
    }
    Ok(present)
}

async fn add_stored(target: &Target<'_>, numbering: &mut Numbering) -> Result<(), Error> {
    let request = v1::ExportRequest {
        edges: true,
        ..Default::default()
    };
    let mut stream = Box::pin(target.space.export_with_dangling_edges(request)).await?;
    let bar = (target.progress)("comparing", None);
    while let Some(batch) = stream.next().await? {
        batch
            .edges
            .iter()
            .try_for_each(|it| numbering.add_stored(it))?;
        bar.inc(batch.edges.len() as u64);
    }
    bar.finish_and_clear();
    Ok(())
}
