//! Writes the keys, quotas, schedules and devices of a backup, once its spaces have their records.

use std::collections::BTreeMap;

use engram_client::{Client, ErrorKind, types as v1};
use engram_types::scope::split_space;
use engram_types::state::StateKind;

use crate::system::{is_confined_to, unless_refused};
use crate::{
    Backup, BackupError, Inventory, KeyEntry, LineEntry, Omission, QuotaEntry, SystemEntry,
};

/// The spaces that a restore creates.
pub struct Selection<'a> {
    /// From the name in the backup to the name in the cluster.
    pub names: BTreeMap<&'a str, &'a str>,
    /// No spaces were chosen.
    pub is_whole: bool,
}

impl Selection<'_> {
    /// The new name of a space or branch, if it is restored. A branch may have been backed up alone.
    fn renamed(&self, line: &str) -> Option<String> {
        let whole = self.names.get(line).map(|name| (*name).to_owned());
        whole.or_else(|| {
            let (root, branch) = line.split_once('@')?;
            Some(format!("{}@{branch}", self.names.get(root)?))
        })
    }

    /// The part of a backup that belongs to these spaces, under their new names.
    pub fn apply(&self, backup: &Backup<'_>) -> SystemEntry {
        let (all, mut chosen) = (&backup.contents.system, SystemEntry::default());
        let mut omit =
            |kind: StateKind, why: String| chosen.left_out.push(Omission::new(kind.name(), why));
        for it in &all.left_out {
            let kind = StateKind::ALL.iter().find(|kind| kind.name() == it.kind);
            kind.into_iter()
                .for_each(|kind| omit(*kind, format!("not in the backup: {}", it.reason)));
        }
        let version = &backup.contents.manifest.version;
        if ["0.1.", "0.2."].iter().any(|it| version.starts_with(it)) {
            for kind in super::KINDS {
                omit(
                    kind,
                    format!("not in the backup, which release {version} made"),
                );
            }
        }
        let mut lines = BTreeMap::new();
        for (name, line) in &all.lines {
            let Some(new_name) = self.renamed(name) else {
                continue;
            };
            let mut line = line.clone();
            if new_name != *name && line.devices > 0 {
                omit(
                    StateKind::Device,
                    format!(
                        "the {} of {name} sync with that name, not with {new_name}",
                        line.devices
                    ),
                );
                (line.devices, line.sync_records) = (0, Vec::new());
            }
            lines.insert(new_name, line);
        }
        let kept = self.names.iter().filter(|(old, new)| old == new);
        let kept = Vec::from_iter(kept.map(|(name, _)| *name));
        let is_chosen = |key: &&KeyEntry| self.is_whole || is_confined_to(key, &kept);
        let keys = Vec::from_iter(all.keys.iter().filter(is_chosen).cloned());
        if keys.len() < all.keys.len() {
            let count = all.keys.len() - keys.len();
            let why = match kept.is_empty() {
                true => "a key reaches spaces by name, and this restore gives another name",
                false => "they reach other spaces too; a restore without --space brings them",
            };
            omit(
                StateKind::Key,
                format!("{count} of {}: {why}", all.keys.len()),
            );
        }
        for (name, quota) in &all.quotas {
            let (space, scope) = name.split_at(split_space(name).0.len());
            let name = (self.renamed(space).map(|it| it + scope))
                .or_else(|| self.is_whole.then(|| name.clone()));
            chosen.quotas.extend(name.map(|name| (name, *quota)));
        }
        (chosen.keys, chosen.lines) = (keys, lines);
        chosen
    }
}

/// The settings, schedules and devices of one space and its branches, or of all spaces.
pub async fn restore_lines(
    client: &Client,
    backup: &Backup<'_>,
    (system, space): (&SystemEntry, Option<&str>),
    inventory: &mut Inventory,
) -> Result<(), BackupError> {
    for (name, line) in &system.lines {
        if space.is_none() || name.split('@').next() == space {
            restore_line(client, backup, (name, line), inventory).await?;
        }
    }
    Ok(())
}

/// Quotas follow what they could refuse. Keys come last, since one may revoke the caller's own.
pub async fn restore_tenancy(
    client: &Client,
    system: &SystemEntry,
    inventory: &mut Inventory,
) -> Result<(), BackupError> {
    restore_quotas(client, &system.quotas, inventory).await?;
    restore_keys(client, &system.keys, inventory).await
}

