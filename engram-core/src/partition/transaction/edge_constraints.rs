//! Constraints on relationships, for the writes outside transactions.
//!
//! No index that is a function of the log holds the values of edges. So a write that gains a unique value is always
//! turned back with its claims, and takes the verdicts of all partitions, its own included.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;
use std::sync::Arc;

use super::unique::{Uniquely, taken, unsatisfied};
use super::{Claim, GraphView};
use crate::command::Op;
use crate::edges::SOURCE;
use crate::partition::Partition;
use crate::partition::writes::step::Step;
use crate::scope::split_id;
use crate::storage::StorageError;
use crate::transaction::requirements::{Constraints, Requirement};
use crate::transaction::{ClaimVerdict, schema_hash};
use crate::types::{EdgeKey, MemoryId, Relation, Value, Values};

/// The edges that a search for holders lists at a time.
const PAGE_EDGES: usize = 4_096;

/// What an operation does to the properties of one edge.
enum Edit<'a> {
    /// Keeps the properties that it does not name.
    Merge(Option<&'a Values>),
    Replace(&'a Values),
    /// Leaves an existing edge alone, unless that has this source.
    OfSource(&'a Values, &'a str),
    Restore(Option<&'a Values>),
}

/// An edge that an operation writes: its target and relation, and the edit.
pub(super) struct EdgeWrite<'a>(&'a MemoryId, &'a Relation, Edit<'a>);

/// The claims on values of edges in the current command.
pub(super) struct EdgeClaims<'a> {
    pub verdicts: &'a BTreeMap<u128, Option<String>>,
    /// The edge that the command has given each claim.
    pub granted: &'a mut BTreeMap<u128, String>,
    pub unclaimed: &'a mut Vec<Claim>,
}

pub(super) fn edge_writes(op: &Op, checks_restores: bool) -> Vec<EdgeWrite<'_>> {
    match op {
        Op::Associate(it) => vec![EdgeWrite(&it.to, &it.relation, Edit::Merge(None))],
        Op::Remember(it) | Op::RememberText(it, _) => (it.edges.iter())
            .map(|it| EdgeWrite(&it.to, &it.relation, Edit::Merge(None)))
            .collect(),
        Op::PutEdge(put) => {
            let edit = match put.replace {
                true => Edit::Replace(&put.properties),
                false => Edit::Merge(Some(&put.properties)),
            };
            vec![EdgeWrite(&put.edge.to, &put.edge.relation, edit)]
        }
        Op::ReplaceEdges(all) => (all.edges.iter())
            .map(|(it, values)| {
                EdgeWrite(&it.to, &it.relation, Edit::OfSource(values, &all.source))
            })
            .collect(),
        Op::RestoreEdge(it) if checks_restores => {
            vec![EdgeWrite(&it.to, &it.relation, Edit::Restore(None))]
        }
        Op::RestoreEdgeWithProperties(it, values) if checks_restores => {
            vec![EdgeWrite(&it.to, &it.relation, Edit::Restore(Some(values)))]
        }
        _ => Vec::new(),
    }
}

impl Edit<'_> {
    /// The properties that the edge gets. `None` if it is left alone.
    fn after(&self, before: Option<&Values>) -> Option<Values> {
        match (self, before) {
            (Self::Merge(given), _) => {
                let mut merged = before.cloned().unwrap_or_default();
                merged.extend(given.cloned().unwrap_or_default());
                Some(merged)
            }
            (Self::Replace(given), _) => Some((*given).clone()),
            (Self::OfSource(given, source), _) => {
                let (mut given, source) = ((*given).clone(), Value::Text((*source).to_owned()));
                let is_replaced = before.is_none_or(|it| it.get(SOURCE) == Some(&source));
                given.insert(SOURCE.to_owned(), source);
                is_replaced.then_some(given)
            }
            (Self::Restore(given), None) => Some(given.cloned().unwrap_or_default()),
            (Self::Restore(_), Some(_)) => None,
        }
    }
}

fn edge_name(from: &str, to: &str) -> String {
    format!("{} -> {}", split_id(from).1, split_id(to).1)
}

