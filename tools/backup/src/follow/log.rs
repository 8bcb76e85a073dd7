//! What a follower knows of each space and branch, as a pure state that rounds and bases change.
//!
//! What must hold: the segments of a line begin at a cursor from before its pull began, and end at a cut from after its
//! pull ended, or else are none. They then replace every record in which the base differs from that cut.

use std::collections::BTreeMap;

use crate::segments::{LineState, Moment, line_tag};
use crate::{BackupId, ChunkHash};

pub struct Log {
    cluster: String,
    base: Option<BackupId>,
    lines: BTreeMap<ChunkHash, Line>,
    /// The first segment of the round under way, or of the next one.
    round_begins: u64,
    /// It takes effect between two rounds.
    pending: Option<Base>,
    /// When the cluster last had no space, branch or key that the base lacks.
    listed_millis: u64,
    /// It may have such things now.
    is_incomplete: bool,
}

struct Line {
    /// `None` after a restart, until the cluster has named its spaces.
    name: Option<String>,
    state: LineState,
    /// No later segment has records of it.
    records_end: u64,
    /// Of its records since its pull began.
    bytes: u64,
    has_purge: bool,
}

/// A backup that has been written.
pub struct Base {
    pub id: BackupId,
    /// When its spaces were listed.
    pub listed_millis: u64,
    /// By the name of each of its lines. `None` for one that it has taken over from the base before.
    pub lines: BTreeMap<String, Option<Pulled>>,
}

#[derive(Clone)]
pub struct Pulled {
    /// When the pull began.
    pub millis: u64,
    /// From before the pull began; `None` without history.
    pub cursor: Option<String>,
    /// From [`Log::continuation`], when the pull began.
    pub continues_at: Option<u64>,
}

/// What has happened to a line since its pull.
pub struct Backlog {
    pub is_followed: bool,
    pub segments: u64,
    pub bytes: u64,
    pub has_purge: bool,
}

impl Log {
    pub fn new(cluster: String, last: Option<Moment>, next_segment: u64) -> Self {
        let listed_millis = last.as_ref().map_or(0, |it| it.listed_millis);
        let (base, lines) = last.map(|it| (it.base, it.lines)).unzip();
        let line = |(tag, state)| {
            let line = Line {
                name: None,
                state,
                records_end: next_segment,
                bytes: 0,
                has_purge: false,
            };
            (tag, line)
        };
        Self {
            cluster,
            base,
            lines: lines.into_iter().flatten().map(line).collect(),
            round_begins: next_segment,
            pending: None,
            listed_millis,
            is_incomplete: true,
        }
    }

    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    pub fn next_segment(&self) -> u64 {
        self.round_begins
    }

    /// Whether one of these lines has segments since its pull that no moment names yet.
    pub fn is_unsaved(&self, cursors: &BTreeMap<ChunkHash, String>) -> bool {
        let mut lines = cursors.keys().filter_map(|tag| self.lines.get(tag));
        lines.any(|it| it.records_end > it.state.segments.end)
    }

    /// Whether the changes of any line can be read.
    pub(crate) fn follows_any(&self) -> bool {
        self.lines.values().any(|it| it.state.cursor.is_some())
    }

    fn line(&self, name: &str) -> Option<&Line> {
        self.lines.get(&line_tag(&self.cluster, name))
    }

    /// Lets a line of an earlier run be followed again.
    pub(crate) fn recognize(&mut self, name: &str) {
        if let Some(line) = self.lines.get_mut(&line_tag(&self.cluster, name)) {
            line.name.get_or_insert_with(|| name.to_owned());
        }
    }

    pub fn backlog(&self, name: &str) -> Option<Backlog> {
        self.line(name).map(|line| Backlog {
            is_followed: line.state.cursor.is_some(),
            segments: line.state.segments.end - line.state.segments.start,
            bytes: line.bytes,
            has_purge: line.has_purge,
        })
    }

