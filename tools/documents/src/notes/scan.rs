//! Finds the tags and links in a Markdown file, outside of its code and HTML.

use std::ops::Range;

use percent_encoding::percent_decode_str;
use pulldown_cmark::{Event, LinkType, Options, Parser, Tag};

use super::markdown::Markdown;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// A name or a path, without the heading and the label. Never empty.
    pub target: String,
    /// It is written `[[target]]`.
    pub is_wiki: bool,
}

pub struct Marks<'a> {
    /// Without their `#`.
    pub tags: Vec<&'a str>,
    pub links: Vec<Link>,
}

impl<'a> Marks<'a> {
    /// `markdown` was parsed from `text`.
    pub fn of(text: &'a str, markdown: &Markdown) -> Self {
        let body = &text[markdown.body_start..];
        let (mut code, mut links) = (Vec::<Range<usize>>::new(), Vec::new());
        let options = Options::ENABLE_TABLES | Options::ENABLE_FOOTNOTES;
        for (event, range) in Parser::new_ext(body, options).into_offset_iter() {
            match event {
                Event::Start(Tag::CodeBlock(_) | Tag::HtmlBlock)
                | Event::Code(_)
                | Event::InlineHtml(_) => code.push(range),
                Event::Start(Tag::Link {
                    link_type: LinkType::Email,
                    ..
                }) => {}
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    links.extend(local_link(&dest_url));
                }
                _ => {}
            }
        }
        let is_prose = |at: usize| {
            let next = code.get(code.partition_point(|range| range.end <= at));
            !next.is_some_and(|range| range.contains(&at))
        };
        links.extend(wiki_links(&markdown.front_matter, |_| true));
        links.extend(wiki_links(body, is_prose));
        let hashes = body.match_indices('#').filter(|(at, _)| is_prose(*at));
        Self {
            tags: hashes.filter_map(|(at, _)| tag_at(body, at)).collect(),
            links,
        }
    }
}

/// `None` for a URL, and for a place in the same file.
fn local_link(url: &str) -> Option<Link> {
    let is_scheme = |it: char| it.is_ascii_alphanumeric() || "+-.".contains(it);
    let has_scheme = url
        .split_once(':')
        .is_some_and(|it| it.0.chars().all(is_scheme));
    let path = url.split(['#', '?']).next()?;
    (!has_scheme && !path.is_empty() && !path.starts_with("//")).then(|| Link {
        target: percent_decode_str(path).decode_utf8_lossy().into_owned(),
        is_wiki: false,
    })
}

/// Searches backwards from each end, so that any number of open brackets takes linear time.
fn wiki_links(text: &str, is_prose: impl Fn(usize) -> bool) -> Vec<Link> {
    let (mut links, mut from) = (Vec::new(), 0);
    for (end, _) in text.match_indices("]]") {
        let start = text[from..end].rfind("[[").map(|at| from + at);
        from = end + "]]".len();
        let Some(start) = start else { continue };
        let inner = &text[start + "[[".len()..end];
        // In a table, the bar before the label is escaped.
        let target = inner.split(['|', '#']).next().unwrap_or(inner);
        let target = target.trim_end_matches('\\').trim();
        let is_escaped = text[..start].ends_with('\\');
        if is_prose(start) && !is_escaped && !target.is_empty() && !inner.contains('\n') {
            links.push(Link {
                target: target.to_owned(),
                is_wiki: true,
            });
        }
    }
    links
}

/// As in Obsidian, a tag follows white space, and a number alone is none.
fn tag_at(text: &str, at: usize) -> Option<&str> {
    let before = text[..at].chars().next_back();
    if before.is_some_and(|it| !it.is_whitespace() && it != '*') {
        return None;
    }
    let ends = |it: char| match it {
        '_' | '-' | '/' => false,
        '\u{2010}'..='\u{206f}' | '\u{3000}'..='\u{3003}' | '«' | '»' => true,
        '，' | '：' | '；' | '！' | '？' | '（' | '）' | '،' | '؟' => true,
        _ => it.is_whitespace() || (it.is_ascii() && !it.is_alphanumeric()),
    };
    let tag = text[at + 1..].split(ends).next()?;
    let is_letter = |it: char| !it.is_ascii_digit() && !"-/".contains(it);
    tag.contains(is_letter).then_some(tag)
}
