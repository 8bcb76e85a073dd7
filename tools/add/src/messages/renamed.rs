//! Finds the session of a WhatsApp chat that has another name than in its last export.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;

use engram_client::{SpaceClient, types as v1};
use engram_import_export::Error;
use engram_types::limits::LIST_LIMIT_MAX;

use super::compare::key_of;
use super::outbox::{ID_DIGITS, Kind, Part, STEM_DIGITS, Spool};
use super::whatsapp::PRODUCT;

/// The last messages of a session that are looked for in an export.
const COMPARED_MESSAGES: u32 = 16;
/// Fewer equal messages prove nothing: one text can go to several chats, and get the same answer.
const EQUAL_MESSAGES_MIN: usize = 4;

/// The part of an id that stands for a message's time and text.
pub(super) fn stem_of(key: u128) -> u128 {
    key >> (4 * (ID_DIGITS - STEM_DIGITS))
}

/// For each chat without a session of its name, the one whose last messages it has.
pub(super) async fn chats(
    spool: &mut Spool,
    sessions: &BTreeMap<String, Vec<Part>>,
    space: &SpaceClient,
) -> Result<HashMap<String, String>, Error> {
    let mut chats = Vec::from_iter(sessions);
    chats.retain(|(_, parts)| parts.iter().all(|it| it.kind == Kind::WhatsApp));
    let mut renamed = HashMap::new();
    if chats.is_empty() {
        return Ok(renamed);
    }
    let stored = Box::pin(stored_names(space)).await?;
    chats.retain(|(name, _)| !stored.contains(*name));
    if chats.is_empty() || stored.is_empty() {
        return Ok(renamed);
    }
    let mut ends = Vec::new();
    for name in stored {
        let request = v1::ListMessagesRequest {
            session: name.clone(),
            limit: COMPARED_MESSAGES,
            ..Default::default()
        };
        let messages = Box::pin(space.list_messages(request)).await?.messages;
        let said = |it: v1::ChatMessage| (stem_of(key_of(&it.id)), it.speaker);
        ends.push((name, Vec::from_iter(messages.into_iter().map(said))));
    }
    for (name, parts) in chats {
        let stems = ends.iter().flat_map(|(_, end)| end);
        let mut is_found: HashMap<u128, bool> = stems.map(|it| (it.0, false)).collect();
        for part in parts {
            spool.visit(part, |_, message| {
                let stem = stem_of(key_of(&message.id));
                is_found.entry(stem).and_modify(|it| *it = true);
                Ok::<_, io::Error>(())
            })?;
        }
        let same = ends.iter().find(|(_, end)| {
            let equal = Vec::from_iter(end.iter().filter(|it| is_found[&it.0]));
            // Some may have been edited or deleted since.
            equal.len() >= EQUAL_MESSAGES_MIN
                && equal.len() * 4 >= end.len() * 3
                && equal.iter().any(|it| it.1 != equal[0].1)
        });
        renamed.extend(same.map(|(stored, _)| (name.clone(), stored.clone())));
    }
    Ok(renamed)
}

async fn stored_names(space: &SpaceClient) -> Result<BTreeSet<String>, Error> {
    let mut request = v1::ListSessionsRequest {
        prefix: format!("{PRODUCT}/"),
        limit: LIST_LIMIT_MAX as u32,
        ..Default::default()
    };
    let mut names = BTreeSet::new();
    loop {
        let page = space.list_sessions(request.clone()).await?;
        // Only a call without a scope sees the sessions of other scopes.
        let own = page.sessions.into_iter().filter(|it| it.scope.is_empty());
        names.extend(own.map(|it| it.name));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return Ok(names);
        }
    }
}
