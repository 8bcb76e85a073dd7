//! The times for which a followed repository has no moment: pauses of the follower, and lags of single spaces.

use engram_seams::Seams;
use engram_types::time;

use super::ROUND_PERIOD;
use super::rounds::{IDLE_SEGMENT_MILLIS, PAUSE_MILLIS_MAX};
use crate::segments::{Header, Segment, segment_id};
use crate::{BackupError, ChunkHash, Repository, RepositoryError};

const ROUND_MILLIS: u64 = ROUND_PERIOD.as_millis() as u64;
/// How often an idle follower of release 0.4 wrote a moment.
pub(super) const OLD_IDLE_SEGMENT_MILLIS: u64 = 60_000;
/// How old the copy of a space without history may be: 5 minutes between two copies, and as long for a copy.
const OLDEST_COPY_MILLIS: u64 = 600_000;

/// Whether the follower ran from one moment to a later one. For release 0.4, only their times tell.
fn is_unbroken(earlier: &Header, later: &Header) -> bool {
    let rounds = later.number.saturating_sub(earlier.number + 1) * ROUND_MILLIS;
    let longest = OLD_IDLE_SEGMENT_MILLIS + PAUSE_MILLIS_MAX + rounds;
    let since = later.moment.as_ref().and_then(|it| it.since_millis);
    since.unwrap_or(later.written_millis.saturating_sub(longest)) <= earlier.written_millis
}

/// The first moment in these segments.
fn first_moment(
    repository: &dyn Repository,
    numbers: &[u64],
) -> Result<Option<Header>, RepositoryError> {
    let mut headers = (numbers.iter()).map(|it| Segment::read(repository, *it).map(|it| it.header));
    (headers.find(|it| !it.as_ref().is_ok_and(|it| it.moment.is_none()))).transpose()
}

/// The moments before and after each pause of the follower since `first_millis`.
pub fn gaps(
    repository: &dyn Repository,
    first_millis: u64,
) -> Result<Vec<[u64; 2]>, RepositoryError> {
    let numbers = repository.segments()?;
    let first = Segment::last_moment(repository, &numbers, first_millis)?;
    let last = Segment::last_moment(repository, &numbers, u64::MAX)?;
    let (mut spans, mut gaps) = (Vec::from_iter(first.zip(last)), Vec::new());
    while let Some((earlier, later)) = spans.pop() {
        if earlier.number == later.number || is_unbroken(&earlier, &later) {
            continue;
        }
        let start = numbers.partition_point(|it| *it <= earlier.number);
        let between = &numbers[start..numbers.partition_point(|it| *it < later.number)];
        let (lower, upper) = between.split_at(between.len() / 2);
        let middle = match first_moment(repository, upper)? {
            None => Segment::last_moment(repository, lower, u64::MAX)?,
            found => found,
        };
        match middle {
            Some(middle) => spans.extend([(middle.clone(), later), (earlier, middle)]),
            None => gaps.push([earlier.written_millis, later.written_millis]),
        }
    }
    Ok(gaps)
}

/// The last moment by this time. An idle follower confirms a recent time only with its next moment, so this waits
/// until that is overdue. Also returns the numbers of all segments.
pub(super) async fn last_moment(
    repository: &dyn Repository,
    millis: u64,
    seams: &Seams,
) -> Result<(Option<Header>, Vec<u64>), RepositoryError> {
    let mut numbers = repository.segments()?;
    while let Some(last) = Segment::last_moment(repository, &numbers, u64::MAX)? {
        let (now, due) = (
            seams.clock.wall_millis(),
            last.written_millis + IDLE_SEGMENT_MILLIS,
        );
        if millis <= last.written_millis || millis > now || now > due + 2 * ROUND_MILLIS {
            break;
        }
        seams.clock.sleep(ROUND_PERIOD / 2).await;
        numbers = repository.segments()?;
    }
    Ok((Segment::last_moment(repository, &numbers, millis)?, numbers))
}

/// What a restore needs of a moment.
pub(super) struct Needed<'a> {
    /// The names of the spaces and branches, with their tags.
    pub lines: Vec<(String, ChunkHash)>,
    /// It needs every space that the cluster had.
    pub is_whole: bool,
    pub repository: &'a dyn Repository,
    pub numbers: &'a [u64],
}

impl Needed<'_> {
    /// What lacks writes from long before the moment, and since when.
    fn lag(&self, header: &Header) -> Option<(&str, u64)> {
        let moment = header.moment.as_ref()?;
        let lines = self.lines.iter().filter_map(|(name, tag)| {
            let line = moment.lines.get(tag)?;
            let allowed = if line.cursor.is_some() {
                PAUSE_MILLIS_MAX
            } else {
                OLDEST_COPY_MILLIS
            };
            Some((name.as_str(), line.millis, allowed))
        });
        let listed = (self.is_whole).then_some((
            "a new space or branch",
            moment.listed_millis,
            PAUSE_MILLIS_MAX,
        ));
        let late = lines
            .chain(listed)
            .filter(|it| it.1 + it.2 < header.written_millis);
        late.map(|it| (it.0, it.1)).min_by_key(|it| it.1)
    }

    /// Refuses a time for which `header`, the last moment before it, may be an older state.
    pub fn check(&self, header: &Header, millis: u64) -> Result<(), BackupError> {
        // Then the user has chosen this very moment.
        if millis == header.written_millis {
            return Ok(());
        }
        let later = &self.numbers[self.numbers.partition_point(|it| *it <= header.number)..];
        let next = first_moment(self.repository, later)?;
        let (why, before) = match (self.lag(header), &next) {
            (Some((name, since)), _) => {
                let last =
                    Segment::last_moment(self.repository, self.numbers, since + PAUSE_MILLIS_MAX)?;
                (format!("the follower could not read {name}"), last)
            }
            (None, Some(next)) if is_unbroken(header, next) => return Ok(()),
            (None, Some(_)) => ("the follower had paused".to_owned(), Some(header.clone())),
            (None, None) => (
                "it is later than the follower's last moment".to_owned(),
                Some(header.clone()),
            ),
        };
        let shown = |millis: u64| time::format(millis as i64);
        let after = self.first_current(later, header)?;
        let nearest = before.iter().chain(&after);
        let times = Vec::from_iter(nearest.clone().map(|it| shown(it.written_millis)));
        let ids = Vec::from_iter(nearest.map(|it| format!("--id {}", segment_id(it.number))));
        let message = format!(
            "the repository has no state of {}: {why}; nearest moments: {}; nothing was restored",
            shown(millis),
            if times.is_empty() {
                "none".to_owned()
            } else {
                times.join(" and ")
            }
        );
        let next = match ids.is_empty() {
            true => "engram backup list PLACE".to_owned(),
            false => format!("--as-of such a time, or {}", ids.join(" or ")),
        };
        Err(BackupError::refused(message, next))
    }

    /// The first moment in `later` that does not lag from before `header`.
    fn first_current(
        &self,
        mut later: &[u64],
        header: &Header,
    ) -> Result<Option<Header>, RepositoryError> {
        let mut found = None;
        while !later.is_empty() {
            let (lower, upper) = later.split_at(later.len() / 2);
            match first_moment(self.repository, upper)? {
                Some(it)
                    if self
                        .lag(&it)
                        .is_some_and(|it| it.1 <= header.written_millis) =>
                {
                    later = &upper[1..];
                }
                it => (found, later) = (it.or(found), lower),
            }
        }
        Ok(found)
    }
}
