//! The vectors of a generation, as they are or as codes, and how far they are from each other.

use std::io;

use super::IndexShape;
use super::codes::{CodeBuffer, CodeProbe, Codes};
use super::nibbles::{NibbleProbe, Nibbles};
use super::order::Scored;
use crate::checkpoint::{Reader, Writer};
use crate::kernel::{Distance, Kernel, Rows, SavedRows, padded_len};
use crate::types::{IndexCodes, Metric};

/// The vectors, by slot. The graph is built and walked with codes where there are any.
pub(super) struct Vectors {
    kernel: Kernel,
    metric: Metric,
    codes: Option<Coded>,
    /// None where they are in storage alone.
    full: Option<Rows<f32>>,
}

enum Coded {
    Int8(Codes),
    Int4(Nibbles),
}

impl Coded {
    fn rows(&self) -> &Rows<u8> {
        match self {
            Self::Int8(codes) => &codes.rows,
            Self::Int4(nibbles) => &nibbles.rows,
        }
    }

    fn rows_mut(&mut self) -> &mut Rows<u8> {
        match self {
            Self::Int8(codes) => &mut codes.rows,
            Self::Int4(nibbles) => &mut nibbles.rows,
        }
    }

    fn store(&self, row: &[f32]) -> Vec<u8> {
        match self {
            Self::Int8(codes) => codes.store(row),
            Self::Int4(nibbles) => nibbles.store(row),
        }
    }
}

/// What slots are compared with.
#[derive(Clone, Copy)]
pub(super) enum Probe<'a> {
    Full(&'a [f32]),
    Int8(&'a Codes, CodeProbe<'a>),
    Int4(&'a Nibbles, NibbleProbe<'a>),
}

/// Distances of a batch, and what they are made from.
#[derive(Default)]
pub(super) struct Measured {
    pub(super) distances: Vec<Distance>,
    dots: Vec<i32>,
}

impl Measured {
    pub(super) const fn new() -> Self {
        Self {
            distances: Vec::new(),
            dots: Vec::new(),
        }
    }
}

impl Vectors {
    /// Without vectors; the first `base` slots get theirs at a time of their own.
    pub(super) fn new(shape: IndexShape, base: u32) -> Self {
        let int8 = || Coded::Int8(Codes::new(shape, base));
        let full = || Rows::new(padded_len(shape.dimension as usize), base);
        let (codes, full) = match shape.parameters.codes() {
            IndexCodes::F32 => (None, Some(full())),
            IndexCodes::Int8 => (Some(int8()), Some(full())),
            IndexCodes::Int8OnDisk => (Some(int8()), None),
            IndexCodes::Int4 => (Some(Coded::Int4(Nibbles::new(shape, base))), None),
        };
        Self {
            kernel: shape.kernel,
            metric: shape.metric,
            codes,
            full,
        }
    }

    fn code_rows(&self) -> Option<&Rows<u8>> {
        self.codes.as_ref().map(Coded::rows)
    }

    /// Adds the vector of the next slot after the base.
    pub(super) fn push(&self, row: &[f32]) {
        if let Some(codes) = &self.codes {
            codes.rows().push(&codes.store(row));
        }
        if let Some(full) = &self.full {
            full.push(row);
        }
    }

    /// Adds the vector of the next slot of the base.
    pub(super) fn push_base(&self, row: &[f32]) {
        if let Some(codes) = &self.codes {
            codes.rows().push_base(&codes.store(row));
        }
        if let Some(full) = &self.full {
            full.push_base(row);
        }
    }

    /// Adds the next slot of the base, whose vector another generation with the same codes has.
    pub(super) fn copy_base(&self, other: &Self, slot: u32) {
        if let (Some(codes), Some(others)) = (self.code_rows(), other.code_rows()) {
            codes.push_base(others.row(slot));
        }
        if let (Some(full), Some(others)) = (&self.full, &other.full) {
            full.push_base(others.row(slot));
        }
    }

    /// Adds the next slot after the base, whose vector another copy of this generation has.
    pub(super) fn copy_next(&self, other: &Self, slot: u32) {
        if let (Some(codes), Some(others)) = (self.code_rows(), other.code_rows()) {
            codes.push(others.row(slot));
        }
        if let (Some(full), Some(others)) = (&self.full, &other.full) {
            full.push(others.row(slot));
        }
    }

    /// Slots of the base that have their vectors.
    pub(super) fn base_len(&self) -> u32 {
        let codes = self.code_rows().map(Rows::base_len);
        let full = self.full.as_ref().map(Rows::base_len);
        full.or(codes).unwrap_or_default()
    }

    pub(super) fn save(&self, writer: &mut Writer<'_>, rows: &SavedRows<'_>) -> io::Result<()> {
        (self.codes.iter()).try_for_each(|codes| codes.rows().save(writer, rows))?;
        (self.full.iter()).try_for_each(|full| full.save(writer, rows))
    }

    pub(super) fn load(&mut self, reader: &mut Reader<'_>, slots: u32) -> io::Result<()> {
        (self.codes.iter_mut()).try_for_each(|codes| codes.rows_mut().load(reader, slots))?;
        (self.full.iter_mut()).try_for_each(|full| full.load(reader, slots))
    }

