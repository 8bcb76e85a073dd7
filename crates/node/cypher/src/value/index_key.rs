//! The keys under which a range index holds values: a byte for the type, the bits that order the type, and a hash.
//!
//! What must hold: equal values have one key, and a test's ranges hold the key of every value that passes it. They may
//! hold others too. No release reads the keys of another.

use std::hash::BuildHasher as _;
use std::ops::RangeInclusive;

use rustc_hash::FxBuildHasher;

use super::{Crs, Value};

pub type KeyRange = RangeInclusive<u128>;

/// The bits after the type.
const VALUE_BITS: u32 = 120;
/// The bytes of a text that order it.
const TEXT_BYTES: usize = 11;
/// The bits of a coordinate. Those of x and y alternate, so the points of a square cell are one range.
const AXIS_BITS: u32 = 56;
/// On the Earth, a step is about 10 cm.
const STEPS_PER_UNIT: f64 = (1 << 20) as f64;

/// The keys that share all but so many low bits with `key`.
fn around(key: u128, bits: u32) -> KeyRange {
    let mask = (1 << bits) - 1;
    key & !mask..=key | mask
}

fn point_type(crs: Crs) -> u128 {
    match crs {
        Crs::Wgs84 => 9,
        Crs::Wgs84In3d => 10,
        Crs::Cartesian => 11,
        Crs::Cartesian3d => 12,
    }
}

/// Coordinates beyond the grid fall on its edge.
fn step_of(coordinate: f64) -> u64 {
    let half = 1_i64 << (AXIS_BITS - 1);
    (((coordinate * STEPS_PER_UNIT).floor() as i64).clamp(-half, half - 1) + half) as u64
}

fn interleave([x, y]: [u64; 2]) -> u128 {
    let pair = |bit: u32| u128::from((x >> bit & 1) | (y >> bit & 1) << 1) << (2 * bit);
    (0..AXIS_BITS).map(pair).sum()
}

/// At most nine cells that cover the box between two corners.
pub(crate) fn cells_over(crs: Crs, corners: [[f64; 2]; 2]) -> impl Iterator<Item = KeyRange> {
    let [low, high] = corners.map(|it| it.map(step_of));
    let [width, height] = [0, 1].map(|axis| high[axis].saturating_sub(low[axis]));
    let level = width.max(height).checked_ilog2().unwrap_or(0);
    let cells =
        move |axis: usize| (low[axis] >> level..=high[axis] >> level).map(move |it| it << level);
    let first = point_type(crs) << VALUE_BITS;
    cells(0).flat_map(move |x| cells(1).map(move |y| around(first | interleave([x, y]), 2 * level)))
}

impl Value {
    /// Its key without the hash, and the number of bits that the hash takes.
    fn ordered_key(&self) -> (u128, u32) {
        let time = |kind, nanos: i128| (kind, (nanos + (1 << (VALUE_BITS - 1))) as u128, 0);
        let (kind, order, hash_bits) = match self {
            Self::Bool(it) => (1, u128::from(*it), 0),
            _ if let Some(number) = self.as_number().filter(|it| !it.is_nan()) => {
                // The sum turns -0.0 into 0.0.
                let bits = (number + 0.0).to_bits();
                let order = if bits >> 63 == 0 {
                    bits | 1 << 63
                } else {
                    !bits
                };
                (2, order.into(), VALUE_BITS - u64::BITS)
            }
            Self::String(text) => {
                let bytes = text.bytes().chain(std::iter::repeat(0)).take(TEXT_BYTES);
                let order = bytes.fold(0, |order, it| order << 8 | u128::from(it));
                (3, order, VALUE_BITS - 8 * TEXT_BYTES as u32)
            }
            Self::Date(it) => time(4, it.epoch_days().into()),
            Self::LocalTime(it) => time(5, it.nanos_of_day().into()),
            Self::Time(it) => time(6, it.key().0),
            Self::LocalDateTime(it) => time(7, it.epoch_nanos()),
            Self::DateTime(it) => time(8, it.epoch_nanos()),
            Self::Point(it) => {
                let steps = [0, 1].map(|axis| step_of(it.coordinates()[axis]));
                (point_type(it.crs()), interleave(steps), 0)
            }
            _ => (0, 0, VALUE_BITS),
        };
        (kind << VALUE_BITS | order << hash_bits, hash_bits)
    }

    pub fn index_key(&self) -> u128 {
        let (key, hash_bits) = self.ordered_key();
        key | u128::from(FxBuildHasher.hash_one(self)) & ((1 << hash_bits) - 1)
    }
}

