//! A team's own kinds of conflict, as tree-sitter queries. Everything here blocks.
//!
//! A query finds the definitions of things that the code graph does not know, such as routes, and its
//! capture `@key` names each. The two kinds of conflict between symbols then apply to these keys.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use serde::Deserialize;
use tree_sitter::{
    Node, Query, QueryCursor, QueryCursorOptions, QueryCursorState, StreamingIterator as _,
};

use super::patterns::Patterns;
use crate::encoding::decode;
use crate::git::Repository;
use crate::index::FILE_BYTES_MAX;
use crate::languages::{Language, grammar, syntax_tree};
use crate::query::ChangeKind;
use crate::query::limits::DIFF_FILES_MAX;

const NAME_BYTES_MAX: usize = 64;
const KEY_BYTES_MAX: usize = 256;
/// The matches of one rule in the files that one branch changed.
const MATCHES_MAX: usize = 100_000;
/// Matches that are begun and not yet decided.
const OPEN_MATCHES_MAX: u32 = 4_096;
/// A query reports progress about every 100 steps, and may report once for each byte of the file.
const FREE_REPORTS: usize = 1_000;
const LANGUAGES: [Language; 6] = [
    Language::Rust,
    Language::Python,
    Language::TypeScript,
    Language::Tsx,
    Language::JavaScript,
    Language::Go,
];

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RuleText {
    pub name: String,
    language: String,
    query: String,
    uses: Option<String>,
    #[serde(default)]
    paths: Vec<String>,
}

pub(super) struct Rule {
    pub name: String,
    paths: Patterns,
    /// For each grammar, the query for definitions and then, perhaps, that for uses.
    queries: Vec<(Language, Vec<Query>)>,
}

/// What a branch did with one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Touch {
    pub path: String,
    pub line: u32,
    pub change: ChangeKind,
    /// Equal if two branches made the same change.
    result: BTreeSet<(String, u64)>,
}

/// What a branch did, by key.
#[derive(Debug, Default)]
pub(super) struct Touches {
    definitions: BTreeMap<String, Touch>,
    uses: BTreeMap<String, Touch>,
}

#[derive(Debug)]
struct Match {
    path: String,
    line: u32,
    /// The hash of the captured texts.
    text: u64,
    /// The hash of the top-level statement around them.
    context: u64,
}

/// By key, the matches in the old and in the new versions of the changed files.
type Matches = BTreeMap<String, [Vec<Match>; 2]>;

fn compile(language: Language, field: &str, source: &str) -> Result<Query, String> {
    let grammar = grammar(language).ok_or("the language has no grammar")?;
    let query = Query::new(&grammar, source).map_err(|error| format!("{field}: {error}"))?;
    if let Some(unknown) =
        (0..query.pattern_count()).find_map(|it| query.general_predicates(it).first())
    {
        let name = &unknown.operator;
        return Err(format!(
            "{field}: #{name} is not #eq?, #match?, #any-of? or their negation"
        ));
    }
    match query.capture_index_for_name("key") {
        Some(_) => Ok(query),
        None => Err(format!("{field}: it needs a capture @key")),
    }
}

impl Rule {
    pub fn new(text: RuleText) -> Result<Self, String> {
        if !(1..=NAME_BYTES_MAX).contains(&text.name.len()) {
            return Err(format!("the name must have 1 to {NAME_BYTES_MAX} bytes"));
        }
        let Some(language) = LANGUAGES.into_iter().find(|it| it.name() == text.language) else {
            let known = LANGUAGES.map(Language::name).join(", ");
            return Err(format!(
                "the language {:?} is none of {known}",
                text.language
            ));
        };
        let queries_of = |language| {
            let uses = text.uses.iter().map(|it| compile(language, "uses", it));
            let all = [compile(language, "query", &text.query)]
                .into_iter()
                .chain(uses);
            Ok::<_, String>((language, all.collect::<Result<_, _>>()?))
        };
        let mut queries = vec![queries_of(language)?];
        // TSX lacks only the old form of a type assertion.
        queries.extend(
            (language == Language::TypeScript)
                .then(|| queries_of(Language::Tsx).ok())
                .flatten(),
        );
        Ok(Self {
            paths: Patterns::of_paths(&text.paths)?,
            name: text.name,
            queries,
        })
    }

    fn queries_for(&self, path: &str) -> Option<&(Language, Vec<Query>)> {
        let language = Language::of_path(path).filter(|_| self.paths.admit(path))?;
        self.queries.iter().find(|it| it.0 == language)
    }

