//! What the removal of a memory means for those that stay: a message leaves a trace and takes its parts along, and the
//! versions of a fact close ranks. Every call that removes memories passes here.

use std::collections::BTreeSet;
use std::sync::Arc;

use engram_cluster::control::SpaceRecord;
use engram_core::command::{Expected, Op};
use engram_core::conversation::MESSAGE_LABEL;
use engram_core::filter::Filter;
use engram_core::partition::{Partition, ReadError};
use engram_core::scope::split_id;
use engram_core::time::SUPERSEDED;
use engram_core::types::{MemoryHash, MemoryId, Value};
use engram_proto::convert::memory_to_api;
use engram_proto::v1;
use futures::future::BoxFuture;

use super::MemoriesRoom;
use super::content::text_answers::ScoresQuery;
use super::purge::Spared;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;

/// The Python adapter of the Agents SDK keeps a large item in memories with this label.
const PART_LABEL: &str = "openai:part";
/// The property of its message with their ids, and that of each part with the id of the message. Both are without a scope.
const PARTS: &str = "openai_parts";
const PART_OF: &str = "openai_part_of";
/// Memories that one read tests with a filter, and that one read returns whole.
const TESTED_PER_READ: usize = 4_096;
const RETURNED_PER_READ: usize = 64;

/// What is due because of some memories that leave. It has to be read while they and their associations exist.
#[derive(Default)]
pub struct Departure {
    messages: Vec<v1::Memory>,
    bridges: Vec<Op>,
}

/// The tag of an id's scope.
fn tag_of(id: &str) -> &str {
    &id[..id.len() - split_id(id).1.len()]
}

fn parts_of(message: &v1::Memory) -> Vec<String> {
    let Some(Value::List(ids)) = message.exact_property(PARTS) else {
        return Vec::new();
    };
    let ids = ids.iter().filter_map(Value::as_text);
    let ids = ids.map(|id| format!("{}{id}", tag_of(&message.id)));
    ids.filter(|id| input::memory_id("id", id).is_ok())
        .collect()
}

impl MemoriesRoom {
    /// For a caller that removes the memories next.
    pub(crate) async fn prepare_removal(
        &self,
        reading: &Reading<'_>,
        leaving: &[v1::Memory],
        purge: bool,
    ) -> Result<(), Failure> {
        let departure = self.departure(reading, leaving).await?;
        self.settle_departure(reading, departure, purge).await
    }

    /// As [`Self::prepare_removal`], for the memory of a request. Returns whether others may depend on it.
    pub(super) async fn prepare_forget(
        &self,
        reading: &Reading<'_>,
        request: &v1::ForgetRequest,
    ) -> Result<bool, Failure> {
        if reading.space.text.is_none() {
            return Ok(false);
        }
        let (ids, positions) = ([request.id.clone()], &mut Positions::default());
        // If the read fails, so will the write, whose error says more.
        let Ok(found) = self.stored(reading, &ids, false, positions).await else {
            return Ok(true);
        };
        if found.is_empty() && request.purge {
            Box::pin(self.purge_former_parts(reading, &request.id)).await?;
        }
        let mut found = Vec::from_iter(found.into_values());
        found.retain(|it| request.expected_version.is_none_or(|own| own == it.version));
        Box::pin(self.prepare_removal(reading, &found, request.purge)).await?;
        let has_dependants =
            |it: &v1::Memory| super::documents::has_marks(it) || it.validity().from.is_some();
        Ok(found.iter().any(has_dependants))
    }

    async fn departure(
        &self,
        reading: &Reading<'_>,
        leaving: &[v1::Memory],
    ) -> Result<Departure, Failure> {
        if reading.space.text.is_none() {
            return Ok(Departure::default());
        }
        let messages = leaving.iter().filter(|it| it.message_marks().is_some());
        Ok(Departure {
            messages: messages.cloned().collect(),
            bridges: Box::pin(self.bridges_over(reading, leaving)).await?,
        })
    }

