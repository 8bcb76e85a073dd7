//! Restores the memories of one scope with their outgoing associations, into a space that is in use.

use engram_client::{Client, ErrorKind, Records, types as v1};
use engram_seams::terminal::shell_word;
use engram_types::command::Op;
use engram_types::scope::Scope;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::history::delta::{part, read, source_of};
use super::{Restored, Restoring};
use crate::{Backup, BackupError, Host, SpaceEntry};

/// The newest state of the space, with only the chunks that hold records of the scope, and only those counted.
pub fn narrow(
    backup: &Backup<'_>,
    space: &SpaceEntry,
    scope: &Scope,
) -> Result<SpaceEntry, BackupError> {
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
        return Err(BackupError::refused(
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
    host: &Host,
) -> Result<Restored, BackupError> {
    let name = creation.name.clone();
    let scoped = scope.of_space(&name);
    match client.describe_space(&scoped).await {
        Ok(present) => {
            if !restoring.continues_in(&present.space.unwrap_or_default())? && present.memories > 0
            {
                let message = format!("{scoped} is not empty; nothing was restored");
                let next = format!(
                    "--as NEW-NAME, or engram forget {name} --scope {} --whole-scope --yes",
                    shell_word(scope.name())
                );
                return Err(BackupError::refused(message, next));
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
    let is_own = |op: &Op| source_of(op).is_some_and(|id| scope.contains(id.as_str()));
    let parts = stream::iter(space.chunks()).map(|chunk| part(backup, chunk, is_own));
    let chunks = parts
        .map_ok(|part| Records::Chunk(part.finish().into()))
        .boxed_local();
    let whole = async {
        let mut restored = Restored::fill(&client.space(&name), chunks, total, host).await?;
        restored.check_answered(total)?;
        restored.name.clone_from(&scoped);
        restoring.finish(&name).await.map(|()| restored)
    };
    whole.await.map_err(|it| it.interrupting(&scoped))
}
