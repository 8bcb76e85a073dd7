//! Finds the code in the markup of a component. An HTML tokenizer would end a tag at the `>` of
//! Svelte's `onclick={() => save()}`.

use std::ops::Range;
use std::sync::LazyLock;

use regex::bytes::{Regex, RegexBuilder};

use super::pascal_case;
use crate::languages::Language;

/// A longer name is cut off.
const NAME_BYTES_MAX: usize = 256;
const RUNES: [&str; 7] = [
    "state", "derived", "effect", "props", "bindable", "inspect", "host",
];

pub(super) struct Parts<'t> {
    text: &'t str,
    is_vue: bool,
    at: usize,
    /// How many of Vue's `template` elements are open.
    depth: usize,
    pub grammar: Language,
    /// The text with nothing but the scripts.
    pub scripts: Vec<u8>,
    /// The text with nothing but the expressions of the template, as statements.
    pub template: Vec<u8>,
    /// The dotted names of components, handlers and actions, and their places.
    pub calls: Vec<(String, usize)>,
    /// The `src` of scripts, and its place.
    pub sources: Vec<(&'t str, usize)>,
    /// A script or template is in another language, such as Pug.
    pub has_unread_code: bool,
}

struct Attribute<'t> {
    name: &'t str,
    start: usize,
    value: Option<Range<usize>>,
}

impl<'t> Parts<'t> {
    pub fn of(language: Language, text: &'t str) -> Self {
        let blank = Vec::from_iter(text.bytes().map(|it| if it == b'\n' { it } else { b' ' }));
        let mut parts = Self {
            text,
            is_vue: language == Language::Vue,
            at: 0,
            depth: 0,
            grammar: Language::JavaScript,
            scripts: blank.clone(),
            template: blank,
            calls: Vec::new(),
            sources: Vec::new(),
            has_unread_code: false,
        };
        while let Some(next) = memchr::memchr2(b'<', b'{', parts.rest()) {
            parts.at += next;
            parts.item();
        }
        if !parts.is_vue {
            parts.stores();
        }
        parts
    }

