//! Reads keys, quotas, schedules and devices for a backup.

use engram_client::{Client, Error, ErrorKind, HubRecordsAfter, SpaceClient};
use engram_types::scope::split_space;
use engram_types::state::StateKind;

use super::source::Source;
use crate::system::{is_confined_to, unless_refused};
use crate::{
    BackupError, BackupWriter, ChunkEntry, ChunkHash, Chunks as _, KeyEntry, LineEntry, Omission,
    QuotaEntry, ScheduleEntry, SystemEntry,
};

/// To be called before the states are pulled, so that no sync record is newer than its memory.
/// `is_whole`: no spaces were chosen.
pub async fn save(
    client: &Client,
    writer: &BackupWriter,
    sources: &[Source],
    is_whole: bool,
) -> Result<SystemEntry, BackupError> {
    let mut system = SystemEntry::default();
    let spaces = Vec::from_iter(sources.iter().map(Source::name));
    save_tenancy(client, &spaces, is_whole, &mut system).await?;
    save_lines(client, writer, sources, &mut system).await?;
    Ok(system)
}

/// The settings of a space or branch that its entry in the manifest lacks.
pub async fn settings_of(client: &Client, name: &str) -> Result<LineEntry, Error> {
    let (space, mut line) = (client.space(name), LineEntry::default());
    line.schedule = ScheduleEntry::from_api(or_none(space.consolidation_schedule().await)?);
    let protection = or_none(space.protection().await)?;
    line.is_protected = protection.is_protected;
    if !name.contains('@') {
        (line.has_short_ids, line.moved_ids) = (protection.has_short_ids, protection.moved_ids);
        let layout = or_none(space.layout().await)?;
        line.read_replicas = Some(layout.read_replicas).filter(|it| *it > 0);
        line.split_bytes = Some(layout.split_bytes).filter(|it| *it > 0);
    }
    Ok(line)
}

pub async fn save_lines(
    client: &Client,
    writer: &BackupWriter,
    sources: &[Source],
    system: &mut SystemEntry,
) -> Result<(), BackupError> {
    for (name, refractory_millis) in sources.iter().flat_map(Source::lines) {
        let (space, mut line) = (client.space(name), settings_of(client, name).await?);
        line.refractory_millis = refractory_millis;
        line.devices = or_none(space.devices().await)?.len() as u64;
        if line.devices > 0
            && let Err(why) = save_devices(&space, writer, &mut line).await?
        {
            let reason = format!("the {} of {name}: {why}", line.devices);
            system
                .left_out
                .push(Omission::new(StateKind::Device.name(), reason));
            (line.devices, line.sync_records) = (0, Vec::new());
        }
        if line.devices == 0 && space.sync().status().await.is_ok() {
            let reason = format!(
                "the registration of {name} with its hub; register it again after a restore"
            );
            system
                .left_out
                .push(Omission::new(StateKind::Device.name(), reason));
        }
        if line != LineEntry::default() {
            system.lines.insert(name.to_owned(), line);
        }
    }
    Ok(())
}

/// A branch that was dropped meanwhile has no state.
fn or_none<T: Default>(answer: Result<T, Error>) -> Result<T, Error> {
    match answer {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(T::default()),
        answer => answer,
    }
}

async fn save_devices(
    space: &SpaceClient,
    writer: &BackupWriter,
    line: &mut LineEntry,
) -> Result<Result<(), String>, BackupError> {
    let mut after = HubRecordsAfter::default();
    loop {
        let page = match unless_refused(or_none(space.hub_records(&mut after).await))? {
            Ok(Some(page)) => page,
            ended => return Ok(ended.map(drop)),
        };
        let (hash, bytes) = (ChunkHash::of(&page), page.len() as u64);
        if bytes > crate::CHUNK_FILE_BYTES_MAX {
            return Err(BackupError::Unfit(
                "a page of sync records that is too large",
            ));
        }
        writer.put_chunk(hash, &page)?;
        line.sync_records.push(ChunkEntry {
            hash,
            bytes,
            memories: 0,
            edges: 0,
        });
    }
}

pub async fn save_tenancy(
    client: &Client,
    spaces: &[&str],
    is_whole: bool,
    system: &mut SystemEntry,
) -> Result<(), BackupError> {
    let (mut quotas, omitted) = (Vec::new(), |why| Omission::new(StateKind::Key.name(), why));
    match unless_refused(client.export_tenancy().await)? {
        Ok(tenancy) => {
            let keys: Option<Vec<_>> = tenancy.keys.into_iter().map(KeyEntry::from_api).collect();
            let keys = keys.ok_or(BackupError::Unfit("an incomplete key"))?;
            let is_chosen = |key: &KeyEntry| is_whole || is_confined_to(key, spaces);
            let (chosen, wider): (Vec<_>, Vec<_>) = keys.into_iter().partition(is_chosen);
            system.keys = chosen;
            if !wider.is_empty() {
                let count = wider.len();
                let why = format!(
                    "{count} that reach other spaces too; back up without --space to keep them"
                );
                system.left_out.push(omitted(why));
            }
            quotas.extend(tenancy.quotas.into_iter().map(|it| (it.space, it.quota)));
            quotas.retain(|(name, _)| is_whole || spaces.contains(&split_space(name).0));
        }
        Err(why) => {
            // Nothing is left out if there are no keys.
            if !or_none(client.list_keys().await).is_ok_and(|keys| keys.is_empty()) {
                system.left_out.push(omitted(why));
            }
            for name in spaces.iter().filter(|name| !name.contains(['@', ':'])) {
                quotas.push(((*name).to_owned(), or_none(client.quota(name).await)?.quota));
            }
        }
    }
    let entry = |(name, quota)| Some((name, QuotaEntry::from_api(quota)?));
    system.quotas = quotas.into_iter().filter_map(entry).collect();
    Ok(())
}
