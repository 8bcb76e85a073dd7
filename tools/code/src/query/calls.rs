//! The direct callers and callees of a symbol.

use std::cmp::Ordering;
use std::collections::HashSet;

use engram_client::types::Edge;
use engram_client::types::neighbors_request::Direction;
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::error::within;
use super::limits::{CALLS_MAX, CANDIDATES_MAX, OVERRIDES_MAX};
use super::reach::{DISPATCH_CONFIDENCE, rounded};
use super::{Caveat, CodeGraph, Error, Index, Item, Unresolved};
use crate::languages::SymbolKind;
use crate::schema::{self, relation};

/// The answer of [`CodeGraph::callers`].
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Callers {
    pub index: Index,
    pub symbol: Item,
    /// The most confident first.
    pub callers: Vec<Call>,
    /// There are more callers than the limit.
    pub truncated: bool,
    /// Places that call something of this name, but are not resolved. They may be callers too.
    pub unresolved: Vec<Unresolved>,
    pub unresolved_truncated: bool,
    /// What uses it without a call, the most confident first.
    pub references: Vec<Reference>,
    pub references_truncated: bool,
    /// As `unresolved`, for imports and for the uses that are not calls.
    pub unresolved_references: Vec<Unresolved>,
    pub unresolved_references_truncated: bool,
    /// If nothing else calls it: why it may be in use nevertheless.
    pub caveats: Vec<Caveat>,
}

/// The answer of [`CodeGraph::callees`].
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Callees {
    pub index: Index,
    pub symbol: Item,
    /// The most confident first.
    pub callees: Vec<Call>,
    /// There are more callees than the limit.
    pub truncated: bool,
    /// Names that it calls and that may be in the project, but are not resolved.
    pub unresolved: Vec<String>,
    /// Builtins and names from outside the project that it calls.
    pub external: Vec<String>,
}

/// The other end of a call.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Call {
    #[serde(flatten)]
    pub item: Item,
    /// The line of the call in the caller's file. Of several calls, the first.
    pub line: Option<u32>,
    /// How the call was resolved, such as "import", or "authored" if a person added it.
    pub how: String,
    /// From 0 to 1.
    pub confidence: f64,
    /// The call names this instead: a method that the symbol overrides.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub via: Option<String>,
}

/// A use that is not a call.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Reference {
    #[serde(flatten)]
    pub place: Call,
    /// REFERENCES, IMPLEMENTS, or IMPORTS for a file that has no other use.
    pub relation: String,
}

impl Call {
    fn new(item: Item, edge: &Edge, caller_line: u32) -> Self {
        Self {
            item,
            line: schema::edge_line(edge, caller_line),
            how: how(edge).to_owned(),
            confidence: rounded(edge.weight),
            via: None,
        }
    }
}

pub(super) fn how(edge: &Edge) -> &str {
    schema::edge_how(edge).unwrap_or("authored")
}

fn rank(a: &Call, b: &Call) -> Ordering {
    let by_place = || (&a.item.path, a.line, &a.item.id).cmp(&(&b.item.path, b.line, &b.item.id));
    b.confidence.total_cmp(&a.confidence).then_with(by_place)
}

/// Keeps the first `limit`, and returns whether there were more.
fn cut<T>(list: &mut Vec<T>, limit: usize) -> bool {
    let is_cut = list.len() > limit;
    list.truncate(limit);
    is_cut
}

impl CodeGraph {
    /// What calls a symbol, and what uses it otherwise. `symbol` is an id, a qualified name, a name or `PATH:LINE`.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn callers<'a>(
        &'a self,
        symbol: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, Result<Callers, Error>> {
        Box::pin(async move {
            within("the limit", limit, 1, CALLS_MAX)?;
            let (index, symbol) = self.lookup(symbol).await?;
            let targets = self.call_targets(&symbol).await?;
            let ((callers, truncated), (mut references, is_cut), imports, (calls, uses)) = futures::try_join!(
                self.uses_of(&targets, &[relation::CALLS], limit),
                self.uses_of(
                    &targets,
                    &[relation::REFERENCES, relation::IMPLEMENTS],
                    limit
                ),
                self.uses_of(&targets[..1], &[relation::IMPORTS], limit),
                self.possible_users(std::slice::from_ref(&symbol), limit)
            )?;
            // Beyond a limit, an import may belong to a use that is not listed.
            if !truncated && !is_cut {
                let users = callers.iter().chain(&references);
                let files: HashSet<String> = users.map(|it| it.place.item.path.clone()).collect();
                let others = imports.0.into_iter();
                references.extend(others.filter(|it| !files.contains(&it.place.item.path)));
            }
            let references_truncated =
                cut(&mut references, limit) || is_cut || !truncated && imports.1;
            let mut caveats = Vec::new();
            if !truncated && callers.iter().all(|it| it.place.item.id == symbol.id) {
                let has_places = references.len() + calls.0.len() + uses.0.len() > 0;
                caveats = Box::pin(self.caveats(&index, &symbol, has_places)).await?;
            }
            Ok(Callers {
                index,
                symbol,
                callers: callers.into_iter().map(|it| it.place).collect(),
                truncated,
                unresolved: calls.0,
                unresolved_truncated: calls.1,
                references,
                references_truncated,
                unresolved_references: uses.0,
                unresolved_references_truncated: uses.1,
                caveats,
            })
        })
    }