    pub(super) fn resident_bytes(&self) -> usize {
        let codes = self.code_rows().map_or(0, Rows::resident_bytes);
        codes + self.full.as_ref().map_or(0, Rows::resident_bytes)
    }

    /// Whether walks go by codes, so that what they find has to be scored again.
    pub(super) fn are_coded(&self) -> bool {
        self.codes.is_some()
    }

    /// A query, in the form in which graphs are walked.
    pub(super) fn query<'a>(&'a self, row: &'a [f32], buffer: &'a mut CodeBuffer) -> Probe<'a> {
        match &self.codes {
            Some(Coded::Int8(codes)) => Probe::Int8(codes, codes.query(row, buffer)),
            Some(Coded::Int4(nibbles)) => Probe::Int4(nibbles, nibbles.query(row, buffer)),
            None => Probe::Full(row),
        }
    }

    /// A query, to be compared with full vectors; none where they are in storage alone.
    pub(super) fn full_query<'a>(&self, row: &'a [f32]) -> Option<Probe<'a>> {
        self.full.as_ref().map(|_| Probe::Full(row))
    }

    /// Distance from a query to a full vector that storage gave. Both are padded.
    pub(super) fn distance(&self, row: &[f32], other: &[f32]) -> Distance {
        self.kernel.distance(self.metric, row, other)
    }

    /// A slot, to be compared with others.
    pub(super) fn probe<'a>(&'a self, slot: u32, buffer: &'a mut CodeBuffer) -> Probe<'a> {
        match &self.codes {
            Some(Coded::Int8(codes)) => Probe::Int8(codes, codes.probe(slot, buffer)),
            Some(Coded::Int4(nibbles)) => Probe::Int4(nibbles, nibbles.probe(slot, buffer)),
            None => Probe::Full(self.full().row(slot)),
        }
    }

    #[inline]
    fn full(&self) -> &Rows<f32> {
        match &self.full {
            Some(full) => full,
            None => unreachable!("full vectors are compared where none are kept"),
        }
    }

    #[inline]
    pub(super) fn score(&self, probe: Probe<'_>, slot: u32) -> Scored {
        let distance = match probe {
            Probe::Full(row) => self.distance(row, self.full().row(slot)),
            Probe::Int8(codes, probe) => codes.score(probe, slot),
            Probe::Int4(nibbles, probe) => nibbles.score(&probe, slot),
        };
        Scored::new(distance, slot)
    }

    /// The padded vector of a slot, unless it is in storage alone.
    pub(super) fn full_row(&self, slot: u32) -> Option<&[f32]> {
        Some(self.full.as_ref()?.row(slot))
    }

    /// What walks compare of a slot: its codes, or else its padded vector.
    pub(super) fn walked_row(&self, slot: u32) -> &[u8] {
        match self.code_rows() {
            Some(codes) => codes.row(slot),
            None => bytemuck::cast_slice(self.full().row(slot)),
        }
    }

    pub(super) fn walked_row_bytes(&self) -> usize {
        (self.code_rows()).map_or_else(|| self.full().lanes() * size_of::<f32>(), Rows::lanes)
    }

    /// The distance of a [`Self::walked_row`] that is stored elsewhere.
    #[inline]
    pub(super) fn score_row(&self, probe: Probe<'_>, row: &[u32]) -> Distance {
        match probe {
            Probe::Full(query) => self.distance(query, bytemuck::cast_slice(row)),
            Probe::Int8(codes, probe) => codes.score_row(probe, bytemuck::cast_slice(row)),
            Probe::Int4(nibbles, probe) => nibbles.score_row(&probe, bytemuck::cast_slice(row)),
        }
    }

    /// Distances of many slots, in their order, in place of what `found` held.
    #[inline]
    pub(super) fn measure(&self, probe: Probe<'_>, slots: &[u32], found: &mut Measured) {
        let Measured { distances, dots } = found;
        match probe {
            Probe::Full(row) => {
                self.kernel
                    .distances(self.metric, row, self.full(), slots, distances);
            }
            Probe::Int8(codes, probe) => codes.distances(probe, slots, dots, distances),
            Probe::Int4(nibbles, probe) => nibbles.distances(&probe, slots, distances),
        }
    }

    /// Starts to load what links are chosen by.
    #[inline]
    pub(super) fn prefetch(&self, slot: u32) {
        match self.code_rows() {
            Some(codes) => codes.prefetch(slot),
            None => self.full().prefetch(slot),
        }
    }

    /// Whether two slots are the same to the graph.
    pub(super) fn are_copies(&self, a: u32, b: u32) -> bool {
        match self.code_rows() {
            Some(codes) => codes.row(a) == codes.row(b),
            None => self.full().row(a) == self.full().row(b),
        }
    }

    /// Memory of what walks go by, and of the full vectors beside it.
    pub(super) fn bytes(&self) -> (usize, usize) {
        let full = self.full.as_ref().map_or(0, Rows::bytes);
        self.code_rows()
            .map_or((full, 0), |codes| (codes.bytes(), full))
    }
}
