//! `engram backup list` and `engram backup verify`. Without its identity, an encrypted backup shows its
//! name, time and size, and its files are checked against their hashes.

use std::collections::BTreeSet;

use engram_backup::{
    Backup, BackupId, ChunkHash, Identities, OpenError, Repository, RepositoryError, SpaceEntry,
    Stored,
};
use serde_json::json;

use super::follow;
use super::inventory::Inventory;
use super::{
    ChunkDamage, Listed, backup_id, checked_chunk, history_note, manifest_json, manifests,
    with_credentials,
};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::progress::{Progress, counted, thousands};

/// A backup's file, and the backup itself unless it needs another key.
type Opened<'a> = (
    BackupId,
    Result<(Stored, Option<Backup<'a>>), RepositoryError>,
);

/// Fails if there are identities, and they open none of the encrypted backups.
fn open_all<'a>(
    listed: Vec<Listed>,
    repository: &'a dyn Repository,
    identities: &'a Identities,
) -> Result<Vec<Opened<'a>>, Failure> {
    let (mut all, mut wrong, mut any_fits) = (Vec::new(), None, false);
    for (id, stored) in listed {
        let opened = stored.and_then(|stored| match stored.open(repository, identities) {
            Ok(backup) => {
                any_fits |= stored.is_encrypted();
                Ok((stored, Some(backup)))
            }
            Err(OpenError::Repository(error)) => Err(error),
            Err(error) => {
                wrong = Some(error);
                Ok((stored, None))
            }
        });
        all.push((id, opened));
    }
    match wrong.filter(|_| !any_fits && !identities.is_empty()) {
        Some(error) => Err(error.into()),
        None => Ok(all),
    }
}

fn time_text(millis: u64) -> String {
    engram_types::time::format(i64::try_from(millis).unwrap_or(i64::MAX))
}

pub fn list(
    repository: &dyn Repository,
    identities: &Identities,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let _lock = repository.lock_for_reading()?;
    let mut seen = BTreeSet::new();
    let (mut values, mut rows) = (Vec::new(), Vec::new());
    for (id, opened) in open_all(manifests(repository)?, repository, identities)? {
        let (stored, backup) = match opened {
            Ok(opened) => opened,
            Err(error) => {
                values.push(json!({ "id": id.as_str(), "error": error.to_string() }));
                rows.push(vec![id.to_string(), error.to_string()]);
                continue;
            }
        };
        let (mut bytes, mut new) = (0_u64, 0_u64);
        for file in stored.files() {
            bytes = bytes.saturating_add(file.bytes);
            new = new.saturating_add(if seen.insert(file.hash) {
                file.bytes
            } else {
                0
            });
        }
        let mut value = json!({ "id": id.as_str(), "started_millis": stored.started_millis() });
        let mut cells = ["encrypted; needs --identity", "?", "?"].map(str::to_owned);
        // Only the start of an encrypted backup can be read without its identity.
        let mut finished = format!("after {}", time_text(stored.started_millis()));
        if let Some(contents) = backup.map(|it| it.contents) {
            // The earliest time for which `restore --as-of` takes this backup.
            finished = time_text(contents.manifest.finished_millis);
            let spaces = &contents.manifest.spaces;
            let names = Vec::from_iter(spaces.iter().map(|space| space.name.as_str()));
            let note = if stored.is_encrypted() {
                " (encrypted)"
            } else {
                ""
            };
            cells = [
                names.join(",") + &history_note(spaces) + note,
                thousands(spaces.iter().map(SpaceEntry::memories).sum::<u64>()),
                thousands(spaces.iter().map(SpaceEntry::edges).sum::<u64>()),
            ];
            value = manifest_json(&contents.manifest);
            Inventory::of(spaces.iter(), &contents.system).add_to(&mut value);
        }
        rows.push(
            [
                &[id.to_string(), finished][..],
                &cells,
                &[thousands(bytes), thousands(new)],
            ]
            .concat(),
        );
        value["encrypted"] = json!(stored.is_encrypted());
        value["bytes"] = json!(bytes);
        value["new_bytes"] = json!(new);
        values.push(value);
    }
    let (mut value, span) = (json!({ "backups": values }), follow::span(repository)?);
    let mut followed = String::new();
    if let Some([first, last]) = span {
        let gaps = follow::gaps(repository, first)?;
        let listed = gaps
            .iter()
            .map(|[from, to]| json!({ "from_millis": from, "to_millis": to }));
        let listed = Vec::from_iter(listed);
        value["followed"] = json!({ "first_millis": first, "last_millis": last, "gaps": listed });
        let [first, last] = [first, last].map(time_text);
        followed = format!(
            "\n\nfollowed from {first} to {last}; engram restore PLACE --as-of TIME chooses a moment"
        );
        followed.extend(gaps.into_iter().map(|gap| {
            let [from, to] = gap.map(time_text);
            format!("\ngap: no moments between {from} and {to}")
        }));
    }
    let value = with_credentials(value, repository);
    client_args.output.print(&value, || {
        if rows.is_empty() {
            return "no backups yet; try: engram backup create PLACE".to_owned();
        }
        let headings = [
            "ID",
            "FINISHED",
            "SPACES",
            ">MEMORIES",
            ">ASSOCIATIONS",
            ">BYTES",
            ">NEW",
        ];
        table(&headings, rows) + &followed
    })?;
    Ok(Exit::Ok)
}

