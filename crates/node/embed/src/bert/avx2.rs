//! The int8 product for x86 with AVX2 and without VNNI.
//!
//! The multipliers are the bottleneck there, and they also widen 16-bit sums to 32 bits. This kernel
//! widens once per four products, where that of rten-gemm does once per two. Of each eight inputs it
//! adds 0, 1, 4 and 5 in 16 bits, and 2, 3, 6 and 7; the weights must be scaled so that this is exact.
#![allow(unsafe_code, reason = "vector loads take pointers; each one is argued")]

use std::arch::x86_64::*;

use super::linear::{QuantizedRows, STEP_INPUTS};

const LANES: usize = 8;
const TILE_VECTORS: usize = 2;
const TILE_OUTPUTS: usize = TILE_VECTORS * LANES;
const TILE_ROWS: usize = 4;

/// For each vector of a tile, the codes of the first and of the last four inputs of a step.
#[derive(Clone, Copy)]
struct Step([[Codes; 2]; TILE_VECTORS]);

/// Aligned, because the compiler splits an unaligned load in two.
#[derive(Clone, Copy)]
#[repr(align(32))]
struct Codes([[i8; 4]; LANES]);

/// Weights in the order that the kernel reads them. Exists only on a processor with AVX2.
pub struct Packed {
    steps: Vec<Step>,
    /// Of each output's codes, to take the zero point out of the products.
    totals: Vec<i32>,
    inputs: usize,
}

impl Packed {
    /// `codes` has a row per output. `None` if the processor or the shape does not suit the kernel.
    pub fn new(codes: &[i8], inputs: usize) -> Option<Self> {
        let panel = TILE_OUTPUTS * inputs;
        let fits = inputs.is_multiple_of(STEP_INPUTS) && codes.len().is_multiple_of(panel);
        if !fits || !is_x86_feature_detected!("avx2") {
            return None;
        }
        let empty = Step([[Codes([[0; 4]; LANES]); 2]; TILE_VECTORS]);
        let mut steps = vec![empty; codes.len() / size_of::<Step>()];
        for (steps, codes) in (steps.chunks_mut(inputs / STEP_INPUTS)).zip(codes.chunks(panel)) {
            for (output, row) in codes.chunks(inputs).enumerate() {
                let (vector, lane) = (output / LANES, output % LANES);
                for (step, codes) in steps.iter_mut().zip(row.as_chunks::<STEP_INPUTS>().0) {
                    for (half, codes) in step.0[vector].iter_mut().zip(codes.as_chunks().0) {
                        half.0[lane] = *codes;
                    }
                }
            }
        }
        let total = |row: &[i8]| row.iter().copied().map(i32::from).sum::<i32>();
        Some(Self {
            steps,
            totals: codes.chunks(inputs).map(total).collect(),
            inputs,
        })
    }

    /// Overwrites `output` with a row for each of `input`. There is a scale and a bias per output.
    pub fn apply(&self, input: &QuantizedRows, scales: &[f32], biases: &[f32], output: &mut [f32]) {
        // SAFETY: `new` has detected AVX2.
        unsafe { self.apply_avx2(input, scales, biases, output) }
    }

    #[target_feature(enable = "avx2")]
    fn apply_avx2(
        &self,
        input: &QuantizedRows,
        scales: &[f32],
        biases: &[f32],
        output: &mut [f32],
    ) {
        let (rows, vectors) = (input.scales.len(), scales.len() / LANES);
        let (codes, steps) = (input.codes.as_chunks().0, self.inputs / STEP_INPUTS);
        let (scales, biases) = (scales.as_chunks().0, biases.as_chunks().0);
        let (totals, output) = (self.totals.as_chunks().0, output.as_chunks_mut().0);
        for (panel, weights) in self.steps.chunks(steps).enumerate() {
            for first in (0..rows).step_by(TILE_ROWS) {
                // The last tile repeats the last row.
                let row = |offset: usize| &codes[(first + offset).min(rows - 1) * steps..][..steps];
                let tile = multiply([row(0), row(1), row(2), row(3)], weights);
                for (row, sums) in (first..rows).zip(tile) {
                    let zero_point = _mm256_set1_epi32(input.zero_points[row].into());
                    let row_scale = _mm256_set1_ps(input.scales[row]);
                    for (vector, sums) in (panel * TILE_VECTORS..).zip(sums) {
                        let excess = _mm256_mullo_epi32(zero_point, load_sums(&totals[vector]));
                        let sums = _mm256_cvtepi32_ps(_mm256_sub_epi32(sums, excess));
                        let scale = _mm256_mul_ps(row_scale, load(&scales[vector]));
                        let values =
                            _mm256_add_ps(_mm256_mul_ps(sums, scale), load(&biases[vector]));
                        store(values, &mut output[row * vectors + vector]);
                    }
                }
            }
        }
    }
}

#[inline]
#[target_feature(enable = "avx2")]
fn multiply(
    [a, b, c, d]: [&[[u8; STEP_INPUTS]]; TILE_ROWS],
    weights: &[Step],
) -> [[__m256i; TILE_VECTORS]; TILE_ROWS] {
    let mut tile = [[_mm256_setzero_si256(); TILE_VECTORS]; TILE_ROWS];
    for ((((step, a), b), c), d) in weights.iter().zip(a).zip(b).zip(c).zip(d) {
        accumulate(&mut tile[0], a, step);
        accumulate(&mut tile[1], b, step);
        accumulate(&mut tile[2], c, step);
        accumulate(&mut tile[3], d, step);
    }
    tile
}

#[inline]
#[target_feature(enable = "avx2")]
fn accumulate(sums: &mut [__m256i; TILE_VECTORS], codes: &[u8; STEP_INPUTS], step: &Step) {
    let (halves, _) = codes.as_chunks();
    let first = _mm256_set1_epi32(i32::from_le_bytes(halves[0]));
    let last = _mm256_set1_epi32(i32::from_le_bytes(halves[1]));
    for (sum, weights) in sums.iter_mut().zip(&step.0) {
        let narrow = _mm256_add_epi16(
            _mm256_maddubs_epi16(first, load_codes(&weights[0])),
            _mm256_maddubs_epi16(last, load_codes(&weights[1])),
        );
        *sum = _mm256_add_epi32(*sum, _mm256_madd_epi16(narrow, _mm256_set1_epi16(1)));
    }
}

#[inline]
#[target_feature(enable = "avx2")]
fn load_codes(codes: &Codes) -> __m256i {
    // SAFETY: `Codes` has the size and the alignment of the vector.
    unsafe { _mm256_load_si256(std::ptr::from_ref(codes).cast()) }
}

#[inline]
#[target_feature(enable = "avx2")]
fn load_sums(sums: &[i32; LANES]) -> __m256i {
    // SAFETY: the array has the 32 bytes that are read.
    unsafe { _mm256_loadu_si256(sums.as_ptr().cast()) }
}

#[inline]
#[target_feature(enable = "avx2")]
fn load(values: &[f32; LANES]) -> __m256 {
    // SAFETY: the array has the 32 bytes that are read.
    unsafe { _mm256_loadu_ps(values.as_ptr()) }
}

#[inline]
#[target_feature(enable = "avx2")]
fn store(values: __m256, target: &mut [f32; LANES]) {
    // SAFETY: the array has the 32 bytes that are written.
    unsafe { _mm256_storeu_ps(target.as_mut_ptr(), values) }
}