/// The keys of the values from `low` to `high`, of which at least one is given. `None` if there can be no such value.
pub(crate) fn keys_between(low: Option<&Value>, high: Option<&Value>) -> Option<KeyRange> {
    let of_type = around(low.or(high)?.ordered_key().0, VALUE_BITS);
    let tied = |end: Option<&Value>| {
        let (key, hash_bits) = end?.ordered_key();
        Some(around(key, hash_bits))
    };
    let [low, high] = [low, high].map(|it| tied(it).unwrap_or(of_type.clone()));
    Some(*low.start()..=*high.end()).filter(|it| !it.is_empty() && of_type.contains(it.end()))
}

pub(crate) fn keys_with_prefix(prefix: &str) -> KeyRange {
    let open_bits = VALUE_BITS - 8 * prefix.len().min(TEXT_BYTES) as u32;
    around(Value::from(prefix).ordered_key().0, open_bits)
}

#[cfg(test)]
mod tests {
    use std::cmp::Ordering;
    use std::ops::Bound::{Included, Unbounded};

    use proptest::prelude::*;

    use super::*;
    use crate::store::Test;
    use crate::value::Point;

    fn holds(test: &Test, value: &Value) -> bool {
        let key = value.index_key();
        test.key_ranges().iter().any(|it| it.contains(&key))
    }

    #[test]
    fn the_ranges_of_a_test_hold_the_key_of_each_value_that_passes() {
        let mut values = crate::value::tests::samples();
        values.extend(["a\0", "millennium bug", "millennium bus", "\u{10ffff}"].map(Value::from));
        for (value, end) in values
            .iter()
            .flat_map(|a| values.iter().map(move |b| (a, b)))
        {
            let is = |order: fn(Ordering) -> bool| value.compare(end, order) == Some(true);
            let mut tests = vec![
                (value.equals(end) == Some(true), Test::Equals(end.clone())),
                (
                    is(Ordering::is_le),
                    Test::Range(Unbounded, Included(end.clone())),
                ),
                (
                    is(Ordering::is_ge),
                    Test::Range(Included(end.clone()), Unbounded),
                ),
            ];
            if let (Some(text), Some(prefix)) = (value.as_str(), end.as_str()) {
                tests.push((text.starts_with(prefix), Test::StartsWith(prefix.into())));
            }
            for (passes, test) in tests {
                assert!(!passes || holds(&test, value), "{value} {test:?}");
            }
        }
    }

    #[test]
    fn a_range_leaves_out_other_values_and_types() {
        let date = |text| Value::from_tagged_text("date", text).unwrap();
        let test = Test::Range(Included(date("2024-02-28")), Unbounded);
        let values = [
            date("2024-02-27"),
            date("2024-02-28"),
            Value::Int(7),
            "2025".into(),
        ];
        assert_eq!(
            values.map(|it| holds(&test, &it)),
            [false, true, false, false]
        );
        let oslo = Point::new(Crs::Wgs84, &[10.75, 59.91]).unwrap();
        let bergen = Point::new(Crs::Wgs84, &[5.32, 60.39]).unwrap();
        assert!(!holds(
            &Test::InCells(oslo.keys_near(20_000.0)),
            &bergen.into()
        ));
    }

    /// Three points, often close to each other, to a pole or to the 180th meridian.
    fn points() -> impl Strategy<Value = [Point; 3]> {
        let axis = |end: f64| prop_oneof![-end..=end, Just(end), Just(-end), Just(0.0)];
        let systems = [Crs::Wgs84, Crs::Wgs84In3d, Crs::Cartesian, Crs::Cartesian3d];
        let offsets = prop::array::uniform3(prop::array::uniform3(-1.0..1.0_f64));
        let parts = (
            prop::sample::select(systems.to_vec()),
            axis(180.0),
            axis(90.0),
            -9..13,
            offsets,
        );
        parts.prop_map(|(crs, x, y, scale, offsets)| {
            offsets.map(|offset| {
                let [dx, dy, z] = offset.map(|it| it * 10_f64.powi(scale));
                let y = match crs {
                    Crs::Wgs84 | Crs::Wgs84In3d => (y + dy).clamp(-90.0, 90.0),
                    Crs::Cartesian | Crs::Cartesian3d => y + dy,
                };
                let dimensions = 2 + usize::from(matches!(crs, Crs::Wgs84In3d | Crs::Cartesian3d));
                Point::new(crs, &[x + dx, y, z * 1e3][..dimensions]).unwrap()
            })
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4_000))]

        #[test]
        fn the_cells_of_a_distance_or_a_box_hold_its_points([a, b, c] in points()) {
            let (near, value) = (a.keys_near(a.distance(&b).unwrap()), Value::from(b.clone()));
            prop_assert!(holds(&Test::InCells(near), &value));
            let is_within = b.is_within(&a, &c) == Some(true);
            prop_assert!(!is_within || holds(&Test::InCells(a.keys_up_to(&c)), &value));
        }
    }
}
