//! A client's watches, tags, branches and merges.

use std::time::Duration;

use engram_client::types::change::{Kind, Origin};
use engram_client::{Client, Error, Outcome as Happened, SpaceClient, WatchStream, types as v1};
use engram_core::history::{Cursor, Position};
use rand::RngExt as _;

use super::{Actor, FORWARDED, edge_seen, observation, trappings};
use crate::history::{Answer, Op};
use crate::plan::Host;
use crate::revision::{Change, EXPIRED, Event, HistoryAnswer, HistoryCall, NOTE, Point, State};

/// How long the audit follows before it looks at its cursor, and how often. An idle partition
/// confirms its position every 5 seconds.
const CATCH_UP_STEP: Duration = Duration::from_secs(1);
const CATCH_UP_STEPS: u32 = 15;

type Answered = (HistoryAnswer, Option<v1::SessionToken>);

/// The node that coordinates a merge, and how long it is to be down once the merge is applied in part.
#[derive(Clone, Copy, Debug)]
pub struct Ambush {
    pub host: Host,
    pub down: Duration,
}

impl Actor {
    /// Makes any call but `Follow`. Returns whether it was acknowledged.
    pub async fn history(&mut self, space: &str, call: HistoryCall) -> bool {
        let client = self.asked_to_change(FORWARDED).client;
        self.history_through(&client, space, call).await
    }

    async fn history_through(&self, client: &Client, space: &str, call: HistoryCall) -> bool {
        let sent = Box::pin(send(client, space, call.clone()));
        let asked = self.ask(space, Op::History(call), sent, |(answer, token)| {
            if let HistoryAnswer::Started { cursor, .. } = &answer {
                *self.shared.cursor.lock() = Some(cursor.clone());
            }
            (Answer::History(answer), token)
        });
        asked.await.is_some()
    }

    /// Asks one node once for a merge, and has that node crash while it applies the merge.
    pub async fn merge_in_ambush(&mut self, space: &str, source: String, down: Duration) -> bool {
        let host = Host(self.rng.random_range(0..self.pinned.len()));
        *self.shared.ambush.lock() = Some(Ambush { host, down });
        let call = HistoryCall::Merge { source };
        let is_acked = self
            .history_through(&self.pinned[host.0], space, call)
            .await;
        *self.shared.ambush.lock() = None;
        is_acked
    }

    /// Takes changes for `length`. Without a `stream`, it resumes from the watcher's cursor at any node.
    pub async fn follow(
        &mut self,
        space: &str,
        stream: &mut Option<WatchStream>,
        length: Duration,
    ) {
        let Some(mut cursor) = self.shared.cursor.lock().clone() else {
            return;
        };
        let (to, seams) = (self.anywhere().space(space), &self.context.seams);
        let followed = Box::pin(async {
            let mut changes = Vec::new();
            let receiving = receive(&to, stream, &mut cursor, &mut changes);
            let ended = seams.timeout(length, Box::pin(receiving)).await;
            let error = ended.ok().and_then(Result::err);
            if error.is_some() {
                *stream = None;
            }
            let has_expired = error.is_some_and(|error| error.code == EXPIRED);
            *self.shared.cursor.lock() = (!has_expired).then(|| cursor.clone());
            Ok(HistoryAnswer::Followed {
                changes,
                cursor,
                has_expired,
            })
        });
        let read = |answer| (Answer::History(answer), None);
        self.ask(space, Op::History(HistoryCall::Follow), followed, read)
            .await;
    }

    /// The audit: follows the watch to its end, and reads the space. Returns whether both worked.
    pub async fn finish_watch(&mut self, space: &str) -> bool {
        let (mut stream, mut end) = (None, None);
        for _ in 0..CATCH_UP_STEPS {
            let Some(cursor) = self.shared.cursor.lock().clone() else {
                return self.history(space, HistoryCall::Read(Point::Now)).await;
            };
            if end.is_none() {
                end = self.space(space).cursor().await.ok();
            }
            if end.as_ref().is_some_and(|end| has_reached(&cursor, end)) {
                let call = HistoryCall::Read(Point::CaughtUp);
                return self.history(space, call).await;
            }
            self.follow(space, &mut stream, CATCH_UP_STEP).await;
        }
        false
    }
}

fn has_reached(cursor: &str, end: &str) -> bool {
    let both = Cursor::parse(cursor).zip(Cursor::parse(end));
    both.is_some_and(|(cursor, end)| {
        let mut positions = end.positions.iter();
        positions.all(|(partition, end)| Position::after(cursor.sequence(*partition)) >= *end)
    })
}

