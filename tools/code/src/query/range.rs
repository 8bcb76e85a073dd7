//! The definitions in which two commits differ, and what that affects.
//!
//! Both versions of each file are read from git and parsed, so the changes do not depend on the index.

use std::collections::{BTreeMap, BTreeSet};

use super::limits::{DEPENDENTS_MAX, DIFF_FILES_MAX};
use super::worktree::{TreeChanges, Version, parse};
use super::{Change, ChangeKind, CodeGraph, Error, Impact, ImpactOptions, Item};
use crate::git::{FileChange, Repository};
use crate::index::{FILE_BYTES_MAX, rules_for_tracked};
use crate::languages::Language;
use crate::questions::reach::Rules;
use crate::schema::{self, relation};

/// Tests are often further from a change than its other dependents of interest.
const DEPTH: u32 = 10;

/// A changed symbol, with its earlier signature if that differs, or its earlier id if it only moved.
pub(crate) type SymbolChange = (Change, Option<String>, Option<String>);

#[derive(Debug)]
pub(crate) struct Effects {
    /// Without tests and documents.
    pub impact: Impact,
    pub tests: Vec<Item>,
    /// The id of each document, and that of a change which it describes.
    pub documents: BTreeMap<String, String>,
}

impl TreeChanges {
    /// Blocks. `prefix` is what the paths of the repository's directory begin with in the index.
    pub fn of_range(
        repository: &Repository,
        prefix: &str,
        base: &str,
        head: &str,
    ) -> Result<Self, Error> {
        let mut range = Self {
            merge_base: base.to_owned(),
            head: head.to_owned(),
            ..Self::default()
        };
        let mut is_ignored = rules_for_tracked(repository.directory());
        let mut is_ignored = |path: &str| is_ignored(&path[prefix.len()..]);
        range.add(repository, prefix, [base, head], &mut is_ignored)?;
        Ok(range)
    }

    fn add(
        &mut self,
        repository: &Repository,
        prefix: &str,
        [base, head]: [&str; 2],
        is_ignored: &mut dyn FnMut(&str) -> bool,
    ) -> Result<(), Error> {
        let changed = repository.changed_files(base, head)?.into_iter();
        let (submodules, mut files): (Vec<_>, Vec<_>) = changed.partition(|it| it.is_submodule);
        files.retain(|it| {
            Language::of_path(&it.path).is_some_and(|it| !it.is_manifest())
                && !it.is_link
                && !is_ignored(&format!("{prefix}{}", it.path))
        });
        if self.hashes.len() + files.len() > DIFF_FILES_MAX {
            return Err(Error::Invalid(format!(
                "more than {DIFF_FILES_MAX} source files changed; compare with a nearer revision"
            )));
        }
        repository.read_changes(&files, FILE_BYTES_MAX, |file, versions| {
            let path = format!("{prefix}{}", file.path);
            let version = |bytes: Option<&[u8]>| {
                bytes.map_or_else(|| Some(Version::default()), |it| parse(&path, it))
            };
            let [old, new] = versions.map_or([None, None], |it| it.map(version));
            self.compare(path, old, new);
        })?;
        for FileChange { path, old, new, .. } in submodules {
            let prefix = format!("{prefix}{path}/");
            match (repository.nested(&path)?, old, new) {
                _ if is_ignored(&format!("{prefix}file")) => {}
                (Some(inner), Some(old), Some(new)) if inner.has(&old)? && inner.has(&new)? => {
                    self.add(&inner, &prefix, [&old, &new], is_ignored)?;
                }
                _ => self.unreadable.push(prefix),
            }
        }
        Ok(())
    }

    /// The paths of the changed source files and documents.
    pub fn paths(&self) -> BTreeSet<String> {
        self.hashes.iter().map(|it| it.0.clone()).collect()
    }

    pub fn symbols(&self) -> Vec<SymbolChange> {
        let symbols = || self.changes.iter().filter(|it| it.item.is_symbol());
        let moves = Change::moves(symbols());
        let origins = BTreeSet::from_iter(moves.values());
        let change = |it: &Change| {
            let origin = moves.get(&it.item.id).cloned();
            (
                it.clone(),
                self.old_signatures.get(&it.item.id).cloned(),
                origin,
            )
        };
        symbols()
            .filter(|it| !origins.contains(&it.item.id))
            .map(change)
            .collect()
    }
}

impl CodeGraph {
    /// This graph should be that of the range's head. `before` still has what the range removed.
    pub(crate) async fn effects(
        &self,
        range: TreeChanges,
        before: &Self,
    ) -> Result<Effects, Error> {
        let code = range.changes.iter().filter(|it| it.item.kind != "document");
        let (removed, present): (Vec<_>, Vec<_>) =
            code.partition(|it| it.change == ChangeKind::Removed);
        let mut tests = Vec::from_iter(
            present
                .iter()
                .map(|it| it.item.clone())
                .filter(Item::is_test),
        );
        let ids = |changes: &[&Change]| Vec::from_iter(changes.iter().map(|it| it.item.id.clone()));
        let (removed, present) = (ids(&removed), ids(&present));
        let files = present
            .iter()
            .chain(&removed)
            .map(|id| schema::file_id_of(id).to_owned());
        let files = Vec::from_iter(BTreeSet::from_iter(files));

        let options = ImpactOptions {
            depth: DEPTH,
            limit: DEPENDENTS_MAX,
            ..ImpactOptions::default()
        };
        let index = self.index().await?;
        let mut impact = Box::pin(self.impact_of_changes(index, range, &options)).await?;
        // What only imports an affected file is the least likely to notice.
        let is_remote = |it: &super::Dependent| {
            it.distance > 1 && it.path_to_change[0].relation == relation::IMPORTS
        };
        impact.dependents.sort_by_key(is_remote);
        let is_test = |it: &mut super::Dependent| it.item.is_test();
        tests.extend(impact.dependents.extract_if(.., is_test).map(|it| it.item));
        for places in [&mut impact.unresolved, &mut impact.unresolved_references] {
            tests.extend(
                places
                    .extract_if(.., |it| it.item.is_test())
                    .map(|it| it.item),
            );
        }
        let mut seen = BTreeSet::new();
        tests.retain(|it| seen.insert(it.id.clone()));
        let describes = |step: &super::Step| step.relation == relation::DESCRIBES;
        impact
            .dependents
            .retain(|it| !it.path_to_change.iter().any(describes));

        let rules = Rules {
            relations: &[relation::DESCRIBES],
            depth: 1,
            limit: DEPENDENTS_MAX,
            min_confidence: 0.0,
        };
        let mut documents = BTreeMap::new();
        // A link to a symbol says more than one to its file, so it comes later and stays.
        for (graph, seeds) in [(self, files), (self, present), (before, removed)] {
            let found = Box::pin(graph.questions.reach(&seeds, Vec::new(), &rules)).await?;
            let steps = found.routes.into_iter().flat_map(|(_, route)| route.path);
            documents.extend(steps.filter(describes).map(|it| (it.from, it.to)));
        }
        Ok(Effects {
            impact,
            tests,
            documents,
        })
    }
}
