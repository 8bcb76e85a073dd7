//! JSON as other programs write it.

use std::borrow::Cow;

use memchr::memchr;

const REPLACEMENT: &str = r"\ufffd";
const ESCAPE_BYTES: usize = REPLACEMENT.len();

/// The same JSON without escapes of unpaired surrogates.
///
/// JavaScript cuts an emoji in half when it shortens a string, and writes the half into JSON as an escape. No
/// Unicode text can hold it, so it becomes U+FFFD, as in `String.prototype.toWellFormed`.
pub fn repaired(json: &str) -> Cow<'_, str> {
    let unit = |at: usize| {
        let digits = json.get(at..at + ESCAPE_BYTES)?.strip_prefix(r"\u")?;
        u16::from_str_radix(digits, 16).ok()
    };
    let (mut repaired, mut at) = (Cow::Borrowed(json), 0);
    while let Some(found) = (json.as_bytes().get(at..)).and_then(|rest| memchr(b'\\', rest)) {
        at += found;
        at += match (unit(at), unit(at + ESCAPE_BYTES)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 2 * ESCAPE_BYTES,
            (Some(0xd800..=0xdfff), _) => {
                (repaired.to_mut()).replace_range(at..at + ESCAPE_BYTES, REPLACEMENT);
                ESCAPE_BYTES
            }
            _ => 2,
        };
    }
    repaired
}

/// The message of a parser's error without its position, which counts from the start of a value and not of the file.
pub fn without_place(error: &impl ToString) -> String {
    let message = error.to_string();
    let reason = message.rsplit_once(" at line ");
    reason.map_or(message.as_str(), |it| it.0).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unpaired_halves_are_replaced() {
        for (json, text) in [
            (r#""well \ud83d""#, "well \u{fffd}"),
            (r#""\uDE00\ud83d\ud83d\ude00é""#, "\u{fffd}\u{fffd}😀é"),
            (
                r#""\ud83d\u0041\\ud83d\\\ud83d""#,
                "\u{fffd}A\\ud83d\\\u{fffd}",
            ),
        ] {
            assert_eq!(
                serde_json::from_str::<String>(&repaired(json)).unwrap(),
                text
            );
        }
        assert_eq!(repaired(r"\é\ud8\"), r"\é\ud8\");
    }
}