    /// The departure of memories that are about to be forgotten.
    pub fn departure_of<'a>(
        &'a self,
        reading: &'a Reading<'a>,
        forgotten: impl Iterator<Item = MemoryHash>,
    ) -> BoxFuture<'a, Result<Departure, Failure>> {
        let hashes = Vec::from_iter(forgotten.filter(|_| reading.space.text.is_some()));
        Box::pin(async move {
            let filter = format!("label = {MESSAGE_LABEL:?} or property.{SUPERSEDED} = true");
            let leaving = self.matches_among(reading, &hashes, &filter).await?;
            self.departure(reading, &leaving).await
        })
    }

    pub fn settle_departure<'a>(
        &'a self,
        reading: &'a Reading<'a>,
        Departure { messages, bridges }: Departure,
        purge: bool,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let positions = &mut Positions::default();
            if !bridges.is_empty() {
                self.write_or_fail(reading, bridges, positions).await?;
            }
            Box::pin(self.trace_messages(reading, &messages)).await;
            let ids = Vec::from_iter(messages.iter().flat_map(parts_of));
            for ids in ids.chunks(RETURNED_PER_READ / 4) {
                let mut parts = self.stored(reading, ids, false, positions).await?;
                parts.retain(|_, it| it.labels.iter().any(|label| label == PART_LABEL));
                let parts =
                    Vec::from_iter(ids.iter().filter(|id| parts.contains_key(*id)).cloned());
                if purge {
                    Box::pin(self.prepare_purge(reading, &parts, &Spared::default())).await?;
                }
                let ops = parts
                    .iter()
                    .map(|id| input::forget(id, None, purge).map(Op::Forget));
                let ops = ops.collect::<Result<_, _>>()?;
                self.write_or_fail(reading, ops, positions).await?;
            }
            Ok(())
        })
    }

    /// History has the parts of a message that was forgotten earlier.
    async fn purge_former_parts(&self, reading: &Reading<'_>, id: &str) -> Result<(), Failure> {
        let (filter, spared) = (
            Filter::property_equals(PART_OF, split_id(id).1),
            Spared::default(),
        );
        let mut parts = (self.former_memories(reading, &filter.to_string(), &spared)).await?;
        parts.retain(|it| tag_of(it) == tag_of(id));
        Box::pin(self.purge_former(reading, &parts, &spared, Expected::Absent)).await
    }

    /// Comes before the sweep removes a partition's expired memories, which other reads no longer see.
    pub(super) async fn prepare_expiry(
        &self,
        space: &SpaceRecord,
        partition: Arc<Partition>,
        (now_millis, limit): (u64, usize),
    ) -> Result<(), Failure> {
        let find = move || {
            let (mut messages, mut versions) = (Vec::new(), Vec::new());
            for id in partition.expired(now_millis, limit)? {
                let Some(memory) = partition
                    .memory_even_if_expired(&id)?
                    .map(|it| memory_to_api(&it, None))
                else {
                    continue;
                };
                if memory.validity().from.is_some() {
                    let targets = partition.former_targets(&[id.hash()], |_| true)?;
                    let targets = Vec::from_iter(targets.iter().map(MemoryId::hash));
                    versions.push((id.hash(), memory.validity(), targets));
                }
                messages.extend(memory.message_marks().map(|_| memory));
            }
            Ok::<_, ReadError>((messages, versions))
        };
        let found = self.base.seams().blocking(find).await;
        let (messages, versions) = found.map_err(|error| Failure::Disk(error.to_string()))?;
        let reading = &linearizable(space, self.base.router().deadline(crate::WAIT_DEFAULT));
        // A device gets all this from its hub, which may have put the expiry off.
        if messages.is_empty() && versions.is_empty()
            || !self.base.device_status(reading).await?.link.is_empty()
        {
            return Ok(());
        }
        let (mut bridges, mut earlier) = (Vec::new(), BTreeSet::new());
        for (hash, validity, targets) in versions {
            bridges.extend(
                Box::pin(self.bridges_over_expired(reading, (hash, validity), &targets)).await?,
            );
            earlier.extend(targets);
        }
        self.settle_departure(reading, Departure { messages, bridges }, false)
            .await?;
        let (earlier, positions) = (Vec::from_iter(earlier), &mut Positions::default());
        Box::pin(self.reopen_versions(reading, &earlier, positions)).await
    }

    /// Those of the memories that pass a filter.
    pub(super) async fn matches_among(
        &self,
        reading: &Reading<'_>,
        memories: &[MemoryHash],
        filter: &str,
    ) -> Result<Vec<v1::Memory>, Failure> {
        let (mut ids, positions) = (BTreeSet::new(), &mut Positions::default());
        for part in memories.chunks(TESTED_PER_READ) {
            let query = ScoresQuery {
                filter: reading.space.confine(filter),
                memories: part.to_vec(),
                ..Default::default()
            };
            let answers = self.base.collect(reading, query, positions).await?;
            ids.extend(answers.into_iter().flatten().map(|it| String::from(it.id)));
        }
        let mut found = Vec::new();
        for ids in Vec::from_iter(ids).chunks(RETURNED_PER_READ) {
            let mut stored = self.stored(reading, ids, false, positions).await?;
            found.extend(ids.iter().filter_map(|id| stored.remove(id)));
        }
        Ok(found)
    }
}
