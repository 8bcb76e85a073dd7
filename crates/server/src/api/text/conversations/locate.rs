//! Reads as much of a session as it takes to give each message of a request its id and its place.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use engram_core::conversation::TurnKey;
use engram_core::types::Release;
use engram_proto::v1;

use super::align::{Alignment, Place, Sent, Transcript};
use super::batch::{Batch, Message, Session};
use super::plan::positions;
use super::view::{Cursor, View};
use crate::api::base::failure::Failure;
use crate::api::base::reads::Reading;
use crate::api::base::token::Positions;
use crate::api::memories::turns::turn::{Turn, derived_id};
use crate::api::text::TextRoom;

/// Positions that are read at each end of a session, beyond those that the transcript needs.
const SPARE_TURNS: u32 = 32;
/// For each turn of a transcript that fits one request, the positions that are read from each end at most.
const SEARCHED_PER_TURN_MAX: u32 = 32;
/// The positions that are read from each end at most, to find where a longer transcript begins.
const SEARCHED_TURNS_MAX: u32 = 32_768;
/// Those positions times the turns of the transcript.
const ALIGNED_PAIRS_MAX: u32 = 4 << 20;

pub(super) type Stored = HashMap<String, v1::Memory>;

/// Where the messages of one session belong.
pub(super) struct Located {
    /// For each message, its id as it is or would be stored.
    pub ids: Vec<String>,
    pub places: Vec<Place>,
    /// The memories with those ids, unless they were read for the whole batch.
    pub stored: Stored,
    pub cursor: Option<Cursor>,
    pub view: View,
    pub positions: Positions,
}

fn position_of(stored: &Stored, id: &str) -> Option<u32> {
    Some(stored.get(id)?.message_marks()?.turn.position)
}

impl TextRoom {
    /// `named` has the memories with the ids of [`Batch::ids`].
    pub(super) async fn locate_messages(
        &self,
        reading: &Reading<'_>,
        (batch, session): (&Batch, &Session),
        named: &Stored,
    ) -> Result<Located, Failure> {
        let after = batch.stored_id(&session.after.0);
        let position = session.after.1.or_else(|| position_of(named, &after));
        let cursor = position.map(|position| Cursor {
            id: after,
            position,
        });
        let cursor = cursor.filter(|_| !batch.append);
        let Some(ids) = settled_ids(batch, session, named) else {
            return Box::pin(self.locate_by_alignment(reading, (batch, session), named, cursor))
                .await;
        };
        let place = |id: &String| match position_of(named, id) {
            Some(position) => Place::Stored(id.clone(), position),
            None => Place::New(None),
        };
        let (places, mut view) = (Vec::from_iter(ids.iter().map(place)), View::default());
        if places.last() == Some(&Place::New(None)) {
            let key = &session.messages[0].marks.turn;
            self.read_session_end(reading, key, &mut view).await?;
        }
        Ok(Located {
            ids,
            places,
            stored: Stored::new(),
            cursor,
            view,
            positions: Positions::default(),
        })
    }

    async fn locate_by_alignment(
        &self,
        reading: &Reading<'_>,
        (batch, session): (&Batch, &Session),
        named: &Stored,
        cursor: Option<Cursor>,
    ) -> Result<Located, Failure> {
        let sent = |message: &Message| Sent {
            id: message.id.clone(),
            is_stored: message.id.as_ref().is_some_and(|it| named.contains_key(it)),
            millis: message.millis(),
            gist: message.gist.clone(),
        };
        let transcript = Transcript {
            turns: session.messages.iter().map(sent).collect(),
            request: batch.request.clone(),
            cursor,
            is_cut: session.is_cut,
        };
        let own_ids = || session.messages.iter().filter_map(|it| it.id.as_deref());
        let mut hint = own_ids().find_map(|id| position_of(named, id));
        hint = hint.or_else(|| position_of(named, session.first_id_of_0_3.as_deref()?));
        let is_upgraded = self.require_nodes_of(Release::FOURTH, "a message").is_ok();
        let (key, mut is_second) = (&session.messages[0].marks.turn, false);
        loop {
            let (mut view, mut positions) = (View::default(), Positions::default());
            for memory in own_ids().filter_map(|id| named.get(id)) {
                view.insert(memory);
            }
            let alignment = self.read_and_align(reading, key, (&transcript, hint), &mut view);
            let alignment = alignment.await?;
            let ids = ids_of(
                (batch, session),
                (&transcript, &alignment),
                &view,
                is_upgraded,
            );
            let stored = self.stored(reading, &ids, false, &mut positions).await?;
            // Another call has just stored such a turn, or it is far from both ends.
            let unseen = ids.iter().filter(|id| !view.has(id));
            hint = unseen.filter_map(|id| position_of(&stored, id)).min();
            if hint.is_some() && !std::mem::replace(&mut is_second, true) {
                continue;
            }
            let place = |(id, place): (&String, Place)| match (position_of(&stored, id), place) {
                (Some(position), _) => Place::Stored(id.clone(), position),
                (None, Place::Stored(_, position)) => Place::Forgotten(position),
                (None, place) => place,
            };
            return Ok(Located {
                places: ids.iter().zip(alignment.places).map(place).collect(),
                ids,
                stored,
                cursor: transcript.cursor,
                view,
                positions,
            });
        }
    }