impl EdgeClaims<'_> {
    /// Why one operation may not write these edges out of `from`.
    pub fn obstacle(
        &mut self,
        step: &mut Step<'_>,
        (from, writes): (&MemoryId, &[EdgeWrite<'_>]),
        rules: &[Arc<Constraints>],
    ) -> Result<Option<Uniquely>, StorageError> {
        let (scope, mut granted) = (split_id(from.as_str()).0, BTreeMap::new());
        for EdgeWrite(to, relation, edit) in writes {
            let kind = relation.type_name();
            let (unique, required) =
                Constraints::on(rules.iter().map(|it| &**it), true, &once(kind));
            if unique.is_empty() && required.is_empty() {
                continue;
            }
            let key = EdgeKey::of(from, to, relation);
            let stored = step.touch_properties(&key)?.now().cloned();
            let before = (step.is_live(&key)?).then(|| stored.unwrap_or_default().into_values());
            let Some(after) = edit.after(before.as_ref()) else {
                continue;
            };
            if let Some(unmet) = required.iter().find(|it| !it.is_met_by_edge(kind, &after)) {
                return Ok(Some(unsatisfied(unmet)));
            }
            for constraint in unique {
                let claim_of = |values| Claim::of_edge(scope, kind, &constraint.keys, values);
                let Some(claim) = claim_of(&after) else {
                    continue;
                };
                let digest = claim.digest();
                if (before.as_ref().and_then(claim_of)).is_some_and(|it| it.digest() == digest) {
                    continue;
                }
                let verdict = self.verdicts.get(&digest);
                let holder = (granted.get(&digest).or(self.granted.get(&digest)))
                    .or(verdict.and_then(Option::as_ref));
                if let Some(holder) = holder {
                    return Ok(Some(taken(constraint, holder)));
                }
                self.unclaimed.extend(verdict.is_none().then_some(claim));
                granted.insert(digest, edge_name(from.as_str(), to.as_str()));
            }
        }
        self.granted.extend(granted);
        Ok(None)
    }
}

impl Partition {
    /// The constraint that a new contribution beside the log would break, since that cannot give its edge a property.
    pub(in crate::partition) fn unmet_by_local_edge(
        &self,
        from: &MemoryId,
        key: &EdgeKey,
    ) -> Result<Option<Requirement>, StorageError> {
        let kind = key.relation.type_name();
        for schema in BTreeSet::from([None, split_id(from.as_str()).0].map(schema_hash)) {
            if self.published.read().attributes.row_of(schema).is_none() {
                continue;
            }
            let now = self.record_view();
            let constraints = now.schema(schema)?.map(|it| it.constraints());
            for requirement in Constraints::on(constraints.as_deref(), true, &once(kind)).1 {
                if !requirement.is_met_by_edge(kind, &now.view.properties_of(key)?) {
                    return Ok(Some(requirement.clone()));
                }
            }
        }
        Ok(None)
    }
}

impl GraphView {
    /// The verdicts on those claims of edges that an edge of this partition has. It reads the keys of all edges that have
    /// properties, once for all claims.
    pub(super) fn edge_holders(
        &self,
        claims: &[&Claim],
    ) -> Result<Vec<ClaimVerdict>, StorageError> {
        let mut wanted = BTreeSet::from_iter(claims.iter().map(|it| it.digest()));
        let keys_of = |it: &Claim| Vec::from_iter(it.values().keys().cloned());
        let shapes = BTreeSet::from_iter(claims.iter().map(|it| (it.label(), keys_of(it))));
        let (mut verdicts, mut after) = (Vec::new(), None);
        while !wanted.is_empty() {
            let mut page = self.edges_with_properties(after.as_ref(), PAGE_EDGES)?;
            for key in &page {
                let kind = key.relation.type_name();
                for (_, keys) in shapes.iter().filter(|it| it.0 == kind) {
                    let Some((to, _)) = self.view.live_edge(key)? else {
                        continue;
                    };
                    // An edge whose source is missing is in the scope of its target.
                    let from = self.id(key.from).map(|it| it.to_string());
                    let scope = split_id(from.as_deref().unwrap_or(to.as_str())).0;
                    let claim = Claim::of_edge(scope, kind, keys, &self.view.properties_of(key)?);
                    if let Some(claim) = claim.map(|it| it.digest()).filter(|it| wanted.remove(it))
                    {
                        let holder = Some(edge_name(from.as_deref().unwrap_or("?"), to.as_str()));
                        verdicts.push(ClaimVerdict { claim, holder });
                    }
                }
            }
            if page.len() < PAGE_EDGES {
                break;
            }
            after = page.pop();
        }
        Ok(verdicts)
    }
}
