//! Hides valid syntax that the grammars lack from the parser.
//!
//! A mask keeps the length of the text, so the tree still describes the original, from which all
//! names are read. It applies only on the lines of syntax errors.

use std::ops::Range;
use std::sync::LazyLock;

use regex::bytes::{Regex, RegexBuilder};

use self::Cover::{Blanks, Name, Text};
use super::Language;

/// What takes the place of the first group of a pattern.
#[derive(Clone, Copy)]
enum Cover {
    Blanks,
    /// An identifier that is no keyword.
    Name,
    /// Followed by blanks.
    Text(&'static str),
}

/// A match without the first group is an exception.
type Rules = &'static [(&'static str, Cover)];

#[rustfmt::skip]
const RUST: Rules = &[
    (r"\b(safe)\s+(?:fn|static)\b", Blanks),
    (r"\b(unsafe)\s+static\b", Blanks),
    (r"\b(async)\s+Fn", Blanks),
    (r"(for\s*<[^<>]*>)\s*(?:move\s*)?\|", Blanks),
    (r"\bdyn\s+('\w+\s*\+)", Blanks),
    // On fields of patterns, members of tuples, parameters of closures and bounds.
    (r"(#\[(?:cfg|cfg_attr|allow|expect)\([^\[\]]*\])", Blanks),
    (r"\bstruct\s+\w+\s*<[^;{}()]*>\s*(where\b[^;{}]*);", Blanks),
    (r"(?:\bwhere|^)\s*(\(\)):", Name),
    // A negative constant as a generic argument.
    (r"[<,]\s*(-)\d", Blanks),
    // Macros with the name of a keyword or a type.
    (r"\b(try|str|bool|char|[iuf](?:8|16|32|64|128|size))!\s*[(\[{]", Name),
    // A token that only macros use.
    (r"(~)", Blanks),
];

