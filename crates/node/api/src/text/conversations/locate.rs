//! Reads as much of a session as it takes to give each message of a request its id and its place.

use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::Arc;

use engram_core::conversation::TurnKey;
use engram_proto::v1;

use super::align::Alignment;
use super::batch::{Batch, Message, Session};
use super::place::{New, Place, Placing};
use super::view::View;
use crate::base::failure::{Failure, InputError};
use crate::base::reads::Reading;
use crate::memories::turns::turn::{Kind, Shift, Turn};
use crate::text::TextRoom;

/// Positions that are read beyond those that the list needs.
const SPARE_TURNS: u32 = 32;
/// For each message of a list without times that fits one request, the positions that are read from each end at most.
const SEARCHED_PER_TURN_MAX: u32 = 32;
/// Turns at each end of a stored session in which Engram looks for a list. A short list without times is compared with fewer.
const SEARCHED_TURNS_MAX: u32 = 262_144;

pub type Stored = HashMap<String, v1::Memory>;

pub(super) enum Located {
    /// One for each message.
    Places(Vec<Place>),
    /// Stored turns have to move first.
    Blocked(Shift),
}

/// What an attempt knows before it reads a session.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub batch: &'a Arc<Batch>,
    /// The memories with the ids of [`Batch::ids`].
    pub named: &'a Stored,
    /// Derived ids that earlier attempts have found in use.
    pub taken: &'a BTreeSet<String>,
    pub now: i64,
}

impl TextRoom {
    /// Reads ever more from both ends and around the known turns, while a message may belong in what is left.
    pub(super) async fn locate_messages(
        &self,
        reading: &Reading<'_>,
        attempt: Attempt<'_>,
        number: usize,
    ) -> Result<Located, Failure> {
        let (batch, mut view) = (attempt.batch, View::default());
        let session = &batch.sessions[number];
        let (messages, key) = (&session.messages, &session.messages[0].marks.turn);
        if batch.append {
            self.read_session_end(reading, key, &mut view).await?;
            return Ok(Located::Places(appended(attempt, session, &view)));
        }
        let (is_settled, mut known) = insert_named(&mut view, session, attempt.named);
        let cursor = session.after.as_ref();
        let after = cursor.map(|it| view.position_of(&it.id).unwrap_or(it.position));
        known.extend(after);
        if !is_settled {
            self.read_session_end(reading, key, &mut view).await?;
        }
        let (mut span, end) = (messages.len() as u32 + SPARE_TURNS, view.end().unwrap_or(0));
        let reach = match batch.more || messages.iter().any(|it| it.has_time) {
            true => SEARCHED_TURNS_MAX,
            false => span * SEARCHED_PER_TURN_MAX,
        };
        loop {
            let near = known.first().zip(known.last());
            let near = near.map(|(first, last)| {
                after.unwrap_or(first.saturating_sub(span))..=last.saturating_add(span)
            });
            let mut wanted = Vec::from_iter(near);
            if after.is_none() {
                wanted.extend([0..=span, end.saturating_sub(span)..=end]);
            }
            wanted.retain(|_| !is_settled);
            for wanted in wanted {
                self.read_stretch(reading, key, &wanted, &mut view).await?;
            }
            let (batch, taken, now) = (Arc::clone(batch), attempt.taken.clone(), attempt.now);
            let locate = move || {
                let located = locate((&batch, number), &view, (taken, now), span < reach);
                (located, view)
            };
            let located;
            (located, view) = self.base.seams().blocking(locate).await;
            if let Some(located) = located? {
                return Ok(located);
            }
            span = (span * 4).min(reach);
        }
    }

    async fn read_session_end(
        &self,
        reading: &Reading<'_>,
        key: &TurnKey,
        view: &mut View,
    ) -> Result<(), Failure> {
        let page = self
            .memories
            .page_of_turns(reading, key, u32::MAX, 1)
            .await?;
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
            let page = self
                .memories
                .page_of_turns(reading, key, last, count)
                .await?;
            page.messages.iter().for_each(|it| view.insert(&it.1));
            view.mark_read(page.from..=last);
        }
        Ok(())
    }
}

