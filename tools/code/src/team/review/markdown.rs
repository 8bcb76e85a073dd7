//! A review as the comment of a pull request.
//!
//! Every name is inline code, in which a forge makes no link, mention or markup. Lists are used because
//! a table would still read a `|` there.

use std::collections::BTreeMap;

use engram_seams::terminal::escape;

use super::{Document, Owners, Review, ReviewedChange};
use crate::languages::Language;
use crate::query::{ChangeKind, Dependent, Item};
use crate::team::BranchConflict;

/// The longest comment that GitHub takes, in characters.
const COMMENT_MAX: usize = 65_536;
const SECTIONS_MAX: usize = 12;
const SECTION_BYTES_MAX: usize = 5_000;
const _: () = assert!(SECTIONS_MAX * (SECTION_BYTES_MAX + 300) + 1_000 < COMMENT_MAX);
const LINES_MAX: usize = 25;
const NAMES_PER_LINE_MAX: usize = 5;
const NAME_CHARACTERS_MAX: usize = 200;

fn code(text: &str) -> String {
    let text = escape(text);
    let mut shown = String::from_iter(text.chars().take(NAME_CHARACTERS_MAX));
    shown.extend((shown.len() < text.len()).then_some('…'));
    let longest = shown.split(|it| it != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest + 1);
    let is_padded =
        shown.is_empty() || shown.starts_with(['`', ' ']) || shown.ends_with(['`', ' ']);
    let padding = if is_padded { " " } else { "" };
    format!("{fence}{padding}{shown}{padding}{fence}")
}

/// A sentence with names in it. Whatever is more than a word and its punctuation becomes code.
fn prose(text: &str) -> String {
    let word = |word: &str| {
        let name = word.trim_end_matches([',', '.', ';', ':']);
        let is_plain = name.starts_with(char::is_alphanumeric)
            && name.chars().all(|it| it.is_alphanumeric() || it == '\'');
        match is_plain || name.is_empty() {
            true => word.to_owned(),
            false => code(name) + &word[name.len()..],
        }
    };
    Vec::from_iter(text.split_whitespace().map(word)).join(" ")
}

fn some(names: &[impl AsRef<str>]) -> String {
    let shown = names
        .iter()
        .take(NAMES_PER_LINE_MAX)
        .map(|it| code(it.as_ref()));
    let more = names.len().saturating_sub(NAMES_PER_LINE_MAX);
    Vec::from_iter(shown.chain((more > 0).then(|| format!("and {more} more")))).join(", ")
}

/// `none` is said instead of an empty list. Without it, the section is left out.
fn section(title: &str, lines: impl IntoIterator<Item = String>, none: Option<&str>) -> String {
    let (mut list, mut count, mut shown) = (String::new(), 0, 0);
    for line in lines {
        if shown == count && shown < LINES_MAX && list.len() + line.len() + 3 <= SECTION_BYTES_MAX {
            list += &format!("- {line}\n");
            shown += 1;
        }
        count += 1;
    }
    list.extend(
        (shown < count).then(|| format!("- and {} more; the JSON output has all\n", count - shown)),
    );
    match count {
        0 => none.map_or_else(String::new, |it| format!("\n### {title}\n\n{it}\n")),
        _ => format!("\n### {title} ({count})\n\n{list}"),
    }
}

fn change(it: &ReviewedChange) -> String {
    let (id, signature) = (code(&it.change.item.id), code(&it.change.item.signature));
    match (&it.moved_from, &it.old_signature, it.change.change) {
        (Some(origin), ..) => format!("{id} from {}", code(origin)),
        (_, Some(old), _) => format!("{id}: {} → {signature}", code(old)),
        (.., ChangeKind::Body) => id,
        _ => format!("{id}: {signature}"),
    }
}

fn dependent(it: &Dependent) -> String {
    let mut line = code(&it.item.id);
    if let Some((first, last)) = it.path_to_change.first().zip(it.path_to_change.last()) {
        line += &format!(
            " {} {}",
            prose(&first.relation.to_lowercase().replace('_', " ")),
            code(&first.to)
        );
        line.extend((first != last).then(|| format!(", which depends on {}", code(&last.to))));
    }
    line.extend((it.confidence < 0.9).then(|| format!(" (confidence {:.2})", it.confidence)));
    line
}

/// One line for each file, in the order of their first tests.
fn tests(tests: &[Item]) -> Vec<String> {
    let mut files: BTreeMap<&str, (usize, Vec<&str>)> = BTreeMap::new();
    for (rank, test) in tests.iter().enumerate() {
        // A script's tests are calls, and the symbols beside them are their helpers.
        let language = Language::of_path(&test.path);
        let is_named = matches!(
            language,
            Some(Language::Rust | Language::Python | Language::Go)
        );
        let name = test.id.split_once(':').filter(|_| is_named).map(|it| it.1);
        files
            .entry(&test.path)
            .or_insert((rank, Vec::new()))
            .1
            .extend(name);
    }
    let mut files = Vec::from_iter(files);
    files.sort_by_key(|(_, (rank, _))| *rank);
    let line = |(path, (_, names)): (&str, (usize, Vec<&str>))| match names.is_empty() {
        true => code(path),
        false => format!("{}: {}", code(path), some(&names)),
    };
    files.into_iter().map(line).collect()
}

fn document(it: &Document) -> String {
    let state = if it.updated { "updated" } else { "not updated" };
    format!(
        "{} describes {}: {state}",
        code(&it.id),
        code(&it.describes)
    )
}

