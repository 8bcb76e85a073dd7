//! Vectors as codes of four bits for each component, in the manner of RaBitQ (Gao and Long, 2024; ADR 0042).
//!
//! The direction of a vector is turned by the fixed [`Rotation`] and rounded to a grid of 16 levels. A scale of its own
//! makes the product of the codes with the vector itself exact. What is left is orthogonal to the vector, so the
//! estimate of any other product has no bias, and a known standard deviation.

use bytemuck::{Pod, Zeroable};

use super::IndexShape;
use super::codes::CodeBuffer;
use super::rotation::Rotation;
use crate::kernel::nibbles::{BLOCK_CODES, pack, unpack};
use crate::kernel::{Distance, Kernel, Row, Rows};
use crate::types::Metric;

/// The step of the grid, in multiples of the mean component: the best for a normal distribution (Max, 1960).
const STEP: f32 = 0.3352;
const CODE_MAX: u8 = 15;
/// The code of a query's greatest component.
const QUERY_MAX: f32 = 127.0;
/// The standard deviation of rounding, in steps.
const ROUNDING_DEVIATION: f32 = 0.2887;
/// Covers the rounding of f32, relative to the lengths.
const DEVIATION_MIN: f32 = 1e-5;

/// The odd number from -15 to 15 that a code stands for.
#[inline]
fn level(code: u8) -> i8 {
    (2 * code).cast_signed() - CODE_MAX.cast_signed()
}

/// What follows the codes in a row.
#[derive(Clone, Copy, Debug, Default, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Terms {
    /// Components are so many times their levels.
    scale: f32,
    length: f32,
    /// The standard deviation of the product with a unit vector.
    deviation: f32,
    unused: f32,
}

impl Terms {
    #[inline]
    pub(super) fn of(row: &[u8]) -> Self {
        bytemuck::pod_read_unaligned(&row[row.len() - size_of::<Self>()..])
    }
}

/// Levels to compare rows with.
#[derive(Clone, Copy)]
pub(super) struct NibbleProbe<'a> {
    levels: &'a [i8],
    /// [`CODE_MAX`] times their sum.
    offset: i32,
    terms: Terms,
}

impl<'a> NibbleProbe<'a> {
    fn new(levels: &'a [i8], terms: Terms) -> Self {
        let sum: i32 = levels.iter().map(|level| i32::from(*level)).sum();
        Self {
            levels,
            offset: sum * i32::from(CODE_MAX),
            terms,
        }
    }
}

/// The codes of a generation's vectors, by slot.
pub(super) struct Nibbles {
    kernel: Kernel,
    metric: Metric,
    dimension: usize,
    rotation: Rotation,
    pub(super) rows: Rows<u8>,
}

impl Nibbles {
    pub(super) fn new(shape: IndexShape, base: u32) -> Self {
        let dimension = shape.dimension as usize;
        let code_bytes = dimension.next_multiple_of(BLOCK_CODES) / 2;
        Self {
            kernel: shape.kernel,
            metric: shape.metric,
            dimension,
            rotation: Rotation::thorough(dimension),
            rows: Rows::new(code_bytes + size_of::<Terms>(), base),
        }
    }

    fn padded_len(&self) -> usize {
        self.dimension.next_multiple_of(BLOCK_CODES)
    }

    /// Puts the turned direction of a vector into `unit`, and returns its length; `None` without a direction.
    fn turn(&self, row: &[f32], unit: &mut Row) -> Option<f32> {
        unit.set(row);
        unit.normalise().then(|| {
            self.rotation.turn(&mut unit[..self.dimension]);
            let squares = row.iter().map(|it| f64::from(*it) * f64::from(*it));
            match self.metric {
                Metric::Cosine => 1.0,
                Metric::Dot | Metric::L2 => squares.sum::<f64>().sqrt() as f32,
            }
        })
    }