/// Adds the turns that ids name. Returns whether those are all of the list, and their positions without the prompts.
fn insert_named(view: &mut View, session: &Session, named: &Stored) -> (bool, BTreeSet<u32>) {
    let own = session.messages.iter().filter_map(|it| it.id.as_ref());
    let ids = own.chain(session.after.as_ref().map(|it| &it.id));
    for memory in ids.filter_map(|id| named.get(id)) {
        if memory
            .message_marks()
            .is_some_and(|it| it.session == session.name)
        {
            view.insert(memory);
        }
    }
    let position = |it: &Message| view.position_of(it.id.as_ref()?);
    let said = session
        .messages
        .iter()
        .filter(|it| it.gist.kind != Kind::System);
    let is_settled = session.messages.iter().all(|it| position(it).is_some());
    (is_settled, said.filter_map(position).collect())
}

/// `None` if more of the session has to be read.
fn locate(
    (batch, number): (&Batch, usize),
    view: &View,
    (mut taken, now): (BTreeSet<String>, i64),
    may_read: bool,
) -> Result<Option<Located>, InputError> {
    if let Some(shift) = view.unfinished_shift() {
        return Ok(Some(Located::Blocked(shift)));
    }
    let session = &batch.sessions[number];
    let row = view.row(session.after.as_ref());
    let alignment = &Alignment::of(batch, session, &row)?;
    if may_read && alignment.wants_more() {
        return Ok(None);
    }
    alignment.check()?;
    taken.extend(view.ids().cloned());
    let placing = Placing {
        alignment,
        taken,
        now,
    };
    let located = placing
        .places()
        .map_or_else(Located::Blocked, Located::Places);
    Ok(Some(located))
}

/// Every message is new, unless it is stored under its id with the same text.
fn appended(attempt: Attempt<'_>, session: &Session, view: &View) -> Vec<Place> {
    let (mut found, mut follows_new_turn) = (Vec::new(), false);
    for (message, appended) in session.messages.iter().zip(&session.appended_ids) {
        // A new turn cannot precede an old one, so the id is a placeholder even if the text is the same.
        let is_other_turn = |holder: &v1::Memory| {
            let run = Turn::of(holder).and_then(|it| it.run);
            let is_old = run.is_none_or(|it| it.request != attempt.batch.request);
            (holder.message_marks()).is_some_and(|it| it.session == session.name)
                && (holder.content != message.content || follows_new_turn && is_old)
        };
        let is_free = |id: &&String| !attempt.named.get(*id).is_some_and(is_other_turn);
        let own = message.id.as_ref().filter(is_free);
        follows_new_turn |= own.is_none();
        let id = own.unwrap_or(appended).clone();
        let stored = attempt.named.get(&id).and_then(Turn::of);
        found.push((id, stored));
    }
    let is_own =
        |it: &Turn| (it.run.as_ref()).is_some_and(|it| it.request == attempt.batch.request);
    let own = |at: usize| Some((at, found[at].1.as_ref().filter(|it| is_own(it))?.position));
    let owns = Vec::from_iter((0..found.len()).filter_map(own));
    let row = view.row(None);
    let mut previous = row.before(row.turns.len()).find_map(|it| it.id.clone());
    let mut end = view.end().map_or(0, |it| it.saturating_add(1))..u32::MAX;
    let mut places = Vec::<Place>::new();
    for (at, (id, stored)) in found.into_iter().enumerate() {
        // A failed attempt of this request may have stored a later turn, and left a gap for this one.
        let later = owns.get(owns.partition_point(|it| it.0 <= at));
        let gap = later.map(|(later, position)| position.saturating_sub((later - at) as u32));
        let new = stored.is_none().then(|| New {
            millis: session.messages[at].millis().unwrap_or(attempt.now),
            previous: match gap {
                Some(_) => places.last().map(|it| it.id.clone()),
                None => previous.replace(id.clone()),
            },
            next: None,
        });
        let position = stored.map(|it| it.position).or(gap).or_else(|| end.next());
        let position = position.unwrap_or(u32::MAX);
        places.push(Place { id, position, new });
    }
    places
}
