//! The shape of a statement: its text without values, for logs and statistics.

use super::lexer::{TokenKind, tokenize};

/// A shape ends at the first token after so many bytes.
const SHAPE_BYTES_MAX: usize = 1 << 10;

/// Replaces each number and string by `?`, and a list of them by one. Comments are left out, since they may hold values.
pub(crate) fn shape(text: &str) -> String {
    let (mut shape, mut end) = (String::new(), 0);
    for token in tokenize(text).unwrap_or_default() {
        let source = &text[token.span.start as usize..token.span.end as usize];
        let is_value = matches!(token.kind, TokenKind::Number | TokenKind::String);
        let follows_blank = std::mem::replace(&mut end, token.span.end) < token.span.start;
        if token.kind == TokenKind::End {
            break;
        } else if is_value && shape.ends_with("?,") {
            shape.pop();
        } else if shape.len() >= SHAPE_BYTES_MAX {
            shape.push_str(" ...");
            break;
        } else {
            if follows_blank && !shape.is_empty() {
                shape.push(' ');
            }
            let shown = if is_value { "?" } else { source };
            shape.push_str(&shown[..shown.floor_char_boundary(SHAPE_BYTES_MAX)]);
        }
    }
    shape
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shape_has_no_values() {
        let text = "  MATCH (n:P {name: 'Ann', `a b`: $x}) // Ann's\n\tWHERE n.pin IN [1, 2.5e-3,\"x\"] /* 7 */ RETURN n ";
        assert_eq!(
            shape(text),
            "MATCH (n:P {name: ?, `a b`: $x}) WHERE n.pin IN [?] RETURN n"
        );
    }

    #[test]
    fn a_shape_is_short() {
        let text = format!("RETURN {}, {}1", "é".repeat(9_000), "a, ".repeat(9_000));
        assert!(shape(&text).len() < 2 * SHAPE_BYTES_MAX);
    }
}