    pub(super) fn store(&self, row: &[f32]) -> Vec<u8> {
        let (mut unit, mut codes) = (Row::empty(), vec![0; self.padded_len()]);
        let terms = self.turn(row, &mut unit).map(|length| {
            let per_step = (self.dimension as f32).sqrt() / STEP;
            let (middle, top) = (f32::from(CODE_MAX + 1) / 2.0, f32::from(CODE_MAX));
            let mut levels = Row::empty();
            levels.set_zero(self.dimension);
            let each = codes.iter_mut().zip(levels.iter_mut());
            for ((code, level_of), component) in each.zip(&unit[..self.dimension]) {
                *code = (component * per_step + middle).clamp(0.0, top) as u8;
                *level_of = f32::from(level(*code));
            }
            let along = self.kernel.dot(&levels, &unit);
            let across = (self.kernel.dot(&levels, &levels) / (along * along) - 1.0).max(0.0);
            let deviation = (across / (self.dimension - 1).max(1) as f32).sqrt();
            Terms {
                scale: length / along,
                length,
                deviation: length * deviation,
                unused: 0.0,
            }
        });
        let mut stored = Vec::with_capacity(self.rows.lanes());
        stored.extend(pack(&codes));
        stored.extend(bytemuck::bytes_of(&terms.unwrap_or_default()));
        stored
    }

