//! What depends on the changes of a working tree.

use std::collections::BTreeSet;
use std::path::Path;

use futures::future::BoxFuture;

use super::checkout::blocking;
use super::limits::{CANDIDATES_MAX, DEPENDENTS_MAX, SEEDS_MAX};
use super::worktree::{self, TreeChanges};
use super::{
    Caveat, Change, ChangeKind, CodeGraph, Error, Impact, ImpactOptions, Index, Step, Unresolved,
    WorktreeDiff,
};
use crate::questions::caveats::Lineage;
use crate::questions::impact::too_many_seeds;
use crate::questions::reach::Arrival;
use crate::questions::reads::{below, equals};
use crate::schema::{self, property};

/// The relation and the confidence of an unresolved call that has the name of a removed symbol.
const MAY_CALL: (&str, f64) = ("MAY_CALL", 0.25);

/// Those that follow from the definitions of the changed symbols, and from the index.
fn caveats_of_changes(index: &Index, changes: &[Change]) -> Vec<Caveat> {
    let symbols = changes
        .iter()
        .filter(|it| it.item.is_symbol() && it.change != ChangeKind::Added);
    let first = symbols.filter_map(|Change { item, .. }| {
        let caveat = item
            .caveats(Lineage::default())
            .into_iter()
            .min_by_key(|it| it.kind)?;
        Some(caveat.kind.because(format!("{}: {}", item.id, caveat.text)))
    });
    first.take(CANDIDATES_MAX).chain(index.caveats()).collect()
}

impl CodeGraph {
    /// What depends on the definitions that the working tree around `directory` has changed since
    /// its merge base with the git revision `against`. If this graph names neither a branch nor a
    /// point, the index of the tree's git branch answers where there is one.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn impact_of_diff<'a>(
        &'a self,
        directory: &'a Path,
        against: &'a str,
        options: &'a ImpactOptions,
    ) -> BoxFuture<'a, Result<Impact, Error>> {
        Box::pin(async move {
            options.check()?;
            let graph = self.checked_out(directory).await?;
            let index = graph.index().await?;
            let name = index
                .checkout
                .as_ref()
                .and_then(|it| it.repository.as_ref());
            let prefix = name.map_or_else(String::new, |name| format!("{name}/"));
            let sample = graph.sample_paths(&prefix).await?;
            let (directory, against) = (directory.to_owned(), against.to_owned());
            let tree =
                blocking(move || worktree::changes(&directory, &against, (&prefix, &sample)))
                    .await??;
            Box::pin(graph.impact_of_changes(index, tree, options)).await
        })
    }

    pub(super) async fn impact_of_changes(
        &self,
        index: Index,
        tree: TreeChanges,
        options: &ImpactOptions,
    ) -> Result<Impact, Error> {
        let mut seeds = Vec::from_iter(tree.changes.iter().map(|change| change.item.clone()));
        let unreadable = tree
            .unreadable
            .iter()
            .map(|path| match path.strip_suffix('/') {
                Some(directory) => below(directory),
                None => equals(property::PATH, path),
            });
        let (inside, has_more) = self
            .questions
            .list_any(unreadable.collect(), SEEDS_MAX)
            .await?;
        seeds.extend(inside);
        if has_more || seeds.len() > SEEDS_MAX {
            return Err(too_many_seeds("the diff", "compare with a nearer revision"));
        }
        let stale_files = self.stale_files(&tree).await?;
        let broken = self.calls_of_removed(&tree.changes).await?;
        let stale = !stale_files.is_empty() || index.commit.as_ref() != Some(&tree.head);
        let mut impact = self
            .questions
            .impact_from(index, &seeds, broken, options)
            .await?;
        if impact.reaches_no_code() && !seeds.is_empty() {
            impact.caveats = caveats_of_changes(&impact.index, &tree.changes);
        }
        let diff = WorktreeDiff {
            merge_base: tree.merge_base,
            head: tree.head,
            changes: tree.changes,
            stale,
            stale_files,
            unreadable_files: tree.unreadable,
        };
        Ok(Impact {
            diff: Some(diff),
            ..impact
        })
    }

    async fn stale_files(&self, tree: &TreeChanges) -> Result<Vec<String>, Error> {
        let ids = tree.hashes.iter().map(|(path, _)| schema::file_id(path));
        let indexed = self.questions.items(ids.collect()).await?;
        let stale = tree.hashes.iter().filter(|(path, hash)| {
            let file = indexed
                .get(&schema::file_id(path))
                .filter(|it| it.details.is_live);
            file.map(|it| &it.details.file_hash) != hash.as_ref()
        });
        Ok(stale.map(|(path, _)| path.clone()).collect())
    }

    /// An index of the changed tree has no association to a removed symbol: its callers are unresolved.
    async fn calls_of_removed(&self, changes: &[Change]) -> Result<Vec<Arrival>, Error> {
        let removed = changes
            .iter()
            .filter(|it| it.change == ChangeKind::Removed && it.item.is_symbol());
        let removed = Vec::from_iter(removed.map(|change| &change.item));
        let names = BTreeSet::from_iter(removed.iter().map(|item| item.details.name.as_str()));
        let (places, _) = self
            .questions
            .unresolved_calls(&names, DEPENDENTS_MAX + 1)
            .await?;
        let arrival = |place: Unresolved| {
            let callee = removed
                .iter()
                .find(|it| place.names.contains(&it.details.name))?;
            let (relation, confidence) = (MAY_CALL.0.to_owned(), MAY_CALL.1);
            Some((
                Step {
                    from: place.item.id,
                    relation,
                    to: callee.id.clone(),
                    via: None,
                },
                confidence,
            ))
        };
        Ok(places.into_iter().filter_map(arrival).collect())
    }
}
