//! A client's updates, listings, counts and removals by filter.

use std::time::Duration;

use engram_client::{Error, Outcome as Happened, SpaceClient, types as v1};

use super::{Actor, FORWARDED, consistency, trappings};
use crate::edit::{Call, Change, Condition, Edit, EditAnswer, Expiry, Item};
use crate::history::{Answer, Expected, Level, Op};
use crate::libc_seam::WALL_START;

const PAGE_MEMORIES: u32 = 2;
/// More than all offsets and jumps of the clocks in a run.
const DISTANT: Duration = Duration::from_secs(30 * 24 * 3_600);
const SOON: Duration = Duration::from_secs(2);

type Answered = (Answer, Option<v1::SessionToken>);

impl Actor {
    /// Whether the call was acknowledged; `None` for a write of unknown outcome.
    pub async fn edit(&mut self, space: &str, edit: Edit) -> Option<bool> {
        let is_write = edit.call.level().is_none();
        let through = match is_write {
            true => self.asked_to_change(FORWARDED),
            false => self.asked(false),
        };
        let (to, now) = (through.client.space(space), self.clock.now());
        let mut may_have_happened = false;
        let call = Box::pin(async {
            let answer = send(&to, &edit, now).await;
            may_have_happened = matches!(&answer, Err(it) if it.outcome != Happened::NotApplied);
            answer
        });
        let asked = self.ask(space, Op::Edit(edit.clone()), call, |answered: Answered| {
            self.hear(&through, answered.1.as_ref());
            answered
        });
        let is_acked = asked.await.is_some();
        (!(is_write && may_have_happened)).then_some(is_acked)
    }

    /// Lists all memories of a batch; says whether there was an answer.
    pub async fn list_batch(&mut self, space: &str, owner: u64) -> bool {
        let call = Call::List(Condition::All, Level::Linearizable);
        self.edit(space, Edit { owner, call }).await == Some(true)
    }

    /// A compare-and-set by `Update`, which names only some parts of the memory. The history records it as
    /// the write of the whole memory that must result. Returns the version written.
    pub async fn swap_by_update(
        &mut self,
        space: &str,
        id: &str,
        (version, before): (u64, String),
    ) -> Option<u64> {
        let value = trappings::updated_value(&self.fresh_value(), &before);
        let request = v1::UpdateRequest {
            expected_version: Some(version),
            ..trappings::update(id, &value)
        };
        let op = Op::Remember {
            id: id.to_owned(),
            value,
            embedding: Vec::new(),
            expected: Some(Expected {
                version,
                value: Some(before),
            }),
            edges: Vec::new(),
        };
        let through = self.asked_to_change(FORWARDED);
        let to = through.client.space(space);
        let asked = self.ask(space, op, Box::pin(to.update(request)), |message| {
            self.hear(&through, message.token.as_ref());
            written(message.version, message.token)
        });
        match asked.await {
            Some(Answer::Written { version }) => Some(version),
            _ => None,
        }
    }
}

fn written(version: u64, token: Option<v1::SessionToken>) -> Answered {
    (Answer::Written { version }, token)
}

async fn send(to: &SpaceClient, edit: &Edit, now: Duration) -> Result<Answered, Error> {
    let (answer, token) = match &edit.call {
        Call::Remember { id, item, expiry } => {
            let request = v1::RememberRequest {
                memory: Some(memory(id, item, expires_at(*expiry, now))),
                ..Default::default()
            };
            let message = to.remember_with(request).await?;
            return Ok(written(message.version, message.token));
        }
        Call::Update { id, change } => {
            let message = to.update(update(id, change, now)).await?;
            return Ok(written(message.version, message.token));
        }
        Call::List(condition, level) => list(to, condition.filter(edit.owner), *level).await?,
        Call::Count(condition, level) => {
            let request = v1::CountRequest {
                filter: condition.filter(edit.owner),
                consistency: consistency(*level),
                ..Default::default()
            };
            let message = to.count(request).await?;
            (EditAnswer::Counted(message.count), message.token)
        }
        Call::ForgetWhere(condition) => {
            let request = v1::ForgetWhereRequest {
                filter: condition.filter(edit.owner),
                ..Default::default()
            };
            let message = to.forget_where(request).await?;
            let (count, complete) = (message.forgotten, message.complete);
            (EditAnswer::Forgotten { count, complete }, message.token)
        }
    };
    Ok((Answer::Edit(answer), token))
}

async fn list(
    to: &SpaceClient,
    filter: String,
    level: Level,
) -> Result<(EditAnswer, Option<v1::SessionToken>), Error> {
    let mut request = v1::ListRequest {
        filter,
        limit: PAGE_MEMORIES,
        consistency: consistency(level),
        ..Default::default()
    };
    let mut listed = Vec::new();
    loop {
        let page = to.list(request.clone()).await?;
        listed.extend(page.memories.into_iter().map(item));
        if page.next_page_token.is_empty() {
            return Ok((EditAnswer::Listed(listed), page.token));
        }
        request.page_token = page.next_page_token;
    }
}

fn expires_at(expiry: Expiry, now: Duration) -> Option<i64> {
    let at = match expiry {
        Expiry::Never => return None,
        Expiry::LongAgo => WALL_START - DISTANT,
        Expiry::Soon => WALL_START + now + SOON,
        Expiry::FarAhead => WALL_START + DISTANT,
    };
    Some(at.as_millis() as i64)
}

fn memory(id: &str, item: &Item, expires_at_millis: Option<i64>) -> v1::Memory {
    let values = item.properties.clone().into_iter();
    v1::Memory {
        id: id.to_owned(),
        content: item.content.clone(),
        labels: item.labels.iter().cloned().collect(),
        properties: values.map(|(key, value)| (key, value.into())).collect(),
        expires_at_millis,
        ..Default::default()
    }
}

fn item(memory: v1::Memory) -> (String, Item) {
    let values = memory.properties.into_iter();
    let item = Item {
        content: memory.content,
        labels: memory.labels.into_iter().collect(),
        properties: values.map(|(key, it)| (key, it.to_json())).collect(),
    };
    (memory.id, item)
}

fn update(id: &str, change: &Change, now: Duration) -> v1::UpdateRequest {
    let mut request = v1::UpdateRequest {
        id: id.to_owned(),
        ..Default::default()
    };
    match change.clone() {
        Change::Content(content) => request.content = Some(content),
        Change::AddLabel(label) => request.add_labels.push(label),
        Change::RemoveLabel(label) => request.remove_labels.push(label),
        Change::Set(key, value) => request.set_properties = [(key, value.into())].into(),
        Change::Unset(key) => request.unset_properties.push(key),
        Change::Expiry(Expiry::Never) => request.unset_expiry = true,
        Change::Expiry(expiry) => request.expires_at_millis = expires_at(expiry, now),
    }
    request
}