/// The checks of one `verify`, each made once.
struct Checks<'a> {
    repository: &'a dyn Repository,
    remove_damaged: bool,
    bar: indicatif::ProgressBar,
    /// By file, and by what a manifest says of it.
    done: BTreeSet<(ChunkHash, Option<[u64; 3]>)>,
    files: BTreeSet<ChunkHash>,
    bytes: u64,
    damage: Vec<(String, String)>,
}

impl Checks<'_> {
    fn check(
        &mut self,
        (file, bytes, claim): (ChunkHash, u64, Option<[u64; 3]>),
        check: impl FnOnce() -> Result<(), ChunkDamage>,
    ) -> Result<(), Failure> {
        if !self.done.insert((file, claim)) {
            return Ok(());
        }
        if self.files.insert(file) {
            self.bytes = self.bytes.saturating_add(bytes);
            self.bar.inc(1);
        }
        if let Err(error) = check() {
            let error = error.unless_unreachable()?;
            let removed = self.remove_damaged && error.is_of_the_file();
            if removed {
                self.repository.remove_chunk(file)?;
            }
            let what = if removed { " (removed)" } else { "" };
            self.damage
                .push((format!("chunk {file}"), format!("{error}{what}")));
        }
        Ok(())
    }

    fn contents(&mut self, backup: &Backup<'_>) -> Result<(), Failure> {
        for entry in backup.contents.manifest.chunks() {
            let claim = Some([entry.bytes, entry.memories, entry.edges]);
            let chunk = (backup.file_of(entry.hash), entry.bytes, claim);
            self.check(chunk, || checked_chunk(backup, entry).map(drop))?;
        }
        for page in backup.contents.system.chunks() {
            let chunk = (backup.file_of(page.hash), page.bytes, None);
            self.check(chunk, || Ok(backup.chunk(page.hash).map(drop)?))?;
        }
        Ok(())
    }

    fn files(&mut self, stored: &Stored) -> Result<(), Failure> {
        let repository = self.repository;
        stored.files().into_iter().try_for_each(|file| {
            self.check((file.hash, file.bytes, None), || {
                Ok(repository.chunk(file.hash).map(drop)?)
            })
        })
    }
}

pub fn verify(
    repository: &dyn Repository,
    identities: &Identities,
    (id, remove_damaged): (Option<&str>, bool),
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let _lock = match remove_damaged {
        true => repository.lock_for_writing()?,
        false => repository.lock_for_reading()?,
    };
    let listed = match id.map(backup_id).transpose()? {
        Some(id) => vec![(id.clone(), Ok(Stored::read(repository, &id)?))],
        None => manifests(repository)?,
    };
    let stored = listed.iter().filter_map(|(_, it)| it.as_ref().ok());
    let total = BTreeSet::from_iter(stored.flat_map(Stored::files)).len() as u64;
    let found = open_all(listed, repository, identities)?;
    let mut checks = Checks {
        repository,
        remove_damaged,
        bar: Progress::Shown.bar("verify", Some(total)),
        done: BTreeSet::new(),
        files: BTreeSet::new(),
        bytes: 0,
        damage: Vec::new(),
    };
    let mut not_decrypted = Vec::new();
    for (id, opened) in &found {
        match opened {
            Ok((_, Some(backup))) => checks.contents(backup)?,
            Ok((stored, None)) => {
                checks.files(stored)?;
                not_decrypted.push(id.as_str());
            }
            Err(error) => checks
                .damage
                .push((format!("backup {id}"), error.to_string())),
        }
    }
    checks.bar.finish_and_clear();
    if id.is_none() {
        let problems = follow::check_segments(repository)?.into_iter();
        (checks.damage).extend(problems.map(|why| ("followed changes".to_owned(), why)));
    }
    let Checks {
        files,
        bytes,
        damage,
        ..
    } = checks;
    let listed = damage
        .iter()
        .map(|(what, why)| json!({ "what": what, "why": why }));
    let value = json!({
        "backups": found.len(),
        "chunks": files.len(),
        "bytes": bytes,
        "damage": listed.collect::<Vec<_>>(),
        "not_decrypted": not_decrypted,
    });
    let value = with_credentials(value, repository);
    client_args.output.print(&value, || {
        let chunks = counted(files.len() as u64, "chunk", "chunks");
        let all = thousands(bytes);
        let verdict = if damage.is_empty() {
            "intact"
        } else {
            "DAMAGED"
        };
        let mut lines = vec![format!(
            "{}, {chunks}, {all} bytes: {verdict}",
            counted(found.len() as u64, "backup", "backups")
        )];
        lines.extend(damage.iter().map(|(what, why)| format!("{what}: {why}")));
        if !not_decrypted.is_empty() {
            lines.push(format!(
                "checked against their hashes only, since no --identity decrypts them: {}",
                not_decrypted.join(", ")
            ));
        }
        lines.join("\n")
    })?;
    Ok(Exit::answer(damage.is_empty()))
}
