//! The text of the authored file.
//!
//! ```text
//! auth.py:check label reviewed
//! auth.py:check link MIRRORS "web app/auth.ts:check" 0.8  # Keep the two alike.
//! ```

use std::collections::BTreeMap;
use std::fmt::Write as _;

const HEADER: &str = "# Labels and links of the code graph. `engram code authored` writes them, and `engram code index` reads them.";
const CONFLICT_MARKERS: [&str; 4] = ["<<<<<<<", "|||||||", "=======", ">>>>>>>"];
const EXPECTED: &str = "expected `ID label NAME` or `ID link RELATION ID`, and perhaps a weight";
/// Labels that begin with this belong to the indexer.
pub(super) const RESERVED_PREFIX: &str = "code:";

/// In millionths.
pub(super) type Weight = u32;
pub(super) const WEIGHT_ONE: Weight = 1_000_000;

pub(super) type Facts = BTreeMap<Fact, Weight>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fact {
    pub id: String,
    pub claim: Claim,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Claim {
    Label(String),
    Link { relation: String, to: String },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Line {
    pub number: usize,
    pub weight: Weight,
    /// The comments above it, with their line ends, and the one at its end.
    pub above: String,
    pub after: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Document {
    pub lines: BTreeMap<Fact, Line>,
    /// The comments below the last fact.
    pub end: String,
}

pub(super) fn weight_of(share: f64) -> Weight {
    (share * f64::from(WEIGHT_ONE)).round() as Weight
}

pub(super) fn share_of(weight: Weight) -> f64 {
    f64::from(weight) / f64::from(WEIGHT_ONE)
}

impl Fact {
    pub fn target(&self) -> Option<&String> {
        match &self.claim {
            Claim::Label(_) => None,
            Claim::Link { to, .. } => Some(to),
        }
    }

    pub fn ids(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.id).chain(self.target())
    }

    pub fn map_ids(&self, map: impl Fn(&str) -> String) -> Self {
        let mut claim = self.claim.clone();
        if let Claim::Link { to, .. } = &mut claim {
            *to = map(to);
        }
        let id = map(&self.id);
        Self { id, claim }
    }

    pub fn to_line(&self, weight: Weight) -> String {
        let words = match &self.claim {
            Claim::Label(label) => vec![&self.id, "label", label],
            Claim::Link { relation, to } => vec![&self.id, "link", relation, to],
        };
        let mut words = Vec::from_iter(words.into_iter().map(quoted));
        words.extend((weight != WEIGHT_ONE).then(|| share_of(weight).to_string()));
        words.join(" ")
    }

    /// Also returns the comment at the end of the line.
    pub fn parse(line: &str) -> Result<(Self, Weight, &str), String> {
        let (words, comment) = split(line)?;
        let words = Vec::from_iter(words.iter().map(String::as_str));
        let link = |relation: &str, to: &str| Claim::Link {
            relation: relation.to_owned(),
            to: to.to_owned(),
        };
        let (claim, weight) = match words[..] {
            _ if words.contains(&"") => return Err(EXPECTED.to_owned()),
            [_, "label", label] if label.starts_with(RESERVED_PREFIX) => {
                return Err(format!(
                    "a label that begins with {RESERVED_PREFIX} belongs to the indexer"
                ));
            }
            [_, "label", label] => (Claim::Label(label.to_owned()), WEIGHT_ONE),
            [_, "link", relation, to] => (link(relation, to), WEIGHT_ONE),
            [_, "link", relation, to, weight] => match weight.parse() {
                Ok(share @ 0.0..=1.0) => (link(relation, to), weight_of(share)),
                _ => return Err(format!("the weight {weight:?} is no number from 0 to 1")),
            },
            _ => {
                return Err(format!(
                    "{EXPECTED}; put a word with spaces in double quotes"
                ));
            }
        };
        let id = words[0].to_owned();
        Ok((Self { id, claim }, weight, comment))
    }
}

/// A JSON string, unless the word can stand as it is.
fn quoted(word: &str) -> String {
    let is_plain = !word.starts_with(['#', '<', '|', '=', '>'])
        && !word.contains(|c: char| c.is_whitespace() || c.is_control() || c == '"');
    match is_plain {
        true => word.to_owned(),
        false => serde_json::Value::from(word).to_string(),
    }
}

/// The words of a line, and its comment.
fn split(line: &str) -> Result<(Vec<String>, &str), String> {
    let (mut words, mut rest) = (Vec::new(), line.trim());
    while !rest.is_empty() && !rest.starts_with('#') {
        let mut length = rest.find(char::is_whitespace).unwrap_or(rest.len());
        if rest.starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            let word = strings.next().and_then(Result::ok);
            words.push(word.ok_or("a quoted word is not a JSON string")?);
            length = strings.byte_offset();
        } else {
            words.push(rest[..length].to_owned());
        }
        rest = rest[length..].trim_start();
    }
    Ok((words, rest))
}

impl Document {
    /// Lines may be in any order and may repeat, as a union merge leaves them.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut document = Self::default();
        for (line, number) in text.lines().map(str::trim).zip(1..) {
            if CONFLICT_MARKERS.iter().any(|it| line.starts_with(it)) {
                return Err(format!(
                    "line {number}: a merge conflict is not resolved; keep the lines that you want of both sides, and delete the markers"
                ));
            }
            if line.is_empty() || line == HEADER {
                continue;
            }
            if line.starts_with('#') {
                document.end.extend([line, "\n"]);
                continue;
            }
            let parsed = Fact::parse(line).map_err(|why| format!("line {number}: {why}"));
            let (fact, weight, after) = parsed?;
            let first = document.lines.entry(fact).or_insert_with(|| Line {
                number,
                weight,
                above: std::mem::take(&mut document.end),
                after: after.to_owned(),
            });
            if first.weight != weight {
                return Err(format!(
                    "line {number}: line {} gives this link another weight; delete one of them",
                    first.number
                ));
            }
        }
        Ok(document)
    }

    pub fn to_text(&self) -> String {
        let lines = self.lines.iter();
        let mut lines = Vec::from_iter(lines.map(|(fact, it)| (fact.to_line(it.weight), it)));
        lines.sort_by(|a, b| a.0.cmp(&b.0));
        let mut text = format!("{HEADER}\n");
        for (fact, Line { above, after, .. }) in lines {
            let gap = if after.is_empty() { "" } else { "  " };
            let _ = writeln!(text, "{above}{fact}{gap}{after}");
        }
        text + &self.end
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_as_people_write_it_becomes_sorted_and_keeps_its_comments() {
        let text = "b.py:f#2\tlink  SEE \"my docs/é.md\" 0.50 # why\r\n\n# Audited.\n  a.py label \"a \\\"b\\\"\\n\"\nb.py:f#2 link SEE \"my docs/é.md\" .5\n\"=======\" label \"#1\"\n# End.";
        let written = Document::parse(text).unwrap().to_text();
        assert_eq!(
            Vec::from_iter(written.lines().skip(1)),
            [
                r##""=======" label "#1""##,
                "# Audited.",
                r#"a.py label "a \"b\"\n""#,
                r#"b.py:f#2 link SEE "my docs/é.md" 0.5  # why"#,
                "# End."
            ]
        );
        assert_eq!(Document::parse(&written).unwrap().to_text(), written);
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        for (line, cause) in [
            ("<<<<<<< HEAD", "merge conflict"),
            ("my file.py label a", "double quotes"),
            ("a.py label \"open", "JSON string"),
            ("a.py label \"\"", "expected"),
            ("a.py label code:symbol", "belongs to the indexer"),
            ("a.py link R b.py NaN", "from 0 to 1"),
            ("a.py link R b.py 0.5", "line 1 gives"),
        ] {
            let error = Document::parse(&format!("a.py link R b.py\n{line}")).unwrap_err();
            assert!(
                error.starts_with("line 2: ") && error.contains(cause),
                "{error}"
            );
        }
    }
}
