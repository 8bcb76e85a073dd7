//! Where the changes of two branches collide, in three tiers of growing cost.
//!
//! Each side is compared with the common base by Engram's diff, so the cost follows the changes.

mod base;
mod branches;
mod changes;
mod open;
mod tiers;

use std::collections::HashSet;
use std::path::PathBuf;

use engram_client::types::NeighborhoodRequest;
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

pub(crate) use self::branches::{BranchRecord, GitBranch, Home, OWN_COMMITS_MAX};
use self::changes::Changes;
pub(crate) use self::open::Pair;
use super::limits::{CALLS_MAX, CONFLICTS_MAX};
use super::{ChangeKind, CodeGraph, Error, Family, Index, Item, Step};
use crate::questions::error::within;
use crate::schema::relation;

/// As many as one walk can start from.
const IDS_PER_WALK: usize = 1_024;

/// How [`CodeGraph::conflicts`] compares.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConflictOptions {
    /// Most conflicts of each tier.
    pub limit: usize,
    /// The revision to compare both sides with, such as `repo:v1`.
    pub base: Option<String>,
    /// A directory of the git repository. With it, the default base is the index of git's merge
    /// base. Otherwise it is the point at which the Engram branches forked.
    pub repository: Option<PathBuf>,
}

impl Default for ConflictOptions {
    fn default() -> Self {
        Self {
            limit: 100,
            base: None,
            repository: None,
        }
    }
}

/// What is compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Sides {
    pub a: Index,
    pub b: Index,
    pub base: Index,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ConflictKind {
    /// Both sides changed the symbol, differently.
    SameSymbol,
    /// One side removed the symbol or changed its signature, and new or edited code of the other uses it.
    BrokenUse,
    /// The symbol is, or depends on, a change of each side.
    OverlappingImpact,
}

/// The conflicts of one kind.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Tier {
    /// 1, 2 or 3.
    pub tier: u8,
    pub kind: ConflictKind,
    pub conflicts: Vec<Conflict>,
    /// A limit was reached, so there may be more.
    pub truncated: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Conflict {
    /// Where the changes meet.
    pub symbol: Item,
    pub a: Side,
    pub b: Side,
    /// The product of the confidences of both sides' paths.
    pub confidence: f64,
}

/// What one branch contributes to a conflict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Side {
    /// The id of what it changed.
    pub id: String,
    pub change: ChangeKind,
    /// The references between that and the symbol. Empty if they are the same.
    pub steps: Vec<Step>,
}

/// One of the two branches.
#[derive(Debug)]
struct Branch {
    graph: CodeGraph,
    changes: Changes,
    /// If known: all that its new and edited code uses, and perhaps more.
    used: Option<HashSet<String>>,
}

impl Branch {
    async fn read(graph: CodeGraph, base: String) -> Result<Self, Error> {
        let changes = Changes::read(&graph.client, &base, graph.space.name()).await?;
        Ok(Self {
            graph,
            changes,
            used: None,
        })
    }

    /// One read that saves one for each symbol that any other branch breaks.
    async fn learn_uses(&mut self) -> Result<(), Error> {
        let present = self
            .changes
            .changed
            .values()
            .filter(|it| it.change != ChangeKind::Removed);
        let ids = Vec::from_iter(present.map(|it| it.item.id.clone()));
        let mut used =
            HashSet::from_iter(self.changes.new_references.iter().map(|it| it.1.clone()));
        for ids in ids.chunks(IDS_PER_WALK) {
            let request = NeighborhoodRequest {
                ids: ids.to_vec(),
                hops: 1,
                relations: relation::USES.iter().map(|it| (*it).to_owned()).collect(),
                limit: CALLS_MAX as u32,
                ..Default::default()
            };
            let found = Box::pin(self.graph.space.neighborhood(request)).await?;
            if found.truncated {
                return Ok(());
            }
            used.extend(found.members.into_iter().map(|it| it.id));
        }
        self.used = Some(used);
        Ok(())
    }
}

/// A comparison in progress. Call [`Self::next_tier`] until it returns `None`.
#[derive(Debug)]
pub struct Conflicts {
    sides: Sides,
    a: Branch,
    b: Branch,
    limit: usize,
    tiers_done: u8,
    /// The ids of the changes of `a` and `b` that an earlier tier has paired.
    reported: HashSet<(String, String)>,
}

impl Conflicts {
    pub fn sides(&self) -> &Sides {
        &self.sides
    }