    /// Reads ever more from both ends and around `hint`, while the transcript's turns may be in what is left.
    async fn read_and_align(
        &self,
        reading: &Reading<'_>,
        key: &TurnKey,
        (transcript, hint): (&Transcript, Option<u32>),
        view: &mut View,
    ) -> Result<Alignment, Failure> {
        self.read_session_end(reading, key, view).await?;
        let (sent, cursor) = (transcript.turns.len() as u32, transcript.cursor.as_ref());
        let reach = match transcript.is_cut {
            true => SEARCHED_TURNS_MAX,
            false => (sent + SPARE_TURNS) * SEARCHED_PER_TURN_MAX,
        };
        let reach = reach.min(SEARCHED_TURNS_MAX).min(ALIGNED_PAIRS_MAX / sent);
        let (start, end) = (cursor.map_or(0, |it| it.position), view.end().unwrap_or(0));
        // A later part of a transcript usually goes on where the one before has ended.
        let (mut span, mut reads_tail) = (sent + SPARE_TURNS, cursor.is_none());
        loop {
            let near = hint.map(|it| it.saturating_sub(sent));
            let tail = reads_tail.then(|| end.saturating_sub(span));
            for first in [Some(start), near, tail].into_iter().flatten() {
                let wanted = first.max(start)..=first.saturating_add(span);
                self.read_stretch(reading, key, &wanted, view).await?;
            }
            let (slots, transcript) = (view.slots(cursor, sent as usize), transcript.clone());
            let alignment = self
                .router()
                .seams()
                .blocking(move || transcript.align(&slots));
            let alignment = alignment.await;
            if !alignment.wants_more || span >= reach {
                return Ok(alignment);
            }
            (span, reads_tail) = ((span * 4).min(reach), true);
        }
    }

    async fn read_session_end(
        &self,
        reading: &Reading<'_>,
        key: &TurnKey,
        view: &mut View,
    ) -> Result<(), Failure> {
        let page = self.page_of_turns(reading, key, u32::MAX, 1).await?;
        page.messages.iter().for_each(|it| view.insert(&it.1));
        view.mark_read(page.from..=u32::MAX);
        Ok(())
    }

    async fn read_stretch(
        &self,
        reading: &Reading<'_>,
        key: &TurnKey,
        wanted: &RangeInclusive<u32>,
        view: &mut View,
    ) -> Result<(), Failure> {
        while let Some(unread) = view.unread(wanted) {
            let (first, last) = unread.into_inner();
            let count = (last - first).saturating_add(1);
            let page = self.page_of_turns(reading, key, last, count).await?;
            page.messages.iter().for_each(|it| view.insert(&it.1));
            view.mark_read(page.from..=last);
        }
        Ok(())
    }
}

/// The ids of the messages, if they do not depend on the other turns of the session.
fn settled_ids(batch: &Batch, session: &Session, named: &Stored) -> Option<Vec<String>> {
    let messages = session.messages.iter();
    if batch.append {
        let (mut ids, mut follows_new_turn) = (Vec::new(), false);
        for (message, appended) in messages.zip(&session.appended_ids) {
            // A new turn cannot precede an old one, so the id is a placeholder even if the text is the same.
            let is_other_turn = |holder: &v1::Memory| {
                let run = Turn::of(holder).and_then(|it| it.run);
                let is_old = run.is_none_or(|it| it.request != batch.request);
                (holder.message_marks()).is_some_and(|it| it.session == session.name)
                    && (holder.content != message.content || follows_new_turn && is_old)
            };
            let own = (message.id.as_ref()).filter(|id| !named.get(*id).is_some_and(is_other_turn));
            follows_new_turn |= own.is_none();
            ids.push(own.unwrap_or(appended).clone());
        }
        return Some(ids);
    }
    // A message that is sent alone under its id is no transcript, so it may bring a forgotten turn back.
    let is_alone = session.is_alone();
    let id = |it: &Message| {
        it.id
            .clone()
            .filter(|id| is_alone || named.contains_key(id))
    };
    messages.map(id).collect()
}

/// Callers that begin one chat with different prompts must agree on its ids. A node of 0.3 finds a turn only by an id
/// that covers the prompts, so that waits until the cluster `is_upgraded`.
fn ids_of(
    (batch, session): (&Batch, &Session),
    (transcript, alignment): (&Transcript, &Alignment),
    view: &View,
    is_upgraded: bool,
) -> Vec<String> {
    let positions = positions(&alignment.places, transcript.cursor.as_ref(), view.end());
    let (mut ids, mut previous) = (Vec::new(), session.after.0.clone());
    for (at, (message, place)) in session.messages.iter().zip(&alignment.places).enumerate() {
        let is_prompt = at < alignment.head && is_upgraded;
        let id = match (&message.id, place) {
            (_, Place::Stored(id, _)) | (Some(id), _) => id.clone(),
            (None, _) if is_prompt => {
                let usual = batch.stored_id(&derived_id(
                    [&session.name, &at.to_string()].map(String::as_str),
                ));
                match view.has(&usual) {
                    true => batch.stored_id(&message.id_after(batch.plain_id(&usual))),
                    false => usual,
                }
            }
            (None, _) => {
                let mut id = message.id_after(&previous);
                // An earlier transcript began with the same words, but this is another turn.
                let is_head = at == alignment.head && transcript.cursor.is_none();
                if is_head && view.has(&batch.stored_id(&id)) {
                    let before = view.before(positions[at]).and_then(|it| it.id.as_deref());
                    id = derived_id([id.as_str(), before.unwrap_or_default()]);
                }
                batch.stored_id(&id)
            }
        };
        if !is_prompt {
            batch.plain_id(&id).clone_into(&mut previous);
        }
        ids.push(id);
    }
    ids
}
