//! What a semantic memory derives from the vectors of its episodes.

use crate::types::Unit;

/// The mean of some vectors, and how near each is to it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Centroid {
    pub vector: Vec<f32>,
    /// The cosine of each given vector with the mean; 0 if that is negative.
    pub closeness: Vec<Unit>,
}

impl Centroid {
    /// `earlier` is the centroid of so many other vectors, which count towards the mean.
    #[must_use]
    pub fn of(vectors: &[&[f32]], earlier: Option<(&[f32], usize)>) -> Self {
        let weighted = vectors.iter().map(|vector| (*vector, 1)).chain(earlier);
        let (mut sums, mut total) = (Vec::<f64>::new(), 0);
        for (vector, count) in weighted {
            sums.resize(vector.len(), 0.0);
            for (sum, component) in sums.iter_mut().zip(vector) {
                *sum += count as f64 * f64::from(*component);
            }
            total += count;
        }
        let vector = Vec::from_iter(sums.iter().map(|sum| (sum / total as f64) as f32));
        let length = dot(&vector, &vector).sqrt();
        let closeness = vectors.iter().map(|one| {
            let cosine = dot(one, &vector) / (length * dot(one, one).sqrt());
            Unit::from_f64(cosine.clamp(0.0, 1.0)).unwrap_or(Unit::ZERO)
        });
        let closeness = closeness.collect();
        Self { vector, closeness }
    }

    /// The place of the most central of the vectors that `is_eligible` accepts; of equals, the first.
    #[must_use]
    pub fn most_central(&self, is_eligible: impl Fn(usize) -> bool) -> Option<usize> {
        let places = (0..self.closeness.len()).filter(|place| is_eligible(*place));
        places.rev().max_by_key(|place| self.closeness[*place])
    }
}

/// n / (n + 1) for n episodes.
#[must_use]
pub fn confidence(support: usize) -> Unit {
    let support = support as u64;
    Unit::from_bits(Unit::ONE.bits() * support / (support + 1)).unwrap_or(Unit::ONE)
}

fn dot(one: &[f32], other: &[f32]) -> f64 {
    let products = one.iter().zip(other);
    products.map(|(a, b)| f64::from(*a) * f64::from(*b)).sum()
}