    /// What a symbol calls. `symbol` is as for [`Self::callers`].
    ///
    /// # Errors
    /// See [`Error`].
    pub fn callees<'a>(
        &'a self,
        symbol: &'a str,
        limit: usize,
    ) -> BoxFuture<'a, Result<Callees, Error>> {
        Box::pin(async move {
            within("the limit", limit, 1, CALLS_MAX)?;
            let (index, symbol) = self.lookup(symbol).await?;
            let (callees, truncated) = self.calls_from(&symbol, limit).await?;
            let (unresolved, external) = (
                symbol.details.calls.names.clone(),
                symbol.details.external.clone(),
            );
            Ok(Callees {
                index,
                symbol,
                callees,
                truncated,
                unresolved,
                external,
            })
        })
    }

    pub(super) async fn calls_from(
        &self,
        caller: &Item,
        limit: usize,
    ) -> Result<(Vec<Call>, bool), Error> {
        let found = self
            .edges(&caller.id, Direction::Out, &[relation::CALLS], limit)
            .await?;
        let mut items = self
            .items(found.edges.iter().map(|it| it.to.clone()).collect())
            .await?;
        let call = |edge: &Edge| Some(Call::new(items.remove(&edge.to)?, edge, caller.start_line));
        let mut calls = Vec::from_iter(found.edges.iter().filter_map(call));
        calls.sort_by(|a, b| {
            b.confidence
                .total_cmp(&a.confidence)
                .then(a.line.cmp(&b.line))
        });
        Ok((calls, found.truncated))
    }

    pub(super) async fn calls_to(
        &self,
        callee: &Item,
        limit: usize,
    ) -> Result<(Vec<Call>, bool), Error> {
        let targets = self.call_targets(callee).await?;
        let (calls, is_cut) = self.uses_of(&targets, &[relation::CALLS], limit).await?;
        Ok((calls.into_iter().map(|it| it.place).collect(), is_cut))
    }

    /// `targets` are those of [`Self::call_targets`].
    async fn uses_of(
        &self,
        targets: &[(String, f64)],
        relations: &[&str],
        limit: usize,
    ) -> Result<(Vec<Reference>, bool), Error> {
        let (mut edges, mut is_cut, own) = (Vec::new(), false, &targets[0].0);
        for (target, factor) in targets {
            // Another override of the same method does not use this one.
            let mut relations = relations.to_vec();
            relations.retain(|it| target == own || *it != relation::IMPLEMENTS);
            let found = self.edges(target, Direction::In, &relations, limit).await?;
            is_cut |= found.truncated;
            edges.extend(found.edges.into_iter().map(|edge| Edge {
                weight: edge.weight * factor,
                ..edge
            }));
        }
        // A place is listed once, by its most confident use.
        edges.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        let mut items = self
            .items(edges.iter().map(|it| it.from.clone()).collect())
            .await?;
        let mut uses = Vec::from_iter(edges.iter().filter_map(|edge| {
            let user = items.remove(&edge.from)?;
            let (line, via) = (user.start_line, (edge.to != *own).then(|| edge.to.clone()));
            // An override that calls its base does not call itself by that.
            (via.is_none() || user.id != *own).then(|| Reference {
                place: Call {
                    via,
                    ..Call::new(user, edge, line)
                },
                relation: edge.relation.clone(),
            })
        }));
        uses.sort_by(|a, b| rank(&a.place, &b.place));
        is_cut |= cut(&mut uses, limit);
        Ok((uses, is_cut))
    }

    /// What a call can name in order to run `callee`, each with the confidence that it does.
    async fn call_targets(&self, callee: &Item) -> Result<Vec<(String, f64)>, Error> {
        let mut targets = vec![(callee.id.clone(), 1.0)];
        if callee.kind != SymbolKind::Method.name() {
            return Ok(targets);
        }
        let mut expanded = 0;
        for _ in 0..OVERRIDES_MAX {
            let level = expanded..targets.len().min(CANDIDATES_MAX);
            expanded = level.end;
            for position in level {
                let bases = self.edges(
                    &targets[position].0,
                    Direction::Out,
                    &[relation::IMPLEMENTS],
                    CANDIDATES_MAX,
                );
                for base in bases.await?.edges {
                    if targets.iter().all(|(id, _)| *id != base.to) {
                        targets.push((base.to, DISPATCH_CONFIDENCE));
                    }
                }
            }
        }
        Ok(targets)
    }
}
