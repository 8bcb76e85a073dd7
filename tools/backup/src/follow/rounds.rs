//! Appends the changes of all spaces and branches to the repository, round by round.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use engram_client::{Client, ErrorKind};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use super::ROUND_PERIOD;
use super::log::Log;
use crate::restore::is_unfinished;
use crate::segments::{Header, Moment, Section, Segment};
use crate::{BackupError, ChunkHash, Event, Host, Recipients, Repository, RepositoryError};

/// A segment is written once it has so many bytes.
const SEGMENT_BYTES: usize = 4 << 20;
const LINES_IN_FLIGHT: usize = 8;
/// A space that does not answer delays the others by so much.
const CALL_WAIT: Duration = Duration::from_secs(5);
const REPORT_WAIT: Duration = Duration::from_secs(1);
/// Without changes, a segment is written this often, so that the repository shows how current it is.
pub(super) const IDLE_SEGMENT_MILLIS: u64 = 10_000;
/// A longer time between two rounds that reach the cluster is a gap, in which nothing can be restored.
pub(super) const PAUSE_MILLIS_MAX: u64 = 10_000;

pub struct Rounds<'a> {
    pub client: &'a Client,
    /// Empty for all.
    pub spaces: &'a [String],
    pub repository: &'a dyn Repository,
    pub recipients: &'a Recipients,
    pub log: &'a Mutex<Log>,
    pub host: &'a Host,
}

/// The segment that is being filled.
struct Tail {
    number: u64,
    sections: Vec<u8>,
    written_millis: u64,
    /// Of the last moment that this run has written.
    base: Option<crate::BackupId>,
    /// The ends of the first and the last round since the last gap.
    unbroken: Option<Range<u64>>,
    /// Another cluster has answered.
    is_astray: bool,
}

