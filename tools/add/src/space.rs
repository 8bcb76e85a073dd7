//! Makes a space ready for texts: it exists, has the wanted embedder, and has a complete keyword index.

use engram_client::{Client, ErrorKind, types as v1};
use engram_import_export::{Error, keywords};
use engram_seams::Seams;
use engram_seams::terminal::shell_word;
use engram_types::scope::split_space;

use crate::options::Options;
use crate::summary::Summary;

/// Creates the space, or makes sure that it has a keyword index.
pub(crate) async fn prepare_space(
    options: &Options,
    client: &Client,
    seams: &Seams,
    summary: &mut Summary,
) -> Result<(), Error> {
    let wanted = options.embedder.as_deref();
    let space = match client.describe_space(&options.space).await {
        Err(error) if error.kind == ErrorKind::NotFound => {
            let request = v1::CreateSpaceRequest {
                name: split_space(&options.space).0.to_owned(),
                embedder: wanted.unwrap_or(engram_client::DEFAULT_EMBEDDER).to_owned(),
                keywords: true,
                partitions: 1,
                if_not_exists: true,
                ..Default::default()
            };
            client.create_space(request).await?;
            summary.created = true;
            return Ok(());
        }
        described => described?.space.unwrap_or_default(),
    };
    let (name, embedder) = (shell_word(&space.name), space.embedder.as_str());
    let reembed = |embedder| {
        format!(
            "engram space reembed {name} --embedder {}",
            shell_word(embedder)
        )
    };
    match wanted {
        Some(wanted) if !engram_client::is_embedder(wanted, embedder) => {
            let actual = if embedder.is_empty() { "none" } else { embedder };
            let message = format!("space {name} exists, and its embedder is {actual}");
            let next = match wanted {
                "" => "the same command without --embedder".to_owned(),
                wanted => reembed(wanted),
            };
            return Err(Error::refused(message, next));
        }
        None if embedder.is_empty() => summary.warnings.push(format!(
            "space {name} has no embedder, so these documents are found by keywords and links only; to change that: {}",
            reembed(engram_client::DEFAULT_EMBEDDER)
        )),
        _ => {}
    }
    if !space.keywords {
        let whole = client.without_scope().space(&space.name);
        keywords::build(&whole, None, seams, options.bars).await?;
    }
    Ok(())
}
