//! One generation in a checkpoint. Vectors and lists stay in the files; a few bytes for each slot are read at once.
//! Deaths are not in it: storage has them.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::{DEAD, Graph, LEVEL, NONE, Window, window_end};
use crate::checkpoint::{Reader, Writer, ensure};
use crate::index::chunked::Chunked;
use crate::index::snapshot::encode_identity;
use crate::index::vectors::Vectors;
use crate::index::{Generation, IndexShape, TopologyDigest, VectorId};
use crate::kernel::SavedRows;
use crate::sync::{AtomicU8, AtomicU32, AtomicU64, Ordering};
use crate::types::Sequence;

impl Graph {
    /// Writes the first `slots` slots, while no job commits. Vectors that were dead after `deleted_upto` are left out
    /// if no job reads them any more. Returns the first death of a vector that was written all the same.
    pub(in crate::index) fn save(
        &self,
        writer: &mut Writer<'_>,
        slots: u32,
        deleted_upto: Sequence,
    ) -> io::Result<Option<Sequence>> {
        let next_seal = self.window(self.jobs_done()).map(|window| window.seal);
        let unread = Some(next_seal.map_or(deleted_upto, |seal| seal.min(deleted_upto)));
        let unread = unread.filter(|upto| self.has_stand_ins_at(*upto));
        let blank_upto = unread.unwrap_or_default().max(self.blank_upto);
        writer.value(&encode_identity(&self.generation));
        writer.value(&(slots, self.linked(), self.entry(), blank_upto));
        let windows = self.windows.lock().clone();
        let windows = windows.iter().take_while(|window| window.end <= slots);
        writer.value(&Vec::from_iter(windows.map(|window| window.seal)));
        {
            let progress = self.progress.lock();
            writer.value(&(&progress.digests, progress.last_linked));
        }

        let is_blank = |slot| !self.is_live_at(slot, blank_upto);
        let is_new_blank = |slot| is_blank(slot) && self.is_live_at(slot, self.blank_upto);
        let has_new_blank =
            |mut slots: Range<u32>| blank_upto > self.blank_upto && slots.any(is_new_blank);
        let rows = SavedRows {
            base_len: self.vectors.base_len(),
            end: slots,
            is_blank: &is_blank,
            has_new_blank: &has_new_blank,
        };
        self.vectors.save(writer, &rows)?;
        writer.separate()?;

        let flags = (0..slots).map(|slot| self.flags.at(slot).load(Ordering::Relaxed) & !DEAD);
        let flags = Vec::from_iter(flags);
        writer.block(&flags)?;
        writer.block(&Vec::from_iter((0..slots).map(|slot| self.children(slot))))?;
        writer.separate()?;
        self.ground.save(writer, slots)?;
        let upper_lists = flags.iter().map(|flags| u32::from(flags & LEVEL)).sum();
        self.upper.save(writer, upper_lists)?;
        let deaths = (0..slots).filter_map(|slot| self.death(slot));
        Ok(deaths.filter(|death| *death > blank_upto).min())
    }

    /// Reads what [`Self::save`] wrote of this generation. All slots are alive.
    pub(in crate::index) fn load(
        reader: &mut Reader<'_>,
        generation: Generation,
        shape: IndexShape,
    ) -> io::Result<Self> {
        let identity: Vec<u8> = reader.value()?;
        ensure(
            identity == encode_identity(&generation),
            "a generation differs",
        )?;
        let (slots, linked, entry, blank_upto): (u32, u32, Option<u32>, _) = reader.value()?;
        let seals: Vec<Sequence> = reader.value()?;
        let (digests, last_linked): (Vec<TopologyDigest>, _) = reader.value()?;
        let base = generation.base_len() as u32;
        let mut vectors = Vectors::new(shape, base);
        vectors.load(reader, slots)?;
        let (flags, children): (&[u8], &[u8]) = (reader.items()?, reader.items()?);
        let fits = [flags.len(), children.len()] == [slots as usize; 2] && linked <= slots;
        ensure(fits, "the slots do not fit together")?;

        let mut graph = Self::with_vectors(generation, shape, Arc::new(vectors));
        let mut ids = graph.generation.base.iter();
        graph.base_ids =
            Chunked::of((0..base).map(|_| AtomicU64::new(ids.next().unwrap_or_default())));
        graph.flags = Chunked::of(flags.iter().copied().map(AtomicU8::new));
        graph.children = Chunked::of(children.iter().copied().map(AtomicU8::new));
        let mut upper_lists = 0;
        graph.upper_groups = Chunked::of(flags.iter().map(|flags| {
            let first = upper_lists;
            upper_lists += u32::from(flags & LEVEL);
            AtomicU32::new(first)
        }));
        graph.ground.load(reader, slots)?;
        graph.upper.load(reader, upper_lists)?;
        graph.upper_next = AtomicU32::new(upper_lists);
        graph.published = AtomicU32::new(slots);
        graph.linked = AtomicU32::new(linked);
        graph.entry = AtomicU32::new(entry.unwrap_or(NONE));
        graph.blank_upto = blank_upto;
        let mut end = 0;
        graph.windows.lock().extend(seals.into_iter().map(|seal| {
            let start = end;
            end = window_end(start);
            Window { start, end, seal }
        }));
        {
            let mut progress = graph.progress.lock();
            (progress.digests, progress.last_linked) = (digests, last_linked);
        }
        Ok(graph)
    }

    /// Takes over what the applier has done to the graph from which this one was saved.
    pub(in crate::index) fn catch_up(&self, original: &Self) {
        self.use_stand_ins(original.stand_ins_from().unwrap_or_default());
        for slot in self.published()..original.published() {
            self.vectors.copy_next(&original.vectors, slot);
            let seal = original.seal_of(slot).unwrap_or_default();
            self.publish(original.id(slot), original.level(slot), seal);
        }
        if self.dead() != original.dead() {
            for slot in 0..self.published() {
                if let Some(death) = original.death(slot).filter(|_| self.is_live(slot)) {
                    self.kill(self.id(slot), death);
                }
            }
        }
    }

    /// Names the generation from which jobs copy the vectors of the base that are missing.
    pub(in crate::index) fn fill_from(&self, older: &Arc<Self>) {
        if u64::from(self.vectors.base_len()) < self.generation.base_len() {
            *self.source.lock() = Some(Arc::clone(older));
        }
    }

    /// The first vector of the base that is missing, and that no other generation will give.
    pub(in crate::index) fn missing_in_base(&self) -> Option<VectorId> {
        let slot = self.vectors.base_len();
        let is_missing = slot < self.published() && u64::from(slot) < self.generation.base_len();
        (is_missing && self.source.lock().is_none()).then(|| self.id(slot))
    }
}
