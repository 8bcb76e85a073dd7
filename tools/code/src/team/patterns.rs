//! Patterns of paths, as CODEOWNERS and the hooks file have them.

use globset::{Glob, GlobBuilder, GlobSet, GlobSetBuilder};

/// One automaton for more patterns could exceed its size limit.
const PATTERNS_PER_SET: usize = 256;

/// The two forges read the same pattern differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    /// As `.gitignore`, except that `docs/*` does not reach into subdirectories.
    GitHub,
    /// Only a leading `/` anchors a pattern, and only a trailing one makes it a directory.
    GitLab,
}

/// Numbered patterns. It is empty by default.
#[derive(Debug, Default)]
pub(super) struct Patterns {
    /// Each with the number of the pattern that each of its globs came from.
    sets: Vec<(GlobSet, Vec<usize>)>,
}

/// The globs that together match what a pattern does. `None`: the pattern is malformed.
pub(super) fn globs(pattern: &str, dialect: Dialect) -> Option<Vec<Glob>> {
    let (mut body, mut is_escaped) = (String::new(), false);
    for character in pattern.trim_matches('/').chars() {
        let is_literal =
            "{}".contains(character) || dialect == Dialect::GitHub && "[]".contains(character);
        body.extend((is_literal && !is_escaped).then_some('\\'));
        body.push(character);
        is_escaped = character == '\\' && !is_escaped;
    }
    let is_anchored = pattern.starts_with('/') || dialect == Dialect::GitHub && body.contains('/');
    let path = match is_anchored || body.starts_with("**/") {
        true => body.clone(),
        false => format!("**/{body}"),
    };
    let below = format!("{path}/**");
    let forms = match dialect {
        _ if body.is_empty() || body == "**" => vec!["**".to_owned()],
        _ if pattern.ends_with('/') => vec![below],
        Dialect::GitHub if !path.ends_with("/*") && path != "*" => vec![path, below],
        // There, `**` spans directories only before a `/`.
        Dialect::GitLab if path.ends_with("/**") => vec![path[..path.len() - 1].to_owned()],
        _ => vec![path],
    };
    let glob = |form: &String| {
        let mut builder = GlobBuilder::new(form);
        builder
            .literal_separator(true)
            .backslash_escape(true)
            .build()
            .ok()
    };
    forms.iter().map(glob).collect()
}

impl Patterns {
    /// The error says why they are too large.
    pub fn new(patterns: &[Vec<Glob>]) -> Result<Self, String> {
        let mut sets = Vec::new();
        for (chunk, patterns) in patterns.chunks(PATTERNS_PER_SET).enumerate() {
            let (mut set, mut numbers) = (GlobSetBuilder::new(), Vec::new());
            for (number, globs) in (chunk * PATTERNS_PER_SET..).zip(patterns) {
                for glob in globs {
                    set.add(glob.clone());
                    numbers.push(number);
                }
            }
            sets.push((set.build().map_err(|it| it.to_string())?, numbers));
        }
        Ok(Self { sets })
    }

    /// The patterns of a hooks file. None at all match every path.
    pub fn of_paths(patterns: &[String]) -> Result<Self, String> {
        let parse = |it: &String| {
            let globs =
                globs(it, Dialect::GitHub).filter(|_| !it.is_empty() && !it.starts_with('!'));
            globs.ok_or_else(|| format!("{it:?} is not a pattern of paths"))
        };
        Self::new(&patterns.iter().map(parse).collect::<Result<Vec<_>, _>>()?)
    }

    /// The numbers of the patterns that match, in ascending order.
    pub fn matching(&self, path: &str) -> Vec<usize> {
        let mut found = Vec::new();
        for (set, numbers) in &self.sets {
            found.extend(set.matches(path).into_iter().map(|it| numbers[it]));
        }
        found
    }

    pub fn admit(&self, path: &str) -> bool {
        self.sets.is_empty() || self.sets.iter().any(|(set, _)| set.is_match(path))
    }
}