    /// Computes the next of the three tiers.
    ///
    /// # Errors
    /// If a read fails. The call can be repeated.
    pub fn next_tier(&mut self) -> BoxFuture<'_, Result<Option<Tier>, Error>> {
        Box::pin(async move {
            let (kind, (mut conflicts, is_cut)) = match self.tiers_done {
                0 => (
                    ConflictKind::SameSymbol,
                    (tiers::same_symbols(&self.a, &self.b), false),
                ),
                1 => (
                    ConflictKind::BrokenUse,
                    Box::pin(tiers::broken_uses(&self.a, &self.b)).await?,
                ),
                2 => (
                    ConflictKind::OverlappingImpact,
                    Box::pin(tiers::overlaps(&self.a, &self.b)).await?,
                ),
                _ => return Ok(None),
            };
            self.tiers_done += 1;
            conflicts.sort_by(|x, y| {
                let place = |it: &Conflict| it.a.steps.len() + it.b.steps.len();
                let by_ids =
                    || (&x.symbol.id, &x.a.id, &x.b.id).cmp(&(&y.symbol.id, &y.a.id, &y.b.id));
                y.confidence
                    .total_cmp(&x.confidence)
                    .then(place(x).cmp(&place(y)))
                    .then_with(by_ids)
            });
            conflicts.retain(|it| self.reported.insert((it.a.id.clone(), it.b.id.clone())));
            let truncated = is_cut || conflicts.len() > self.limit;
            conflicts.truncate(self.limit);
            Ok(Some(Tier {
                tier: self.tiers_done,
                kind,
                conflicts,
                truncated,
            }))
        })
    }
}

impl CodeGraph {
    /// Reads what two branches changed. Their names are as for [`Self::branch`].
    ///
    /// # Errors
    /// See [`Error`].
    pub fn conflicts<'a>(
        &'a self,
        a: &'a str,
        b: &'a str,
        options: &'a ConflictOptions,
    ) -> BoxFuture<'a, Result<Conflicts, Error>> {
        Box::pin(async move {
            within("the limit", options.limit, 1, CONFLICTS_MAX)?;
            let family = self.family().await?;
            let spaces = [family.space_of(a)?, family.space_of(b)?];
            let sides = Box::pin(self.sides(&family, &spaces, options)).await?;
            let [a, b] = [&sides.a, &sides.b].map(|side| Self::new(&self.client, &side.space));
            let [a, b] =
                [a, b].map(|graph| Box::pin(Branch::read(graph, sides.base.space.clone())));
            let (a, b) = futures::try_join!(a, b)?;
            Ok(Conflicts {
                sides,
                a,
                b,
                limit: options.limit,
                tiers_done: 0,
                reported: Default::default(),
            })
        })
    }

    async fn sides(
        &self,
        family: &Family,
        spaces: &[String; 2],
        options: &ConflictOptions,
    ) -> Result<Sides, Error> {
        let Some(fork) = family.fork_point(&spaces[0], &spaces[1]) else {
            return Err(Error::Invalid(format!(
                "both names stand for {}; name two branches",
                spaces[0]
            )));
        };
        let [a, b] = spaces.each_ref().map(|space| self.at_same_point(space));
        let base = Self::new(&self.client, options.base.as_ref().unwrap_or(&fork));
        let (a, b, base) = futures::try_join!(a.index(), b.index(), base.index())?;
        let mut sides = Sides {
            a,
            b,
            base,
            warning: None,
        };
        let repository = options
            .repository
            .clone()
            .filter(|_| options.base.is_none());
        let commit = base::merge_base(repository, &sides.a, &sides.b).await;
        let Some(commit) =
            commit.filter(|it| sides.base.dirty || sides.base.commit.as_ref() != Some(it))
        else {
            return Ok(sides);
        };
        let home = Home {
            client: self.client.clone(),
            space: family.root.clone(),
            name: None,
        };
        for space in [&family.root, &spaces[0], &spaces[1]] {
            if let Some(revision) = Box::pin(home.revision_of(space, &commit)).await? {
                let base = Self::new(&self.client, &revision).index().await?;
                return Ok(Sides { base, ..sides });
            }
        }
        sides.warning = Some(format!(
            "no index of the merge base {commit} is kept, so the base is the state at which the Engram \
             branches forked; what differs between the two can appear as a change of a branch"
        ));
        Ok(sides)
    }
}
