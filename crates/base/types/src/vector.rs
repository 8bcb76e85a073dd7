//! The dot product and the unit length of a vector, with the same bits on every CPU. The engine's kernels compute
//! the same values faster.

/// Lanes that are summed side by side; rows are zero-padded to a multiple of it.
pub const LANES: usize = 64;

/// Squared lengths outside of this range lose bits or overflow, so the vector is scaled first.
const SAFE_SQUARES: std::ops::Range<f32> = 1e-30..1e30;

/// lane i += lane i + 32, then 16, 8, 4, 2, 1.
#[inline]
#[must_use]
pub fn halve(mut lanes: [f32; LANES]) -> f32 {
    let mut width = LANES / 2;
    while width > 0 {
        for lane in 0..width {
            lanes[lane] += lanes[lane + width];
        }
        width /= 2;
    }
    lanes[0]
}

/// The dot product of two vectors that are padded with zeros to a multiple of [`LANES`].
// Inlined, so that the portable kernel is optimised with the engine, which this crate is not in development builds.
#[inline]
#[must_use]
pub fn dot(a: &[f32], b: &[f32]) -> f32 {
    let mut lanes = [0.0; LANES];
    for (a, b) in a
        .as_chunks::<LANES>()
        .0
        .iter()
        .zip(b.as_chunks::<LANES>().0)
    {
        for lane in 0..LANES {
            lanes[lane] = a[lane].mul_add(b[lane], lanes[lane]);
        }
    }
    halve(lanes)
}

/// Scales a vector to unit length. Returns false, and changes nothing, when the vector has no direction: all zero,
/// or not finite.
#[must_use]
pub fn normalise(components: &mut [f32]) -> bool {
    let mut padded = components.to_vec();
    padded.resize(components.len().next_multiple_of(LANES), 0.0);
    let has_direction = normalise_with(&mut padded, |row| dot(row, row));
    components.copy_from_slice(&padded[..components.len()]);
    has_direction
}

/// As [`normalise`], for a padded vector and a faster `squares` that has the bits of [`dot`].
#[must_use]
pub fn normalise_with(row: &mut [f32], squares: impl Fn(&[f32]) -> f32) -> bool {
    let greatest = (row.iter()).fold(0.0_f32, |greatest, value| greatest.max(value.abs()));
    if greatest == 0.0 || row.iter().any(|value| !value.is_finite()) {
        return false;
    }
    let mut sum = squares(row);
    if !SAFE_SQUARES.contains(&sum) {
        scale_near_one(row, greatest);
        sum = squares(row);
    }
    let length = sum.sqrt();
    row.iter_mut().for_each(|value| *value /= length);
    true
}

/// Multiplies by the power of two that brings `greatest` into [1, 2), in two steps, because that
/// power itself may be out of range.
fn scale_near_one(components: &mut [f32], greatest: f32) {
    const MANTISSA_BITS: i32 = 23;
    const BIAS: i32 = 127;
    let biased = (greatest.to_bits() >> MANTISSA_BITS) as i32;
    let exponent = if biased == 0 {
        // Subnormal: its value is its mantissa times 2^-149.
        31 - greatest.to_bits().leading_zeros() as i32 - (BIAS - 1 + MANTISSA_BITS)
    } else {
        biased - BIAS
    };
    let power = |exponent: i32| f32::from_bits(((exponent + BIAS) as u32) << MANTISSA_BITS);
    let (first, second) = (power(-exponent / 2), power(-exponent - -exponent / 2));
    components
        .iter_mut()
        .for_each(|value| *value = *value * first * second);
}
