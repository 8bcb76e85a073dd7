//! What depends on a symbol, a file, or the changes of a working tree.

use std::collections::BTreeSet;
use std::path::Path;

use engram_client::types::NeighborhoodRequest;
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::caveats::Lineage;
use super::checkout::blocking;
use super::error::within;
use super::limits::{CANDIDATES_MAX, DEPENDENTS_MAX, DEPTH_MAX, SEEDS_MAX};
use super::reach::{Arrival, Rules};
use super::reads::{below, equals};
use super::worktree::{self, TreeChanges};
use super::{Caveat, Change, ChangeKind, CodeGraph, Error, Index, Item, Step, Unresolved};
use crate::languages::SymbolKind;
use crate::schema::{self, property, relation};

const RELATIONS: [&str; 5] = [
    relation::CALLS,
    relation::REFERENCES,
    relation::IMPORTS,
    relation::IMPLEMENTS,
    relation::DESCRIBES,
];
/// The relation and the confidence of an unresolved call that has the name of a removed symbol.
const MAY_CALL: (&str, f64) = ("MAY_CALL", 0.25);

/// The bounds of [`CodeGraph::impact`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ImpactOptions {
    /// Most steps from the change to a dependent.
    pub depth: u32,
    /// Most dependents.
    pub limit: usize,
    /// Leaves out the paths whose confidence is lower.
    pub min_confidence: f64,
}

impl Default for ImpactOptions {
    fn default() -> Self {
        Self {
            depth: 6,
            limit: 50,
            min_confidence: 0.0,
        }
    }
}

impl ImpactOptions {
    fn check(&self) -> Result<(), Error> {
        within("the depth", self.depth, 1, DEPTH_MAX)?;
        within("the limit", self.limit, 1, DEPENDENTS_MAX)?;
        within("the least confidence", self.min_confidence, 0.0, 1.0)
    }
}

/// The answer of [`CodeGraph::impact`] and [`CodeGraph::impact_of_diff`].
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Impact {
    pub index: Index,
    /// What was asked about. Its members count as a part of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub symbol: Option<Item>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diff: Option<WorktreeDiff>,
    /// The most confident first, and then the nearest.
    pub dependents: Vec<Dependent>,
    /// There are more dependents than the limit.
    pub truncated: bool,
    /// The search stopped at the greatest depth, and there may be dependents beyond it.
    pub depth_reached: bool,
    /// Places with unresolved calls of a changed symbol's name. They may depend on it too.
    pub unresolved: Vec<Unresolved>,
    pub unresolved_truncated: bool,
    /// As `unresolved`, for imports and for the uses that are not calls.
    pub unresolved_references: Vec<Unresolved>,
    pub unresolved_references_truncated: bool,
    /// If no code depends on it: why some may nevertheless.
    pub caveats: Vec<Caveat>,
}

#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Dependent {
    #[serde(flatten)]
    pub item: Item,
    /// The product of the confidences along the path.
    pub confidence: f64,
    /// The number of steps in the path.
    pub distance: usize,
    /// The most confident path from this dependent to what changes.
    pub path_to_change: Vec<Step>,
}

/// What a working tree changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct WorktreeDiff {
    /// The commit that the tree is compared with.
    pub merge_base: String,
    /// The commit that is checked out.
    pub head: String,
    pub changes: Vec<Change>,
    /// The index is not from this working tree, so dependents may be missing or gone.
    pub stale: bool,
    /// Changed files of which the index has another version.
    pub stale_files: Vec<String>,
    /// Changed files of which a version cannot be indexed. All their indexed symbols count as changed.
    pub unreadable_files: Vec<String>,
}