    fn rest(&self) -> &'t [u8] {
        self.text.as_bytes().get(self.at..).unwrap_or_default()
    }

    /// Moves past `end`, and returns what was before it.
    fn until(&mut self, end: &str) -> Range<usize> {
        let (start, rest) = (self.at.min(self.text.len()), self.rest());
        let length = memchr::memmem::find(rest, end.as_bytes()).unwrap_or(rest.len());
        self.at += length + end.len();
        start..start + length
    }

    fn take(&mut self, belongs: impl Fn(u8) -> bool) -> Range<usize> {
        let start = self.at.min(self.text.len());
        self.at = start + self.rest().iter().take_while(|it| belongs(**it)).count();
        start..self.at
    }

    fn item(&mut self) {
        match self.rest() {
            [b'<', b'!', b'-', b'-', ..] => drop(self.until("-->")),
            [b'<', first, ..] if first.is_ascii_alphabetic() => self.tag(),
            [b'{', b'{', ..] if self.is_vue => {
                self.at += 2;
                let inside = self.until("}}");
                self.expression(inside);
            }
            [b'{', ..] if !self.is_vue => self.svelte_braces(),
            rest => {
                self.depth -= usize::from(self.depth > 0 && rest.starts_with(b"</template"));
                self.at += 1;
            }
        }
    }

    fn tag(&mut self) {
        self.at += 1;
        let place = self.take(|it| !it.is_ascii_whitespace() && !b"/>{".contains(&it));
        let (name, attributes) = (&self.text[place.clone()], self.attributes());
        let is_empty = self.text.as_bytes()[..self.at.min(self.text.len())].ends_with(b"/>");
        let text = self.text;
        let value = |name: &str| {
            let attribute = attributes.iter().find(|it| it.name == name)?;
            Some(&text[attribute.value.clone()?])
        };
        let is_block = match self.is_vue {
            true => {
                self.depth == 0
                    && (name != "template" || value("lang").is_some_and(|it| it != "html"))
            }
            false => matches!(name, "script" | "style"),
        };
        if !is_block {
            self.depth += usize::from(name == "template" && !is_empty);
            if name.starts_with(char::is_uppercase) || name.contains('.') {
                self.call(name, place.start);
            } else if self.is_vue && name.contains('-') {
                self.call(&pascal_case(name), place.start);
            }
            attributes.iter().for_each(|it| self.attribute(it));
            return;
        }
        let content = if is_empty {
            0..0
        } else {
            self.until(&format!("</{name}"))
        };
        let is_data = value("type").is_some_and(|it| !it.ends_with("script") && it != "module");
        match (name, value("lang").unwrap_or("js")) {
            ("script", _) if is_data => {}
            ("script", lang @ ("js" | "jsx" | "javascript" | "ts" | "typescript" | "tsx")) => {
                self.grammar = match lang {
                    "tsx" => Language::Tsx,
                    "ts" | "typescript" => Language::TypeScript,
                    _ => self.grammar,
                };
                self.sources
                    .extend(value("src").map(|it| (it, place.start)));
                self.scripts[content.clone()].copy_from_slice(&text.as_bytes()[content.clone()]);
                // The next script may begin on the same line.
                (self.scripts.get_mut(content.end).filter(|_| !is_empty))
                    .into_iter()
                    .for_each(|it| *it = b'\n');
            }
            ("script" | "template", _) => self.has_unread_code = true,
            ("style", _) if self.is_vue => self.style(content),
            _ => {}
        }
    }

    /// Moves past the end of the tag. Svelte's expressions are taken on the way.
    fn attributes(&mut self) -> Vec<Attribute<'t>> {
        let (mut attributes, is_vue) = (Vec::new(), self.is_vue);
        loop {
            self.take(|it| it.is_ascii_whitespace() || it == b'/');
            match self.rest().first() {
                None | Some(b'>') => break,
                Some(b'{') if !is_vue => {
                    self.svelte_braces();
                    continue;
                }
                Some(_) => {}
            }
            let name = self.take(|it| !it.is_ascii_whitespace() && !b"=>/".contains(&it));
            self.take(|it| it.is_ascii_whitespace());
            let value = self.rest().starts_with(b"=").then(|| self.value());
            attributes.push(Attribute {
                name: &self.text[name.clone()],
                start: name.start,
                value,
            });
        }
        self.at += 1;
        attributes
    }

    fn value(&mut self) -> Range<usize> {
        self.at += 1;
        self.take(|it| it.is_ascii_whitespace());
        let quote = self.rest().first().filter(|it| b"\"'".contains(it));
        self.at += usize::from(quote.is_some());
        let start = self.at;
        while let Some(byte) = self.rest().first() {
            match quote {
                _ if *byte == b'{' && !self.is_vue => self.svelte_braces(),
                Some(quote) if byte == quote => break,
                None if byte.is_ascii_whitespace() || *byte == b'>' => break,
                _ => self.at += 1,
            }
        }
        let end = self.at.min(self.text.len());
        self.at += usize::from(quote.is_some());
        start..end
    }

    fn attribute(&mut self, attribute: &Attribute) {
        let Attribute { name, start, value } = attribute;
        let (kind, argument) = match name.split_at_checked(1) {
            Some(("@", argument)) => ("v-on", argument),
            Some((":", argument)) => ("v-bind", argument),
            _ => name.split_once(':').unwrap_or((name, "")),
        };
        let at = start + name.len() - argument.len();
        if !self.is_vue {
            let argument = argument.split('|').next().unwrap_or_default();
            match (kind, value) {
                ("use" | "transition" | "in" | "out" | "animate", _) => self.call(argument, at),
                ("bind" | "class" | "style", None) if is_name(argument) => {
                    self.expression(at..at + argument.len());
                }
                _ => {}
            }
            return;
        }
        let Some(directive) = kind.strip_prefix("v-").and_then(|it| it.split('.').next()) else {
            return;
        };
        let text = value.clone().map_or("", |it| &self.text[it]);
        match (directive, value.clone()) {
            ("slot", _) => {}
            ("bind", None) if is_name(argument) => self.expression(at..at + argument.len()),
            ("on", Some(value)) if text.split('.').all(is_name) => self.call(text, value.start),
            ("for", Some(value)) => {
                let split = find_word(text, "in").or_else(|| find_word(text, "of"));
                self.expression(split.map_or(value.end, |at| value.start + at + 3)..value.end);
            }
            (_, value) => {
                const BUILT_IN: &str =
                    "bind cloak else else-if html if memo model on once pre show text";
                if !BUILT_IN.split(' ').any(|it| it == directive) {
                    self.call(&format!("v{}", pascal_case(directive)), *start);
                }
                value.into_iter().for_each(|it| self.expression(it));
            }
        }
    }

    /// Vue's `v-bind(expression)`.
    fn style(&mut self, content: Range<usize>) {
        const START: &str = "v-bind(";
        let mut pieces = self.text[content.clone()].split(START);
        let mut at = content.start + pieces.next().map_or(0, str::len);
        for piece in pieces {
            at += START.len();
            let range = match piece.chars().next() {
                Some(quote @ ('"' | '\'')) => {
                    piece[1..].find(quote).map(|end| at + 1..at + 1 + end)
                }
                _ => piece.find(')').map(|end| at..at + end),
            };
            range.into_iter().for_each(|it| self.expression(it));
            at += piece.len();
        }
    }

    fn svelte_braces(&mut self) {
        let start = self.at + 1;
        let end = start + code_length(&self.rest()[1..]);
        self.at = end + 1;
        let inside = self.text[start..end].trim_start();
        let keyword = match inside.as_bytes() {
            [b'/', b'/' | b'*', ..] => "",
            [b'.', b'.', b'.', ..] => "...",
            _ if inside.starts_with(":else if") => ":else if",
            [b'#' | b':' | b'@' | b'/', letters @ ..] => {
                &inside[..=letters
                    .iter()
                    .take_while(|it| it.is_ascii_alphabetic())
                    .count()]
            }
            _ => "",
        };
        let code = &inside[keyword.len()..];
        let start = end - code.len();
        match keyword {
            "#each" => {
                let split = find_word(code, "as");
                self.expression(start..split.map_or(end, |at| start + at));
                let key = split.and_then(|at| Some(at + code[at..].find(" (")? + 1));
                key.into_iter()
                    .for_each(|at| self.expression(start + at..end));
            }
            "#await" => {
                let split = find_word(code, "then").or_else(|| find_word(code, "catch"));
                self.expression(start..split.map_or(end, |at| start + at));
            }
            "@const" => self.expression(code.find('=').map_or(end, |at| start + at + 1)..end),
            "" | "..." | "#if" | ":else if" | "#key" | "@html" | "@render" | "@attach" => {
                self.expression(start..end);
            }
            _ => {}
        }
    }

    /// Copies an expression, and turns the delimiters around it into the ends of a statement.
    fn expression(&mut self, range: Range<usize>) {
        let Some(code) = self.text.get(range.clone()).filter(|_| range.start >= 2) else {
            return;
        };
        self.template[range.clone()].copy_from_slice(code.as_bytes());
        let is_object =
            code.trim_start().starts_with('{') && self.text.is_char_boundary(range.start - 2);
        let (before, after) = if is_object { (";(", b')') } else { (";", b';') };
        self.template[range.start - before.len()..range.start].copy_from_slice(before.as_bytes());
        if let Some(byte) = self.template.get_mut(range.end) {
            *byte = after;
        }
    }

    fn call(&mut self, name: &str, at: usize) {
        if name.len() <= NAME_BYTES_MAX && name.split('.').all(is_name) {
            self.calls.push((name.to_owned(), at));
        }
    }

    /// Svelte's `$count` uses `count`. That of a script becomes a statement of the template.
    fn stores(&mut self) {
        static STORE: LazyLock<Regex> = LazyLock::new(|| {
            let regex = RegexBuilder::new(r"[^\w$.]\$([A-Za-z_]\w*)")
                .unicode(false)
                .build();
            regex.expect("the pattern is valid")
        });
        let names = |code: &[u8]| {
            let all = STORE.captures_iter(code).filter_map(|it| it.get(1));
            let stores =
                all.filter(|it| !RUNES.iter().any(|rune| rune.as_bytes() == it.as_bytes()));
            Vec::from_iter(stores.map(|it| it.range()))
        };
        for name in names(&self.template) {
            self.template[name.start - 1] = b' ';
        }
        for name in names(&self.scripts) {
            self.expression(name);
        }
    }
}

