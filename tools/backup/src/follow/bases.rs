//! Writes the full backups on which a follower's segments build, and removes what its retention no longer needs.
//!
//! A base pulls only the spaces that need it, and takes over the entries of the others from the base before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_client::{Client, Error, ErrorKind, types as v1};
use parking_lot::Mutex;

use super::log::{Base, Log, Pulled};
use super::{BASE_PREFIX, ROUND_PERIOD, is_base};
use crate::create::capture::Capture;
use crate::create::{Options, earlier, omissions_of, system};
use crate::inspect::remove_backups;
use crate::restore::is_unfinished;
use crate::segments::Segment;
use crate::{
    BackupError, BackupId, BackupWriter, Contents, Event, Host, LineEntry, Manifest, Pull,
    Repository, SpaceEntry, Stored, SystemEntry,
};

/// Spaces and branches that one command follows. Each costs a call in every round.
const FOLLOWED_LINES_MAX: usize = 1_024;
/// A space is pulled again after this time, or after the retention if that is shorter. A purge waits for that.
const PULL_PERIOD: Duration = Duration::from_secs(24 * 3_600);
/// The same for a space without history, whose changes cannot be read.
const PULL_PERIOD_WITHOUT_HISTORY: Duration = Duration::from_secs(300);
/// It is also pulled again when its changes have half its size, or so many bytes if that is more.
const CHANGES_BYTES_MIN: u64 = 64 << 20;
/// The changes of all spaces since their pulls, which a restore holds in memory.
const CHANGES_BYTES_MAX: u64 = 1 << 30;
/// The segments that a restore reads for one space.
const CHANGES_SEGMENTS_MAX: u64 = 8_192;
/// Spaces whose tags, branches and settings are compared in one look.
const SPACES_PER_LOOK: usize = 32;
/// The repository is pruned after this share of the retention.
const PRUNES_PER_RETENTION: u32 = 8;
const PRUNE_PERIOD_MAX: Duration = Duration::from_secs(3_600);

pub struct Bases {
    options: Options,
    retention: Duration,
    client: Client,
    host: Host,
    repository: Arc<dyn Repository>,
    log: Arc<Mutex<Log>>,
    /// The spaces of the last base that this run has written.
    parts: BTreeMap<String, Part>,
    /// Its keys and quotas; `None` before the first.
    tenancy: Option<SystemEntry>,
    looks: usize,
    pruned_millis: u64,
    /// The spaces of a base that was begun and is not written yet.
    owed: BTreeSet<String>,
}

#[derive(Clone)]
struct Part {
    outline: Outline,
    entry: SpaceEntry,
    system: SystemEntry,
    pulled_millis: u64,
}

/// What segments do not carry, so that a change of it needs a pull.
#[derive(Clone, PartialEq)]
struct Outline {
    space: v1::Space,
    lines: BTreeMap<String, LineOutline>,
}

#[derive(Clone, PartialEq)]
struct LineOutline {
    settings: LineEntry,
    tags: Vec<v1::Tag>,
    merge_base: v1::MergeBase,
}

impl Bases {
    pub fn new(
        (options, retention): (&Options, Duration),
        client: &Client,
        host: &Host,
        (repository, log): (&Arc<dyn Repository>, &Arc<Mutex<Log>>),
    ) -> Self {
        Self {
            options: options.clone(),
            retention,
            client: client.clone(),
            host: host.clone(),
            repository: Arc::clone(repository),
            log: Arc::clone(log),
            parts: BTreeMap::new(),
            tenancy: None,
            looks: 0,
            pruned_millis: 0,
            owed: BTreeSet::new(),
        }
    }

    /// Ends if the first base is refused. Later failures pass, or show in the repository's lag.
    pub async fn run(mut self) -> BackupError {
        let is_resumed = self.log.lock().next_segment() > 0;
        loop {
            if !self.log.lock().has_pending_base() {
                let looked = Box::pin(self.look()).await;
                if looked.is_err() {
                    self.log.lock().note_listing(None);
                }
                match looked.and(self.prune()) {
                    Ok(()) => {}
                    Err(failure @ BackupError::AnotherCluster) => return failure,
                    Err(failure)
                        if self.tenancy.is_none() && !is_resumed && !failure.is_outage() =>
                    {
                        return failure;
                    }
                    Err(failure) => (self.host.observe)(Event::NotRenewed(failure)),
                }
            }
            self.host.seams.clock.sleep(ROUND_PERIOD).await;
        }
    }