impl Impact {
    fn reaches_no_code(&self) -> bool {
        let mut steps = self
            .dependents
            .iter()
            .filter_map(|it| it.path_to_change.first());
        !self.truncated && steps.all(|step| step.relation == relation::DESCRIBES)
    }
}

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
    /// What depends on a symbol or a file. `symbol` is as for [`Self::callers`].
    ///
    /// # Errors
    /// See [`Error`].
    pub fn impact<'a>(
        &'a self,
        symbol: &'a str,
        options: &'a ImpactOptions,
    ) -> BoxFuture<'a, Result<Impact, Error>> {
        Box::pin(async move {
            options.check()?;
            let (index, symbol) = self.lookup(symbol).await?;
            let seeds = self.with_members(&symbol).await?;
            let mut impact = self.impact_from(index, &seeds, Vec::new(), options).await?;
            if impact.reaches_no_code() {
                let has_places = impact.unresolved.len() + impact.unresolved_references.len() > 0;
                impact.caveats = Box::pin(self.caveats(&impact.index, &symbol, has_places)).await?;
            }
            Ok(Impact {
                symbol: Some(symbol),
                ..impact
            })
        })
    }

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
        let (inside, has_more) = self.list_any(unreadable.collect(), SEEDS_MAX).await?;
        seeds.extend(inside);
        if has_more || seeds.len() > SEEDS_MAX {
            return Err(too_many_seeds("the diff", "compare with a nearer revision"));
        }
        let stale_files = self.stale_files(&tree).await?;
        let broken = self.calls_of_removed(&tree.changes).await?;
        let stale = !stale_files.is_empty() || index.commit.as_ref() != Some(&tree.head);
        let mut impact = self.impact_from(index, &seeds, broken, options).await?;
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
        let indexed = self.items(ids.collect()).await?;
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
        let (places, _) = self.unresolved_calls(&names, DEPENDENTS_MAX + 1).await?;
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

    async fn with_members(&self, item: &Item) -> Result<Vec<Item>, Error> {
        let is_leaf = [SymbolKind::Function, SymbolKind::Method]
            .iter()
            .any(|it| it.name() == item.kind);
        let (members, has_more) = if !item.is_symbol() {
            self.list_any(vec![equals(property::PATH, &item.path)], SEEDS_MAX)
                .await?
        } else if is_leaf {
            (vec![item.clone()], false)
        } else {
            let request = NeighborhoodRequest {
                ids: vec![item.id.clone()],
                relations: vec![relation::CONTAINS.to_owned()],
                limit: SEEDS_MAX as u32,
                ..Default::default()
            };
            let found = Box::pin(self.space.neighborhood(request)).await?;
            let ids = found.members.into_iter().map(|member| member.id).collect();
            (
                self.items(ids).await?.into_values().collect(),
                found.truncated,
            )
        };
        match has_more {
            true => Err(too_many_seeds(&item.id, "ask about one of them")),
            false => Ok(members),
        }
    }

    async fn impact_from(
        &self,
        index: Index,
        seeds: &[Item],
        known: Vec<Arrival>,
        options: &ImpactOptions,
    ) -> Result<Impact, Error> {
        let rules = Rules {
            relations: &RELATIONS,
            depth: options.depth,
            limit: options.limit,
            min_confidence: options.min_confidence,
        };
        let ids = Vec::from_iter(seeds.iter().map(|seed| seed.id.clone()));
        let possible = self.possible_users(seeds, options.limit);
        let (reach, (mut calls, mut uses)) =
            futures::try_join!(Box::pin(self.reach(&ids, known, &rules)), possible)?;
        let mut items = self
            .items(reach.routes.iter().map(|(id, _)| id.clone()).collect())
            .await?;
        for places in [&mut calls.0, &mut uses.0] {
            places.retain(|it| !items.contains_key(&it.item.id) && !ids.contains(&it.item.id));
        }
        let dependents = reach.routes.into_iter().filter_map(|(id, route)| {
            Some(Dependent {
                item: items.remove(&id)?,
                confidence: route.confidence,
                distance: route.path.len(),
                path_to_change: route.path,
            })
        });
        Ok(Impact {
            index,
            symbol: None,
            diff: None,
            dependents: dependents.collect(),
            truncated: reach.is_cut,
            depth_reached: reach.is_depth_reached,
            unresolved: calls.0,
            unresolved_truncated: calls.1,
            unresolved_references: uses.0,
            unresolved_references_truncated: uses.1,
            caveats: Vec::new(),
        })
    }
}

fn too_many_seeds(what: &str, next: &str) -> Error {
    Error::Invalid(format!("{what} has more than {SEEDS_MAX} symbols; {next}"))
}
