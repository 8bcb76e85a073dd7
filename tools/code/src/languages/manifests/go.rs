//! `go.mod` and `go.work`.

use super::{Config, Mapping};

pub(super) fn read(text: &str) -> Config {
    let (mut config, mut block) = (Config::default(), None);
    for line in text.lines() {
        let words = words(line);
        let (directive, arguments) = match (block, &words[..]) {
            (_, []) => continue,
            (Some(_), [")"]) => {
                block = None;
                continue;
            }
            (None, [directive, "("]) => {
                block = Some(*directive);
                continue;
            }
            (Some(directive), arguments) => (directive, arguments),
            (None, [directive, arguments @ ..]) => (*directive, arguments),
        };
        match (directive, arguments) {
            ("module", [name]) => config.name = Some((*name).to_owned()),
            ("use", [directory] | ["(", directory, ")"]) => {
                config.members.push((*directory).to_owned());
            }
            ("replace", [old, "=>", new, ..] | [old, _, "=>", new, ..]) => {
                config.aliases.push(Mapping::new(*old, [(*new).to_owned()]));
            }
            _ => {}
        }
    }
    config
}

/// The words before a comment, without their quotes. A parenthesis is a word.
fn words(line: &str) -> Vec<&str> {
    let (mut words, mut rest) = (Vec::new(), line.trim_start());
    while let Some(first) = rest.chars().next().filter(|_| !rest.starts_with("//")) {
        let (word, after) = match first {
            '"' | '`' => rest[1..].split_once(first).unwrap_or((&rest[1..], "")),
            '(' | ')' => rest.split_at(1),
            _ => {
                let end = rest.find(|c: char| c.is_whitespace() || c == '(' || c == ')');
                let end = end.unwrap_or(rest.len());
                rest.split_at(rest[..end].find("//").unwrap_or(end))
            }
        };
        words.push(word);
        rest = after.trim_start();
    }
    words
}