fn owners(it: &Owners) -> String {
    let mut line = some(&it.owners);
    line.extend(
        it.section
            .iter()
            .map(|name| match (it.optional, it.approvals) {
                (true, _) => format!(" ({}, optional)", code(name)),
                (false, 1) => format!(" ({})", code(name)),
                (false, count) => format!(" ({}, {count} approvals)", code(name)),
            }),
    );
    format!("{line}: {}", some(&it.files))
}

impl Review {
    /// At most 65,536 characters, whatever the size of the change.
    pub fn markdown(&self) -> String {
        let mut text = format!(
            "## Code review of {}\n",
            code(&format!("{:.12}..{:.12}", self.merge_base, self.head))
        );
        if self.escalated {
            let state = if self.blocked { "Blocked" } else { "Escalated" };
            text += &format!(
                "\n**{state}:** this branch has more open conflicts than the hooks file allows.\n"
            );
        }
        let conflicts = self
            .conflicts
            .iter()
            .flatten()
            .map(|it: &BranchConflict| it.describe(code));
        let no_conflicts = match self.conflicts {
            Some(_) => "None found.",
            None => "Not checked, because the head is no indexed, open branch.",
        };
        let changes = |kind, is_moved| {
            let fits = move |it: &&ReviewedChange| {
                it.change.change == kind && it.moved_from.is_some() == is_moved
            };
            self.changes.iter().filter(fits).map(change)
        };
        let cut = self
            .truncated
            .then(|| "a limit has cut the search for affected code and tests".to_owned());
        let caveats = self
            .caveats
            .iter()
            .map(|it| &it.text)
            .filter(|it| !self.warnings.contains(it));
        let warnings = self.warnings.iter().chain(&cut).chain(caveats);
        let possible = self
            .unresolved
            .iter()
            .map(|it| format!("{} may use {}", code(&it.item.id), some(&it.names)));
        let none = Some("None found.");
        let sections: [String; SECTIONS_MAX] = [
            section(
                "Warnings",
                warnings.map(|it| format!("Note: {}", prose(it))),
                None,
            ),
            section(
                "Conflicts with other branches",
                conflicts,
                Some(no_conflicts),
            ),
            section("Removed", changes(ChangeKind::Removed, false), None),
            section(
                "Signature changed",
                changes(ChangeKind::Signature, false),
                None,
            ),
            section("Added", changes(ChangeKind::Added, false), None),
            section("Moved", changes(ChangeKind::Added, true), None),
            section("Body changed", changes(ChangeKind::Body, false), None),
            section("Affected", self.affected.iter().map(dependent), none),
            section("Possibly affected", possible, None),
            section("Tests to run", tests(&self.tests), none),
            section("Documents", self.documents.iter().map(document), None),
            section("Owners", self.owners.iter().map(owners), None),
        ];
        text + &sections.concat()
    }
}

#[cfg(test)]
mod tests {
    use pulldown_cmark::{Event, Options, Parser, Tag};

    use super::*;

    const NAMES: [&str; 8] = [
        "__init__.py:a|b",
        "`",
        "a``b` <img src=x>",
        "[x](https://example.com) ![y](z)",
        "@team #12 :smile: www.example.com",
        "a\n\n# heading\r\n- item",
        "ends in \\",
        " $x$ ~~y~~ &amp; ",
    ];

    /// The inline code of a list, and its other text. Any other markup fails.
    fn read(markdown: &str) -> (Vec<String>, String) {
        let (mut codes, mut text) = (Vec::new(), String::new());
        for event in Parser::new_ext(markdown, Options::all() - Options::ENABLE_SMART_PUNCTUATION) {
            match event {
                Event::Code(code) => codes.push(code.to_string()),
                Event::Text(part) => text += &part,
                Event::Start(Tag::List(None) | Tag::Item) | Event::End(_) => {}
                other => panic!("{other:?} in {markdown}"),
            }
        }
        (codes, text)
    }

    #[test]
    fn names_stay_text() {
        for name in NAMES {
            let (codes, text) = read(&format!("- {0}: {0}", code(name)));
            assert_eq!((codes, &*text), (vec![escape(name).into_owned(); 2], ": "));
            let (_, text) = read(&format!(
                "- Note: {}",
                prose(&format!("it is {name}, alas"))
            ));
            assert!(
                !text.contains(['@', '#', '/', '<']) && !text.contains("www."),
                "{text}"
            );
        }
    }

    #[test]
    fn the_nearest_test_file_comes_first() {
        let items = ["z_test.py:test_a", "a.test.ts:helper", "z_test.py:test_b"].map(|id| {
            let mut item = Item::default();
            (item.id, item.path) = (id.to_owned(), crate::schema::file_id_of(id).to_owned());
            item
        });
        assert_eq!(
            tests(&items),
            ["`z_test.py`: `test_a`, `test_b`", "`a.test.ts`"]
        );
    }

    #[test]
    fn a_section_is_bounded_and_counts_what_it_leaves_out() {
        let short = section("A", (0..1_000).map(|it| it.to_string()), None);
        assert!(
            short.contains("A (1000)") && short.contains("- 24\n- and 975 more"),
            "{short}"
        );
        let long = section(
            "A",
            (0..20).map(|_| some(&vec!["`é".repeat(9_999); 9])),
            None,
        );
        assert!(
            long.len() < SECTION_BYTES_MAX + 300 && long.contains("and 17 more"),
            "{long}"
        );
    }
}