    /// A query, to be compared with slots; `buffer` holds its levels, which have eight bits.
    pub(super) fn query<'a>(&self, row: &[f32], buffer: &'a mut CodeBuffer) -> NibbleProbe<'a> {
        let CodeBuffer { unit, codes } = buffer;
        codes.set_zero(self.padded_len());
        let terms = self.turn(row, unit).map(|length| {
            // Without their signs, finite floats are in the order of their bits.
            let greatest = unit.iter().map(|it| it.abs().to_bits()).max();
            let step = f32::from_bits(greatest.unwrap_or_default()) / QUERY_MAX;
            let per_step = 1.0 / step;
            for (level, component) in codes.iter_mut().zip(unit.iter()) {
                *level = (component * per_step).round_ties_even() as i8;
            }
            Terms {
                scale: length * step,
                length,
                deviation: length * step * ROUNDING_DEVIATION,
                unused: 0.0,
            }
        });
        NibbleProbe::new(codes, terms.unwrap_or_default())
    }

    /// A slot, to be compared with others; `buffer` holds its levels.
    pub(super) fn probe<'a>(&self, slot: u32, buffer: &'a mut CodeBuffer) -> NibbleProbe<'a> {
        let (row, levels) = (self.rows.row(slot), &mut buffer.codes);
        if levels.len() != self.padded_len() {
            levels.set_zero(self.padded_len());
        }
        unpack(row, levels, level);
        levels[self.dimension..].fill(0);
        NibbleProbe::new(levels, Terms::of(row))
    }

    #[inline]
    fn distance(&self, probe: &NibbleProbe<'_>, dot: i32, terms: Terms) -> Distance {
        let own = probe.terms;
        let dot = (2 * dot - probe.offset) as f32 * (own.scale * terms.scale);
        let distance = match self.metric {
            Metric::Cosine => 1.0 - dot,
            Metric::Dot => -dot,
            Metric::L2 => (own.length * own.length + terms.length * terms.length) - 2.0 * dot,
        };
        Distance(if distance.is_nan() {
            f32::INFINITY
        } else {
            distance
        })
    }

    #[inline]
    pub(super) fn score(&self, probe: &NibbleProbe<'_>, slot: u32) -> Distance {
        self.score_row(probe, self.rows.row(slot))
    }

    #[inline]
    pub(super) fn score_row(&self, probe: &NibbleProbe<'_>, row: &[u8]) -> Distance {
        let dot = self.kernel.dot_nibbles(probe.levels, row);
        self.distance(probe, dot, Terms::of(row))
    }

    /// Distances of many slots, in their order, in place of what `found` held.
    #[inline]
    pub(super) fn distances(
        &self,
        probe: &NibbleProbe<'_>,
        slots: &[u32],
        found: &mut Vec<Distance>,
    ) {
        found.clear();
        (self.kernel).dots_nibbles(probe.levels, (&self.rows, slots), |dot, row| {
            found.push(self.distance(probe, dot, Terms::of(row)));
        });
    }

    #[inline]
    pub(super) fn terms(&self, slot: u32) -> Terms {
        Terms::of(self.rows.row(slot))
    }

    /// The standard deviation of a row's estimated distance, if the true one is at most `within`.
    #[inline]
    pub(super) fn deviation(&self, probe: &NibbleProbe<'_>, terms: Terms, within: Distance) -> f32 {
        let own = probe.terms;
        let (of_row, of_query) = (terms.deviation * own.length, own.deviation * terms.length);
        match self.metric {
            Metric::Cosine => {
                // Only the part of the query that is orthogonal to the vector meets the error of its codes.
                let cosine = (1.0 - within.0).clamp(0.0, 1.0);
                of_row * (1.0 - cosine * cosine).sqrt() + of_query + DEVIATION_MIN
            }
            Metric::Dot => of_row + of_query + DEVIATION_MIN * own.length * terms.length,
            Metric::L2 => {
                let lengths = own.length + terms.length;
                2.0 * (of_row + of_query) + DEVIATION_MIN * lengths * lengths
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::index::rotation::tests::numbers;
    use crate::types::IndexParameters;

    /// So many vectors, and their codes.
    fn coded(count: usize, dimension: usize, metric: Metric) -> (Vec<Row>, Nibbles) {
        let shape = IndexShape::new(IndexParameters::new(1), dimension as u32, metric);
        let (numbers, nibbles) = (numbers(count * dimension), Nibbles::new(shape, 0));
        let mut rows = Vec::from_iter(numbers.chunks(dimension).map(Row::new));
        for row in &mut rows {
            assert!(metric != Metric::Cosine || row.normalise());
            nibbles.rows.push(&nibbles.store(row));
        }
        (rows, nibbles)
    }

    #[test]
    fn estimates_have_no_bias_and_the_stated_deviation() {
        for metric in [Metric::Cosine, Metric::Dot, Metric::L2] {
            for dimension in [100, 384, 1_000] {
                let (rows, nibbles) = coded(2_001, dimension, metric);
                let mut buffer = CodeBuffer::default();
                let probe = nibbles.query(&rows[0], &mut buffer);
                let errors = Vec::from_iter((1..).zip(&rows[1..]).map(|(slot, row)| {
                    let exact = Kernel::PORTABLE.distance(metric, &rows[0], row);
                    let deviation = nibbles.deviation(&probe, nibbles.terms(slot), exact);
                    (nibbles.score(&probe, slot).0 - exact.0) / deviation
                }));
                let mean = errors.iter().sum::<f32>() / 2_000.0;
                let spread = (errors.iter().map(|it| it * it).sum::<f32>() / 2_000.0).sqrt();
                assert!(mean.abs() < 0.1, "{metric:?} {dimension}: {mean}");
                assert!(
                    (0.8..1.05).contains(&spread),
                    "{metric:?} {dimension}: {spread}"
                );
            }
        }
    }

    #[test]
    fn the_deviation_holds_for_vectors_that_use_few_components() {
        for (dimension, used) in [(1_000, 32), (500, 3), (384, 3), (2_000, 384)] {
            let shape = IndexShape::new(IndexParameters::new(1), dimension, Metric::Cosine);
            let (nibbles, mut rows) = (Nibbles::new(shape, 0), Vec::new());
            for components in numbers(500 * used).chunks(used) {
                let mut padded = components.to_vec();
                padded.resize(dimension as usize, 0.0);
                let mut row = Row::new(&padded);
                assert!(row.normalise());
                nibbles.rows.push(&nibbles.store(&row));
                rows.push(row);
            }
            for query in &rows[..10] {
                let mut buffer = CodeBuffer::default();
                let probe = nibbles.query(query, &mut buffer);
                for (slot, row) in (0..).zip(&rows) {
                    let exact = Kernel::PORTABLE.distance(Metric::Cosine, query, row);
                    let error = nibbles.score(&probe, slot).0 - exact.0;
                    assert!(
                        error < 5.0 * nibbles.deviation(&probe, nibbles.terms(slot), exact),
                        "{dimension}"
                    );
                }
            }
        }
    }

    /// Links rely on it.
    #[test]
    fn slots_are_as_far_from_each_other_both_ways() {
        for metric in [Metric::Cosine, Metric::Dot, Metric::L2] {
            for dimension in [1, 3, 130, 384] {
                let (nibbles, buffer) = (coded(2, dimension, metric).1, &mut CodeBuffer::default());
                let one = nibbles.score(&nibbles.probe(0, buffer), 1);
                assert_eq!(nibbles.score(&nibbles.probe(1, buffer), 0), one);
            }
        }
    }
}