#[rustfmt::skip]
const GO: Rules = &[
    // `new` of a value, but not of a type.
    (r"(?x) \bnew\( (?: [\s*] | \[[\w.]*\] | map\[[\w.*]+\] | chan\b | <- )*
        (?: (?:struct|interface) \s* \{[^{}]*\} | func \s* \([^()]*\) [^(){]*
          | [A-Za-z_]\w* (?:\.\w+)? (?:\[[A-Za-z_*\[][^(){}]*\])? ) \s* \)
      | \b(new)\(\s*", Name),
    // Type parameters of a method.
    (r"^func\s*\([^()]*\)\s*\w+(\[(?:[^\[\]]|\[[^\[\]]*\])*\])\(", Blanks),
];

#[rustfmt::skip]
const PYTHON: Rules = &[
    // Type parameters, which may have defaults.
    (r"\b(?:def|class|type)[ \t]+\w+[ \t]*(\[(?:[^\[\]]|\[(?:[^\[\]]|\[[^\[\]]*\])*\])*\])", Blanks),
    // Blanks would indent the line.
    (r"^[ \t]*(lazy)[ \t]+(?:import|from)\b", Text("0;")),
    // Unpacking in a tuple without parentheses.
    (r"(?:[=,]|\breturn|\byield|\bin)[ \t]*(\*)[\[(]", Blanks),
];

/// Of JavaScript and TypeScript.
#[rustfmt::skip]
const SCRIPT: Rules = &[
    (r"\bimport\s+(defer)\s*\*", Blanks),
    (r"\bimport\s+(source)\s+[\w$]+\s+from\b", Blanks),
    (r#"["'][ \t]*((?:with|assert)\s*\{[^{}]*\})"#, Blanks),
    (r"\b(accessor)[ \t]+[#\w$\[]", Blanks),
    (r"\(\s*((?:await\s+)?using)\s+[\w$]+\s+of\b", Text("const")),
    (r"\b(using)[ \t]*[.,:;?=)\]}]", Name),
    // Keywords as the names of JSX attributes.
    (r#"\s(class|for|default|in|is|if|else|case|switch|var|let|with)=["'{]"#, Name),
    // In JSX, an `&` that begins no entity. In code, `|` fits wherever `&` does.
    (r"(&)", Text("|")),
];

#[rustfmt::skip]
const TYPESCRIPT: Rules = &[
    (r"(?:[<,]|\*/|^)\s*(?:const\s+)?(in\s+out|in|out)\s+[\w$]+\s*(?:[,>=]|extends\b)", Blanks),
    (r"\bexport\s+(type)\s*\*", Blanks),
    (r"\babstract\s+(override)\b", Blanks),
    (r"\bstatic\s+(declare)[ \t]+[#\w$]", Blanks),
    // Type arguments of a tagged template.
    (r"[\w$](<(?:=>|[^<>`]|<(?:[^<>`]|<[^<>`]*>)*>)*>)`", Blanks),
    // The declaration of a default function without a name.
    (r"\b(export\s+default\s+function\s*[(<][^{}\n]*\):[^{}\n]*)$", Blanks),
    // Types that are named through their module.
    (r"\btypeof\s+(import\([^()]*\))", Name),
    (r"\b(import\([^()]*\))\.[A-Z]", Name),
    // Keywords as the names of members and of a tuple's elements.
    (r"(?:[\[{,;]|^)\s*(abstract|accessor|in|any|boolean|never|number|object|string|symbol|unknown)\??:", Name),
    // A generic call signature below a member without a semicolon.
    (r"[\w\]>})]\r?\n[ \t]*([ \t])<(?:\s*$|const\s|[A-Z]\w*(?:>\(|,|\s+extends\b|\s*=))", Text(";")),
];

fn compile(rules: &[Rules]) -> Vec<(Regex, Cover)> {
    let compiled = |(pattern, cover): &(&str, Cover)| {
        let regex = RegexBuilder::new(pattern)
            .unicode(false)
            .multi_line(true)
            .build();
        (regex.expect("the pattern is valid"), *cover)
    };
    rules.iter().copied().flatten().map(compiled).collect()
}

fn rules_of(language: Language) -> &'static [(Regex, Cover)] {
    static COMPILED: [LazyLock<Vec<(Regex, Cover)>>; 5] = [
        LazyLock::new(|| compile(&[RUST])),
        LazyLock::new(|| compile(&[GO])),
        LazyLock::new(|| compile(&[PYTHON])),
        LazyLock::new(|| compile(&[SCRIPT])),
        LazyLock::new(|| compile(&[SCRIPT, TYPESCRIPT])),
    ];
    match language {
        Language::Rust => &COMPILED[0],
        Language::Go => &COMPILED[1],
        Language::Python => &COMPILED[2],
        Language::JavaScript => &COMPILED[3],
        Language::TypeScript | Language::Tsx => &COMPILED[4],
        _ => &[],
    }
}

/// Masks what may have caused `errors`, which are in order. Returns whether the text changed.
pub(super) fn apply(language: Language, text: &mut [u8], errors: &[Range<usize>]) -> bool {
    let (lines, mut is_changed) = (lines_of(text, errors), false);
    let is_at_error = |found: Range<usize>| {
        let next = lines.partition_point(|it| it.end < found.start);
        lines.get(next).is_some_and(|it| it.start <= found.end)
    };
    for (regex, cover) in rules_of(language) {
        let mut from = 0;
        while let Some(groups) = regex.captures_at(text, from) {
            let whole = groups.get_match().range();
            let part = groups.get(1).map(|it| it.range());
            // What follows the group may begin the next match.
            from = part.as_ref().unwrap_or(&whole).end;
            if let Some(part) = part.filter(|_| is_at_error(whole)) {
                let (start, filler) = match cover {
                    Blanks => ("", b' '),
                    Name => ("", b'_'),
                    Text(start) => (*start, b' '),
                };
                let new = start.bytes().chain(std::iter::repeat(filler));
                (text[part].iter_mut().zip(new)).for_each(|(byte, new)| *byte = new);
                is_changed = true;
            }
        }
    }
    is_changed
}

/// Extends ranges that are in order to whole lines, and reads each byte once.
fn lines_of(text: &[u8], ranges: &[Range<usize>]) -> Vec<Range<usize>> {
    let (mut lines, mut end) = (Vec::new(), 0);
    for range in ranges {
        if range.end >= end {
            let before = text.get(end..range.start).unwrap_or_default();
            let start = end + memchr::memrchr(b'\n', before).map_or(0, |at| at + 1);
            let after = text.get(range.end..).unwrap_or_default();
            end = range.end + memchr::memchr(b'\n', after).map_or(after.len(), |at| at + 1);
            lines.push(start..end);
        }
    }
    lines
}