    /// The first segment that a pull which begins now would need, if the line is being followed.
    pub fn continuation(&self, name: &str) -> Option<u64> {
        self.line(name)?
            .state
            .cursor
            .as_ref()
            .map(|_| self.round_begins)
    }

    /// Notes that the base has all that the cluster had at this time, or with `None` that it may not.
    pub(crate) fn note_listing(&mut self, millis: Option<u64>) {
        self.is_incomplete = millis.is_none();
        self.listed_millis = millis.unwrap_or(self.listed_millis);
    }

    /// A pull that begins now has the purges so far.
    pub(crate) fn set_purged(&mut self, name: &str, has_purge: bool) {
        if let Some(line) = self.lines.get_mut(&line_tag(&self.cluster, name)) {
            line.has_purge = has_purge;
        }
    }

    pub fn publish(&mut self, base: Base) {
        self.pending = Some(base);
    }

    pub(crate) fn has_pending_base(&self) -> bool {
        self.pending.is_some()
    }

    /// Returns the lines to read, with their cursors.
    pub fn begin_round(&mut self, first_segment: u64) -> Vec<(ChunkHash, String, String)> {
        self.round_begins = first_segment;
        if let Some(base) = self.pending.take() {
            self.rebase(base);
        }
        let lines = self.lines.iter();
        lines
            .filter_map(|(tag, it)| Some((*tag, it.name.clone()?, it.state.cursor.clone()?)))
            .collect()
    }

    fn rebase(&mut self, base: Base) {
        let mut before = std::mem::take(&mut self.lines);
        for (name, pulled) in base.lines {
            let tag = line_tag(&self.cluster, &name);
            let old = before.remove(&tag);
            let Some(pulled) = pulled else {
                self.lines.extend(old.map(|it| (tag, it)));
                continue;
            };
            let has_purge = old.as_ref().is_some_and(|it| it.has_purge);
            let followed = old.and_then(|it| {
                // The segments before those that the line still needs have no records of it, and may be pruned.
                Some((
                    it.state.cursor?,
                    pulled.continues_at?.max(it.state.segments.start),
                ))
            });
            let (cursor, first) = match followed {
                Some((cursor, first)) => (Some(cursor), first),
                None => (pulled.cursor, self.round_begins),
            };
            let line = Line {
                name: Some(name),
                state: LineState {
                    cursor,
                    segments: first..first,
                    millis: pulled.millis,
                },
                records_end: self.round_begins,
                bytes: 0,
                has_purge,
            };
            self.lines.insert(tag, line);
        }
        self.base = Some(base.id);
        self.note_listing(Some(base.listed_millis));
    }

    pub(crate) fn note_records(&mut self, tag: ChunkHash, segment: u64, bytes: usize) {
        if let Some(line) = self.lines.get_mut(&tag) {
            (line.records_end, line.bytes) = (segment + 1, line.bytes + bytes as u64);
        }
    }

    /// Its changes can no longer be read. It keeps its state until it is pulled again.
    pub fn give_up(&mut self, tag: ChunkHash) {
        if let Some(line) = self.lines.get_mut(&tag) {
            line.state.cursor = None;
        }
    }

    /// The moment that a round has reached, if it began at `millis` and its segments end before `end`.
    pub fn moment(
        &self,
        cursors: &BTreeMap<ChunkHash, String>,
        end: u64,
        millis: u64,
    ) -> Option<Moment> {
        let state = |(tag, line): (&ChunkHash, &Line)| {
            let Some(cursor) = cursors.get(tag) else {
                return (*tag, line.state.clone());
            };
            // A restore need not read the segments of other lines.
            let first = line.state.segments.start;
            let first = if line.records_end <= first {
                end
            } else {
                first
            };
            let state = LineState {
                cursor: Some(cursor.clone()),
                segments: first..end,
                millis,
            };
            (*tag, state)
        };
        Some(Moment {
            cluster: line_tag(&self.cluster, ""),
            base: self.base.clone()?,
            lines: self.lines.iter().map(state).collect(),
            listed_millis: if self.is_incomplete {
                self.listed_millis
            } else {
                millis
            },
            since_millis: None,
        })
    }

