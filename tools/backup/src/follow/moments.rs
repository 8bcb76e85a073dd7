//! Finds the backup or the followed moment that a restore asks for.

use std::collections::BTreeSet;

use engram_types::time;

use super::gaps::{self, Needed, OLD_IDLE_SEGMENT_MILLIS};
use super::{is_base, patches};
use crate::restore::Options;
use crate::segments::{Header, Moment, Segment, line_tag, segment_id, segment_number};
use crate::{
    Backup, BackupError, BackupId, Host, Identities, Manifest, Repository, RepositoryError,
    SpaceEntry, Stored,
};

/// The times of the first and the last moment that can be restored.
pub fn span(repository: &dyn Repository) -> Result<Option<[u64; 2]>, RepositoryError> {
    let (numbers, bases) = (repository.segments()?, repository.backups()?);
    let restorable_until = |end: usize| {
        let is_whole = |it: &Moment| {
            let mut needed = it.lines.values().filter(|it| !it.segments.is_empty());
            bases.contains(&it.base) && needed.all(|it| it.segments.start >= numbers[0])
        };
        let header = Segment::last_moment(repository, &numbers[..end], u64::MAX)?;
        let header = header.filter(|it| it.moment.as_ref().is_some_and(is_whole));
        Ok::<_, RepositoryError>(header.map(|it| it.written_millis))
    };
    let Some(last) = restorable_until(numbers.len())? else {
        return Ok(None);
    };
    let (mut low, mut high, mut first) = (0, numbers.len(), last);
    while low < high {
        let middle = low.midpoint(high);
        match restorable_until(middle)? {
            Some(millis) => (high, first) = (middle, millis),
            None => low = middle + 1,
        }
    }
    Ok(Some([first, last]))
}

/// Returns what is wrong with the segments.
pub fn check_segments(repository: &dyn Repository) -> Result<Vec<String>, RepositoryError> {
    let (numbers, mut problems) = (repository.segments()?, Vec::new());
    for pair in numbers.windows(2).filter(|it| it[0] + 1 < it[1]) {
        problems.push(format!(
            "the changes between {} and {} are missing",
            segment_id(pair[0]),
            segment_id(pair[1])
        ));
    }
    for number in &numbers {
        match Segment::read(repository, *number) {
            Ok(_) => {}
            Err(error @ RepositoryError::Store { .. }) => return Err(error),
            Err(error) => problems.push(error.to_string()),
        }
    }
    Ok(problems)
}

pub fn refuse_removing_base(repository: &dyn Repository, id: &BackupId) -> Result<(), BackupError> {
    if !is_base(id) {
        return Ok(());
    }
    let last = Segment::last_moment(repository, &repository.segments()?, u64::MAX)?;
    if last.and_then(|it| it.moment).is_none_or(|it| it.base > *id) {
        return Ok(());
    }
    let message = format!("the newest followed changes build on backup {id}");
    let next = "leave it to --retention, or delete the whole repository";
    Err(BackupError::refused(message, next))
}

/// Opens what a restore asks for. For a followed moment, it also returns the time before which that has every write.
pub async fn open<'a>(
    (repository, identities): (&'a dyn Repository, &'a Identities),
    options: &Options,
    host: &Host,
) -> Result<(Backup<'a>, Option<u64>), BackupError> {
    let plain = |stored: &Stored| Ok((stored.open(repository, identities)?, None));
    if let Some(id) = &options.id {
        return match (Stored::read(repository, id), segment_number(id)) {
            (Err(RepositoryError::NoBackup { .. }), Some(number)) => open_moment(
                repository,
                identities,
                &Segment::read(repository, number)?.header,
                (options, None),
                host,
            ),
            (stored, _) => plain(&stored?),
        };
    }
    let millis = options.as_of.unwrap_or(u64::MAX);
    let (moment, numbers) = gaps::last_moment(repository, millis, &host.seams).await?;
    // By their times: names need not follow those. One that cannot be read may be the newest.
    let mut ids = repository.backups()?;
    ids.retain(|it| numbers.is_empty() || !is_base(it));
    let mut backups =
        (ids.iter().map(|id| Stored::read(repository, id))).collect::<Result<Vec<_>, _>>()?;
    backups.sort_by_key(Stored::started_millis);
    for stored in backups
        .iter()
        .rev()
        .filter(|it| it.started_millis() <= millis)
    {
        if moment
            .as_ref()
            .is_some_and(|it| it.written_millis >= stored.started_millis())
        {
            break;
        }
        let opened = plain(stored)?;
        let manifest = &opened.0.contents.manifest;
        let is_outdone = options.spaces.is_empty()
            && moment.as_ref().is_some_and(|it| has_more(it, manifest))
            || moment.is_some()
                && options
                    .spaces
                    .iter()
                    .any(|name| manifest.spaces.iter().all(|it| it.name != *name));
        if manifest.finished_millis <= millis && !is_outdone {
            return Ok(opened);
        }
    }
    match (moment, options.as_of) {
        (Some(header), _) => {
            let as_of = options.as_of.map(|it| (it, &numbers[..]));
            open_moment(repository, identities, &header, (options, as_of), host)
        }
        (None, Some(millis)) => Err(too_early(repository, millis)),
        (None, None) => {
            let message = "the repository contains no backups";
            Err(BackupError::refused(message, "engram backup create PLACE"))
        }
    }
}