    /// Writes a base if anything needs one.
    async fn look(&mut self) -> Result<(), BackupError> {
        let listed_millis = self.host.seams.clock.wall_millis();
        let mut spaces = self.client.list_spaces().await?;
        let chosen = &self.options.spaces;
        spaces.retain(|it| (chosen.is_empty() || chosen.contains(&it.name)) && !is_unfinished(it));
        let is_missing = |name: &&String| spaces.iter().all(|it| it.name != **name);
        if let Some(name) = chosen
            .iter()
            .find(is_missing)
            .filter(|_| self.tenancy.is_none())
        {
            self.client.describe_space(name).await?;
        }
        check_count(spaces.len())?;
        self.looks += 1;
        let (turns, mut due) = (spaces.len().div_ceil(SPACES_PER_LOOK), BTreeMap::new());
        let crowding = self.most_changed();
        for (at, space) in spaces.iter().enumerate() {
            let part = self.parts.get(&space.name);
            let is_due = part.is_none_or(|it| it.outline.space != *space || self.is_due(it))
                || crowding.as_ref() == Some(&space.name);
            if is_due || at / SPACES_PER_LOOK == self.looks % turns {
                let outline = self.outline_of(space).await?;
                outline
                    .lines
                    .keys()
                    .for_each(|name| self.log.lock().recognize(name));
                if is_due || part.is_some_and(|it| it.outline != outline) {
                    due.insert(space.name.clone(), outline);
                }
            }
        }
        let names = Vec::from_iter(spaces.iter().map(|it| it.name.as_str()));
        let mut tenancy = SystemEntry::default();
        system::save_tenancy(&self.client, &names, chosen.is_empty(), &mut tenancy).await?;
        let mut lines = due.values().flat_map(|it| it.lines.keys());
        let is_complete = lines.all(|it| self.log.lock().backlog(it).is_some())
            && self.tenancy.as_ref().is_none_or(|it| *it == tenancy);
        self.log
            .lock()
            .note_listing(is_complete.then_some(listed_millis));
        let mut kept = self.parts.keys();
        if due.is_empty()
            && self.tenancy.as_ref() == Some(&tenancy)
            && kept.all(|it| names.contains(&it.as_str()))
        {
            return Ok(());
        }
        let mut parts = self.parts.clone();
        parts.retain(|name, _| names.contains(&name.as_str()) && !due.contains_key(name));
        let outlines = parts.values().map(|it| &it.outline).chain(due.values());
        check_count(outlines.map(|it| it.lines.len()).sum())?;
        Box::pin(self.write_base(parts, due, (tenancy, listed_millis))).await
    }

    fn changed_bytes(&self, part: &Part) -> u64 {
        let log = self.log.lock();
        part.outline
            .lines
            .keys()
            .filter_map(|it| log.backlog(it))
            .map(|it| it.bytes)
            .sum()
    }

    /// The space with the most changes, if those of all spaces are too many.
    fn most_changed(&self) -> Option<String> {
        let sizes = Vec::from_iter(
            self.parts
                .iter()
                .map(|(name, it)| (self.changed_bytes(it), name)),
        );
        let total: u64 = sizes.iter().map(|it| it.0).sum();
        sizes
            .iter()
            .max()
            .filter(|_| total > CHANGES_BYTES_MAX)
            .map(|it| it.1.clone())
    }

    fn is_due(&self, part: &Part) -> bool {
        let age = Duration::from_millis(
            self.host
                .seams
                .clock
                .wall_millis()
                .saturating_sub(part.pulled_millis),
        );
        if part.outline.space.history_millis == 0 {
            return age >= PULL_PERIOD_WITHOUT_HISTORY.min(self.retention);
        }
        let bytes: u64 = part.entry.chunks().map(|it| it.bytes).sum();
        // A purge changes the tags and the forks of branches too, which segments do not carry.
        let has_past = part.outline.lines.len() > 1
            || part.outline.lines.values().any(|it| !it.tags.is_empty());
        let is_behind = |name: &String| {
            let backlog = self.log.lock().backlog(name);
            backlog.is_none_or(|it| {
                !it.is_followed || it.segments > CHANGES_SEGMENTS_MAX || (it.has_purge && has_past)
            })
        };
        age >= PULL_PERIOD.min(self.retention)
            || self.owed.contains(&part.outline.space.name)
            || self.changed_bytes(part) > CHANGES_BYTES_MIN.max(bytes / 2)
            || part.outline.lines.keys().any(is_behind)
    }

