//! Compares the messages that wait with their stored sessions, before any is sent.
//!
//! The server puts a new message before a stored one only if both are in one request, and otherwise appends it. So this
//! chooses where requests begin, and refuses what would be stored out of order. It also follows renamed contacts.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io;

use engram_client::{Error, ErrorKind, SpaceClient, types as v1};
use engram_types::limits::LIST_LIMIT_MAX;
use engram_types::time::DAY_MILLIS;

use super::outbox::{Kind, Part, Spool, Waiting};
use super::renamed::{self, stem_of};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::counted;

/// New messages in a row that `engram add --messages` inserts before a stored one.
const INSERTED_MESSAGES_MAX: u64 = 127;
/// Bytes of those messages and the stored one, as JSON.
const INSERTED_BYTES_MAX: u64 = 384 << 10;
/// So many new messages at the end of a request the server keeps in their place by itself.
const EDITED_MESSAGES: u64 = 16;
/// Times that are closer may differ only by the milliseconds that keep messages of one minute in order.
const SAME_TIME_MILLIS: i64 = 1_000;

/// How the messages are sent. They are named by their offsets in the spool.
#[derive(Default)]
pub(super) struct Plan {
    /// The messages that begin a request.
    pub cuts: BTreeSet<u64>,
    /// The stored ids of messages whose speaker has been renamed.
    pub ids: HashMap<u64, u128>,
    /// The stored names of chats that have been renamed.
    pub sessions: HashMap<String, String>,
}

/// A stored message, under one of its [`keys`].
#[derive(Clone, Copy)]
struct Known {
    key: u128,
    /// The number of messages before it.
    rank: u32,
    position: u32,
    /// `None` for a reply, which follows its thread whatever its time.
    millis: Option<i64>,
    speaker: u64,
}

/// New messages in a row.
#[derive(Clone, Copy, Default)]
struct Run {
    offset: u64,
    messages: u64,
    /// Those that are no replies, and the time of the last.
    timed: u64,
    last_millis: Option<i64>,
}

struct Session<'a> {
    name: &'a str,
    /// Sorted by key.
    known: Vec<Known>,
    /// The rank and the position of a message that is appended.
    end: (u32, u32),
}

/// Nodes of 0.3 cannot list a session. Then [`super::send::Order`] still warns.
pub(super) fn is_too_old(error: &Error) -> bool {
    error.kind == ErrorKind::Unsupported || error.code == "UPGRADE_PENDING"
}

/// `follows_names` allows a chat to go to the session that it had under an earlier name.
pub(super) async fn plan(
    spool: &mut Spool,
    space: &SpaceClient,
    follows_names: bool,
) -> Result<Plan, Failure> {
    let (mut plan, mut sessions) = (Plan::default(), std::mem::take(&mut spool.parts));
    if follows_names {
        plan.sessions = Box::pin(renamed::chats(spool, &sessions, space)).await?;
    }
    for (name, stored) in &plan.sessions {
        let moved = sessions.remove(name).unwrap_or_default();
        let parts = sessions.entry(stored.clone()).or_default();
        parts.extend(moved);
        parts.sort_by_key(|it| it.number);
    }
    for (name, parts) in &sessions {
        // An application may send a few turns of a long session after each turn.
        let is_short = |it: &Part| it.kind == Kind::Other && it.messages <= INSERTED_MESSAGES_MAX;
        if parts.iter().all(is_short) {
            continue;
        }
        let mut session = match Box::pin(Session::read(space, name, parts[0].kind)).await {
            Err(error) if is_too_old(&error) => break,
            read => read?,
        };
        for (at, part) in parts.iter().enumerate() {
            let is_last = at + 1 == parts.len();
            if !(is_last && session.known.is_empty()) {
                session.compare(spool, part, is_last, &mut plan)?;
            }
        }
    }
    Ok(plan)
}

fn digest(text: &str) -> u128 {
    let bytes = *blake3::hash(text.as_bytes()).as_bytes();
    u128::from_be_bytes(std::array::from_fn(|at| bytes[at]))
}

