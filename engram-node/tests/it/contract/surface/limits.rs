//! Limits: the constants of `engram-core/src/limits.rs`, and those elsewhere with `_MAX` in the name.

use std::collections::BTreeMap;

use super::source::SourceFile;

/// The value of each limit, by file and name.
pub fn all(sources: &[SourceFile]) -> BTreeMap<(String, String), String> {
    let mut limits = BTreeMap::new();
    for file in sources {
        for (name, expression) in constants(&file.text) {
            if name.contains("_MAX") || file.path.ends_with("/limits.rs") {
                limits.insert((file.path.clone(), name.to_owned()), show(name, expression));
            }
        }
    }
    limits
}

fn constants(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("const ").skip(1).filter_map(|rest| {
        let (name, rest) = rest.split_once(": ")?;
        let expression = rest.split_once('=')?.1.split_once(';')?.0;
        let is_name = name.starts_with(|it: char| it.is_ascii_uppercase())
            && name
                .chars()
                .all(|it| it.is_ascii_uppercase() || it.is_ascii_digit() || it == '_');
        is_name.then(|| (name, expression.trim()))
    })
}

/// The value with its unit, or else the expression that defines it.
fn show(name: &str, expression: &str) -> String {
    let argument = |call: &str| evaluate(expression.strip_prefix(call)?.strip_suffix(')')?);
    if let Some(seconds) = argument("Duration::from_secs(") {
        return format!("{} s", thousands(seconds));
    }
    if let Some(millis) = argument("Duration::from_millis(") {
        return format!("{} ms", thousands(millis));
    }
    match evaluate(expression) {
        Some(bytes) if name.contains("BYTES") => {
            let units = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
            let unit = units
                .into_iter()
                .find(|(size, _)| bytes.is_multiple_of(*size));
            let (size, unit) = unit.unwrap_or((1, "bytes"));
            format!("{} {unit}", thousands(bytes / size))
        }
        Some(number) => thousands(number),
        None => format!(
            "`{}`",
            expression.split_whitespace().collect::<Vec<_>>().join(" ")
        ),
    }
}

fn evaluate(expression: &str) -> Option<u64> {
    if let Some((value, shift)) = expression.split_once(" << ") {
        return Some(evaluate(value)? << evaluate(shift)?);
    }
    if let Some((left, right)) = expression.split_once(" * ") {
        return Some(evaluate(left)? * evaluate(right)?);
    }
    // The second argument applies only in the simulation.
    if let Some(arguments) = expression.strip_prefix("planted::bound(") {
        return evaluate(arguments.split_once(',')?.0);
    }
    expression
        .trim_end_matches(".0")
        .replace('_', "")
        .parse()
        .ok()
}

fn thousands(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", thousands(number / 1_000), number % 1_000),
    }
}
