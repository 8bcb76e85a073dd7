//! Restores a pack, which gives its records as the chunks of a backup.

use std::path::Path;

use engram_client::{Client, Records, SpaceClient, settings_of};
use engram_proto::v1::{self, back_up_event::Event};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};

use super::{Options, Planned, Restored, Restoring};
use crate::{BackupError, Host, RepositoryError, settings};

/// The one space of a pack.
struct Source {
    space: SpaceClient,
    about: v1::DescribeSpaceResponse,
}

/// `pack` is a client of the file at `path`. A dry run restores nothing.
pub async fn from_pack(
    (path, pack): (&Path, &Client),
    options: &Options,
    client: &Client,
    host: &Host,
) -> Result<(Planned, Option<Restored>), BackupError> {
    let settings = pack.list_spaces().await?.pop().unwrap_or_default();
    if let Some(other) = options.spaces.iter().find(|it| **it != settings.name) {
        let message = format!("the pack has no space {other:?}");
        return Err(BackupError::refused(
            message,
            format!("--space {}", settings.name),
        ));
    }
    let source = Source {
        space: pack.space(&settings.name),
        about: pack.describe_space(&settings.name).await?,
    };
    let name = options
        .new_name
        .clone()
        .unwrap_or_else(|| settings.name.clone());
    // A damaged pack must leave no half of a space.
    source.chunks().map_ok(drop).try_collect::<()>().await?;
    let creation = v1::CreateSpaceRequest {
        partitions: options.partitions.unwrap_or_default(),
        replicas: options.replicas.unwrap_or_default(),
        ..settings_of(&name, settings.clone())
    };
    let planned = Planned {
        creation: creation.clone(),
        memories: source.about.memories,
        edges: source.about.edges,
        history: None,
    };
    if options.dry_run {
        return Ok((planned, None));
    }
    let mut file = blake3::Hasher::new();
    let hashed = std::fs::File::open(path).and_then(|it| file.update_reader(it).map(drop));
    hashed.map_err(|source| RepositoryError::Io {
        path: path.to_owned(),
        source,
    })?;
    let restoring = Restoring::new(client, "a pack", &file.finalize());
    let present = settings::existing(client, &name).await?;
    if let Some(space) = &present
        && !restoring.continues_in(space)?
    {
        let message = format!("space {name} exists already (SPACE_EXISTS)");
        let next = format!("--space {} --as NEW-NAME", settings.name);
        return Err(BackupError::refused_as("SPACE_EXISTS", message, next));
    }
    restoring.begin(creation, present.is_some()).await?;
    let whole = async {
        let restored = source.fill(pack, &client.space(&name), host).await?;
        restoring.finish(&name).await.map(|()| restored)
    };
    let restored = Box::pin(whole).await.map_err(|it| it.interrupting(&name))?;
    Ok((planned, Some(restored)))
}

impl Source {
    fn chunks(&self) -> impl Stream<Item = Result<v1::BackupChunk, BackupError>> {
        let next_chunk = |mut events: engram_client::BackUpStream| async move {
            while let Some(event) = events.next().await? {
                if let Some(Event::Chunk(chunk)) = event.event {
                    return Ok(Some((chunk, events)));
                }
            }
            Ok::<_, BackupError>(None)
        };
        stream::iter(&self.about.partitions)
            .then(|partition| self.space.back_up(None, partition.id, Default::default()))
            .map_ok(move |events| stream::try_unfold(events, next_chunk))
            .try_flatten()
    }

    async fn fill(
        &self,
        pack: &Client,
        target: &SpaceClient,
        host: &Host,
    ) -> Result<Restored, BackupError> {
        let total = self.about.memories + self.about.edges;
        // The chunks also hold the schemas.
        let mut sent = 0;
        let chunks = self.chunks().map_ok(|chunk| {
            sent += chunk.memories + chunk.edges;
            Records::Chunk(chunk.data)
        });
        let restored = Restored::fill(target, chunks.boxed_local(), total, host).await?;
        // Memories may have expired meanwhile.
        let now = pack.describe_space(self.space.name()).await?;
        restored
            .check_answered(sent.max(now.memories + now.edges))
            .map(|()| restored)
    }
}