/// The id of an export's message is its own key.
pub(super) fn key_of(id: &str) -> u128 {
    let number = u128::from_str_radix(id, 16).ok();
    (number.filter(|_| id.len() == 32)).unwrap_or_else(|| digest(id))
}

/// What proves that two messages are the same: the id, or in a transcript the text with a time of day.
fn keys(kind: Kind, id: &str, millis: Option<i64>, text: &str) -> impl Iterator<Item = u128> {
    let millis = millis.filter(|it| kind == Kind::Other && it % DAY_MILLIS != 0);
    let said = millis.map(|it| digest(&format!("{it} {}", text.trim())));
    (!id.is_empty()).then(|| key_of(id)).into_iter().chain(said)
}

impl<'a> Session<'a> {
    async fn read(space: &SpaceClient, name: &'a str, kind: Kind) -> Result<Self, Error> {
        let mut request = v1::ReadSessionRequest {
            session: name.to_owned(),
            limit: LIST_LIMIT_MAX as u32,
            ..Default::default()
        };
        let (mut known, mut end) = (Vec::new(), (0, 0));
        loop {
            let page = space.read_session(request.clone()).await?;
            for it in page.messages {
                let is_reply = it.properties.contains_key("thread");
                known.extend(
                    keys(kind, &it.id, it.time_millis, &it.text).map(|key| Known {
                        key,
                        rank: end.0,
                        position: it.position,
                        millis: it.time_millis.filter(|_| !is_reply),
                        speaker: digest(&it.speaker) as u64,
                    }),
                );
                end = (end.0 + 1, it.position.saturating_add(1));
            }
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                known.sort_unstable_by_key(|it| it.key);
                return Ok(Self { name, known, end });
            }
        }
    }

    fn find(&self, kind: Kind, message: &Waiting) -> Option<usize> {
        keys(kind, &message.id, message.millis(), &message.text)
            .find_map(|key| self.known.binary_search_by_key(&key, |it| it.key).ok())
    }

    /// A message with the same time and text that the export does not have under its stored id. Its speaker is the
    /// same, or is absent from the export: otherwise one person's "ok" could replace another's.
    fn find_renamed(
        &self,
        message: &Waiting,
        is_taken: &[bool],
        speakers: &HashSet<u64>,
    ) -> Option<usize> {
        let (stem, own) = (
            stem_of(key_of(&message.id)),
            digest(&message.speaker) as u64,
        );
        let first = self.known.partition_point(|it| stem_of(it.key) < stem);
        let alike = (first..).zip(&self.known[first..]);
        let alike = alike.take_while(|(_, it)| stem_of(it.key) == stem);
        let free = alike.filter(|(at, it)| {
            !is_taken[*at] && (it.speaker == own || !speakers.contains(&it.speaker))
        });
        let best = free.min_by_key(|(_, it)| (it.speaker != own, it.rank));
        best.map(|(at, _)| at)
    }

    /// Unless the part `is_last`, its new messages count as stored afterwards.
    fn compare(
        &mut self,
        spool: &mut Spool,
        part: &Part,
        is_last: bool,
        plan: &mut Plan,
    ) -> Result<(), Failure> {
        let (mut is_taken, mut speakers) = (vec![false; self.known.len()], HashSet::new());
        if part.kind == Kind::WhatsApp {
            spool.visit(part, |_, message| {
                speakers.insert(digest(&message.speaker) as u64);
                if let Some(at) = self.find(part.kind, &message) {
                    is_taken[at] = true;
                }
                Ok::<_, io::Error>(())
            })?;
        }
        let (mut previous, mut run, mut new) = (None::<Known>, Run::default(), Vec::new());
        spool.visit(part, |bytes, message| {
            let mut found = self.find(part.kind, &message);
            if found.is_none() && part.kind == Kind::WhatsApp {
                found = self.find_renamed(&message, &is_taken, &speakers);
                (plan.ids).extend(found.map(|at| (bytes.start, self.known[at].key)));
            }
            let Some(at) = found else {
                let millis = message.millis().filter(|_| !message.is_reply());
                if run.messages == 0 {
                    run.offset = bytes.start;
                }
                run.messages += 1;
                run.timed += u64::from(millis.is_some());
                run.last_millis = millis.or(run.last_millis);
                if !is_last {
                    let keys = keys(part.kind, &message.id, message.millis(), &message.text);
                    new.extend(keys.map(|key| Known {
                        key,
                        rank: self.end.0.saturating_add(run.messages as u32 - 1),
                        position: self.end.1.saturating_add(run.messages as u32 - 1),
                        millis,
                        speaker: digest(&message.speaker) as u64,
                    }));
                }
                return Ok(());
            };
            let (next, ended) = (self.known[at], std::mem::take(&mut run));
            is_taken[at] = true;
            // These were taken for appended, and share the place before `next`.
            let appended = new.iter_mut().rev();
            for it in appended.take_while(|it| it.rank >= self.end.0) {
                (it.rank, it.position) = previous.map_or((0, 0), |it| (it.rank, it.position));
            }
            match previous.replace(next) {
                Some(before) if before.rank > next.rank => Ok(()),
                before => self.insert(part.kind, (ended, bytes.end), (before, next), plan),
            }
        })?;
        if part.kind != Kind::Other {
            self.check_appended(run, previous)?;
        }
        let grown = |it: u32| it.saturating_add(run.messages as u32);
        self.end = (grown(self.end.0), grown(self.end.1));
        self.known.extend(new);
        self.known.sort_unstable_by_key(|it| it.key);
        Ok(())
    }

    /// `end` is the offset behind the message `next`.
    fn insert(
        &self,
        kind: Kind,
        (run, end): (Run, u64),
        (previous, next): (Option<Known>, Known),
        plan: &mut Plan,
    ) -> Result<(), Failure> {
        let (rank, position) = previous.map_or((0, 0), |it| (it.rank + 1, it.position + 1));
        let lacking = next.rank.saturating_sub(rank);
        // Vacant positions are forgotten messages. A transcript may also have stored ones that no key shows.
        let mut room = u64::from(next.position.saturating_sub(position));
        if kind != Kind::Other {
            room = room.saturating_sub(lacking.into());
        }
        if run.messages <= room {
            return Ok(());
        }
        // With no message before them, the server would spread them among those that the export lacks.
        let is_adrift = kind != Kind::Other && previous.is_none() && lacking > 0;
        if is_adrift && run.timed > room + 1 {
            return Err(self.refusal(run.messages - room));
        }
        if run.messages <= INSERTED_MESSAGES_MAX && end - run.offset <= INSERTED_BYTES_MAX {
            plan.cuts.insert(run.offset);
        } else if run.messages > room + EDITED_MESSAGES {
            return Err(self.refusal(run.messages - room));
        }
        Ok(())
    }

    /// The last messages of an export must not be older than stored ones that it lacks.
    fn check_appended(&self, run: Run, previous: Option<Known>) -> Result<(), Failure> {
        let is_later = |it: &&Known| previous.is_none_or(|previous| it.rank > previous.rank);
        let later = self.known.iter().filter(is_later);
        let next = later.clone().map(|it| it.position).min().unwrap_or(0);
        let room = u64::from(next.saturating_sub(previous.map_or(0, |it| it.position + 1)));
        match run.last_millis.zip(later.filter_map(|it| it.millis).max()) {
            Some((last, newest)) if run.messages > room && last + SAME_TIME_MILLIS <= newest => {
                Err(self.refusal(run.messages - room))
            }
            _ => Ok(()),
        }
    }

    fn refusal(&self, messages: u64) -> Failure {
        let (name, count) = (self.name, counted(messages, "new message", "new messages"));
        Failure::new(
            Exit::Refused,
            format!(
                "the session {name:?} would be out of order, because {count} cannot be put before its later ones; nothing was stored"
            ),
            "the same command with --session and a new name; or forget that session, and add its exports again, the earliest first",
        )
    }
}
