//! The functions of `apoc.text.*` that compare two texts.

use super::text;
use super::text::clean;
use crate::functions::{Call, Function, Parameter, scalar};
use crate::value::Types;
use crate::{Result, Value};

/// The product of the lengths of two texts whose distance is computed, which cannot be interrupted.
const COMPARED_PAIRS_MAX: usize = 1 << 28;
const PAIRS_PER_WORK: usize = 64;

const TEXTS: &[Parameter] = &[text("first"), text("second")];

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    scalar("apoc.text.compareCleaned", TEXTS, Types::BOOLEAN, "Whether `apoc.text.clean` makes the texts equal.",
        |call| Ok((!call.arguments.iter().any(Value::is_null) && clean(call.text(0)) == clean(call.text(1))).into())).taking_null(),
    scalar("apoc.text.distance", TEXTS, Types::INTEGER, "The same as `apoc.text.levenshteinDistance`.",
        |call| Ok((compared(call, strsim::levenshtein)? as i64).into())),
    scalar("apoc.text.fuzzyMatch", TEXTS, Types::BOOLEAN, "Whether the texts differ by at most two edits, or by fewer if the first is short.", |call| {
        let allowed = match call.text(0).chars().count() { 0..3 => 0, 3..5 => 1, _ => 2 };
        Ok((compared(call, strsim::levenshtein)? <= allowed).into())
    }),
    scalar("apoc.text.hammingDistance", TEXTS, Types::INTEGER, "The positions at which two texts of one length differ.", |call| {
        let distance = strsim::hamming(call.text(0), call.text(1));
        Ok((distance.map_err(|_| call.invalid("the texts must have the same length"))? as i64).into())
    }),
    scalar("apoc.text.jaroWinklerDistance", TEXTS, Types::FLOAT, "From 0 for equal texts to 1.",
        |call| Ok((1.0 - compared(call, strsim::jaro_winkler)?).into())),
    scalar("apoc.text.levenshteinDistance", TEXTS, Types::INTEGER, "The least number of characters to insert, delete or replace.",
        |call| Ok((compared(call, strsim::levenshtein)? as i64).into())),
    scalar("apoc.text.levenshteinSimilarity", TEXTS, Types::FLOAT, "That distance as a similarity from 0 to 1.",
        |call| Ok(compared(call, strsim::normalized_levenshtein)?.into())),
    scalar("apoc.text.sorensenDiceSimilarity", TEXTS, Types::FLOAT, "The share of common pairs of letters within words, in any case.",
        |call| Ok(dice(call.text(0), call.text(1)).into())),
];

fn compared<T>(call: &Call, measure: fn(&str, &str) -> T) -> Result<T> {
    let pairs = call.text(0).len().saturating_mul(call.text(1).len());
    if pairs > COMPARED_PAIRS_MAX {
        return Err(call.invalid(format!("the product of the texts' lengths may be at most {COMPARED_PAIRS_MAX}; compare parts of them")));
    }
    call.work(pairs / PAIRS_PER_WORK)?;
    Ok(measure(call.text(0), call.text(1)))
}

/// `strsim` also counts the pairs across a space, which APOC does not.
fn dice(first: &str, second: &str) -> f64 {
    let texts = [first, second].map(str::to_uppercase);
    let mut counts = rustc_hash::FxHashMap::<_, [usize; 2]>::default();
    for (side, text) in texts.iter().enumerate() {
        for pair in text
            .split_whitespace()
            .flat_map(|it| it.chars().zip(it.chars().skip(1)))
        {
            counts.entry(pair).or_default()[side] += 1;
        }
    }
    let common: usize = counts.values().map(|it| it[0].min(it[1])).sum();
    match counts.values().flatten().sum::<usize>() {
        0 => f64::from(texts[0] == texts[1]),
        all => 2.0 * common as f64 / all as f64,
    }
}
