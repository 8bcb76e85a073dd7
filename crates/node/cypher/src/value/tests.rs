//! The laws that comparison, order and equivalence must keep, and the limits of values.

use std::cmp::Ordering;
use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;

pub(crate) use super::compare::Unordered;
use super::*;

/// Values of every type, with the extremes of each.
pub(crate) fn samples() -> Vec<Value> {
    let tagged = [
        ("date", "2024-02-29"),
        ("date", "+999999999-12-31"),
        ("date", "-999999999-01-01"),
        ("localtime", "23:59:59.999999999"),
        ("time", "00:30+01:00"),
        ("localdatetime", "2024-03-31T02:30"),
        ("datetime", "2024-10-27T02:30+01:00[Europe/Paris]"),
        ("datetime", "+999999999-12-31T23:59-18:00"),
        ("duration", "P1M-1DT0.5S"),
        (
            "duration",
            "P9223372036854775807M-9223372036854775808DT9223372036854775807S",
        ),
        ("point", "SRID=4326;POINT(0.0 -90.0)"),
        ("point", "SRID=4326;POINT(-0.0 -90.0)"),
        ("point", "SRID=9157;POINT Z (1.0E300 0.1 -3.0)"),
        ("bytes", "AP8="),
    ];
    let mut values = vec![
        Value::Null,
        true.into(),
        NodeId(1).into(),
        RelationshipId(1).into(),
    ];
    values.push(Path::new(vec![NodeId(1)], Vec::new()).into());
    values.extend([0, 1, -1, (1 << 53) + 1, i64::MAX, i64::MIN].map(Value::Int));
    values.extend(
        [
            -0.0,
            1.0,
            0.5,
            1e-300,
            2_f64.powi(53),
            2_f64.powi(63),
            -(2_f64.powi(63)),
        ]
        .map(Value::Float),
    );
    values.extend([f64::NAN, -f64::NAN, f64::INFINITY].map(Value::Float));
    values.extend(["", "é😀", "week", "millennium", "1e400"].map(Value::from));
    values.extend(tagged.map(|(tag, text)| Value::from_tagged_text(tag, text).unwrap()));
    values.extend([Vec::new().into(), Map::default().into()]);
    for item in [Value::Null, 1.into(), 1.0.into(), "".into()] {
        values.push(vec![item.clone(), item.clone()].into());
        values.push(Map::from_iter([("year", item)]).into());
    }
    for key in [
        "year",
        "epochSeconds",
        "epochMillis",
        "quarter",
        "nanosecond",
        "years",
    ] {
        values.push(Map::from_iter([(key, Value::Int(i64::MAX))]).into());
    }
    values
}

#[test]
fn the_order_is_total_and_ties_exactly_the_equivalent_values() {
    let mut values = samples();
    values.sort_by(Value::order_plain);
    for (index, a) in values.iter().enumerate() {
        for b in &values[index..] {
            let order = a.order_plain(b);
            assert!(
                order.is_le() && b.order_plain(a) == order.reverse(),
                "{a}, {b}"
            );
            assert_eq!(order.is_eq(), a == b, "{a}, {b}");
            assert!(
                a != b || FxBuildHasher.hash_one(a) == FxBuildHasher.hash_one(b),
                "{a}, {b}"
            );
            assert!(a.equals(b) != Some(true) || a == b, "{a}, {b}");
            assert_ne!(a.compare(b, Ordering::is_gt), Some(true), "{a}, {b}");
        }
    }
}

#[test]
fn integers_and_floats_compare_without_rounding() {
    let (above, float) = (Value::Int((1 << 53) + 1), Value::Float(2_f64.powi(53)));
    assert_eq!(
        (above.equals(&float), above.compare(&float, Ordering::is_gt)),
        (Some(false), Some(true))
    );
    assert_eq!(
        Value::Int(i64::MAX).compare(&Value::Float(2_f64.powi(63)), Ordering::is_lt),
        Some(true)
    );
}