    /// Once the round's segments are stored.
    pub fn reach(&mut self, moment: Moment) {
        for (tag, state) in moment.lines {
            if let Some(line) = self.lines.get_mut(&tag) {
                line.state = state;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn base(id: &str, lines: &[(&str, Option<Option<u64>>)]) -> Base {
        let pulled = |continues_at| Pulled {
            millis: 1,
            cursor: Some(format!("before {id}")),
            continues_at,
        };
        Base {
            id: BackupId::new(id).unwrap(),
            listed_millis: 1,
            lines: lines
                .iter()
                .map(|(name, it)| ((*name).to_owned(), it.map(pulled)))
                .collect(),
        }
    }

    /// One segment, with records of `a`. Only the lines in `read` get to their cut. Returns the states of `a` and `b`.
    fn round(log: &mut Log, number: u64, read: &[&str]) -> [Option<LineState>; 2] {
        log.begin_round(number);
        log.note_records(line_tag("c", "a"), number, 1);
        let cursors = read
            .iter()
            .map(|it| (line_tag("c", it), number.to_string()));
        let moment = log
            .moment(&cursors.collect(), number + 1, 10 + number)
            .unwrap();
        log.reach(moment.clone());
        ["a", "b"].map(|it| moment.lines.get(&line_tag("c", it)).cloned())
    }

    fn segments(states: [Option<LineState>; 2]) -> [Option<std::ops::Range<u64>>; 2] {
        states.map(|it| Some(it?.segments))
    }

    #[test]
    fn a_line_needs_the_segments_since_its_pull_began_and_none_of_an_unfinished_round() {
        let mut log = Log::new("c".into(), None, 0);
        log.publish(base("one", &[("a", Some(None)), ("b", Some(None))]));
        assert_eq!(
            segments(round(&mut log, 0, &["a", "b"])),
            [Some(0..1), Some(1..1)]
        );
        assert_eq!(
            segments(round(&mut log, 1, &["b"])),
            [Some(0..1), Some(2..2)]
        );
        let continues_at = log.continuation("a");
        round(&mut log, 2, &["a", "b"]);
        log.publish(base("two", &[("a", Some(continues_at)), ("b", None)]));
        assert_eq!(
            segments(round(&mut log, 3, &["b"])),
            [Some(1..1), Some(4..4)]
        );
        assert_eq!(
            segments(round(&mut log, 4, &["a"])),
            [Some(1..5), Some(4..4)]
        );
    }

    #[test]
    fn a_moment_is_no_later_than_the_last_listing_while_the_base_may_lack_something() {
        let mut log = Log::new("c".into(), None, 0);
        log.publish(base("one", &[("a", Some(None))]));
        round(&mut log, 0, &["a"]);
        let listed = |log: &Log| log.moment(&BTreeMap::new(), 1, 50).unwrap().listed_millis;
        log.note_listing(Some(20));
        assert_eq!(listed(&log), 50);
        log.note_listing(None);
        log.publish(base("two", &[("a", None), ("b", Some(None))]));
        assert_eq!(listed(&log), 20);
        round(&mut log, 1, &["a"]);
        assert_eq!(listed(&log), 50);
    }

    #[test]
    fn a_line_that_was_given_up_starts_again_at_its_next_pull() {
        let mut log = Log::new("c".into(), None, 0);
        log.publish(base("one", &[("a", Some(None)), ("b", Some(None))]));
        round(&mut log, 0, &["a", "b"]);
        let continues_at = log.continuation("a");
        log.give_up(line_tag("c", "a"));
        log.publish(base("two", &[("a", Some(continues_at))]));
        let [a, b] = round(&mut log, 1, &[]);
        let a = a.unwrap();
        assert_eq!(
            (a.cursor.as_deref(), a.segments, b),
            (Some("before two"), 1..1, None)
        );
    }
}
