//! Writes a pack of a space that a client reaches. The work is done here, so that the nodes only read.

use std::fs::File;
use std::io;
use std::path::Path;

use engram_client::SpaceClient;
use engram_cluster::seams::Seams;
use engram_core::partition::WholeRecord;
use engram_core::transaction::Numbering;
use engram_pack::Writer;
pub use engram_pack::Written;
use engram_proto::convert::decode_record;
use futures::future::LocalBoxFuture;

#[derive(Debug, thiserror::Error)]
pub enum PackError {
    #[error(transparent)]
    Client(#[from] Box<engram_client::Error>),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The file appears whole or not at all. `progress` is told the number of records that have arrived.
///
/// # Errors
/// When the space cannot be read, or the file cannot be written. An existing file is replaced only if it is a pack.
pub fn write<'a>(
    space: &'a SpaceClient,
    path: &'a Path,
    seams: &'a Seams,
    progress: &'a dyn Fn(u64),
) -> LocalBoxFuture<'a, Result<Written, PackError>> {
    Box::pin(write_file(space, path, seams, progress))
}

async fn write_file(
    space: &SpaceClient,
    path: &Path,
    seams: &Seams,
    progress: impl Fn(u64),
) -> Result<Written, PackError> {
    if path.exists() && !engram_pack::source::is_pack(path)? {
        return Err(io::Error::other(
            "it exists and is not a pack, so it was kept; choose another name",
        )
        .into());
    }
    let directory = path
        .parent()
        .filter(|it| *it != Path::new(""))
        .unwrap_or(Path::new("."));
    // Now, and not when the whole space has been read.
    drop(tempfile::tempfile_in(directory)?);
    let mut stream = space.read_for_pack().await.map_err(Box::new)?;
    let mut next = async || {
        let input = stream.next().await.map_err(Box::new)?;
        Ok::<_, PackError>(input.ok_or_else(|| {
            io::Error::other("the node stopped before it had sent the whole space")
        })?)
    };
    let first = next().await?;
    let origin = decode_record(&first.origin).map_err(io::Error::other)?;
    let (mut writer, mut is_whole) = (Box::new(Writer::new(origin, directory)), false);
    let numbering = Numbering::of_texts(first.has_short_ids, &first.moved_ids);
    writer.set_numbering(
        numbering.ok_or_else(|| io::Error::other("the node has sent malformed ids"))?,
    );
    while !is_whole {
        let input = next().await?;
        let records: Vec<WholeRecord> = decode_record(&input.records).map_err(io::Error::other)?;
        progress(records.len() as u64);
        let added = seams.blocking(move || {
            records
                .into_iter()
                .try_for_each(|it| writer.add(it))
                .map(|()| writer)
        });
        (writer, is_whole) = (added.await?, input.last);
    }
    let (directory, path) = (directory.to_owned(), path.to_owned());
    let written = seams.blocking(move || {
        let finished = writer.finish()?;
        // With the usual permissions, so that a web server can read it.
        let mut file = tempfile::Builder::new().make_in(directory, |it| File::create_new(it))?;
        let written = finished.write_to(&mut file)?;
        file.as_file().sync_all()?;
        file.persist(path).map(|_| written).map_err(io::Error::from)
    });
    Ok(written.await?)
}
