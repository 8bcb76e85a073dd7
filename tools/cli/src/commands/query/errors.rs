//! Says where in a script a statement failed, and what to try next.

use engram_client::{Error, ErrorKind, Outcome};
use unicode_width::UnicodeWidthStr as _;

use super::script::{Entry, Script};
use crate::terminal::failure::Failure;
use crate::terminal::output::Output;
use crate::terminal::text::escape;

/// Characters that are shown on each side of a mistake.
const CONTEXT_CHARACTERS: usize = 60;

/// The usual advice for these kinds of error is about memories and flags.
pub(super) fn failure(error: Error) -> Failure {
    let next = match (error.code.as_str(), error.kind) {
        _ if error.outcome == Outcome::Unknown => Some("a read, to see whether it was applied"),
        ("PARAMETER_MISSING", _) => Some("--param NAME=VALUE, or :param NAME=VALUE in the shell"),
        _ if !error.hint.is_empty() => None,
        (_, ErrorKind::Conflict) if error.retryable => Some("the whole transaction again"),
        ("QUERY_LIMIT" | "QUERY_TIMEOUT", _) => Some("a LIMIT, or EXPLAIN to see the plan"),
        (_, ErrorKind::Invalid | ErrorKind::Conflict) => Some(""),
        _ => None,
    };
    let mut failure = Failure::from(error);
    if let Some(next) = next {
        next.clone_into(&mut failure.next);
    }
    failure
}

/// Counts the position of an error from the start of the script instead of the statement, and shows it.
pub(super) fn located(
    mut failure: Failure,
    script: Script<'_>,
    entry: Entry<'_>,
    format: Output,
) -> Failure {
    let (inside, reason) = match position_in(&failure.message) {
        // The position is not in the command, but in a statement that was made of it.
        Some((_, _, reason)) if entry.text.starts_with(':') => (None, reason),
        Some((line, column, reason)) => (Some(offset_of(entry.text, line, column)), reason),
        None => (None, failure.message.as_str()),
    };
    let (before, after) = script.text.split_at(entry.offset + inside.unwrap_or(0));
    let line = before.matches('\n').count() + 1;
    let left = before.rsplit('\n').next().unwrap_or_default();
    let place = match (inside, script.name) {
        (Some(_), _) => format!("line {line}, column {}: ", left.chars().count() + 1),
        (None, None) if script.entries().nth(1).is_none() => String::new(),
        (None, _) => format!("line {line}: "),
    };
    let file = script.name.map(|it| format!("{it}, ")).unwrap_or_default();
    failure.message = format!("{file}{place}{reason}");
    if inside.is_some() && format != Output::Json && failure.outcome != Some(Outcome::Unknown) {
        let right = after.lines().next().unwrap_or_default();
        failure.message = format!("{}\n{}", escape(&failure.message), excerpt(left, right));
        // Only a failure without an outcome is printed on several lines.
        failure.outcome = None;
    }
    failure
}

/// Reads `line L, column C: reason`.
fn position_in(message: &str) -> Option<(usize, usize, &str)> {
    let (line, rest) = message.strip_prefix("line ")?.split_once(", column ")?;
    let (column, reason) = rest.split_once(": ")?;
    Some((line.parse().ok()?, column.parse().ok()?, reason))
}

/// Lines and characters count from 1. A position beyond the text is its end.
fn offset_of(text: &str, line: usize, column: usize) -> usize {
    let earlier = text.split_inclusive('\n').take(line.saturating_sub(1));
    let start: usize = earlier.map(str::len).sum();
    let character = text[start..].char_indices().nth(column.saturating_sub(1));
    character.map_or(text.len(), |(at, _)| start + at)
}

/// The line, and below it a caret where `right` begins.
fn excerpt(left: &str, right: &str) -> String {
    let shown = |text: &str| escape(&text.replace('\t', " ")).into_owned();
    let left = match left.char_indices().nth_back(CONTEXT_CHARACTERS) {
        Some((at, _)) => format!("…{}", shown(&left[at..])),
        None => shown(left),
    };
    let right = match right.char_indices().nth(CONTEXT_CHARACTERS) {
        Some((at, _)) => format!("{}…", shown(&right[..at])),
        None => shown(right),
    };
    format!("{left}{right}\n{}^", " ".repeat(left.width()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The message of an error in the last statement.
    fn message(name: Option<&str>, text: &str, error: &str, format: Output) -> String {
        let script = Script::new(name, text);
        let entry = script.entries().last().unwrap();
        located(Failure::usage(error, ""), script, entry, format).message
    }

    #[test]
    fn a_position_counts_from_the_start_of_the_file() {
        let text = "RETURN 1;\nRETURN 2; RETURN )\n  AS )";
        let shown = |error| message(Some("f"), text, error, Output::Json);
        assert_eq!(shown("line 1, column 8: no"), "f, line 2, column 18: no");
        assert_eq!(shown("line 2, column 6: no"), "f, line 3, column 6: no");
        assert_eq!(shown("line 9, column 0: no"), "f, line 3, column 7: no");
        assert_eq!(shown("no"), "f, line 2: no");
        assert_eq!(message(None, "RETURN 1;", "no", Output::Table), "no");
    }

    #[test]
    fn the_caret_is_under_the_mistake_also_after_wide_and_control_characters() {
        let text = "RETURN\t'日\x1b' )";
        let shown = message(None, text, "line 1, column 13: no", Output::Table);
        let caret = format!("{}^", " ".repeat(18));
        let expected = ["line 1, column 13: no", r"RETURN '日\u{1b}' )", &caret];
        assert_eq!(Vec::from_iter(shown.lines()), expected);
    }

    #[test]
    fn a_long_line_is_cut_around_the_mistake() {
        let shown = excerpt(&"é".repeat(1_000), &"b".repeat(1_000));
        let (line, caret) = shown.split_once('\n').unwrap();
        assert_eq!(line.chars().position(|it| it == 'b'), caret.find('^'));
        assert!(line.chars().count() < 3 * CONTEXT_CHARACTERS);
    }
}
