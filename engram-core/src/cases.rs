//! The cases that a property is tried on: some in `make test`, many more in `make test-long`.

use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::types::Unit;

/// The factor of `make test-long` comes from here.
const VARIABLE: &str = "ENGRAM_CASES_FACTOR";

/// `count` cases, times the factor that the environment asks for.
pub fn cases(count: u32) -> Config {
    let factor = std::env::var(VARIABLE).ok();
    let factor: u32 = factor.and_then(|factor| factor.parse().ok()).unwrap_or(1);
    Config::with_cases(count.saturating_mul(factor))
}

/// Any number in [0, 1], and often an extreme one.
pub fn unit() -> impl Strategy<Value = Unit> {
    let bits = prop_oneof![
        Just(0),
        Just(1),
        Just(1 << 31),
        Just(1 << 32),
        0..=1_u64 << 32
    ];
    bits.prop_map(|bits| Unit::from_bits(bits).expect("in range"))
}