impl Rounds<'_> {
    /// `written_millis` is the time of the repository's last moment.
    pub async fn run(&self, written_millis: u64) -> BackupError {
        let tail = RefCell::new(Tail {
            number: self.log.lock().next_segment(),
            sections: Vec::new(),
            written_millis,
            base: None,
            unbroken: None,
            is_astray: false,
        });
        let mut is_unsure = false;
        loop {
            let began = self.host.seams.clock.monotonic();
            match self.round(&tail, is_unsure).await {
                _ if tail.borrow().is_astray => return BackupError::AnotherCluster,
                Ok(()) => is_unsure = false,
                Err(RepositoryError::BackupExists { .. }) => {
                    let message = "another command is following into this repository";
                    return BackupError::refused(message, "stop one of the two");
                }
                Err(error) => {
                    self.host
                        .warn(format!("cannot append to the repository: {error}"));
                    tail.borrow_mut().unbroken = None;
                    is_unsure = true;
                }
            }
            let took = self.host.seams.clock.monotonic() - began;
            self.host
                .seams
                .clock
                .sleep(ROUND_PERIOD.saturating_sub(took))
                .await;
        }
    }

    /// `is_unsure`: a segment whose write has failed may be there all the same.
    async fn round(&self, tail: &RefCell<Tail>, is_unsure: bool) -> Result<(), RepositoryError> {
        if is_unsure {
            let mut tail = tail.borrow_mut();
            tail.sections.clear();
            tail.number = self.repository.segments()?.last().map_or(0, |it| it + 1);
        }
        let (first, millis) = (tail.borrow().number, self.host.seams.clock.wall_millis());
        let lines = self.log.lock().begin_round(first);
        let read = stream::iter(&lines)
            .map(|(tag, name, since)| self.read_line((*tag, name), since, tail));
        let read = read.buffer_unordered(LINES_IN_FLIGHT);
        let cursors = read.try_filter_map(async |it| Ok(it));
        let cursors: BTreeMap<ChunkHash, String> = cursors.try_collect().await?;
        if tail.borrow().is_astray {
            return Ok(());
        }
        let is_listed = self.look_for_new_spaces().await;
        if cursors.is_empty() && (!is_listed || self.log.lock().follows_any()) {
            // No line has reached a cut, so no moment needs what this round has read.
            let mut tail = tail.borrow_mut();
            tail.sections.clear();
            return Ok(());
        }
        let Some(current) = self.finish(&mut tail.borrow_mut(), first, (&cursors, millis))? else {
            return Ok(());
        };
        // Without it, the cluster's alert fires, which is right if the cluster cannot be reached.
        drop(
            self.client
                .with_deadline(REPORT_WAIT)
                .report_backup(current)
                .await,
        );
        Ok(())
    }

    /// The thread of the bases does not notice them while it pulls. Returns whether the cluster has answered.
    async fn look_for_new_spaces(&self) -> bool {
        let listed = self.client.with_deadline(REPORT_WAIT).list_spaces().await;
        let spaces = listed.iter().flatten().filter(|it| !is_unfinished(it));
        let (mut names, mut log) = (spaces.map(|it| &it.name), self.log.lock());
        if names.any(|it| {
            (self.spaces.is_empty() || self.spaces.contains(it)) && log.backlog(it).is_none()
        }) {
            log.note_listing(None);
        }
        listed.is_ok()
    }

    /// Returns the time up to which the repository has all lines.
    fn finish(
        &self,
        tail: &mut Tail,
        first: u64,
        (cursors, millis): (&BTreeMap<ChunkHash, String>, u64),
    ) -> Result<Option<u64>, RepositoryError> {
        let has_records = tail.number > first || !tail.sections.is_empty();
        let Some(mut moment) = self.log.lock().moment(cursors, tail.number + 1, millis) else {
            return Ok(None);
        };
        let current = moment
            .lines
            .values()
            .map(|it| it.millis)
            .fold(moment.listed_millis, u64::min);
        let now = self.host.seams.clock.wall_millis();
        let before = (tail.unbroken.take()).filter(|it| now <= it.end + PAUSE_MILLIS_MAX);
        let since = before.as_ref().map_or(now, |it| it.start);
        (tail.unbroken, moment.since_millis) = (Some(since..now), Some(since));
        let is_idle_for_long = now >= tail.written_millis + IDLE_SEGMENT_MILLIS;
        let is_news = has_records || before.is_none() || self.log.lock().is_unsaved(cursors);
        if is_news || is_idle_for_long || tail.base.as_ref() != Some(&moment.base) {
            self.write(tail, Some(moment.clone()))?;
            if tail.base.replace(moment.base.clone()).as_ref() != Some(&moment.base) {
                let (base, lines) = (moment.base.clone(), moment.lines.len());
                (self.host.observe)(Event::Following {
                    base,
                    lines,
                    current_millis: current,
                });
            }
            self.log.lock().reach(moment);
        }
        Ok(Some(current))
    }

    /// Returns the cursor of the cut that the line has reached, unless the cluster has failed.
    async fn read_line(
        &self,
        (tag, name): (ChunkHash, &str),
        since: &str,
        tail: &RefCell<Tail>,
    ) -> Result<Option<(ChunkHash, String)>, RepositoryError> {
        let space = self.client.with_deadline(CALL_WAIT).space(name);
        let (mut token, mut cursor) = (Bytes::new(), None);
        loop {
            let page = match space.read_changes(since, token).await {
                Ok(page) => page,
                Err(error) => {
                    self.host
                        .warn(format!("cannot read the changes of {name}: {error}"));
                    let is_lost = matches!(error.kind, ErrorKind::NotFound | ErrorKind::Invalid)
                        || matches!(
                            &*error.code,
                            "NO_HISTORY"
                                | "CURSOR_EXPIRED"
                                | "CURSOR_DIVERGED"
                                | "INVALID_REVISION"
                        );
                    if is_lost && cursor.is_none() {
                        self.log.lock().give_up(tag);
                    }
                    return Ok(None);
                }
            };
            if page.cluster_id != self.log.lock().cluster() {
                tail.borrow_mut().is_astray = true;
                return Ok(None);
            }
            if page.has_purge {
                self.log.lock().set_purged(name, true);
            }
            for it in &page.changes {
                let mut tail = tail.borrow_mut();
                if tail.sections.len() >= SEGMENT_BYTES {
                    self.write(&mut tail, None)?;
                }
                let (line, written, removed) = (tag, &it.written[..], &it.removed[..]);
                Section {
                    line,
                    written,
                    removed,
                }
                .append_to(&mut tail.sections);
                (self.log.lock()).note_records(tag, tail.number, written.len() + removed.len());
            }
            let cursor = cursor.get_or_insert(page.cursor);
            token = page.next_page_token;
            if token.is_empty() {
                return Ok(Some((tag, std::mem::take(cursor))));
            }
        }
    }

    fn write(&self, tail: &mut Tail, moment: Option<Moment>) -> Result<(), RepositoryError> {
        let header = Header {
            number: tail.number,
            written_millis: self.host.seams.clock.wall_millis().max(tail.written_millis),
            is_encrypted: !self.recipients.is_empty(),
            moment,
        };
        Segment::write(self.repository, (&header, &tail.sections), self.recipients)?;
        tail.sections.clear();
        (tail.number, tail.written_millis) = (header.number + 1, header.written_millis);
        Ok(())
    }
}
