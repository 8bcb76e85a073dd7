//! A pack as the chunks of a backup, which is how `engram restore` loads one.

use std::sync::Arc;

use engram_core::command::Op;
use engram_core::limits::CHUNK_RECORDS_MAX;
use engram_pack::Pack;
use engram_proto::convert::ChunkBuilder;
use engram_proto::v1::{self, back_up_event::Event};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::AdminRoom;
use crate::Answers;

/// A chunk ends before the record that would take it past this size.
const CHUNK_BYTES: usize = 1 << 20;

impl AdminRoom {
    /// All memories, then all associations.
    pub(crate) fn back_up_pack(
        &self,
        pack: &Arc<Pack>,
        partition: u64,
    ) -> Answers<v1::BackUpEvent> {
        let begun = Event::Begun(v1::BackUpBegun {
            partition,
            ..Default::default()
        });
        let done = Event::Done(v1::BackUpDone {
            memories: pack.memory_count(),
            edges: pack.edge_count(),
            ..Default::default()
        });
        let (pack, services) = (Arc::clone(pack), self.clone());
        let pages = stream::iter(0..2 * pack.page_count())
            .then(move |step| chunks_of(Arc::clone(&pack), step));
        let pages = pages.map_err(move |error| services.base.status(&error.into()));
        let chunks = pages
            .map_ok(|chunks| stream::iter(chunks).map(Ok))
            .try_flatten();
        let events = stream::iter([Ok(begun)])
            .chain(chunks)
            .chain(stream::iter([Ok(done)]));
        Box::pin(events.map_ok(|event| v1::BackUpEvent { event: Some(event) }))
    }
}

async fn chunks_of(pack: Arc<Pack>, step: usize) -> engram_pack::Result<Vec<Event>> {
    Ok(match step.checked_sub(pack.page_count()) {
        None => chunks(&Box::pin(pack.restore_memories(step)).await?, false),
        Some(page) => chunks(&Box::pin(pack.restore_edges(page)).await?, true),
    })
}

fn chunks(mut ops: &[Op], are_edges: bool) -> Vec<Event> {
    let mut chunks = Vec::new();
    while let Some(first) = ops.first() {
        let mut builder = ChunkBuilder::default();
        builder.push(first);
        let more = ops.iter().take(CHUNK_RECORDS_MAX).skip(1);
        let count = 1 + more
            .map_while(|op| builder.push_within(op, CHUNK_BYTES))
            .count();
        let data = builder.finish();
        chunks.push(Event::Chunk(v1::BackupChunk {
            hash: blake3::hash(&data).as_bytes().to_vec().into(),
            bytes: data.len() as u64,
            memories: if are_edges { 0 } else { count as u64 },
            edges: if are_edges { count as u64 } else { 0 },
            data: data.into(),
        }));
        ops = &ops[count..];
    }
    chunks
}
