//! Weights and evidence as the decimals that users wrote.
//!
//! The engine stores multiples of 2^-32 and rounds each weight x confidence down, so a weight of 0.9
//! with a confidence of 0.8 is read as 0.8999999997. Reads undo an error of that size.

/// Decimals with up to six places are restored.
const PLACES: f64 = 1e6;
const UNIT: f64 = 1.0 / 4_294_967_296.0;
/// Rounding error that a sum of many contributions may have.
const SUM_ERROR: f64 = 32.0 * UNIT;
/// No number is moved further than this, however little evidence there is.
const ERROR_MAX: f64 = 1e-7;

/// The weight and the evidence of an edge, each as the short decimal that it differs from by
/// rounding alone, if there is one.
#[must_use]
pub fn as_written(weight: f64, evidence: f64) -> (f64, f64) {
    // The division by the evidence magnifies the error of the product.
    let weight_error = (SUM_ERROR + UNIT / evidence).min(ERROR_MAX);
    (restore(weight, weight_error), restore(evidence, SUM_ERROR))
}

fn restore(stored: f64, error: f64) -> f64 {
    let decimal = (stored * PLACES).round() / PLACES;
    if decimal > 0.0 && (decimal - stored).abs() <= error {
        return decimal;
    }
    crate::model::Unit::from_f64(stored).map_or(stored, crate::model::Unit::to_decimal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Unit;

    fn read(weight: f64, confidence: f64, times: u64) -> (f64, f64) {
        let [weight, confidence] = [weight, confidence].map(|it| Unit::from_f64(it).unwrap());
        let mean = (u128::from(weight.times(confidence).bits()) << 32) / confidence.bits() as u128;
        as_written(
            mean as f64 * UNIT,
            (confidence.bits() * times) as f64 * UNIT,
        )
    }

    #[test]
    fn decimals_are_read_as_they_were_written() {
        for weight in (0..=1_000).map(|n| f64::from(n) / 1_000.0) {
            for confidence in (1..=100).map(|n| f64::from(n) / 100.0) {
                assert_eq!(read(weight, confidence, 1), (weight, confidence));
            }
        }
        assert_eq!(read(0.9, 0.1, 3), (0.9, 0.3));
        assert_eq!(read(0.123_456_789, 1.0, 2), (0.123_456_789, 2.0));
    }

    #[test]
    fn tiny_numbers_do_not_become_zero() {
        let (weight, evidence) = as_written(UNIT, UNIT);
        assert!(weight > 0.0 && evidence > 0.0);
        assert_eq!(as_written(0.0, 0.0), (0.0, 0.0));
    }
}