async fn restore_line(
    client: &Client,
    backup: &Backup<'_>,
    (name, line): (&str, &LineEntry),
    inventory: &mut Inventory,
) -> Result<(), BackupError> {
    let space = client.space(name);
    if let Some(millis) = line.refractory_millis {
        space.set_refractory_period(millis).await?;
    }
    let mut refusals = Vec::new();
    if line.read_replicas.is_some() || line.split_bytes.is_some() {
        let request = v1::SetScalingRequest {
            read_replicas: line.read_replicas,
            split_bytes: line.split_bytes,
            ..Default::default()
        };
        let refusal = unless_refused(space.set_scaling(request).await)?.err();
        refusals.extend(
            refusal
                .map(|why| format!("the read replicas and the size for splits of {name}: {why}")),
        );
    }
    if line.is_protected {
        let refusal = unless_refused(space.set_protected(true).await)?.err();
        refusals.extend(refusal.map(|why| format!("the protection of {name}: {why}")));
    }
    for reason in refusals {
        inventory.omit(StateKind::SpaceSettings, 0, reason);
    }
    for page in &line.sync_records {
        let page = backup.chunk(page.hash)?;
        if let Err(why) = unless_refused(space.restore_hub_records(&page).await)? {
            let reason = format!("the {} of {name}: {why}", line.devices);
            inventory.omit(StateKind::Device, line.devices, reason);
            break;
        }
    }
    if let Some(schedule) = &line.schedule {
        // A restore is often made to get back what the schedule has forgotten.
        let set = space.set_schedule(schedule.every_millis, schedule.rules(), schedule.forgets());
        match unless_refused(set.await)? {
            Ok(now) => inventory.paused.extend(now.paused.then(|| name.to_owned())),
            Err(why) => inventory.omit(StateKind::Schedule, 1, format!("that of {name}: {why}")),
        }
    }
    Ok(())
}

/// A quota that the cluster has for a name is newer than the backup, and stays.
async fn restore_quotas(
    client: &Client,
    quotas: &BTreeMap<String, QuotaEntry>,
    inventory: &mut Inventory,
) -> Result<(), BackupError> {
    if quotas.is_empty() {
        return Ok(());
    }
    let all = unless_refused(client.export_tenancy().await)?.ok();
    for (name, quota) in quotas {
        let present = match &all {
            Some(all) => all
                .quotas
                .iter()
                .find(|it| it.space == *name)
                .and_then(|it| it.quota),
            None => match client.quota(name).await {
                Err(error) if error.kind == ErrorKind::NotFound => None,
                answer => unless_refused(answer)?.unwrap_or_default().quota,
            },
        };
        let request = v1::SetQuotaRequest {
            space: name.clone(),
            memories: Some(quota.memories),
            bytes: Some(quota.bytes),
        };
        let refusal = match QuotaEntry::from_api(present) {
            None => unless_refused(client.set_quota(request).await)?.err(),
            Some(present) if present == *quota => None,
            Some(_) => Some("the cluster has another one, which stays".to_owned()),
        };
        if let Some(why) = refusal {
            inventory.omit(StateKind::Quota, 1, format!("that of {name}: {why}"));
        }
    }
    Ok(())
}

async fn restore_keys(
    client: &Client,
    keys: &[KeyEntry],
    inventory: &mut Inventory,
) -> Result<(), BackupError> {
    // A revoked key can be stored only while no live key has its name.
    let mut keys = Vec::from_iter(keys);
    keys.sort_by_key(|key| key.revoked_millis == 0);
    let mut refused: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for key in keys {
        let why = match unless_refused(client.restore_key(key.to_api()).await)? {
            Ok(now) if now.revoked_millis != 0 && key.revoked_millis == 0 => {
                "revoked since the backup, and still revoked".to_owned()
            }
            Ok(_) => continue,
            Err(why) => why,
        };
        refused.entry(why).or_default().push(&key.name);
    }
    for (why, names) in refused {
        let reason = format!("{}: {why}", names.join(", "));
        inventory.omit(StateKind::Key, names.len() as u64, reason);
    }
    Ok(())
}

/// Gives a space that was just created the ids that `saved` had.
pub async fn keep_ids(
    client: &Client,
    name: &str,
    (backup, saved): (&Backup<'_>, &str),
) -> Result<(), BackupError> {
    let line = backup.contents.system.lines.get(saved);
    let (is_short, moved) = line.map_or((false, &[][..]), |it| (it.has_short_ids, &it.moved_ids));
    if !is_short || !moved.is_empty() {
        client.space(name).keep_ids(is_short, moved).await?;
    }
    Ok(())
}
