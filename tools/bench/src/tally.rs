//! Latencies and errors of one operation, in constant memory.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;

use super::limits::BENCH_ERROR_CODES_MAX;

const SIGNIFICANT_DIGITS: u8 = 3;
/// Above the longest run plus the longest deadline, which are 24 hours each.
const LONGEST_MICROS: u64 = 72 * 3_600 * 1_000_000;

/// Why an operation failed.
#[derive(Debug)]
pub struct Fault {
    pub code: String,
    pub message: String,
}

impl From<engram_client::Error> for Fault {
    fn from(error: engram_client::Error) -> Self {
        Self {
            code: error.code,
            message: error.message,
        }
    }
}

#[derive(Clone, Debug)]
pub struct Errors {
    pub count: u64,
    pub first_message: String,
}

#[derive(Clone, Debug)]
pub struct Tally {
    /// Of successes only: a quick refusal must not improve a percentile.
    micros: Histogram<u64>,
    pub errors: BTreeMap<String, Errors>,
}

impl Default for Tally {
    fn default() -> Self {
        let micros = Histogram::new_with_max(LONGEST_MICROS, SIGNIFICANT_DIGITS);
        Self {
            micros: micros.expect("the bounds are constant and valid"),
            errors: BTreeMap::new(),
        }
    }
}

impl Tally {
    pub fn succeed(&mut self, latency: Duration) {
        self.micros.saturating_record(latency.as_micros() as u64);
    }

    pub fn fail(&mut self, fault: &Fault) {
        let has_room =
            self.errors.len() < BENCH_ERROR_CODES_MAX || self.errors.contains_key(&fault.code);
        let code = if has_room {
            fault.code.as_str()
        } else {
            "other"
        };
        let errors = self.errors.entry(code.to_owned());
        let errors = errors.or_insert_with(|| Errors {
            count: 0,
            first_message: fault.message.clone(),
        });
        errors.count += 1;
    }

    pub fn succeeded(&self) -> u64 {
        self.micros.len()
    }

    pub fn failed(&self) -> u64 {
        self.errors.values().map(|errors| errors.count).sum()
    }

    /// None without a success.
    pub fn millis_at(&self, quantile: f64) -> Option<f64> {
        let micros = (!self.micros.is_empty()).then(|| self.micros.value_at_quantile(quantile));
        micros.map(|micros| micros as f64 / 1_000.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_bounded_and_stay_out_of_the_percentiles() {
        let mut tally = Tally::default();
        for number in 0..1_000 {
            tally.fail(&Fault {
                code: format!("code {number}"),
                message: String::new(),
            });
        }
        assert_eq!(tally.millis_at(0.5), None);
        for micros in 1..=1_000 {
            tally.succeed(Duration::from_micros(micros));
        }
        assert_eq!((tally.succeeded(), tally.failed()), (1_000, 1_000));
        assert_eq!(tally.errors.len(), BENCH_ERROR_CODES_MAX + 1);
        assert_eq!(tally.millis_at(0.5), Some(0.5));
        assert_eq!(tally.millis_at(1.0), Some(1.0));
    }
}
