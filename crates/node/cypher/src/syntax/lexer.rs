//! Cuts a statement into tokens, and pairs its brackets.
//!
//! Keywords are ordinary words here, because Cypher reserves almost none. The lexer finds only where
//! a literal ends; `literal` decodes it.

use super::ast::Span;
use super::error_at;
use crate::Result;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenKind {
    /// A name or a keyword.
    Word,
    /// A name in backticks.
    QuotedName,
    /// `$name`
    Parameter,
    Number,
    String,
    /// Punctuation, an operator, or a character that has no meaning in Cypher.
    Symbol,
    End,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Token {
    pub kind: TokenKind,
    pub span: Span,
    /// The index of the next token; for an opening bracket, of the one after its closing bracket.
    /// The parser looks ahead by it, and so never backtracks.
    pub after: u32,
}

/// Arrows are not among them: `a<-1` compares with a negative number.
const PAIRS: [&str; 9] = ["..", "<=", ">=", "<>", "!=", "=~", "+=", "||", "::"];

/// The last token is `End`. `text` is at most `STATEMENT_BYTES_MAX` long, so offsets fit 32 bits.
pub(super) fn tokenize(text: &str) -> Result<Vec<Token>> {
    let mut tokens: Vec<Token> = Vec::new();
    let mut open_brackets = Vec::new();
    let mut start = 0;
    loop {
        start += blank_length(&text[start..]);
        let span_of = |length: usize| Span {
            start: start as u32,
            end: (start + length) as u32,
        };
        let (kind, length) = next_token(&text[start..]).map_err(|unclosed| {
            let message = format!("this {unclosed} is never closed");
            error_at(text, span_of(0), "UnexpectedSyntax", message)
        })?;
        let index = tokens.len();
        let after = index as u32 + u32::from(kind != TokenKind::End);
        let span = span_of(length);
        tokens.push(Token { kind, span, after });
        match &text[start..start + length] {
            "(" | "[" | "{" => open_brackets.push(index),
            ")" | "]" | "}" => {
                if let Some(opening) = open_brackets.pop() {
                    tokens[opening].after = after;
                }
            }
            "" => {
                for opening in open_brackets {
                    tokens[opening].after = after;
                }
                return Ok(tokens);
            }
            _ => {}
        }
        start += length;
    }
}

/// The length of the white space and the closed comments that `text` starts with.
fn blank_length(text: &str) -> usize {
    let mut rest = text;
    loop {
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if rest.starts_with("//") {
            rest = rest.trim_start_matches(|c| c != '\n' && c != '\r');
        } else if let Some((_, after)) = rest.strip_prefix("/*").and_then(|c| c.split_once("*/")) {
            rest = after;
        } else {
            return text.len() - rest.len();
        }
    }
}

/// The kind and length of the token that `rest` starts with, or the name of what is left unclosed.
fn next_token(rest: &str) -> Result<(TokenKind, usize), &'static str> {
    let mut chars = rest.chars();
    let Some(first) = chars.next() else {
        return Ok((TokenKind::End, 0));
    };
    Ok(match (first, chars.next()) {
        ('/', Some('*')) => return Err("comment"),
        ('\'' | '"', _) => (TokenKind::String, quoted_length(rest).ok_or("string")?),
        ('`', _) => (TokenKind::QuotedName, quoted_length(rest).ok_or("name")?),
        ('$', Some('`')) => (
            TokenKind::Parameter,
            1 + quoted_length(&rest[1..]).ok_or("name")?,
        ),
        ('$', Some(c)) if continues_word(c) => (TokenKind::Parameter, 1 + word_length(&rest[1..])),
        ('0'..='9', _) | ('.', Some('0'..='9')) => (TokenKind::Number, number_length(rest)),
        _ if first.is_alphabetic() || first == '_' => (TokenKind::Word, word_length(rest)),
        _ if PAIRS.iter().any(|pair| rest.starts_with(pair)) => (TokenKind::Symbol, 2),
        _ => (TokenKind::Symbol, first.len_utf8()),
    })
}

fn continues_word(c: char) -> bool {
    c == '_' || unicode_ident::is_xid_continue(c) || c.is_alphabetic()
}

fn word_length(rest: &str) -> usize {
    rest.find(|c| !continues_word(c)).unwrap_or(rest.len())
}

/// Takes the letters that follow too, so that `12abc` is one invalid number.
fn number_length(rest: &str) -> usize {
    let digit_after = |length: usize, marks: &[char]| {
        let after = rest[length..].strip_prefix(marks);
        after.is_some_and(|after| after.starts_with(|c: char| c.is_ascii_digit()))
    };
    let mut length = word_length(rest);
    if rest.starts_with("0x") || rest.starts_with("0X") {
        return length;
    }
    if digit_after(length, &['.']) {
        length += 1 + word_length(&rest[length + 1..]);
    }
    if rest[..length].ends_with(['e', 'E']) && digit_after(length, &['+', '-']) {
        length += 1 + word_length(&rest[length + 1..]);
    }
    length
}

/// A doubled quote stands for itself. A backslash escapes in strings, but not in names.
fn quoted_length(rest: &str) -> Option<usize> {
    let bytes = rest.as_bytes();
    let quote = bytes[0];
    let mut length = 1;
    loop {
        let byte = *bytes.get(length)?;
        if byte == quote && bytes.get(length + 1) != Some(&quote) {
            return Some(length + 1);
        }
        let escapes = byte == quote || (byte == b'\\' && quote != b'`');
        length += if escapes { 2 } else { 1 };
    }
}
