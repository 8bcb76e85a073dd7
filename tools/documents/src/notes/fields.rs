//! The fields of front matter, as people write them.
//!
//! Each field is parsed by itself, so a mistake costs no other field, and one that is not valid is read as
//! plain text. YAML is read as events, so its aliases are never expanded.

use serde_json::Value;
use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;

pub const ALIASES: &str = "aliases";
pub const TAGS: &str = "tags";

pub struct Field {
    pub key: String,
    /// Its scalars, at least one, each on one line.
    pub texts: Vec<String>,
    /// `None` if it has a nested mapping.
    pub value: Option<Value>,
}

impl Field {
    /// The field as a line of text, which Markdown takes for neither a heading nor code.
    pub fn line(&self) -> String {
        let key = self
            .key
            .trim_start_matches(|it: char| !it.is_alphanumeric());
        format!("{key}: {}", self.texts.join(", "))
    }
}

#[derive(Default)]
struct Scalars {
    /// Each with whether it was written without quotes.
    items: Vec<(String, bool)>,
    is_list: bool,
    is_nested: bool,
}

/// The fields that have a value. TOML's strings, numbers and lists read as YAML does.
pub fn read(matter: &str) -> Vec<Field> {
    let indentation = |line: &str| line.len() - line.trim_start_matches([' ', '\t']).len();
    let is_comment = |line: &&str| line.starts_with('#');
    let lines = matter.lines().filter(|line| !is_comment(line));
    let mut entries: Vec<(&str, String)> = Vec::new();
    for line in lines {
        let continues = indentation(line) > 0 || line.starts_with(['-', '[', ']', '}']);
        match (split_key(line).filter(|_| !continues), entries.last_mut()) {
            (Some((key, value)), _) => entries.push((key, value.to_owned())),
            // A table of TOML.
            (None, _) if is_table(line) => break,
            (None, Some((_, value))) => value.extend(["\n", line]),
            (None, None) => {}
        }
    }
    let fields = entries.iter().filter_map(|(key, value)| field(key, value));
    fields.collect()
}

fn is_table(line: &str) -> bool {
    let inner = line
        .trim_end()
        .strip_prefix('[')
        .and_then(|it| it.strip_suffix(']'));
    inner.is_some_and(|it| it.chars().all(|it| it.is_ascii_lowercase() || it == '.'))
}

/// A key may have a colon, as in `og:type: article`, but people also leave out the space after one.
fn split_key(line: &str) -> Option<(&str, &str)> {
    let first = line.find([':', '='])?;
    let spaced = line
        .find(": ")
        .filter(|at| !line[..*at].contains([' ', '=']));
    let at = spaced.unwrap_or(first);
    let key = line[..at].trim().trim_matches(['"', '\'']);
    (!key.is_empty()).then(|| (key, line[at + 1..].trim_start()))
}

fn field(key: &str, written: &str) -> Option<Field> {
    let key = match key.to_lowercase().as_str() {
        "alias" | ALIASES => ALIASES,
        "tag" | TAGS => TAGS,
        _ => key,
    };
    // YAML would take `#tag` for a comment, `[[Note]]` for nested lists, and `{{date}}` for a mapping.
    let is_hashtag = |word: &str| word.len() > 1 && word.starts_with('#');
    let is_misread = (key == TAGS && written.split_whitespace().any(is_hashtag))
        || written
            .trim_start_matches(['\n', ' ', '-'])
            .starts_with("[[")
        || written.starts_with("{{");
    let parsed = if is_misread { None } else { yaml(written) };
    let mut scalars = parsed.unwrap_or_else(|| plain(written));
    if key == TAGS || key == ALIASES {
        scalars = names(&scalars, key == TAGS);
    }
    for (text, _) in &mut scalars.items {
        *text = Vec::from_iter(text.split_whitespace()).join(" ");
    }
    scalars.items.retain(|(text, _)| !text.is_empty());
    let value = match (scalars.is_list, &scalars.items[..]) {
        (_, []) => return None,
        (false, [only]) => typed(only),
        (_, items) => items.iter().map(typed).collect(),
    };
    Some(Field {
        key: key.to_owned(),
        value: (!scalars.is_nested).then_some(value),
        texts: scalars.items.into_iter().map(|(text, _)| text).collect(),
    })
}

/// `None` if it is not valid.
fn yaml(written: &str) -> Option<Scalars> {
    let document = format!("key: {written}");
    let mut parser = Parser::new_from_str(&document);
    let (mut scalars, mut mappings) = (Scalars::default(), 0);
    loop {
        match parser.next_token().ok()?.0 {
            Event::StreamEnd => break,
            Event::SequenceStart(..) => scalars.is_list = true,
            Event::MappingStart(..) => mappings += 1,
            Event::Scalar(text, style, ..) => {
                let is_plain = style == TScalarStyle::Plain;
                if !is_plain || !matches!(text.as_str(), "~" | "null") {
                    scalars.items.push((text, is_plain));
                }
            }
            _ => {}
        }
    }
    scalars.items.drain(..scalars.items.len().min(1));
    scalars.is_nested = mappings > 1;
    Some(scalars)
}

/// Lines, perhaps with dashes, or a list in brackets that need not be closed.
fn plain(written: &str) -> Scalars {
    let is_bracketed = written.starts_with('[') && !written.starts_with("[[");
    let mut scalars = Scalars {
        is_list: is_bracketed,
        ..Scalars::default()
    };
    for line in written.lines().map(str::trim) {
        let line = line.split(" # ").next().unwrap_or(line);
        let item = line.strip_prefix("- ");
        scalars.is_list |= item.is_some();
        for part in item.unwrap_or(line).split(|it| is_bracketed && it == ',') {
            let is_edge =
                |it| matches!(it, '"' | '\'' | ' ') || (is_bracketed && "[]".contains(it));
            let text = part.trim_matches(is_edge);
            scalars.items.push((text.to_owned(), false));
        }
    }
    scalars
}

/// Aliases and tags are lists of texts. People also separate them by commas, and tags by spaces.
fn names(scalars: &Scalars, are_tags: bool) -> Scalars {
    let mut names = Vec::new();
    for (text, _) in &scalars.items {
        let is_spaced = text.contains('#') || !(scalars.is_list || text.contains(','));
        let is_separator = |it: char| match it {
            ',' => are_tags || !scalars.is_list,
            _ => are_tags && is_spaced && it.is_whitespace(),
        };
        names.extend(text.split(is_separator).map(str::trim));
    }
    // To the generators of web sites, an alias is a former address.
    let names = names.into_iter().filter(|name| !name.starts_with('/'));
    let names = names.map(|name| name.trim_start_matches(|it| are_tags && it == '#'));
    Scalars {
        items: names.map(|name| (name.to_owned(), false)).collect(),
        is_list: true,
        is_nested: false,
    }
}

/// A number stays text unless it reads back the same, so `007` and `1.10` lose nothing.
fn typed((text, is_plain): &(String, bool)) -> Value {
    let is_exact = |it: &Value| it.to_string().eq(text);
    let parsed = is_plain.then(|| serde_json::from_str::<Value>(text).ok());
    let parsed = parsed
        .flatten()
        .filter(|it| it.is_boolean() || it.is_number());
    parsed
        .filter(is_exact)
        .unwrap_or_else(|| text.as_str().into())
}
