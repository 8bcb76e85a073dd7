//! Reads CODEOWNERS as GitHub or GitLab does. Everything here blocks.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::encoding::decode;
use crate::git::Repository;
use crate::team::TeamError;
use crate::team::patterns::{Dialect, Patterns, globs};

/// In the order of both forges: GitHub lacks the last, and GitLab the first.
const PLACES: [&str; 4] = [
    ".github/CODEOWNERS",
    "CODEOWNERS",
    "docs/CODEOWNERS",
    ".gitlab/CODEOWNERS",
];
/// GitHub ignores a larger file.
const FILE_BYTES_MAX: u64 = 3_000_000;

/// Those of whom one should approve some of the changed files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Owners {
    pub owners: Vec<String>,
    /// GitLab's section.
    pub section: Option<String>,
    pub optional: bool,
    pub approvals: u32,
    /// From the top of the repository.
    pub files: Vec<String>,
}

#[derive(Debug, Default)]
struct Section {
    name: Option<String>,
    optional: bool,
    approvals: u32,
}

#[derive(Debug)]
struct Entry {
    section: usize,
    /// `None`: the files are excluded from the section.
    owners: Option<Vec<String>>,
}

#[derive(Debug, Default)]
struct CodeOwners {
    sections: Vec<Section>,
    entries: Vec<Entry>,
    patterns: Patterns,
    invalid_lines: Vec<usize>,
}

/// The owners of `paths` by the file that `commit` has, and a warning about that file.
pub(super) fn owners_of(
    top: &Repository,
    commit: &str,
    paths: &[String],
) -> Result<(Vec<Owners>, Option<String>), TeamError> {
    for place in PLACES {
        let Some(blob) = top.blob_at(commit, place)? else {
            continue;
        };
        let bytes = top.small_blobs(&[&blob], FILE_BYTES_MAX)?.remove(&blob);
        let text = bytes.ok_or_else(|| "it is larger than 3 MB".to_owned());
        let text = text.and_then(|it| decode(&it).map_err(|error| error.to_string()));
        let has_sections = text
            .iter()
            .flat_map(|it| it.lines())
            .any(|it| heading(it.trim()).is_some());
        let is_gitlab = place == PLACES[3]
            || place != PLACES[0]
                && (has_sections || top.blob_at(commit, ".gitlab-ci.yml")?.is_some());
        let dialect = if is_gitlab {
            Dialect::GitLab
        } else {
            Dialect::GitHub
        };
        return Ok(match text.and_then(|it| CodeOwners::parse(&it, dialect)) {
            Ok(file) => {
                let invalid = file.invalid_lines.first().map(|first| {
                    format!(
                        "{place}: invalid lines are skipped, from line {first} on, {} in all",
                        file.invalid_lines.len()
                    )
                });
                (file.owners_of(paths), invalid)
            }
            Err(error) => (Vec::new(), Some(format!("{place} is not read: {error}"))),
        });
    }
    Ok((Vec::new(), None))
}

/// `^[Name][2] @default`: the section, and the rest of the line.
fn heading(line: &str) -> Option<(Section, &str)> {
    let (name, mut rest) = line
        .trim_start_matches('^')
        .strip_prefix('[')?
        .split_once(']')?;
    let mut approvals = 1;
    if let Some((count, after)) = rest.strip_prefix('[').and_then(|it| it.split_once(']')) {
        (approvals, rest) = (count.parse().unwrap_or(1), after);
    }
    let section = Section {
        name: Some(name.trim().to_owned()),
        optional: line.starts_with('^'),
        approvals: approvals.max(1),
    };
    (!name.is_empty() && rest.chars().next().is_none_or(char::is_whitespace))
        .then_some((section, rest))
}

/// The pattern, which ends at the first space without a backslash, and the rest of the line.
fn split_pattern(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|it: char| {
        let was_escaped = is_escaped;
        is_escaped = it == '\\' && !was_escaped;
        it.is_whitespace() && !was_escaped
    });
    line.split_at(end.unwrap_or(line.len()))
}

/// `None`: GitHub skips a line with a word that is no owner. GitLab skips the word, and has no comments here.
fn owners_in(rest: &str, dialect: Dialect) -> Option<Vec<String>> {
    let is_owner = |word: &&str| {
        word.split_once('@')
            .is_some_and(|(_, after)| !after.is_empty())
    };
    let words = rest.split_whitespace();
    match dialect {
        Dialect::GitHub => {
            let words = words.take_while(|it| !it.starts_with('#'));
            words
                .map(|it| is_owner(&it).then(|| it.to_owned()))
                .collect()
        }
        Dialect::GitLab => Some(
            words
                .filter(is_owner)
                .map(|it| it.trim_matches([',', '#']).to_owned())
                .collect(),
        ),
    }
}

