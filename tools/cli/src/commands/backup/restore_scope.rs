//! `engram restore --scope`: the memories of one scope with their outgoing associations, into a space that is in use.

use engram_backup::{Backup, SpaceEntry};
use engram_client::{Client, ErrorKind, Records, types as v1};
use engram_proto::convert::ChunkBuilder;
use engram_seams::Seams;
use engram_types::scope::Scope;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::history::delta::{read, source_of};
use super::restore::Restored;
use super::restoring::{Restoring, interrupted};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, count_memories};
use crate::terminal::text::shell_word;

/// The newest state of the space, with only the chunks that hold records of the scope, and only those counted.
pub fn narrow(
    backup: &Backup<'_>,
    space: &SpaceEntry,
    scope: &Scope,
) -> Result<SpaceEntry, Failure> {
    let mut space = space.clone();
    space.tags.clear();
    space.branches.clear();
    for partition in &mut space.partitions {
        (partition.memories, partition.edges) = (0, 0);
        for chunk in std::mem::take(&mut partition.chunks) {
            let mut ops = read(backup, &chunk)?;
            ops.retain(|op| source_of(op).is_some_and(|id| scope.contains(id.as_str())));
            let memories = ops.iter().filter(|op| op.memory().is_some()).count();
            partition.memories += memories as u64;
            partition.edges += (ops.len() - memories) as u64;
            partition.chunks.extend((!ops.is_empty()).then_some(chunk));
        }
    }
    if space.memories() + space.edges() == 0 {
        let message = format!(
            "backup {} has nothing in the scope {:?} of space {:?}",
            backup.contents.manifest.id,
            scope.name(),
            space.name
        );
        return Err(Failure::new(
            Exit::Refused,
            message,
            "check the name, or choose another --id or --as-of",
        ));
    }
    Ok(space)
}

/// `space` is what [`narrow`] has returned. The space of `creation` is created only if it does not exist.
pub async fn restore(
    (client, restoring, creation): (&Client, &Restoring, v1::CreateSpaceRequest),
    (backup, space, scope): (&Backup<'_>, &SpaceEntry, &Scope),
    seams: &Seams,
) -> Result<Restored, Failure> {
    let (began, name) = (seams.clock.monotonic(), creation.name.clone());
    let scoped = scope.of_space(&name);
    match client.describe_space(&scoped).await {
        Ok(present) => {
            if !restoring.continues_in(&present.space.unwrap_or_default())? && present.memories > 0
            {
                let message = format!(
                    "{scoped} has {}; nothing was restored",
                    count_memories(present.memories)
                );
                let next = format!(
                    "--as NEW-NAME, or engram forget {name} --scope {} --whole-scope --yes",
                    shell_word(scope.name())
                );
                return Err(Failure::new(Exit::Refused, message, next));
            }
            restoring.take_over(&name).await?;
        }
        Err(error) if error.kind == ErrorKind::NotFound => {
            restoring.begin(creation, false).await?;
            super::system::keep_ids(client, &name, (backup, &space.name)).await?;
        }
        Err(error) => return Err(error.into()),
    }
    let total = space.memories() + space.edges();
    let (bar, mut restored) = (
        Progress::Shown.bar("restore", Some(total)),
        Restored::of(&scoped),
    );
    let parts = stream::iter(space.chunks()).map(|chunk| {
        let (ops, mut part) = (read(backup, chunk)?, ChunkBuilder::default());
        let own = ops
            .iter()
            .filter(|op| source_of(op).is_some_and(|id| scope.contains(id.as_str())));
        own.for_each(|op| _ = part.push(op));
        Ok(part)
    });
    let chunks = parts
        .map_ok(|part| Records::Chunk(part.finish().into()))
        .boxed_local();
    let failed = |error| interrupted(Failure::of_steps(error), &scoped);
    restored
        .load(&client.space(&name), chunks, &bar, &failed)
        .await?;
    bar.finish_and_clear();
    restored.seconds = (seams.clock.monotonic() - began).as_secs_f64();
    restored.check_answered(total)?;
    (restoring.finish(&name).await).map_err(|it| interrupted(it, &scoped))?;
    Ok(restored)
}