fn is_name(text: &str) -> bool {
    let is_letter = |it: char| it.is_alphanumeric() || it == '_' || it == '$';
    text.starts_with(|it: char| !it.is_numeric()) && text.chars().all(is_letter)
}

/// The place of the space before the last `word` that stands between spaces or at the end.
fn find_word(code: &str, word: &str) -> Option<usize> {
    let is_gap =
        |rest: &str| rest.is_empty() || rest.starts_with(|it: char| it.is_ascii_whitespace());
    let mut places = code.rmatch_indices(word).map(|(at, _)| at);
    let found = places.find(|&at| {
        code[..at].ends_with(|it: char| it.is_ascii_whitespace())
            && is_gap(&code[at + word.len()..])
    });
    Some(found? - 1)
}

/// The length of the code before the `}` that nothing in it opens.
fn code_length(code: &[u8]) -> usize {
    // The open braces and template literals.
    let (mut open, mut at) = (Vec::new(), 0);
    while let Some(&byte) = code.get(at) {
        let rest = &code[at + 1..];
        let through =
            |end: &[u8]| memchr::memmem::find(rest, end).map_or(rest.len(), |it| it + end.len());
        at += 1 + match (open.last(), byte, rest.first()) {
            (_, b'\\', _) => 1,
            (None, b'}', _) => return at,
            (Some(b'`'), b'`', _) | (Some(b'{'), b'}', _) => open.pop().map_or(0, |_| 0),
            (Some(b'`'), b'$', Some(b'{')) => {
                open.push(b'{');
                1
            }
            (Some(b'`'), ..) => 0,
            (_, b'{' | b'`', _) => {
                open.push(byte);
                0
            }
            (_, b'/', Some(b'/')) => through(b"\n"),
            (_, b'/', Some(b'*')) => through(b"*/"),
            (_, b'"' | b'\'', _) => string_length(rest, byte),
            // After an operator, a `/` begins a regular expression.
            (_, b'/', _)
                if code[..at]
                    .trim_ascii_end()
                    .last()
                    .is_some_and(|it| b"(,=:!&|?".contains(it)) =>
            {
                string_length(rest, byte)
            }
            _ => 0,
        };
    }
    code.len()
}

/// With the closing quote, or else up to the end of the line.
fn string_length(rest: &[u8], quote: u8) -> usize {
    let mut at = 0;
    while let Some(&byte) = rest.get(at).filter(|it| **it != b'\n') {
        at += 1 + usize::from(byte == b'\\');
        if byte == quote {
            break;
        }
    }
    at
}
