//! Cuts code into tokens without a grammar. That is exact enough to compare two texts.

use crate::languages::Language;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Word,
    /// A number or a string.
    Literal,
    /// Any other character.
    Sign,
    /// In Python, the white space that begins a statement.
    Indent,
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// Leaves out white space, comments and docstrings. Also returns how many lines begin a token.
pub(super) fn tokens(language: Language, text: &str) -> (Vec<(Kind, &[u8])>, u32) {
    let is_python = language == Language::Python;
    let mut rest = text.as_bytes();
    let mut tokens = Vec::<(Kind, &[u8])>::with_capacity(text.len() / 4);
    let (mut depth, mut indent) = (0_usize, None);
    let (mut lines, mut is_new_line) = (0, true);
    while let Some(&first) = rest.first() {
        let line_end = || memchr::memchr(b'\n', rest).unwrap_or(rest.len());
        let comment_end = || memchr::memmem::find(rest, b"*/").map_or(rest.len(), |at| at + 2);
        let run = |is_part: fn(u8) -> bool| rest.iter().take_while(|it| is_part(**it)).count();
        let (kind, length) = match (first, rest.get(1).copied()) {
            (b'#', _) if is_python => (None, line_end()),
            (b'/', Some(b'/')) if !is_python => (None, line_end()),
            (b'/', Some(b'*')) if !is_python => (None, comment_end()),
            (b'"' | b'\'' | b'`', _) => match string_length(language, rest) {
                Some(length) if indent.is_some() && rest.starts_with(&[first; 3]) => (None, length),
                Some(length) => (Some(Kind::Literal), length),
                None => (Some(Kind::Sign), 1),
            },
            (b'0'..=b'9', _) => (Some(Kind::Literal), run(is_word_byte)),
            _ if is_word_byte(first) => (Some(Kind::Word), run(is_word_byte)),
            _ if first.is_ascii_whitespace() => (None, run(|it| it.is_ascii_whitespace())),
            _ => (Some(Kind::Sign), 1),
        };
        let token;
        (token, rest) = rest.split_at(length.min(rest.len()));
        match first {
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' => {
                depth = depth.saturating_sub(1);
                // Formatters add a last comma when they break a list into lines.
                tokens.pop_if(|last| last.1 == b",");
            }
            _ if is_python && depth == 0 && first.is_ascii_whitespace() => {
                indent = memchr::memrchr(b'\n', token)
                    .map(|at| &token[at + 1..])
                    .or(indent);
            }
            _ => {}
        }
        is_new_line |= kind.is_none() && token.contains(&b'\n');
        if let Some(kind) = kind {
            lines += u32::from(std::mem::take(&mut is_new_line));
            tokens.extend(indent.take().map(|it| (Kind::Indent, it)));
            tokens.push((kind, token));
        }
    }
    (tokens, lines)
}

/// `None`: the quote at the beginning opens no string, as that of a lifetime.
fn string_length(language: Language, text: &[u8]) -> Option<usize> {
    let quote = text[0];
    if language == Language::Rust && quote == b'\'' {
        let is_character = text.get(1) == Some(&b'\\') || text.get(2) == Some(&quote);
        is_character.then_some(())?;
    }
    let is_long = language == Language::Python && text.starts_with(&[quote; 3]);
    let closing = &text[..if is_long { 3 } else { 1 }];
    let has_lines = is_long || quote == b'`' || language == Language::Rust;
    let mut at = closing.len();
    while let Some(&byte) = text.get(at) {
        if byte == quote && text[at..].starts_with(closing) {
            return Some(at + closing.len());
        }
        // An unclosed one takes the rest, so that no text is read twice.
        if byte == b'\n' && !has_lines {
            return Some(at);
        }
        at += if byte == b'\\' { 2 } else { 1 };
    }
    Some(text.len())
}

/// Of any of the languages.
#[rustfmt::skip]
pub(super) fn is_keyword(word: &[u8]) -> bool {
    matches!(
        word,
        b"and" | b"as" | b"assert" | b"async" | b"await" | b"break" | b"case" | b"catch" | b"class"
        | b"const" | b"continue" | b"def" | b"defer" | b"del" | b"delete" | b"do" | b"elif" | b"else"
        | b"except" | b"false" | b"False" | b"finally" | b"fn" | b"for" | b"func" | b"function"
        | b"go" | b"if" | b"in" | b"instanceof" | b"is" | b"lambda" | b"let" | b"loop" | b"match"
        | b"mut" | b"new" | b"nil" | b"None" | b"not" | b"null" | b"of" | b"or" | b"raise" | b"range"
        | b"return" | b"select" | b"self" | b"switch" | b"this" | b"throw" | b"true" | b"True"
        | b"try" | b"typeof" | b"undefined" | b"unsafe" | b"var" | b"while" | b"with" | b"yield"
    )
}