    async fn outline_of(&self, space: &v1::Space) -> Result<Outline, Error> {
        let (mut names, mut lines) = (vec![space.name.clone()], BTreeMap::new());
        while let Some(name) = names.pop() {
            let line = self.client.space(&name);
            let history = match space.history_millis {
                0 => v1::DescribeHistoryResponse::default(),
                _ => line.describe_history().await?,
            };
            let merge_base = match name == space.name {
                true => {
                    names.extend(history.branches.into_iter().map(|it| it.name));
                    v1::MergeBase::default()
                }
                false => line.merge_base().await?,
            };
            let outline = LineOutline {
                settings: system::settings_of(&self.client, &name).await?,
                tags: history.tags,
                // Its revision has the time of the call.
                merge_base: v1::MergeBase {
                    revision: String::new(),
                    ..merge_base
                },
            };
            lines.insert(name, outline);
        }
        let space = space.clone();
        Ok(Outline { space, lines })
    }

    async fn write_base(
        &mut self,
        mut parts: BTreeMap<String, Part>,
        due: BTreeMap<String, Outline>,
        (tenancy, listed_millis): (SystemEntry, u64),
    ) -> Result<(), BackupError> {
        let (started_millis, status) = (
            self.host.seams.clock.wall_millis(),
            self.client.status().await?,
        );
        if status.cluster_id != self.log.lock().cluster() {
            return Err(BackupError::AnotherCluster);
        }
        // It only adds files, so it excludes those who remove some, but not a restore.
        let (recipients, _lock) = (
            self.options.recipients.clone(),
            self.repository.lock_for_reading()?,
        );
        let is_encrypted = !recipients.is_empty();
        let writer = Arc::new(BackupWriter::new(
            Arc::clone(&self.repository),
            recipients,
            &status.cluster_id,
        ));
        let earlier = earlier(&*self.repository, &writer, is_encrypted, &self.host)?;
        let pull = Pull {
            client: self.client.clone(),
            chunks: Arc::clone(&writer) as _,
            seams: self.host.seams.clone(),
            progress: Box::new(drop),
        };
        let capture = Capture {
            pull: &pull,
            parallel: self.options.parallel,
            is_whole: true,
            earlier: earlier.as_ref().and_then(Stored::manifest),
        };
        let kept = parts.values().flat_map(|it| it.outline.lines.keys());
        let mut lines = BTreeMap::from_iter(kept.map(|name| (name.clone(), None)));
        for (name, outline) in due {
            self.owed.insert(name.clone());
            let begun = self.begin_pull(&outline).await?;
            if let Some(part) = Box::pin(self.pull_part((&capture, &writer), outline)).await? {
                lines.extend(begun.into_iter().map(|(name, it)| (name, Some(it))));
                parts.insert(name, part);
            }
        }
        let mut system = tenancy.clone();
        for part in parts.values() {
            system.lines.extend(part.system.lines.clone());
            system.left_out.extend(part.system.left_out.clone());
        }
        let name = format!(
            "{BASE_PREFIX}{}-{:03}",
            BackupId::of_time(started_millis),
            started_millis % 1_000
        );
        let id = BackupId::new(&name).unwrap_or_else(|| unreachable!("it is short and plain"));
        let manifest = Manifest {
            id: id.clone(),
            cluster: status.cluster_id.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            started_millis,
            finished_millis: self.host.seams.clock.wall_millis(),
            spaces: parts.values().map(|it| it.entry.clone()).collect(),
        };
        writer.finish(&Contents::new(manifest, system))?;
        self.log.lock().publish(Base {
            id,
            listed_millis,
            lines,
        });
        self.owed.clear();
        (self.parts, self.tenancy) = (parts, Some(tenancy));
        Ok(())
    }

