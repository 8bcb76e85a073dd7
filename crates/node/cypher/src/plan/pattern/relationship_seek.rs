//! Starts a part of a pattern from a relationship: by its id, or by an indexed property.

use super::EdgeKind;
use super::access::lookup_operator;
use super::conditions::{Attribute, Fact};
use super::emit::Emitter;
use super::order::Order;
use crate::error::Result;
use crate::plan::operator::{Ends, LookupKey, Op, Relation};
use crate::schema::EntityKind;
use crate::store::Token;

/// A range may be wide, so it replaces only an order that costs at least this share of its type's relationships.
const REPLACED_SHARE_MIN: f64 = 0.125;

pub(super) struct RelationshipSeek {
    edge: usize,
    by: LookupKey,
    /// One fact, or both ends of a range, each with its condition.
    facts: Vec<(usize, Fact)>,
}

fn are_opposite(one: Relation, other: Relation) -> bool {
    let is_upper = |it| matches!(it, Relation::Less | Relation::LessOrEqual);
    let is_lower = |it| matches!(it, Relation::Greater | Relation::GreaterOrEqual);
    is_upper(one) && is_lower(other) || is_lower(one) && is_upper(other)
}

impl Emitter<'_, '_> {
    /// The facts whose values are known, each with its condition.
    fn known_facts(&self) -> impl Iterator<Item = (usize, &Fact)> + Clone {
        let of = |&at: &usize| (self.pattern.conditions[at].facts.iter()).map(move |it| (at, it));
        (self.pending.iter().flat_map(of)).filter(|it| self.can_read(&it.1.value.reads))
    }

    /// An equality is preferred to a range. `order` is the best one without a seek.
    pub fn relationship_seek(
        &self,
        part: &[usize],
        order: &Order,
    ) -> Result<Option<RelationshipSeek>> {
        let has_key = |it| self.usable_facts(it).any(|it| it.1.relation.is_equality());
        let has_start = part.iter().any(|&it| self.is_bound(it) || has_key(it));
        let sources = &self.planner.sources;
        let store = || sources.inputs.store_for_this_run();
        let is_any = |&it: &usize| {
            self.pattern.nodes[it].labels.is_empty() && self.usable_facts(it).next().is_none()
        };
        let avoids_scan = sources.writes && part.iter().all(is_any);
        let equalities = self.known_facts().filter(|it| it.1.relation.is_equality());
        let ranges = (self.known_facts())
            .filter(|it| !it.1.relation.is_equality() && it.1.relation != Relation::IsNotNull);
        for (condition, fact) in equalities.chain(ranges.clone()) {
            let Some(number) = self
                .pattern
                .edges
                .iter()
                .position(|it| it.slot == fact.slot)
            else {
                continue;
            };
            let edge = &self.pattern.edges[number];
            let bound = ranges.clone().find(|(_, it)| {
                (it.slot, it.attribute) == (fact.slot, fact.attribute)
                    && are_opposite(it.relation, fact.relation)
            });
            let by = match (fact.attribute, &edge.types[..]) {
                _ if !matches!(edge.kind, EdgeKind::Single) || !part.contains(&edge.left) => {
                    continue;
                }
                (Attribute::Entity, _) => LookupKey::Relationship,
                (Attribute::ElementId, _) => LookupKey::RelationshipElementId,
                (Attribute::Id, _)
                    if !has_start
                        && fact.relation.is_equality()
                        && store().finds_relationship_ids() =>
                {
                    LookupKey::RelationshipId
                }
                (Attribute::Property(key), &[kind]) if !has_start => {
                    let is_indexed = self.is_indexed(kind, key)?;
                    let is_served = match fact.relation.is_equality() {
                        true => {
                            is_indexed || avoids_scan && store().accept_unindexed_lookup(kind, key)
                        }
                        false => {
                            is_indexed
                                && order.cost
                                    >= REPLACED_SHARE_MIN
                                        * sources.inputs.count_relationships(Some(kind))? as f64
                                && self.may_be_narrow((kind, key), fact, bound.map(|it| it.1))?
                        }
                    };
                    if !is_served {
                        continue;
                    }
                    LookupKey::RelationshipProperty { kind, key }
                }
                _ => continue,
            };
            let facts = [(condition, fact)].into_iter().chain(bound);
            return Ok(Some(RelationshipSeek {
                edge: number,
                by,
                facts: facts.map(|it| (it.0, it.1.clone())).collect(),
            }));
        }
        Ok(None)
    }

    fn is_indexed(&self, kind: Token, key: Token) -> Result<bool> {
        let graph = self.planner.sources.inputs.store_for_this_run();
        let (kind, key, schema) = (graph.name(kind)?, graph.name(key)?, graph.usable_schema()?);
        Ok(schema.has_range_index(EntityKind::Relationship, &kind, &key))
    }

    /// A scan in batches beats an index for a wide range. Only the width of a constant one is known.
    fn may_be_narrow(
        &self,
        (kind, key): (Token, Token),
        fact: &Fact,
        bound: Option<&Fact>,
    ) -> Result<bool> {
        let constant_test = |it: &Fact| {
            it.relation
                .test(self.planner.known_value(&it.value.expr)?)
                .ok()?
        };
        let (Some(mut test), bound @ (None | Some(Some(_)))) =
            (constant_test(fact), bound.map(constant_test))
        else {
            return Ok(true);
        };
        if let Some(Some(bound)) = bound {
            test.close_range(&bound);
        }
        (self.planner.sources.inputs.store_for_this_run()).few_relationships_pass(kind, key, &test)
    }

    /// Starts the part from a relationship, if one can be looked up.
    pub fn seek_relationship(&mut self, part: &[usize], order: &Order) -> Result<bool> {
        let Some(RelationshipSeek {
            edge: number,
            by,
            facts,
        }) = self.relationship_seek(part, order)?
        else {
            return Ok(false);
        };
        self.planner.may_wait |= matches!(by, LookupKey::RelationshipProperty { .. });
        let mut texts = Vec::new();
        for (condition, _) in &facts {
            self.pattern.conditions[*condition].is_served = true;
            texts.push(self.pattern.conditions[*condition].text);
        }
        let fact = &facts[0].1;
        let lookup = lookup_operator(fact, by, facts.get(1).map(|it| &it.1));
        self.planner.push(lookup, |planner| {
            Vec::from_iter(texts.into_iter().map(|it| planner.describe(it))).join(" AND ")
        });
        let edge = &self.pattern.edges[number];
        let (left, right, span) = (edge.left, edge.right, edge.span);
        let op = Op::Ends(Ends {
            relationship: fact.slot,
            direction: edge.direction,
            types: edge.types.clone(),
            distinct_from: self.overlapping(number),
            left: self.target(left),
            right: self.target(right),
        });
        self.planner.push(op, |it| it.source(span));
        self.pattern.edges[number].kind = EdgeKind::Done;
        self.filled.insert(fact.slot);
        self.expanded.push(number);
        Ok(true)
    }
}
