//! Markdown: front matter, the title and links.

use pulldown_cmark::{Event, LinkType, Parser, Tag, TagEnd};
use yaml_rust2::parser::{Event as Yaml, Parser as YamlParser};
use yaml_rust2::scanner::TScalarStyle;

use super::builder::Builder;
use super::ir::{Locator, UseKind};
use super::{FileFacts, prose};

const MAX_FRONT_MATTER_BYTES: usize = 64 << 10;
const MAX_TITLE_BYTES: usize = 512;

pub(super) fn extract(text: &str) -> FileFacts {
    let mut b = Builder::new(text);
    let start = text.len() - text.trim_start_matches('\u{feff}').len();
    let body = match split_front_matter(&text[start..]) {
        Some((yaml, end)) => {
            if yaml.len() > MAX_FRONT_MATTER_BYTES {
                b.facts.is_truncated = true;
            } else if front_matter(&mut b, yaml).is_none() {
                b.facts.has_syntax_errors = true;
            }
            start + end
        }
        None => start,
    };
    let mut heading = None::<String>;
    for (event, bytes) in Parser::new(&text[body..]).into_offset_iter() {
        match (event, &mut heading) {
            (Event::Start(Tag::Heading { .. }), _) if b.facts.title.is_none() => {
                heading = Some(String::new())
            }
            (Event::Text(part) | Event::Code(part), Some(heading)) => heading.push_str(&part),
            (Event::End(TagEnd::Heading(_)), Some(_)) => {
                b.facts.title = heading.take().and_then(|text| title(&text))
            }
            (
                Event::Start(Tag::Link {
                    dest_url,
                    link_type,
                    ..
                }),
                _,
            ) if link_type != LinkType::Email => {
                let path = dest_url.split(['#', '?']).next().unwrap_or_default();
                if !path.is_empty() && !path.contains(':') && !path.starts_with("//") {
                    let target = b.locate(Locator::Link, &percent_decode(path));
                    b.refer(UseKind::Describes, target, (body + bytes.start) as u32);
                }
            }
            _ => {}
        }
    }
    b.finish()
}

fn title(text: &str) -> Option<String> {
    Some(prose::cut(text.trim(), MAX_TITLE_BYTES).to_owned()).filter(|title| !title.is_empty())
}

/// The YAML between two lines of dashes, and the offset after the second.
fn split_front_matter(text: &str) -> Option<(&str, usize)> {
    let mut lines = text.split_inclusive('\n');
    let start = lines.next().filter(|line| line.trim_end() == "---")?.len();
    let mut end = start;
    for line in lines {
        if matches!(line.trim_end(), "---" | "...") {
            return Some((&text[start..end], end + line.len()));
        }
        end += line.len();
    }
    None
}

/// Reads events instead of a document, so that neither aliases nor nesting cost anything.
fn front_matter(b: &mut Builder, yaml: &str) -> Option<()> {
    let mut parser = YamlParser::new_from_str(yaml);
    let mut depth = 0_usize;
    let mut key = None::<String>;
    loop {
        match parser.next_token().ok()?.0 {
            Yaml::StreamEnd => return Some(()),
            Yaml::SequenceStart(..) if depth == 0 => return Some(()),
            Yaml::SequenceStart(..) => depth += 1,
            // The scalars of a nested mapping are not items of the key.
            Yaml::MappingStart(..) => {
                key = key.map(|key| if depth == 1 { String::new() } else { key });
                depth += 1;
            }
            Yaml::SequenceEnd | Yaml::MappingEnd => {
                depth = depth.saturating_sub(1);
                key = key.filter(|_| depth > 1);
            }
            Yaml::Scalar(text, style, ..) if (1..=2).contains(&depth) => {
                let Some(name) = &key else {
                    key = Some(text);
                    continue;
                };
                if style != TScalarStyle::Plain || !matches!(text.as_str(), "~" | "null") {
                    property(b, name, &text, depth == 1);
                }
                key = key.filter(|_| depth > 1);
            }
            Yaml::Alias(_) => key = key.filter(|_| depth > 1),
            _ => {}
        }
    }
}

fn property(b: &mut Builder, key: &str, value: &str, is_whole_list: bool) {
    let items = value
        .split(|c| is_whole_list && c == ',')
        .map(str::trim)
        .filter(|item| !item.is_empty());
    match key {
        "title" => b.facts.title = title(value),
        "tags" => b.facts.tags.extend(items.map(str::to_owned)),
        "relates_to" => {
            for item in items {
                b.facts.relates_to.push(item.to_owned());
                let target = b.locate(Locator::Mention, item);
                b.refer(UseKind::Describes, target, 0);
            }
        }
        _ => {}
    }
}

fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text)
        .decode_utf8_lossy()
        .into_owned()
}