/// Whether a follower that was running during a backup has spaces that the backup lacks.
fn has_more(header: &Header, backup: &Manifest) -> bool {
    let tag = |name: &str| line_tag(&backup.cluster, name);
    let branches = |space: &SpaceEntry| {
        Vec::from_iter(
            space
                .branches
                .iter()
                .map(|it| tag(&format!("{}@{}", space.name, it.name))),
        )
    };
    let lines = backup
        .spaces
        .iter()
        .flat_map(|it| branches(it).into_iter().chain([tag(&it.name)]));
    let lines = BTreeSet::from_iter(lines);
    backup.started_millis <= header.written_millis + 2 * OLD_IDLE_SEGMENT_MILLIS
        && header.moment.as_ref().is_some_and(|it| {
            it.cluster == tag("") && it.lines.keys().any(|it| !lines.contains(it))
        })
}

fn too_early(repository: &dyn Repository, millis: u64) -> BackupError {
    let first = span(repository).ok().flatten();
    let first = first.map(|it| format!("; its first moment is {}", time::format(it[0] as i64)));
    let message = format!(
        "the repository has no complete state from {} or before{}",
        time::format(millis as i64),
        first.unwrap_or_default()
    );
    BackupError::refused(message, "engram backup list PLACE, and a later --as-of")
}

/// `as_of` is the time that was asked for, with the numbers of all segments.
fn open_moment<'a>(
    repository: &'a dyn Repository,
    identities: &'a Identities,
    header: &Header,
    (options, as_of): (&Options, Option<(u64, &[u64])>),
    host: &Host,
) -> Result<(Backup<'a>, Option<u64>), BackupError> {
    let id = segment_id(header.number);
    let Some(moment) = &header.moment else {
        return Err(RepositoryError::NoBackup { id }.into());
    };
    let mut backup = match Stored::read(repository, &moment.base) {
        Err(RepositoryError::NoBackup { .. }) => {
            return Err(too_early(repository, header.written_millis));
        }
        stored => stored?.open(repository, identities)?,
    };
    let manifest = &backup.contents.manifest;
    let is_chosen = |name: &String| options.spaces.is_empty() || options.spaces.contains(name);
    let (mut lines, mut names) = (Vec::new(), Vec::new());
    for space in manifest.spaces.iter().filter(|it| is_chosen(&it.name)) {
        for branch in [None]
            .into_iter()
            .chain(space.branches.iter().map(|it| Some(it.name.clone())))
        {
            let name = branch
                .as_ref()
                .map_or(space.name.clone(), |it| format!("{}@{it}", space.name));
            let tag = line_tag(&manifest.cluster, &name);
            names.push((name, tag));
            lines.extend(moment.lines.get(&tag).map(|state| patches::Line {
                space: space.name.clone(),
                branch,
                tag,
                state,
            }));
        }
    }
    if let Some((millis, numbers)) = as_of {
        let needed = Needed {
            lines: names,
            is_whole: options.spaces.is_empty(),
            repository,
            numbers,
        };
        needed.check(header, millis)?;
    }
    let current = (lines.iter().map(|it| it.state.millis)).fold(moment.listed_millis, u64::min);
    patches::apply((repository, identities), &mut backup, &lines, host)?;
    backup.contents.manifest.id = id;
    Ok((backup, Some(current)))
}
