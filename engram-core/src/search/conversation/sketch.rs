//! Compares the turns of people without what all turns of a speaker have in common.
//!
//! A turn begins with its speaker's name, and questions name people. So the nearest vectors are those of greetings,
//! which are little but names. Subtracting the speaker's mean vector leaves what a turn is about.

use std::collections::BTreeMap;

/// Components of a sketch. Those of a longer vector are added to the first ones.
const COMPONENTS: usize = 384;
/// A speaker's mean counts this many vectors of zeros, so that few turns keep most of their vectors.
const PRIOR_TURNS: f32 = 4.0;
/// Separate sums, so that a product is vectorised and still has one order of additions.
const LANES: usize = 16;
/// After adding this to a small number, the lowest bits hold the nearest integer.
const ROUNDING: f32 = 12_582_912.0;

type Vector = [f32; COMPONENTS];

/// The direction of a vector, in a signed byte for each component. It is empty if there is none.
#[must_use]
pub fn sketch(vector: &[f32]) -> Vec<u8> {
    let folded = folded(vector);
    // Magnitudes are ordered like their bits. Unlike `max` and `as`, this and the rounding below are vectorised.
    let magnitudes = folded.iter().map(|it| it.abs().to_bits());
    let top = f32::from_bits(magnitudes.fold(0, u32::max));
    if !top.is_normal() {
        return Vec::new();
    }
    let scale = 127.0 / top;
    let kept = &folded[..vector.len().min(COMPONENTS)];
    let byte = |it: &f32| (it * scale + ROUNDING).to_bits() as u8;
    kept.iter().map(byte).collect()
}

fn folded(vector: &[f32]) -> Vector {
    let mut folded = [0.0; COMPONENTS];
    for chunk in vector.chunks(COMPONENTS) {
        add(&mut folded, chunk, 1.0);
    }
    folded
}

fn add(to: &mut Vector, vector: &[f32], factor: f32) {
    for (sum, it) in to.iter_mut().zip(vector) {
        *sum += factor * it;
    }
}

fn dot(one: &Vector, other: &Vector) -> f32 {
    let mut sums = [0.0; LANES];
    let chunks = one.as_chunks::<LANES>().0.iter();
    for (one, other) in chunks.zip(other.as_chunks::<LANES>().0) {
        for lane in 0..LANES {
            sums[lane] += one[lane] * other[lane];
        }
    }
    sums.iter().sum()
}

fn normalise(vector: &mut Vector) {
    let factor = 1.0 / dot(vector, vector).sqrt().max(f32::MIN_POSITIVE);
    vector.iter_mut().for_each(|it| *it *= factor);
}

/// For each turn with a sketch, its speaker and its unit vector after subtracting that speaker's mean.
pub(super) struct Centred<'a> {
    turns: Vec<Option<(&'a str, Vector)>>,
    means: BTreeMap<&'a str, Vector>,
}

impl<'a> Centred<'a> {
    /// Takes the speaker and the sketch of each turn.
    pub fn new(turns: impl Iterator<Item = (&'a str, &'a [u8])>) -> Self {
        let mut sums = BTreeMap::<&str, (Vector, f32)>::new();
        let mut turns = Vec::from_iter(turns.map(|(speaker, sketch)| {
            sketch.first()?;
            let mut vector = [0.0; COMPONENTS];
            for (component, byte) in vector.iter_mut().zip(sketch) {
                *component = f32::from(byte.cast_signed());
            }
            normalise(&mut vector);
            let (sum, count) = sums.entry(speaker).or_insert(([0.0; COMPONENTS], 0.0));
            add(sum, &vector, 1.0);
            *count += 1.0;
            Some((speaker, vector))
        }));
        let mean = |(sum, count): (Vector, f32)| sum.map(|it| it / (count + PRIOR_TURNS));
        let means = BTreeMap::from_iter(sums.into_iter().map(|(name, it)| (name, mean(it))));
        for (speaker, vector) in turns.iter_mut().flatten() {
            add(vector, &means[*speaker], -1.0);
            normalise(vector);
        }
        Self { turns, means }
    }

    /// The cosine of each turn with the question.
    pub fn similarities(&self, question: &[f32]) -> Vec<Option<f64>> {
        let mut question = folded(question);
        normalise(&mut question);
        let centred = |mean: &Vector| {
            let mut centred = question;
            add(&mut centred, mean, -1.0);
            normalise(&mut centred);
            centred
        };
        let asked = BTreeMap::from_iter(self.means.iter().map(|(name, it)| (*name, centred(it))));
        let cosine = |(speaker, vector): &(&str, Vector)| f64::from(dot(vector, &asked[speaker]));
        (self.turns.iter().map(|it| it.as_ref().map(cosine))).collect()
    }

    /// For each turn, the sum of its cosines with the other turns, each times that turn's share.
    pub fn feedback(&self, shares: &[f64]) -> Vec<f64> {
        let (mut sum, turns) = ([0.0; COMPONENTS], || self.turns.iter().zip(shares));
        for (turn, share) in turns() {
            if let Some((_, vector)) = turn {
                add(&mut sum, vector, *share as f32);
            }
        }
        let others = |(turn, share): (&Option<(&str, Vector)>, &f64)| {
            (turn.as_ref()).map_or(0.0, |it| f64::from(dot(&it.1, &sum)) - share)
        };
        turns().map(others).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sketch_keeps_the_direction_of_any_vector() {
        assert_eq!(
            sketch(&[2.0, -1.0, 0.0]),
            [127, (-64_i8).cast_unsigned(), 0]
        );
        assert_eq!(sketch(&[1.0; 1_536]), [127; COMPONENTS]);
        assert!(sketch(&[]).is_empty() && sketch(&[0.0; 3]).is_empty());
    }
}