    async fn begin_pull(&self, outline: &Outline) -> Result<BTreeMap<String, Pulled>, Error> {
        let (millis, mut begun) = (self.host.seams.clock.wall_millis(), BTreeMap::new());
        for name in outline.lines.keys() {
            let continues_at = self.log.lock().continuation(name);
            self.log.lock().set_purged(name, false);
            let cursor = match self.client.space(name).cursor().await {
                Err(error) if error.code == "NO_HISTORY" || error.kind == ErrorKind::NotFound => {
                    None
                }
                cursor => Some(cursor?),
            };
            if outline.space.history_millis == 0 {
                let seconds = PULL_PERIOD_WITHOUT_HISTORY.as_secs();
                self.host.warn(format!(
                    "{name} keeps no history, so it is backed up only every {seconds} s; next: engram space alter {name} --history 24h"
                ));
            }
            begun.insert(
                name.clone(),
                Pulled {
                    millis,
                    cursor,
                    continues_at,
                },
            );
        }
        Ok(begun)
    }

    /// `None` if the space has been dropped.
    async fn pull_part(
        &self,
        (capture, writer): (&Capture<'_>, &BackupWriter),
        outline: Outline,
    ) -> Result<Option<Part>, BackupError> {
        let (pulled_millis, name) = (self.host.seams.clock.wall_millis(), &outline.space.name);
        let (mut sources, mut system) = (
            Vec::from_iter(capture.describe(name).await?),
            SystemEntry::default(),
        );
        system::save_lines(&self.client, writer, &sources, &mut system).await?;
        let mut pulled = capture.run(&mut sources).await?;
        let Some(source) = sources.pop() else {
            return Ok(None);
        };
        let lines = BTreeSet::from_iter(source.lines().map(|(name, _)| name));
        system.lines.retain(|name, _| lines.contains(name.as_str()));
        system.left_out.extend(source.omissions());
        system.left_out.extend(omissions_of(&outline.space));
        let line = system.lines.entry(name.clone()).or_default();
        line.slot_starts.clone_from(&source.slot_starts);
        Ok(Some(Part {
            entry: source.into_entry(&mut pulled),
            outline,
            system,
            pulled_millis,
        }))
    }

    /// Keeps the last moment before the retention, and all later ones.
    fn prune(&mut self) -> Result<(), BackupError> {
        let (now, retention) = (self.host.seams.clock.wall_millis(), self.retention);
        if Duration::from_millis(now.saturating_sub(self.pruned_millis))
            < PRUNE_PERIOD_MAX.min(retention / PRUNES_PER_RETENTION)
        {
            return Ok(());
        }
        self.remove_before(
            now.saturating_sub(u64::try_from(retention.as_millis()).unwrap_or(u64::MAX)),
        )?;
        self.pruned_millis = now;
        Ok(())
    }

    fn remove_before(&self, begins: u64) -> Result<(), BackupError> {
        let (repository, numbers) = (&*self.repository, self.repository.segments()?);
        let Some(header) = Segment::last_moment(repository, &numbers, begins)? else {
            return Ok(());
        };
        let Some(moment) = header.moment else {
            return Ok(());
        };
        let first = moment.lines.values().map(|it| it.segments.start).min();
        let first = first.unwrap_or(header.number).min(header.number);
        let mut bases = repository.backups()?;
        bases.retain(|it| is_base(it) && *it < moment.base);
        if bases.is_empty() && numbers.first() >= Some(&first) {
            return Ok(());
        }
        let _lock = repository.lock_for_writing()?;
        if !bases.is_empty() {
            remove_backups(repository, &bases)?;
        }
        let mut older = numbers.iter().take_while(|it| **it < first);
        Ok(older.try_for_each(|it| repository.remove_segment(*it))?)
    }
}

fn check_count(lines: usize) -> Result<(), BackupError> {
    if lines <= FOLLOWED_LINES_MAX {
        return Ok(());
    }
    let message = format!(
        "{lines} spaces and branches exceed the limit of {FOLLOWED_LINES_MAX} that one command follows"
    );
    Err(BackupError::refused(
        message,
        "follow some with --space, each group into a repository of its own",
    ))
}