impl CodeOwners {
    fn parse(text: &str, dialect: Dialect) -> Result<Self, String> {
        let (mut file, mut patterns, mut numbers) = (Self::default(), Vec::new(), BTreeMap::new());
        file.sections.push(Section {
            approvals: 1,
            ..Section::default()
        });
        let (mut section, mut defaults) = (0, Vec::new());
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if let Some((new, rest)) = heading(line).filter(|_| dialect == Dialect::GitLab) {
                let name = new.name.as_deref().map(str::to_lowercase);
                section = *numbers.entry(name).or_insert(file.sections.len());
                match file.sections.get_mut(section) {
                    Some(old) => old.optional &= new.optional,
                    None => file.sections.push(new),
                }
                defaults = owners_in(rest, dialect).unwrap_or_default();
                continue;
            }
            let (pattern, rest) = split_pattern(line);
            let excluded = pattern.strip_prefix('!');
            let found = globs(excluded.unwrap_or(pattern), dialect).zip(owners_in(rest, dialect));
            let Some((globs, owners)) =
                found.filter(|_| excluded.is_none() || dialect == Dialect::GitLab)
            else {
                file.invalid_lines.push(number);
                continue;
            };
            let owners = if owners.is_empty() {
                defaults.clone()
            } else {
                owners
            };
            let owners = excluded.is_none().then_some(owners);
            patterns.push(globs);
            file.entries.push(Entry { section, owners });
        }
        file.patterns = Patterns::new(&patterns)?;
        Ok(file)
    }

    fn owners_of(&self, paths: &[String]) -> Vec<Owners> {
        let mut groups: BTreeMap<(usize, &[String]), Vec<String>> = BTreeMap::new();
        for path in paths {
            // In each section the last entry decides, but nothing undoes an exclusion.
            let (mut last, mut excluded) = (BTreeMap::new(), BTreeSet::new());
            for entry in self
                .patterns
                .matching(path)
                .into_iter()
                .map(|it| &self.entries[it])
            {
                match &entry.owners {
                    Some(owners) => drop(last.insert(entry.section, owners.as_slice())),
                    None => drop(excluded.insert(entry.section)),
                }
            }
            last.retain(|section, owners| !excluded.contains(section) && !owners.is_empty());
            for key in last {
                groups.entry(key).or_default().push(path.clone());
            }
        }
        let group = |((section, owners), files): ((usize, &[String]), _)| Owners {
            owners: owners.to_vec(),
            section: self.sections[section].name.clone(),
            optional: self.sections[section].optional,
            approvals: self.sections[section].approvals,
            files,
        };
        groups.into_iter().map(group).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::testing::Sandbox;

    fn assert_owners(text: &str, dialect: Dialect, expected: &[(&str, &str)]) {
        let file = CodeOwners::parse(text, dialect).unwrap();
        for (path, expected) in expected {
            let groups = file.owners_of(&[(*path).to_owned()]).into_iter();
            let groups = groups.map(|it| it.owners.join(" ") + if it.optional { "?" } else { "" });
            assert_eq!(Vec::from_iter(groups).join(", "), *expected, "{path}");
        }
    }

    #[test]
    fn on_github_the_last_match_decides() {
        let text = "* @all\n*.js @js #note @nobody\n/build/logs/ @logs\ndocs/* docs@example.com\napps/ @apps\n\
            /apps/free\n**/cache @cache\n/with\\ space/ @a @org/b\n/pages/[id].ts @pages\n!*.md @not\n*.go typo\n/lib/** @lib\n";
        assert_owners(
            text,
            Dialect::GitHub,
            &[
                ("a/b.js", "@js"),
                ("a/b.JS", "@all"),
                ("build/logs/x/y.js", "@logs"),
                ("a/build/logs/y", "@all"),
                ("docs/a.md", "docs@example.com"),
                ("docs/a/b.md", "@all"),
                ("a/docs/b.md", "@all"),
                ("a/apps/b/c", "@apps"),
                ("apps", "@all"),
                ("apps/free/x", ""),
                ("a/cache/b", "@cache"),
                ("with space/é", "@a @org/b"),
                ("pages/[id].ts", "@pages"),
                ("pages/i.ts", "@all"),
                ("lib/a/b", "@lib"),
                ("a.go", "@all"),
            ],
        );
        assert_eq!(
            CodeOwners::parse(text, Dialect::GitHub)
                .unwrap()
                .invalid_lines,
            [10, 11]
        );
    }

    #[test]
    fn on_gitlab_each_section_decides_for_itself() {
        let text = "* @all\n!*.lock\n/a.lock @late\n[Docs][2] @writers\ndocs/\ninternal/README.md @inner\n\
            ^[Go code]\n*.go @go\n^[DOCS]\n/guide @guide\n\\#odd @@maintainer\n";
        assert_owners(
            text,
            Dialect::GitLab,
            &[
                ("a/docs/b/c.go", "@all, @writers, @go?"),
                ("docs/internal/README.md", "@all, @inner"),
                ("a.lock", ""),
                ("guide", "@all, @guide"),
                ("guide/a", "@all"),
                ("#odd", "@all, @@maintainer"),
            ],
        );
    }

    #[test]
    fn the_first_file_of_the_commit_counts() {
        let tree = Sandbox::new();
        let many = String::from_iter((0..2_000).map(|it| format!("/{it}/ @team{it}\r\n")));
        let commits = [
            tree.commit(&[]),
            tree.commit(&[(".gitlab/CODEOWNERS", "[All] @lab\n*\n")]),
            tree.commit(&[("docs/CODEOWNERS", &format!("\u{feff}* @docs\r\n{many}"))]),
            tree.commit(&[(".github/CODEOWNERS", "* @hub")]),
        ];
        let owners = commits.map(|it| {
            let (groups, warning) = owners_of(&tree.open(), &it, &["1999/a".to_owned()]).unwrap();
            String::from_iter(groups.into_iter().flat_map(|it| it.owners).chain(warning))
        });
        assert_eq!(owners, ["", "@lab", "@team1999", "@hub"]);
    }
}