#[test]
fn tagged_text_is_lossless() {
    for value in samples() {
        if let Some((tag, text)) = value.to_tagged_text() {
            assert_eq!(
                Value::from_tagged_text(tag, &text).unwrap().to_string(),
                value.to_string()
            );
        }
    }
    for (tag, text) in [
        ("colour", "red"),
        ("bytes", "*"),
        ("point", "SRID=4326;POINT(1)"),
        ("float", ""),
    ] {
        assert_eq!(
            Value::from_tagged_text(tag, text).unwrap_err().kind(),
            ErrorKind::Argument
        );
    }
}

#[test]
fn operators_take_any_operands_and_propagate_null() {
    use operators::*;
    for a in samples() {
        for b in samples() {
            let mut results = [subtract, multiply, divide, modulo, power, index]
                .map(|apply| apply(&a, &b))
                .to_vec();
            results.extend([add, concatenate].map(|apply| apply(a.clone(), b.clone(), usize::MAX)));
            results.push(slice(&a, Some(&b), Some(&b)));
            if a.is_null() || b.is_null() {
                assert!(
                    results.iter().all(|result| *result == Ok(Value::Null)),
                    "{a}, {b}"
                );
            }
        }
    }
}

#[test]
fn nesting_and_sharing_are_bounded() {
    let grow =
        |copies| (0..1000).try_fold(Value::Null, |value, _| Value::list(vec![value; copies]));
    assert_eq!(grow(1).unwrap_err().code(), "ValueTooDeep");
    assert_eq!(grow(2).unwrap_err().code(), "MemoryLimit");
}

#[test]
fn the_last_entry_of_a_key_wins() {
    let map = Map::from_iter([
        ("b", 1.into()),
        ("a b", 2.into()),
        ("b", 3.into()),
        ("b", "it's\n".into()),
    ]);
    assert_eq!(Value::Map(map).to_string(), r"{`a b`: 2, b: 'it\'s\n'}");
}

#[test]
fn a_regular_expression_must_match_the_whole_text() {
    let regexes = Regexes::default();
    let cases = [
        ("ab", "a|ab", true),
        ("ab", "a", false),
        ("ab", "b", false),
        ("", "a*?", true),
        ("Émile", "(?i)^éMILE$", true),
        ("é", r"\w", false),
        ("é", r"(?U)\w", true),
        ("é", r"[\W\d]", true),
        ("an owl, café", r".*\bowl\b.*", true),
        ("a fowl", r".*\bowl\b.*", false),
        ("1+1<2", r"\Q1+1\E\<\d", true),
        (r"\w", r"\\w", true),
        ("a\nb", "a.b", false),
    ];
    for (text, pattern, expected) in cases {
        let found = regexes.matches(&text.into(), &pattern.into(), &|_| Ok(()));
        assert_eq!(found, Ok(Some(expected)), "{text} =~ {pattern}");
    }
    for (pattern, cause) in [
        ("a)(b", "unopened group"),
        ("a\\", "escape"),
        ("(?=a)", "look-around"),
        ("(a{999}){999}", "limit"),
    ] {
        let error = regexes
            .matches(&"".into(), &pattern.into(), &|_| Ok(()))
            .unwrap_err();
        assert!(error.message().contains(cause), "{error}");
    }
}

#[test]
fn a_long_match_can_be_cancelled() {
    let reports = std::cell::Cell::new(0);
    let work = |_| match reports.replace(reports.get() + 1) {
        0..3 => Ok(()),
        _ => Err(Error::new(ErrorKind::Interrupted, "", "")),
    };
    let found =
        Regexes::default().matches(&"a".repeat(1 << 20).into(), &"(.*a){100}".into(), &work);
    assert_eq!(found.unwrap_err().kind(), ErrorKind::Interrupted);
}

#[test]
fn scalars_compare_as_in_filters_and_constraints() {
    let samples = samples();
    let scalars = samples.iter().filter_map(|it| Some((it, it.scalar()?)));
    for (a, one) in scalars.clone() {
        for (b, other) in scalars.clone() {
            assert_eq!(a.order_scalars(b), one.compare(other), "{a} {b}");
            assert_eq!(
                a == b,
                one.equality_key() == other.equality_key(),
                "{a} {b}"
            );
        }
    }
}
