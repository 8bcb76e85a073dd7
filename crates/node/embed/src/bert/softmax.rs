//! The softmax of attention, without its division, which is cheaper after the values are mixed.

use rten_simd::ops::{BitOps as _, IntOps as _, NumOps as _};
use rten_simd::{Isa, Simd as _, SimdOp};

use super::ROUNDER;

/// Lanes of the widest vector.
const LANES: usize = 16;
/// Lower powers count as this one, so that no product with a value is subnormal, which is slow.
const EXPONENT_LEAST: f32 = -60.0;
/// Of `(2^x - 1) / x` between -0.5 and 0.5, from the lowest degree (Cephes' `exp2f`).
const COEFFICIENTS: [f32; 6] = [
    std::f32::consts::LN_2,
    0.240_226_48,
    0.055_503_324,
    0.009_618_437,
    0.001_339_887_4,
    0.000_153_533_62,
];

/// Replaces each score by `2^(score - largest)`, and returns their sum.
pub struct Exponentials<'a>(pub &'a mut [f32]);

impl SimdOp for Exponentials<'_> {
    type Output = f32;

    #[inline(always)]
    fn eval<I: Isa>(self, isa: I) -> f32 {
        let ops = isa.f32();
        let (whole, rest) = self.0.split_at_mut(self.0.len() / ops.len() * ops.len());
        let mut padded = [f32::MIN; LANES];
        padded[..rest.len()].copy_from_slice(rest);
        let mut largest = ops.load(&padded);
        for scores in whole.chunks_exact(ops.len()) {
            largest = ops.max(largest, ops.load(scores));
        }
        let largest = ops.splat(largest.to_array().into_iter().fold(f32::MIN, f32::max));
        let mut sums = power_of_two(isa, ops.sub(ops.load(&padded), largest));
        ops.store(sums, &mut padded);
        for scores in whole.chunks_exact_mut(ops.len()) {
            let powers = power_of_two(isa, ops.sub(ops.load(scores), largest));
            ops.store(powers, scores);
            sums = ops.add(sums, powers);
        }
        rest.copy_from_slice(&padded[..rest.len()]);
        ops.sum(sums)
    }
}

/// For exponents of at most 0.
#[inline(always)]
fn power_of_two<I: Isa>(isa: I, exponent: I::F32) -> I::F32 {
    let (ops, integers) = (isa.f32(), isa.i32());
    let exponent = ops.max(ops.splat(EXPONENT_LEAST), exponent);
    let rounded = ops.add(exponent, ops.splat(ROUNDER));
    let fraction = ops.sub(exponent, ops.sub(rounded, ops.splat(ROUNDER)));
    let [a, b, c, d, e, f] = COEFFICIENTS;
    let mut power = ops.splat(f);
    for coefficient in [e, d, c, b, a, 1.0] {
        power = ops.mul_add(power, fraction, ops.splat(coefficient));
    }
    let shift = integers.shift_left::<23>(rounded.reinterpret_cast());
    (integers.add(power.reinterpret_cast(), shift)).reinterpret_cast()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn powers_are_exact_to_a_millionth_at_every_length() {
        for length in 1..50 {
            let scores: Vec<f32> = (0..length).map(|it| 900.0 - it as f32 * 2.37).collect();
            let mut found = scores.clone();
            let sum = Exponentials(&mut found).dispatch();
            for (score, found) in scores.iter().zip(&found) {
                let exact = (score - 900.0).max(EXPONENT_LEAST).exp2();
                assert!((found / exact - 1.0).abs() < 1e-6, "{score}: {found}");
            }
            assert!((sum / found.iter().sum::<f32>() - 1.0).abs() < 1e-6);
        }
    }
}
