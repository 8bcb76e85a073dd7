use std::cmp::Ordering;

use proptest::prelude::*;

use super::*;

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

fn list<const N: usize>(items: [Value; N]) -> Value {
    Value::List(items.into())
}

fn object(key: &str, value: Value) -> Value {
    Value::Object([(key.to_owned(), value)].into())
}

/// Groups of equal values.
fn groups() -> Vec<Vec<Value>> {
    let threes = [Value::Integer(3), Value::Float(3.0)];
    let distinct = [
        Value::Null,
        Value::Boolean(false),
        Value::Integer((1 << 53) + 1),
        text(""),
        list([]),
        list([text("ab")]),
        list([text("a"), text("b")]),
        list([list([text("a")]), text("b")]),
        list([list([text("a"), text("b")])]),
        object("a", text("b")),
    ];
    let mut groups = vec![
        threes.to_vec(),
        threes.map(|it| object("a", list([it]))).to_vec(),
        vec![
            Value::Integer(1 << 53),
            Value::Float(9_007_199_254_740_992.0),
        ],
    ];
    groups.extend(distinct.map(|it| vec![it]));
    groups
}

#[test]
fn only_equal_values_share_a_key() {
    let groups = groups();
    let ranked = groups.iter().enumerate();
    let values = ranked.flat_map(|(group, all)| all.iter().map(move |it| (group, it.view())));
    for (group, one) in values.clone() {
        for (other_group, other) in values.clone() {
            let is_equal = one.equality_key() == other.equality_key();
            assert_eq!(is_equal, group == other_group, "{one:?} {other:?}");
            let compares_equal = one.compare(other) == Some(Ordering::Equal);
            assert_eq!(compares_equal, is_equal && one.is_scalar());
        }
    }
}

#[test]
fn a_value_is_the_same_in_either_map() {
    for value in groups().concat() {
        let all = Values::from([("k".to_owned(), value.clone())]);
        let (simple, exact) = split_properties(all.clone());
        let seen = PropertiesRef::new(&simple, &exact).get("k").unwrap();
        assert_eq!(seen.to_value(), value);
        assert_eq!(seen.equality_key(), value.view().equality_key());
        assert_eq!(join_properties(simple, exact), all);
    }
}

#[test]
fn a_path_continues_through_nested_lists() {
    let [a, b, c] = ["a", "b", "c"].map(|key| object(key, object("inner", Value::Null)));
    let value = list([list([list([a]), Value::Null, b]), list([]), c]);
    let keys = value.view().objects().flat_map(Values::keys);
    assert_eq!(Vec::from_iter(keys), ["a", "b", "c"]);
}

#[test]
fn integers_and_floats_compare_by_value() {
    let integer = |it| Number::Integer(it).key();
    let float = |it| Number::Float(it).key();
    assert_eq!(integer(0), float(-0.0));
    assert!(integer((1 << 53) + 1) > float(9_007_199_254_740_992.0));
    assert!(integer(u64::MAX.into()) < float(18_446_744_073_709_551_616.0));
    assert!(float(-1.5) < integer(-1));
}

proptest! {
    #[test]
    fn integers_keep_their_order(one in i128::from(i64::MIN)..i128::from(u64::MAX) - 5_000, step in 0..5_000_i128) {
        let order = Number::Integer(one).key().cmp(&Number::Integer(one + step).key());
        prop_assert_eq!(order, 0.cmp(&step));
    }
}
