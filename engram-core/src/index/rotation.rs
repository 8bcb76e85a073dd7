//! The rotation that precedes all codes. After it, the components of a vector are of like size, whatever model made it.
//! It is additions, subtractions and products of f32 in one order, so all CPUs agree on every bit.

use std::f32::consts::FRAC_1_SQRT_2;

/// Where the signs of the rotation come from: the fractional digits of the golden ratio.
const SIGN_SEED: u64 = 0x9E37_79B9_7F4A_7C15;

/// The rotation: signs, then a Hadamard transform of the first components; signs, then one of the
/// last. Each takes the greatest power of two of them, so together they reach all.
pub(super) struct Rotation {
    /// Of each round.
    signs: Vec<Vec<f32>>,
    /// Whether each round ends by mixing the two halves of the vector.
    mixes_halves: bool,
    width: usize,
    /// Makes a transform keep lengths.
    scale: f32,
}

impl Rotation {
    pub(super) fn new(dimension: usize) -> Self {
        Self::of_rounds(dimension, 2, false)
    }

    /// For codes whose error has a bound. Just below a power of two the two transforms hardly overlap, so they alone
    /// would leave a sparse or padded vector in one half.
    pub(super) fn thorough(dimension: usize) -> Self {
        Self::of_rounds(dimension, 4, true)
    }

    fn of_rounds(dimension: usize, rounds: usize, mixes_halves: bool) -> Self {
        let mut state = SIGN_SEED;
        let mut sign = || {
            // Splitmix64.
            state = state.wrapping_add(SIGN_SEED);
            let mut mixed = state;
            mixed = (mixed ^ mixed >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
            mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
            if (mixed ^ mixed >> 31) >> 63 == 0 {
                1.0
            } else {
                -1.0
            }
        };
        let width = 1 << dimension.ilog2();
        let signs = |_| (0..dimension).map(|_| sign()).collect();
        Self {
            signs: (0..rounds).map(signs).collect(),
            mixes_halves,
            width,
            scale: 1.0 / (width as f32).sqrt(),
        }
    }

    pub(super) fn turn(&self, components: &mut [f32]) {
        let last = components.len() - self.width;
        for (signs, start) in self.signs.iter().zip([0, last].into_iter().cycle()) {
            for (component, sign) in components.iter_mut().zip(signs) {
                *component *= sign;
            }
            let part = &mut components[start..start + self.width];
            transform(part);
            part.iter_mut()
                .for_each(|component| *component *= self.scale);
            if self.mixes_halves {
                let (low, high) = components.split_at_mut(components.len() / 2);
                for (low, high) in low.iter_mut().zip(high) {
                    (*low, *high) = (
                        (*low + *high) * FRAC_1_SQRT_2,
                        (*low - *high) * FRAC_1_SQRT_2,
                    );
                }
            }
        }
    }
}

/// The Walsh-Hadamard transform, without a scale.
fn transform(part: &mut [f32]) {
    // The first two rounds together: their pairs are too close for vector instructions.
    for [a, b, c, d] in part.as_chunks_mut().0 {
        let (sums, differences) = ((*a + *b, *c + *d), (*a - *b, *c - *d));
        (*a, *c) = (sums.0 + sums.1, sums.0 - sums.1);
        (*b, *d) = (differences.0 + differences.1, differences.0 - differences.1);
    }
    let mut half = if part.len() < 4 { 1 } else { 4 };
    while half < part.len() {
        for pair in part.chunks_exact_mut(2 * half) {
            let (low, high) = pair.split_at_mut(half);
            for (low, high) in low.iter_mut().zip(high) {
                (*low, *high) = (*low + *high, *low - *high);
            }
        }
        half *= 2;
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Numbers in [-1, 1) that any language can make again: a 32-bit xorshift.
    pub(in crate::index) fn numbers(count: usize) -> Vec<f32> {
        let mut state = 0x9E37_79B9_u32;
        let mut next = || {
            state ^= state << 13;
            state ^= state >> 17;
            state ^= state << 5;
            (state >> 8) as f32 / (1 << 23) as f32 - 1.0
        };
        (0..count).map(|_| next()).collect()
    }

    /// A rotation keeps lengths and angles, of any dimension.
    #[test]
    fn turning_keeps_products() {
        let both = |it| [(it, Rotation::new(it)), (it, Rotation::thorough(it))];
        for (dimension, rotation) in [1, 2, 3, 16, 63, 100, 384, 768].into_iter().flat_map(both) {
            let (mut a, mut b) = (numbers(dimension), numbers(dimension));
            b.reverse();
            let dot = |a: &[f32], b: &[f32]| -> f64 {
                a.iter()
                    .zip(b)
                    .map(|(a, b)| f64::from(*a) * f64::from(*b))
                    .sum()
            };
            let before = (dot(&a, &a), dot(&a, &b));
            rotation.turn(&mut a);
            rotation.turn(&mut b);
            let scale = before.0 * 1e-5;
            assert!((dot(&a, &a) - before.0).abs() < scale, "{dimension}");
            assert!((dot(&a, &b) - before.1).abs() < scale, "{dimension}");
        }
    }
}
