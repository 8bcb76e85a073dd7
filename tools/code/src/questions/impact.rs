//! What depends on a symbol or a file.

use engram_proto::v1::NeighborhoodRequest;
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::error::within;
use super::limits::{DEPENDENTS_MAX, DEPTH_MAX, SEEDS_MAX};
use super::reach::{Arrival, Rules};
use super::reads::equals;
use super::{Caveat, Change, Error, Index, Item, Questions, Step, Unresolved};
use crate::schema::{SymbolKind, property, relation};

const RELATIONS: [&str; 5] = [
    relation::CALLS,
    relation::REFERENCES,
    relation::IMPORTS,
    relation::IMPLEMENTS,
    relation::DESCRIBES,
];

/// The bounds of [`Questions::impact`].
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
    pub(crate) fn check(&self) -> Result<(), Error> {
        within("the depth", self.depth, 1, DEPTH_MAX)?;
        within("the limit", self.limit, 1, DEPENDENTS_MAX)?;
        within("the least confidence", self.min_confidence, 0.0, 1.0)
    }
}

/// The answer of [`Questions::impact`] and of `impact_of_diff`.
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
    pub(crate) fn reaches_no_code(&self) -> bool {
        let mut steps = self
            .dependents
            .iter()
            .filter_map(|it| it.path_to_change.first());
        !self.truncated && steps.all(|step| step.relation == relation::DESCRIBES)
    }
}

impl Questions {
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
            let found = self.reads.neighborhood(request).await?;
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

    pub(crate) async fn impact_from(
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

pub(crate) fn too_many_seeds(what: &str, next: &str) -> Error {
    Error::Invalid(format!("{what} has more than {SEEDS_MAX} symbols; {next}"))
}
