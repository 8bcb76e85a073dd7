//! `engram restore FILE`: loads a pack, which gives its records as the chunks of a backup.

use std::path::Path;

use engram_client::{Client, Records, SpaceClient, settings_of};
use engram_proto::v1::{self, back_up_event::Event};
use engram_seams::Seams;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;

use super::restore::{RestoreArgs, Restored, duplicates_of};
use super::restoring::{Restoring, interrupted};
use super::system::Parts;
use crate::commands::space::ensure;
use crate::context::{ClientArgs, DatabaseUse, Open};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, count_associations, count_memories};

/// The one space of a pack.
struct Source {
    space: SpaceClient,
    about: v1::DescribeSpaceResponse,
}

pub async fn run(
    (args, parts): (&RestoreArgs, &Parts),
    (path, open): (&Path, Open),
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    if args.id.is_some() || !parts.has_spaces {
        let message = "a pack holds one state of one space, and nothing else";
        return Err(Failure::usage(
            message,
            "the same command without --id and --only",
        ));
    }
    let database = open(path.to_owned(), DatabaseUse::Pack, client_args.deadline).await?;
    let ended = match database
        .client_builder()
        .deadline(client_args.deadline)
        .build()
    {
        Ok(pack) => Box::pin(restore(args, (path, &pack), client_args, seams)).await,
        Err(error) => Err(error.into()),
    };
    database.close().await;
    ended
}

async fn restore(
    args: &RestoreArgs,
    (path, pack): (&Path, &Client),
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let settings = pack.list_spaces().await?.pop().unwrap_or_default();
    if let Some(other) = args.spaces.iter().find(|it| **it != settings.name) {
        let message = format!("the pack has no space {other:?}");
        return Err(Failure::new(
            Exit::Refused,
            message,
            format!("--space {}", settings.name),
        ));
    }
    let source = Source {
        space: pack.space(&settings.name),
        about: pack.describe_space(&settings.name).await?,
    };
    let name = args
        .new_name
        .clone()
        .unwrap_or_else(|| settings.name.clone());
    // A damaged pack must leave no half of a space.
    source.chunks().map_ok(drop).try_collect::<()>().await?;
    if args.dry_run {
        let (memories, edges) = (source.about.memories, source.about.edges);
        let value =
            json!({ "would_restore": [{ "space": name, "memories": memories, "edges": edges }] });
        let (memories, edges) = (count_memories(memories), count_associations(edges));
        let text = || {
            format!("the records of the pack are intact; {name} would get {memories} and {edges}")
        };
        return client_args.output.print(&value, text).map(|()| Exit::Ok);
    }
    let client = client_args.connect()?;
    let mut file = blake3::Hasher::new();
    file.update_reader(std::fs::File::open(path)?)?;
    let restoring = Restoring::new(&client, "a pack", &file.finalize());
    let present = ensure::existing(&client, &name).await?;
    if let Some(space) = &present
        && !restoring.continues_in(space)?
    {
        let message = format!("space {name} exists already (SPACE_EXISTS)");
        let next = format!("--space {} --as NEW-NAME", settings.name);
        return Err(Failure {
            code: "SPACE_EXISTS".to_owned(),
            ..Failure::new(Exit::Refused, message, next)
        });
    }
    let creation = v1::CreateSpaceRequest {
        partitions: args.partitions.unwrap_or_default(),
        replicas: args.replicas.unwrap_or_default(),
        ..settings_of(&name, settings)
    };
    restoring.begin(creation, present.is_some()).await?;
    let whole = async {
        let restored = source.fill(pack, &client.space(&name), seams).await?;
        let found = duplicates_of(&client, std::slice::from_ref(&restored)).await;
        restoring.finish(&name).await.map(|()| (restored, found))
    };
    let whole = Box::pin(whole).await;
    let (restored, (warnings, is_broken)) = whole.map_err(|it| interrupted(it, &name))?;
    warnings.iter().for_each(|it| client_args.output.warn(it));
    let value = json!({ "restored": [restored.json()], "warnings": warnings });
    client_args
        .output
        .print(&value, || restored.lines().join("\n"))?;
    Ok(Exit::answer(restored.rejected == 0 && !is_broken))
}

impl Source {
    fn chunks(&self) -> impl Stream<Item = Result<v1::BackupChunk, Failure>> {
        let next_chunk = |mut events: engram_client::BackUpStream| async move {
            while let Some(event) = events.next().await? {
                if let Some(Event::Chunk(chunk)) = event.event {
                    return Ok(Some((chunk, events)));
                }
            }
            Ok::<_, Failure>(None)
        };
        stream::iter(&self.about.partitions)
            .then(|partition| self.space.back_up(partition.id, Vec::new()))
            .map_ok(move |events| stream::try_unfold(events, next_chunk))
            .try_flatten()
    }

    async fn fill(
        &self,
        pack: &Client,
        target: &SpaceClient,
        seams: &Seams,
    ) -> Result<Restored, Failure> {
        let (began, total) = (
            seams.clock.monotonic(),
            self.about.memories + self.about.edges,
        );
        let (bar, mut restored) = (
            Progress::Shown.bar("restore", Some(total)),
            Restored::of(target.name()),
        );
        // The chunks also hold the schemas.
        let mut sent = 0;
        let chunks = self.chunks().map_ok(|chunk| {
            sent += chunk.memories + chunk.edges;
            Records::Chunk(chunk.data)
        });
        restored
            .load(target, chunks.boxed_local(), &bar, &Failure::of_steps)
            .await?;
        bar.finish_and_clear();
        restored.seconds = (seams.clock.monotonic() - began).as_secs_f64();
        // Memories may have expired meanwhile.
        let now = pack.describe_space(self.space.name()).await?;
        restored
            .check_answered(sent.max(now.memories + now.edges))
            .map(|()| restored)
    }
}
