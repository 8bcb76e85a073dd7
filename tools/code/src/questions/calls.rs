//! The direct callers and callees of a symbol.

use std::cmp::Ordering;
use std::collections::HashSet;

use engram_proto::v1::neighbors_request::Direction;
use engram_proto::v1::{Edge, NeighborsResponse};
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::error::within;
use super::limits::{CALLS_MAX, CANDIDATES_MAX, OVERRIDES_MAX};
use super::reach::{DISPATCH_CONFIDENCE, rounded};
use super::reads::add_new;
use super::{Caveat, Error, Index, Item, Questions, Unresolved};
use crate::schema::{self, SymbolKind, relation};

/// The answer of [`Questions::callers`].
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

/// The answer of [`Questions::callees`].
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

impl Callers {
    pub(crate) fn has_no_other_caller(&self) -> bool {
        !self.truncated && self.callers.iter().all(|it| it.item.id == self.symbol.id)
    }
}

/// Some uses, and whether there are more.
type Uses = (Vec<Reference>, bool);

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

pub(crate) fn how(edge: &Edge) -> &str {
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

impl Questions {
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
            let (((callers, truncated), (mut references, is_cut), imports), (calls, uses)) = futures::try_join!(
                self.known_users(&symbol, limit),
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
            let has_places = references.len() + calls.0.len() + uses.0.len() > 0;
            let mut answer = Callers {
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
                caveats: Vec::new(),
            };
            if answer.has_no_other_caller() {
                answer.caveats =
                    Box::pin(self.caveats(&answer.index, &answer.symbol, has_places)).await?;
            }
            Ok(answer)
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

    pub(crate) async fn calls_from(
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

    pub(crate) async fn calls_to(
        &self,
        callee: &Item,
        limit: usize,
    ) -> Result<(Vec<Call>, bool), Error> {
        let targets = self.call_targets(callee).await?;
        let found = self.edges_of_each(&targets, Direction::In, &[relation::CALLS], limit);
        let (calls, is_cut) = self.uses_of(&callee.id, found.await?, limit).await?;
        Ok((calls.into_iter().map(|it| it.place).collect(), is_cut))
    }

    /// The calls of a symbol, its references, and its imports.
    async fn known_users(&self, symbol: &Item, limit: usize) -> Result<(Uses, Uses, Uses), Error> {
        let direct = |relations| self.edges(&symbol.id, Direction::In, relations, limit);
        let inherited = async {
            let targets = self.call_targets(symbol).await?;
            let of_bases =
                |relations| self.edges_of_each(&targets[1..], Direction::In, relations, limit);
            // Not IMPLEMENTS: another override of the same method does not use this one.
            futures::try_join!(
                of_bases(&[relation::CALLS]),
                of_bases(&[relation::REFERENCES])
            )
        };
        let (calls, references, imports, (base_calls, base_references)) = futures::try_join!(
            direct(&[relation::CALLS]),
            direct(&[relation::REFERENCES, relation::IMPLEMENTS]),
            direct(&[relation::IMPORTS]),
            inherited
        )?;
        let uses = |direct, mut found: Vec<_>| {
            found.insert(0, direct);
            self.uses_of(&symbol.id, found, limit)
        };
        futures::try_join!(
            uses(calls, base_calls),
            uses(references, base_references),
            uses(imports, Vec::new())
        )
    }

    /// `found` has the associations to each of the [`Self::call_targets`] of `own`.
    async fn uses_of(
        &self,
        own: &str,
        found: Vec<NeighborsResponse>,
        limit: usize,
    ) -> Result<Uses, Error> {
        let mut is_cut = found.iter().any(|it| it.truncated);
        let mut edges = Vec::from_iter(found.into_iter().flat_map(|it| it.edges));
        for edge in edges.iter_mut().filter(|edge| edge.to != own) {
            edge.weight *= DISPATCH_CONFIDENCE;
        }
        // A place is listed once, by its most confident use.
        edges.sort_by(|a, b| b.weight.total_cmp(&a.weight));
        let mut items = self
            .items(edges.iter().map(|it| it.from.clone()).collect())
            .await?;
        let mut uses = Vec::from_iter(edges.iter().filter_map(|edge| {
            let user = items.remove(&edge.from)?;
            let (line, via) = (user.start_line, (edge.to != own).then(|| edge.to.clone()));
            // An override that calls its base does not call itself by that.
            (via.is_none() || user.id != own).then(|| Reference {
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

    /// What a call can name in order to run `callee`: itself, and then the methods that it overrides.
    async fn call_targets(&self, callee: &Item) -> Result<Vec<String>, Error> {
        let mut targets = vec![callee.id.clone()];
        if callee.kind != SymbolKind::Method.name() {
            return Ok(targets);
        }
        let mut expanded = 0;
        for _ in 0..OVERRIDES_MAX {
            let level = expanded..targets.len().min(CANDIDATES_MAX);
            expanded = level.end;
            let bases = self.bases(&targets[level], CANDIDATES_MAX).await?;
            add_new(&mut targets, bases);
        }
        Ok(targets)
    }
}