    /// The error says why the rule cannot be applied to these commits.
    pub fn touches(
        &self,
        repository: &Repository,
        base: &str,
        tip: &str,
    ) -> Result<Touches, String> {
        let has = |commit| repository.has(commit).map_err(|it| it.to_string());
        if !has(base)? || !has(tip)? {
            return Err("this clone lacks its commits; push and fetch them".to_owned());
        }
        let mut files = repository
            .changed_files(base, tip)
            .map_err(|it| it.to_string())?;
        files.retain(|it| !it.is_link && !it.is_submodule && self.queries_for(&it.path).is_some());
        if files.len() > DIFF_FILES_MAX {
            return Err(format!("more than {DIFF_FILES_MAX} files changed"));
        }
        let (mut found, mut room) = ([Matches::new(), Matches::new()], MATCHES_MAX);
        let mut result = Ok(());
        // As for the indexer, a file that is too large or no text does not count.
        let read = repository.read_changes(&files, FILE_BYTES_MAX, |file, versions| {
            for (version, bytes) in versions.into_iter().flatten().enumerate() {
                if let Some(text) = bytes
                    .and_then(|it| decode(it).ok())
                    .filter(|_| result.is_ok())
                {
                    result = self.search(&file.path, &text, |query, key, found_match| {
                        room = room.checked_sub(1)?;
                        found[query].entry(key).or_default()[version].push(found_match);
                        Some(())
                    });
                }
            }
        });
        read.map_err(|it| it.to_string()).and(result)?;
        let [definitions, uses] =
            found.map(|matches| matches.into_iter().filter_map(touch).collect());
        Ok(Touches { definitions, uses })
    }

    /// `each` gets the number of the query, and ends the search with `None`.
    fn search(
        &self,
        path: &str,
        text: &str,
        mut each: impl FnMut(usize, String, Match) -> Option<()>,
    ) -> Result<(), String> {
        let too_hard = || format!("it takes too many steps, or matches too often, in {path}");
        let Some((language, queries)) = self.queries_for(path) else {
            return Ok(());
        };
        let tree =
            syntax_tree(*language, text).ok_or_else(|| format!("{path} cannot be parsed"))?;
        let (root, bytes) = (tree.root_node(), |it: Node<'_>| {
            text.as_bytes().get(it.byte_range()).unwrap_or_default()
        });
        let mut walk = root.walk();
        let statements = Vec::from_iter(
            root.children(&mut walk)
                .map(|it| (it.end_byte(), seahash::hash(bytes(it)))),
        );
        for (number, query) in queries.iter().enumerate() {
            let (mut cursor, mut reports) = (QueryCursor::new(), FREE_REPORTS + text.len());
            cursor.set_match_limit(OPEN_MATCHES_MAX);
            let mut progress = |_: &QueryCursorState| {
                reports = reports.saturating_sub(1);
                if reports == 0 {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            };
            let options = QueryCursorOptions::new().progress_callback(&mut progress);
            let mut matches = cursor.matches_with_options(query, root, text.as_bytes(), options);
            while let Some(found) = matches.next() {
                let keys =
                    found.nodes_for_capture_index(query.capture_index_for_name("key").unwrap_or(0));
                let keys = Vec::from_iter(keys);
                let Some(first) = keys.first() else {
                    continue;
                };
                let captured = Vec::from_iter(found.captures().iter().map(|it| bytes(it.node)));
                let statement = statements.partition_point(|(end, _)| *end <= first.start_byte());
                let found = Match {
                    path: path.to_owned(),
                    line: first.start_position().row as u32 + 1,
                    text: seahash::hash(&captured.join(&0)),
                    context: statements.get(statement).map_or(0, |it| it.1),
                };
                each(number, key_of(keys.iter().map(|it| bytes(*it))), found)
                    .ok_or_else(too_hard)?;
            }
            drop(matches);
            if reports == 0 || cursor.did_exceed_match_limit() {
                return Err(too_hard());
            }
        }
        Ok(())
    }
}

/// Several captures make one key. The kind of quotes does not matter.
fn key_of<'a>(parts: impl Iterator<Item = &'a [u8]>) -> String {
    let part = |it| {
        String::from_utf8_lossy(it)
            .trim_matches(['"', '\'', '`'])
            .to_owned()
    };
    let key = Vec::from_iter(parts.map(part)).join(" ");
    match key.len() {
        0..=KEY_BYTES_MAX => key,
        _ => format!(
            "{}~{}",
            &key[..key.floor_char_boundary(KEY_BYTES_MAX)],
            crate::schema::hash_text(&key)
        ),
    }
}

