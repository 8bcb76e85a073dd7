//! Sends the messages that wait, some thousands at a time.

use std::collections::{HashMap, HashSet};
use std::io::{self, BufRead as _, Seek as _};

use engram_client::types::{self as v1, MessageOutcome};
use engram_client::{Outcome, SpaceClient};
use engram_import_export::Error;
use indicatif::ProgressBar;
use serde_json::Value;

use super::compare::Plan;
use super::outbox::{ID_DIGITS, Spool};

/// Messages and bytes that are in memory at a time. The client cuts them into requests.
const ROUND_MESSAGES: usize = 4_096;
const ROUND_BYTES: usize = 16 << 20;

#[derive(Default)]
pub struct Sent {
    pub added: u64,
    pub changed: u64,
    pub unchanged: u64,
    pub skipped: u64,
    pub embedded: u64,
    pub cache_hits: u64,
    /// By session.
    continuation: HashMap<String, String>,
    pub sessions: HashSet<String>,
}

#[derive(Default)]
struct Round {
    messages: Vec<v1::Value>,
    /// The next round goes on with its lists.
    more: bool,
    bytes: usize,
    ids: HashSet<String>,
}

pub(super) async fn all(
    (mut spool, plan): (Spool, &Plan),
    space: &SpaceClient,
    append: bool,
    bar: &ProgressBar,
) -> Result<Sent, Error> {
    let (mut sent, mut round) = (Sent::default(), Round::default());
    let (mut offset, restarts) = (0, spool.restarts());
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
        let is_restart = restarts.contains(&offset);
        offset += line.len() as u64 + 1;
        let has_id = |id: &&str| !append && !id.is_empty() && message["text"] != "";
        let id = message["id"].as_str().filter(has_id).map(str::to_owned);
        // Two exports may have the same turn, but one request may not.
        let is_repeated = id.as_ref().is_some_and(|it| round.ids.contains(it));
        let is_full = round.messages.len() == ROUND_MESSAGES || round.bytes >= ROUND_BYTES;
        if is_repeated || is_restart || is_full {
            round.more = is_full && !is_restart;
            Box::pin(sent.send(std::mem::take(&mut round), space, append, bar)).await?;
        }
        if is_repeated || is_restart {
            sent.continuation.remove(&session);
        }
        sent.sessions.insert(session);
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
    ) -> Result<(), Error> {
        let before = self.added + self.changed + self.unchanged + self.skipped;
        let request = v1::AddMessagesRequest {
            messages: round.messages,
            append,
            more: round.more,
            continuation: std::mem::take(&mut self.continuation),
            ..Default::default()
        };
        let show =
            |it: &v1::AddMessagesResponse| bar.set_position(before + it.messages.len() as u64);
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
