//! Compares the associations of an import with those of the space, so that none is lost or doubled.

use engram_client::{SpaceClient, types as v1};

use crate::bulk::load::Input;
use crate::formats::Numbering;
use crate::terminal::failure::Failure;
use crate::terminal::progress::Progress;

/// The records that were left out, because the space has their relationships.
#[derive(Default)]
pub(super) struct Present {
    pub count: u64,
    /// The files that have some.
    pub files: Vec<String>,
}

/// Without a `space`, the records are numbered as if it were empty.
pub(super) async fn keep_apart(
    inputs: &mut [Input],
    space: Option<&SpaceClient>,
) -> Result<Present, Failure> {
    let sources = Vec::from_iter(inputs.iter_mut().filter_map(|it| it.edges.as_mut()));
    let names = Vec::from_iter(sources.iter().map(|it| it.name.clone()));
    let mut numbering = Numbering::default();
    if let Some(space) = space.filter(|_| !sources.is_empty()) {
        let request = v1::ExportRequest {
            edges: true,
            ..Default::default()
        };
        let mut stream = Box::pin(space.export_with_dangling_edges(request)).await?;
        let bar = Progress::Shown.bar("comparing", None);
        while let Some(batch) = stream.next().await? {
            batch
                .edges
                .iter()
                .try_for_each(|it| numbering.add_stored(it))?;
            bar.inc(batch.edges.len() as u64);
        }
        bar.finish_and_clear();
    }
    let counts = numbering.apply(sources)?;
    let files = names.into_iter().zip(&counts).filter(|it| *it.1 > 0);
    Ok(Present {
        count: counts.iter().sum(),
        files: files.map(|it| it.0).collect(),
    })
}
