//! Finds the stored messages of a WhatsApp export whose contact or chat was renamed, before any is sent.

use std::collections::{HashMap, HashSet};
use std::io;

use engram_client::{SpaceClient, types as v1};
use engram_import_export::Error;
use engram_types::limits::LIST_LIMIT_MAX;

use super::outbox::{Kind, Part, Spool};
use super::renamed::{self, stem_of};

/// How the messages are sent. They are named by their offsets in the spool.
#[derive(Default)]
pub(super) struct Plan {
    /// The stored ids of messages whose speaker has been renamed.
    pub ids: HashMap<u64, u128>,
    /// The stored names of chats that have been renamed.
    pub sessions: HashMap<String, String>,
}

#[derive(Clone, Copy)]
struct Known {
    key: u128,
    /// The number of messages before it.
    rank: usize,
    speaker: u64,
}

/// The stored messages of a session, sorted by key.
struct Session {
    known: Vec<Known>,
}

/// `follows_names` allows a chat to go to the session that it had under an earlier name.
pub(super) async fn plan(
    spool: &mut Spool,
    space: &SpaceClient,
    follows_names: bool,
) -> Result<Plan, Error> {
    let (mut plan, sessions) = (Plan::default(), spool.parts.clone());
    if follows_names {
        plan.sessions = Box::pin(renamed::chats(spool, &sessions, space)).await?;
    }
    for (name, parts) in &sessions {
        if parts[0].kind != Kind::WhatsApp {
            continue;
        }
        let name = plan.sessions.get(name).unwrap_or(name);
        let mut session = Box::pin(Session::read(space, name)).await?;
        for part in parts {
            session.compare(spool, part, &mut plan)?;
        }
    }
    Ok(plan)
}

pub(super) fn digest(text: &str) -> u128 {
    let bytes = *blake3::hash(text.as_bytes()).as_bytes();
    u128::from_be_bytes(std::array::from_fn(|at| bytes[at]))
}

/// The id of an export's message is its own key.
pub(super) fn key_of(id: &str) -> u128 {
    let number = u128::from_str_radix(id, 16).ok();
    (number.filter(|_| id.len() == 32)).unwrap_or_else(|| digest(id))
}

impl Session {
    async fn read(space: &SpaceClient, name: &str) -> Result<Self, Error> {
        let mut request = v1::ReadSessionRequest {
            session: name.to_owned(),
            limit: LIST_LIMIT_MAX as u32,
            ..Default::default()
        };
        let mut known = Vec::new();
        loop {
            let page = space.read_session(request.clone()).await?;
            for it in page.messages {
                known.push(Known {
                    key: key_of(&it.id),
                    rank: known.len(),
                    speaker: digest(&it.speaker) as u64,
                });
            }
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                known.sort_unstable_by_key(|it| it.key);
                return Ok(Self { known });
            }
        }
    }

    fn find(&self, message: &Known) -> Option<usize> {
        self.known
            .binary_search_by_key(&message.key, |it| it.key)
            .ok()
    }

    /// A message with the same time and text that the export does not have under its stored id. Its speaker is the
    /// same, or is absent from the export: otherwise one person's "ok" could replace another's.
    fn find_renamed(
        &self,
        message: &Known,
        is_taken: &[bool],
        speakers: &HashSet<u64>,
    ) -> Option<usize> {
        let (stem, own) = (stem_of(message.key), message.speaker);
        let first = self.known.partition_point(|it| stem_of(it.key) < stem);
        let alike = (first..).zip(&self.known[first..]);
        let alike = alike.take_while(|(_, it)| stem_of(it.key) == stem);
        let free = alike.filter(|(at, it)| {
            !is_taken[*at] && (it.speaker == own || !speakers.contains(&it.speaker))
        });
        let best = free.min_by_key(|(_, it)| (it.speaker != own, it.rank));
        best.map(|(at, _)| at)
    }

    /// The part's messages count as stored afterwards.
    fn compare(&mut self, spool: &mut Spool, part: &Part, plan: &mut Plan) -> io::Result<()> {
        let (mut offsets, mut messages) = (Vec::new(), Vec::new());
        spool.visit(part, |bytes, message| {
            offsets.push(bytes.start);
            messages.push(Known {
                key: key_of(&message.id),
                rank: messages.len(),
                speaker: digest(&message.speaker) as u64,
            });
            Ok::<_, io::Error>(())
        })?;
        let speakers = HashSet::from_iter(messages.iter().map(|it| it.speaker));
        let mut found = Vec::from_iter(messages.iter().map(|it| self.find(it)));
        let mut is_taken = vec![false; self.known.len()];
        for at in found.iter().flatten() {
            is_taken[*at] = true;
        }
        for (message, found) in messages.iter().zip(&mut found) {
            *found = found.or_else(|| self.find_renamed(message, &is_taken, &speakers));
            if let Some(at) = *found {
                is_taken[at] = true;
            }
        }
        for ((offset, message), found) in offsets.into_iter().zip(messages).zip(found) {
            let rank = self.known.len();
            match found.map(|at| self.known[at].key) {
                None => self.known.push(Known { rank, ..message }),
                Some(key) => plan
                    .ids
                    .extend((key != message.key).then_some((offset, key))),
            }
        }
        self.known.sort_unstable_by_key(|it| it.key);
        Ok(())
    }
}