/// Ends only with an error. `cursor` and `changes` advance together, so it can be cancelled.
async fn receive(
    to: &SpaceClient,
    stream: &mut Option<WatchStream>,
    cursor: &mut String,
    changes: &mut Vec<Change>,
) -> Result<(), Error> {
    let stream = match stream {
        Some(stream) => stream,
        None => {
            let request = v1::WatchRequest {
                from: cursor.clone(),
                ..Default::default()
            };
            stream.insert(to.watch(request).await?)
        }
    };
    loop {
        let response = stream.next().await?;
        changes.extend(response.changes.iter().filter_map(change_seen));
        *cursor = response.cursor;
    }
}

fn change_seen(change: &v1::Change) -> Option<Change> {
    let id = change.id.starts_with(NOTE).then(|| change.id.clone());
    let value = change.memory.as_ref().map(trappings::value_of);
    let event = match change.kind() {
        Kind::MemoryCreated => Event::Created(id?, value.unwrap_or_default()),
        Kind::MemoryUpdated => Event::Updated(id?, value.unwrap_or_default()),
        Kind::MemoryForgotten => Event::Forgotten(id?),
        Kind::EdgeChanged | Kind::EdgeRemoved => {
            let seen = edge_seen(change.edge.as_ref()?);
            Event::Edge(seen.edge, seen.evidence)
        }
        _ => return None,
    };
    Some(Change {
        partition: change.partition,
        sequence: change.sequence,
        is_merged: change.origin() == Origin::Merge,
        event,
    })
}

async fn send(client: &Client, space: &str, call: HistoryCall) -> Result<Answered, Error> {
    let (to, mut token) = (client.space(space), None);
    match call {
        HistoryCall::SetRetention(millis) => to.set_retention(millis).await?,
        HistoryCall::Remember {
            id,
            value,
            embedding,
        } => {
            let memory = trappings::memory(&id, &value, embedding);
            token = to.remember(memory).await?.token;
        }
        HistoryCall::Forget(id) => token = to.forget(&id).await?.token,
        HistoryCall::Observe(edge, number) => {
            token = to.associate(observation(&edge, number)).await?.token;
        }
        HistoryCall::CreateTag(name) => drop(to.create_tag(&name).await?),
        HistoryCall::DropTag(name) => to.drop_tag(&name).await?,
        HistoryCall::CreateBranch(name) => drop(to.create_branch(&name).await?),
        HistoryCall::DropBranch => client.drop_space(space).await?,
        HistoryCall::Merge { source } => return Ok((merge(client, &source, space).await?, None)),
        HistoryCall::Read(point) => return Ok((read(&to, point).await?, None)),
        HistoryCall::Follow => unreachable!("a watch is followed with its stream"),
    }
    Ok((HistoryAnswer::Done, token))
}

/// The cursor fixes what is merged, however late an attempt arrives.
async fn merge(client: &Client, source: &str, target: &str) -> Result<HistoryAnswer, Error> {
    let cursor = client.space(source).cursor().await.map_err(|mut error| {
        error.outcome = Happened::NotApplied;
        error
    })?;
    let request = v1::MergeRequest {
        source: format!("{source}:{cursor}"),
        target: target.to_owned(),
        rules: vec![v1::MergeRule {
            field: "*".to_owned(),
            choice: v1::MergeChoice::Newer.into(),
        }],
        ..Default::default()
    };
    let state = Box::pin(client.merge(request)).await?.state();
    Ok(HistoryAnswer::Merged(
        state == v1::merge_response::State::Merged,
    ))
}

async fn read(to: &SpaceClient, point: Point) -> Result<HistoryAnswer, Error> {
    Ok(match point {
        Point::Now | Point::CaughtUp => HistoryAnswer::Read(export(to).await?),
        Point::Tag(point) | Point::Cursor(point) => {
            HistoryAnswer::Read(export(&to.as_of(&point)).await?)
        }
        Point::Start => {
            let cursor = to.cursor().await?;
            let state = export(&to.as_of(&cursor)).await?;
            HistoryAnswer::Started { cursor, state }
        }
    })
}

async fn export(to: &SpaceClient) -> Result<State, Error> {
    let request = v1::ExportRequest {
        memories: true,
        edges: true,
        ..Default::default()
    };
    let (mut stream, mut state) = (Box::pin(to.export(request)).await?, State::default());
    while let Some(batch) = stream.next().await? {
        let notes = batch.memories.iter().filter(|it| it.id.starts_with(NOTE));
        let edges = batch.edges.iter().map(edge_seen);
        (state.notes).extend(notes.map(|it| (it.id.clone(), trappings::value_of(it))));
        (state.evidence).extend(edges.map(|it| (it.edge, it.evidence)));
    }
    Ok(state)
}
