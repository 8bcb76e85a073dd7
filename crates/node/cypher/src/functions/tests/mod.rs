//! Checks every function of the table against its own signature.

mod expressions;
mod reference;

use super::*;
use crate::value::tests::{Unordered, samples};
use crate::{MemoryStore, Options, Output, prepare};

/// The rows of a statement that returns no entities, as lists of literals, at 2024-03-31T23:30Z.
pub(crate) fn rows(store: &MemoryStore, statement: &str) -> Result<Vec<String>> {
    let options = Options::new(1_711_927_800_000_000_000, &|| 7);
    let literal = |output: &Output| match output {
        Output::Value(value) => value.to_string(),
        other => panic!("{other:?} holds an entity"),
    };
    let outcome = store.run(&prepare(statement, &[])?, &options)?;
    Ok(outcome
        .rows
        .iter()
        .map(|row| row.iter().map(literal).collect::<Vec<_>>().join(", "))
        .collect())
}

#[test]
fn names_are_unique_in_any_case() {
    for function in all() {
        assert!(
            std::ptr::eq(find(&function.name.to_uppercase()).unwrap(), function),
            "{}",
            function.name
        );
    }
}

/// Calls `function` with `arguments`, and with every longer list of samples that its signature admits.
fn call_with_samples(function: &Function, arguments: &mut Vec<Value>, samples: &[Value]) {
    if let Ok(result) = function.call(arguments, &Context::new(0, &|| 7, 1 << 20)) {
        let is_declared = function.result.or(Types::NULL).contains(Types::of(&result));
        assert!(
            is_declared,
            "{}({arguments:?}) gave {result}",
            function.name
        );
    }
    if arguments.len() == function.parameters.len() {
        return;
    }
    let admitted = function.argument_types(arguments.len());
    for sample in samples
        .iter()
        .filter(|sample| admitted.contains(Types::of(sample)))
    {
        arguments.push(sample.clone());
        call_with_samples(function, arguments, samples);
        arguments.pop();
    }
}

#[test]
fn extreme_arguments_give_an_error_or_a_result_of_the_declared_type() {
    let samples = samples();
    for function in all() {
        call_with_samples(function, &mut Vec::new(), &samples);
    }
}

#[test]
fn large_results_are_refused_before_they_are_built() {
    let text = || Value::from("x".repeat(1000));
    let calls = [
        ("range", vec![0.into(), i64::MAX.into()]),
        ("replace", vec![text(), "".into(), text()]),
        ("split", vec![text(), "".into()]),
        ("split", vec![text(), vec!["x".into()].into()]),
        (
            "apoc.text.join",
            vec![vec![Value::from(""); 100].into(), text()],
        ),
    ];
    for (name, arguments) in calls {
        let result = find(name)
            .unwrap()
            .call(&arguments, &Context::new(0, &|| 7, 10_000));
        assert_eq!(result.unwrap_err().code(), "MemoryLimit", "{name}");
    }
}

#[test]
fn random_bits_stay_within_their_format() {
    let call = |name, bits: u64| {
        find(name)
            .unwrap()
            .call(&[], &Context::new(0, &|| bits, 0))
            .unwrap()
    };
    assert_eq!(
        call("randomUUID", 0),
        "00000000-0000-4000-8000-000000000000".into()
    );
    assert_eq!(
        call("randomUUID", u64::MAX),
        "ffffffff-ffff-4fff-bfff-ffffffffffff".into()
    );
    assert_eq!(call("rand", u64::MAX), 1_f64.next_down().into());
}

#[test]
fn max_charges_for_the_largest_value_that_it_has_held() {
    let mut max = Aggregator::new(Aggregation::Max, false);
    let values = ["a", &"b".repeat(1000), "c", &"d".repeat(500)].map(Value::from);
    let add = |value: &Value| max.add(std::slice::from_ref(value), &Unordered).unwrap();
    assert_eq!(
        values.iter().map(add).sum::<usize>(),
        values[1].size_bytes()
    );
}
