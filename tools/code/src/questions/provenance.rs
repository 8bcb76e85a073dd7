//! What an answer is from, and what that lacks.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use super::Error;
use crate::schema::IndexState;

const COMMIT_DIGITS: usize = 12;

/// What an answer is from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Index {
    pub space: String,
    /// Null without git.
    pub commit: Option<String>,
    pub git_branch: Option<String>,
    /// The indexed tree had uncommitted changes.
    pub dirty: bool,
    /// When the tree was read, in milliseconds since the Unix epoch.
    pub indexed_millis: u64,
    /// False while the indexer writes, or after it was interrupted. The answer may then be wrong.
    pub complete: bool,
    /// False if an older version wrote the index, without the uses that are not calls.
    pub has_references: bool,
    /// Source files that the indexer refused.
    pub skipped: Files,
    /// Source files that it did not read, such as those of another language.
    pub unread: Files,
    /// Source files of which a syntax error or a limit may have hidden a part.
    pub partial: Files,
    /// In a space of several repositories: the commit of each.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub repositories: BTreeMap<String, Option<String>>,
    /// The working tree by which the branch was chosen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkout: Option<Checkout>,
    /// Why the answer may be wrong or incomplete.
    pub warnings: Vec<String>,
}

/// Some files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Files {
    pub count: u64,
    /// The first few.
    pub paths: Vec<String>,
}

/// What is checked out in the indexed repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Checkout {
    /// Null for a detached HEAD.
    pub git_branch: Option<String>,
    pub commit: Option<String>,
    /// False if it has no index, so that the answer is for the default branch.
    pub indexed: bool,
    /// Its name in a space of several repositories.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
}

impl Index {
    pub(crate) fn new(
        space: &str,
        state: Option<IndexState>,
        checkout: Option<Checkout>,
    ) -> Result<Self, Error> {
        let space = space.to_owned();
        let Some(state) = state else {
            return Err(Error::NotIndexed { space });
        };
        let name = checkout.as_ref().and_then(|it| it.repository.as_ref());
        let own = name
            .and_then(|it| state.repositories.get(it))
            .unwrap_or(&state);
        let files = |count, paths: &[String]| Files {
            count,
            paths: paths.to_vec(),
        };
        let repositories = state.repositories.iter();
        let mut index = Self {
            space,
            commit: own.commit.clone(),
            git_branch: own.git_branch.clone(),
            dirty: own.dirty,
            indexed_millis: own.indexed_millis,
            complete: state.complete && state.repositories.values().all(|it| it.complete),
            // A first run that has not finished has no format yet.
            has_references: state.format > 0 || state.indexed_millis == 0,
            skipped: files(state.skipped, &state.skipped_paths),
            unread: files(state.unread, &state.unread_paths),
            partial: files(state.partial, &state.partial_paths),
            repositories: repositories
                .map(|(name, it)| (name.clone(), it.commit.clone()))
                .collect(),
            checkout,
            warnings: Vec::new(),
        };
        index.warnings = index.shortcomings();
        Ok(index)
    }

    fn shortcomings(&self) -> Vec<String> {
        let space = &self.space;
        let incomplete = (!self.complete).then(|| {
            format!("{space} is being indexed, or its last run was interrupted; the answer may mix two states of the tree")
        });
        let old = (!self.has_references).then(|| {
            format!("an older version indexed {space}, and stored no uses other than calls; run engram code index again")
        });
        let warnings = [
            self.checkout
                .as_ref()
                .and_then(|it| self.difference_from(it)),
            incomplete,
            old,
            self.skipped.warning("skipped"),
            self.unread.warning("not read"),
            self.partial.warning("indexed only in part"),
        ];
        warnings.into_iter().flatten().collect()
    }

    fn difference_from(&self, checkout: &Checkout) -> Option<String> {
        if !checkout.indexed {
            let own = checkout.git_branch.as_ref();
            let own = own.map_or_else(
                || "the detached HEAD".to_owned(),
                |it| format!("the branch {it}"),
            );
            let other = self.git_branch.as_ref().unwrap_or(&self.space);
            return Some(format!(
                "{own} is not indexed, so the answer is for {other}; run engram code index"
            ));
        }
        let head = checkout
            .commit
            .as_ref()
            .filter(|_| checkout.commit != self.commit)?;
        Some(format!(
            "the index is not from the checked-out commit {head:.COMMIT_DIGITS$}; run engram code index"
        ))
    }
}

impl Files {
    fn warning(&self, fate: &str) -> Option<String> {
        let files = match self.count {
            0 => return None,
            1 => "1 source file was".to_owned(),
            count => format!("{count} source files were"),
        };
        let more = if self.count > self.paths.len() as u64 {
            ", …"
        } else {
            ""
        };
        let paths = match self.paths.is_empty() {
            true => String::new(),
            false => format!(": {}{more}", self.paths.join(", ")),
        };
        Some(format!("{files} {fate}, so uses may be missing{paths}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_index_of_an_older_version_says_what_it_lacks() {
        let old = r#"{"complete": true, "indexed_millis": 7, "files": 3, "skipped": 2}"#;
        let index = Index::new("repo", serde_json::from_str(old).ok(), None).unwrap();
        assert!(index.warnings[0].contains("older version"));
        assert_eq!(
            index.warnings[1..],
            ["2 source files were skipped, so uses may be missing"]
        );
        assert_eq!(index.caveats().len(), 2);
    }
}
