//! Sends the messages that wait, some thousands at a time.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io::{self, BufRead as _, Seek as _};

use engram_client::types::{self as v1, MessageOutcome};
use engram_client::{Outcome, SpaceClient};
use indicatif::ProgressBar;
use serde_json::Value;

use super::compare::Plan;
use super::outbox::{ID_DIGITS, Spool};
use crate::terminal::failure::Failure;

/// Messages and bytes that are in memory at a time. The client cuts them into requests.
const ROUND_MESSAGES: usize = 4_096;
const ROUND_BYTES: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Sent {
    pub added: u64,
    pub changed: u64,
    pub unchanged: u64,
    pub skipped: u64,
    pub embedded: u64,
    pub cache_hits: u64,
    /// By session.
    pub continuation: HashMap<String, String>,
    pub order: Order,
}

/// Notices the disorder that [`super::compare`] cannot foresee, as in a transcript without ids and times.
#[derive(Default)]
pub(super) struct Order {
    appended: HashSet<String>,
    /// The sessions in which a stored message came after appended ones.
    pub broken: BTreeSet<String>,
}

impl Order {
    fn note_request(&mut self, sessions: &[String], answers: &[v1::AddedMessage]) {
        let mut ending_new = HashSet::new();
        for (session, answer) in sessions.iter().zip(answers) {
            match answer.outcome() {
                MessageOutcome::Added => drop(ending_new.insert(session)),
                MessageOutcome::Changed | MessageOutcome::Unchanged => {
                    ending_new.remove(session);
                    self.broken.extend(self.appended.take(session));
                }
                MessageOutcome::Skipped | MessageOutcome::Unspecified => {}
            }
        }
        self.appended.extend(ending_new.into_iter().cloned());
    }
}

#[derive(Default)]
struct Round {
    messages: Vec<v1::Value>,
    sessions: Vec<String>,
    bytes: usize,
    ids: HashSet<String>,
}

pub(super) async fn all(
    (mut spool, plan): (Spool, &Plan),
    space: &SpaceClient,
    append: bool,
    bar: &ProgressBar,
) -> Result<Sent, Failure> {
    let (mut sent, mut round) = (Sent::default(), Round::default());
    let mut offset = 0;
    spool.lines.rewind()?;
    for line in spool.lines.lines() {
        let line = line?;
        let mut message: Value = serde_json::from_str(&line).map_err(io::Error::other)?;
        let session = message["session"].as_str().unwrap_or_default();
        let stored = plan.sessions.get(session);
        let session = stored.map_or(session, String::as_str).to_owned();
        message["session"] = session.as_str().into();
        if let Some(id) = plan.ids.get(&offset) {
            message["id"] = format!("{id:0ID_DIGITS$x}").into();
        }
        let is_cut = plan.cuts.contains(&offset);
        offset += line.len() as u64 + 1;
        let has_id = |id: &&str| !append && !id.is_empty() && message["text"] != "";
        let id = message["id"].as_str().filter(has_id).map(str::to_owned);
        // Two exports may have the same turn, but one request may not.
        let is_repeated = id.as_ref().is_some_and(|it| round.ids.contains(it));
        let is_full = round.messages.len() == ROUND_MESSAGES || round.bytes >= ROUND_BYTES;
        if is_repeated || is_cut || is_full {
            Box::pin(sent.send(std::mem::take(&mut round), space, append, bar)).await?;
        }
        if is_repeated || is_cut {
            sent.order.appended.clear();
        }
        round.sessions.push(session);
        round.ids.extend(id);
        round.bytes += line.len();
        round.messages.push(message.into());
    }
    Box::pin(sent.send(round, space, append, bar)).await?;
    sent.skipped += spool.empty;
    Ok(sent)
}

impl Sent {
    async fn send(
        &mut self,
        round: Round,
        space: &SpaceClient,
        append: bool,
        bar: &ProgressBar,
    ) -> Result<(), Failure> {
        let before = self.added + self.changed + self.unchanged + self.skipped;
        let request = v1::AddMessagesRequest {
            messages: round.messages,
            append,
            continuation: std::mem::take(&mut self.continuation),
            ..Default::default()
        };
        let mut done = 0;
        let show = |it: &v1::AddMessagesResponse| {
            let sessions = round.sessions.get(done..).unwrap_or_default();
            self.order.note_request(sessions, &it.messages[done..]);
            done = it.messages.len();
            bar.set_position(before + done as u64);
        };
        let answer = space.add_messages_with_progress(request, show).await;
        let answer = answer.map_err(|mut error| {
            if before > 0 {
                error.outcome = Outcome::Unknown;
                error.message += &format!("; {before} earlier messages were stored");
            }
            error
        })?;
        for message in &answer.messages {
            *match message.outcome() {
                MessageOutcome::Added => &mut self.added,
                MessageOutcome::Changed => &mut self.changed,
                MessageOutcome::Unchanged => &mut self.unchanged,
                MessageOutcome::Skipped | MessageOutcome::Unspecified => &mut self.skipped,
            } += 1;
        }
        self.embedded += answer.embedded;
        self.cache_hits += answer.cache_hits;
        self.continuation = answer.continuation;
        Ok(())
    }
}