/// `None` if the matches at most moved.
fn touch((key, [old, new]): (String, [Vec<Match>; 2])) -> Option<(String, Touch)> {
    let texts = |matches: &[Match]| {
        let mut texts = Vec::from_iter(matches.iter().map(|it| it.text));
        texts.sort_unstable();
        texts
    };
    if texts(&old) == texts(&new) {
        return None;
    }
    let change = match new.len() {
        0 => ChangeKind::Removed,
        count if count > old.len() => ChangeKind::Added,
        count if count == old.len() => ChangeKind::Signature,
        _ => ChangeKind::Body,
    };
    let contexts = BTreeSet::from_iter(old.iter().map(|it| it.context));
    let edited = new.iter().find(|it| !contexts.contains(&it.context));
    let place = edited.or(new.first()).or(old.first())?;
    let touch = Touch {
        path: place.path.clone(),
        line: place.line,
        change,
        result: new.iter().map(|it| (it.path.clone(), it.context)).collect(),
    };
    Some((key, touch))
}

impl Touches {
    /// Each key with what this branch and the other did.
    pub fn conflicts<'a>(&'a self, other: &'a Self) -> Vec<(&'a str, [&'a Touch; 2])> {
        let mut found = Vec::new();
        for (key, own) in &self.definitions {
            if let Some(theirs) = other
                .definitions
                .get(key)
                .filter(|it| it.result != own.result)
            {
                found.push((key.as_str(), [own, theirs]));
            }
        }
        found.extend(self.broken_uses(other));
        found.extend(
            other
                .broken_uses(self)
                .map(|(key, [theirs, own])| (key, [own, theirs])),
        );
        found
    }

    fn broken_uses<'a>(
        &'a self,
        user: &'a Self,
    ) -> impl Iterator<Item = (&'a str, [&'a Touch; 2])> {
        self.definitions.iter().filter_map(|(key, own)| {
            let breaks = own.change == ChangeKind::Removed && !user.definitions.contains_key(key);
            let theirs = user
                .uses
                .get(key)
                .filter(|it| breaks && it.change == ChangeKind::Added)?;
            Some((key.as_str(), [own, theirs]))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::testing::Sandbox;

    #[test]
    fn keys_conflict_as_symbols_do() {
        let rule = Rule::new(RuleText {
            name: "route".to_owned(),
            language: "python".to_owned(),
            query: "(decorator (call arguments: (argument_list . (string) @key)))".to_owned(),
            uses: Some(r#"(call function: (identifier) @f arguments: (argument_list (string) @key) (#eq? @f "visit"))"#.to_owned()),
            paths: vec!["app/".to_owned()],
        });
        let (rule, tree) = (rule.ok().unwrap(), Sandbox::new());
        let route = |path: &str, name: &str| format!("@get({path})\ndef {name}(): pass\n");
        let (old, moved, alike) = (
            route("'/old'", "old"),
            route("'/moved'", "moved"),
            route("'/alike'", "alike"),
        );
        let base = tree.commit(&[("app/main.py", &format!("{old}{moved}"))]);
        let a = tree.commit(&[
            (
                "app/main.py",
                &format!("{alike}{}", route("'/new'", "first")),
            ),
            ("app/moved.py", &moved),
            ("other.py", &route("'/outside'", "first")),
        ]);
        tree.git(&format!("switch -qd {base}"));
        let b = tree.commit(&[
            (
                "app/main.py",
                &format!("{old}{moved}{alike}{}", route("\"/new\"", "second")),
            ),
            ("app/client.py", "visit('/moved')\nvisit('/old')\n"),
            ("other.py", &route("'/outside'", "second")),
        ]);
        let [a, b] = [a, b].map(|tip| rule.touches(&tree.open(), &base, &tip).unwrap());
        let side = |it: &Touch| format!("{}:{} {}", it.path, it.line, it.change.describe());
        let lines = |a: &Touches, b: &Touches| {
            let found = a.conflicts(b).into_iter();
            Vec::from_iter(
                found.map(|(key, sides)| format!("{key} {}", sides.map(side).join(", "))),
            )
        };
        assert_eq!(
            lines(&a, &b),
            [
                "/new app/main.py:3 added, app/main.py:7 added",
                "/old app/main.py:1 removed, app/client.py:2 added"
            ]
        );
        assert_eq!(
            lines(&b, &a)[1],
            "/old app/client.py:2 added, app/main.py:1 removed"
        );
        assert!(
            rule.touches(&tree.open(), &base, &"a".repeat(40))
                .unwrap_err()
                .contains("fetch")
        );
    }
}
