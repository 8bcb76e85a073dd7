//! The part's store as the planner and the evaluator read it, one row at a time.

use std::sync::Arc;

use engram_cypher::schema::Schema;
use engram_cypher::store::pushdown::{Reach, Wants};
use engram_cypher::store::{
    Columns, Direction, Ends, Expansion, Identity, Neighbor, Nodes, Selection, Test, Token, Way,
};
use engram_cypher::{NodeId, RelationshipId, Result, Store, Value};

use super::PartStore;
use super::fetch::plain_hop;
use super::reads::Read;
use crate::store::decoded::decoded;
use crate::store::pushdown::messages::Field;
use crate::store::pushdown::packing::{Fact, Reader};
use crate::store::relationships::identity_of;

impl PartStore<'_> {
    fn value_of(&self, fact: Option<Fact<'_>>) -> Result<Value> {
        let value = match self.or_failure(fact)? {
            Some(Fact::Cell(cell)) => decoded(cell),
            Some(Fact::Packed(bytes)) => Reader(bytes).value(self),
            // The guess for all labels or all properties.
            Some(Fact::Unknown) if self.is_guessing() => Value::list(Vec::new()).ok(),
            _ => None,
        };
        value.ok_or_else(|| self.unfit())
    }

    /// Notes the read. `None` for an own node.
    fn node_field(&self, node: NodeId, field: Field<Token>) -> Option<Result<Value>> {
        let node = node.0 as u32;
        // An id never changes.
        if field != Field::ElementId {
            self.reads.borrow_mut().note(&[node], Read::Node);
        }
        let known = || {
            let foreign = self.foreign.borrow();
            let number = self.known_number(&foreign, node)? as usize;
            Some(foreign.node_columns.fact(field, number)).filter(|it| !matches!(it, Fact::Unknown))
        };
        let fetched = || self.node_facts(&[node], field).pop().map(|it| it.1);
        (self.is_foreign(node)).then(|| self.value_of(known().or_else(fetched)))
    }

    /// As [`Self::node_field`].
    fn edge_field(
        &self,
        relationship: RelationshipId,
        field: Field<Token>,
    ) -> Option<Result<Value>> {
        let edge = relationship.0 as u32;
        self.reads.borrow_mut().note(&[edge], Read::Relationship);
        let fetched = || self.edge_facts(&[edge], field).pop().map(|it| it.1);
        (self.is_foreign_edge(edge)).then(|| self.value_of(fetched()))
    }

    fn token_in(&self, name: &Value) -> Result<Token> {
        self.token(name.as_str().ok_or_else(|| self.unfit())?)
    }

    /// The reverse of [`Field::Properties`].
    fn entries_in(&self, list: &Value) -> Result<Vec<(Token, Value)>> {
        let items = list.as_list().ok_or_else(|| self.unfit())?;
        let entries = items.as_chunks().0.iter();
        entries
            .map(|[key, value]| Ok((self.token_in(key)?, value.clone())))
            .collect()
    }

    fn append(
        &self,
        expansion: &Expansion,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let edges = expansion.relationships.iter().zip(&expansion.nodes);
        found.extend(edges.map(|(&edge, &node)| Neighbor {
            relationship: RelationshipId(edge.into()),
            node: NodeId(node.into()),
            kind: match types {
                [only] => *only,
                _ => self.kind_of(edge),
            },
        }));
        self.or_failure(())
    }

    fn next_estimate(&self) -> Result<u64> {
        self.estimates
            .borrow_mut()
            .next()
            .ok_or_else(|| self.unfit())
    }
}

/// A fragment has no lookups and no writes, so their methods fail.
impl Store for PartStore<'_> {
    fn token(&self, name: &str) -> Result<Token> {
        self.own.token(name)
    }

    fn name(&self, token: Token) -> Result<Arc<str>> {
        self.own.name(token)
    }

    fn nodes(&self, _: &Selection) -> Result<Nodes<'_>> {
        Err(self.unfit())
    }

    fn node_by_element_id(&self, _: &str) -> Result<Option<NodeId>> {
        Err(self.unfit())
    }

    fn node_by_id(&self, _: i64) -> Result<Option<NodeId>> {
        Err(self.unfit())
    }

    fn estimate(&self, _: &Selection) -> Result<u64> {
        self.next_estimate()
    }

    fn estimate_relationships(&self, _: Option<Token>) -> Result<u64> {
        self.next_estimate()
    }

    fn estimate_incident(&self, _: Token, _: Direction, _: Token) -> Result<Option<u64>> {
        self.next_estimate().map(Some)
    }

    fn few_relationships_pass(&self, _: Token, _: Token, _: &Test) -> Result<bool> {
        Ok(self.next_estimate()? == 1)
    }

    fn has_label(&self, node: NodeId, label: Token) -> Result<bool> {
        self.or_failure(self.have_label(&[node.0 as u32], label)[0])
    }

    fn labels(&self, node: NodeId) -> Result<Vec<Token>> {
        let Some(names) = self.node_field(node, Field::Labels).transpose()? else {
            return self.own.labels(node);
        };
        let names = names.as_list().ok_or_else(|| self.unfit())?;
        names.iter().map(|it| self.token_in(it)).collect()
    }

    fn property(&self, node: NodeId, key: Token) -> Result<Value> {
        (self.node_field(node, Field::Key(key))).unwrap_or_else(|| self.own.property(node, key))
    }

    fn properties(&self, node: NodeId) -> Result<Vec<(Token, Value)>> {
        match self.node_field(node, Field::Properties) {
            Some(list) => self.entries_in(&list?),
            None => self.own.properties(node),
        }
    }

    fn element_id(&self, node: NodeId) -> Result<Arc<str>> {
        match self.node_field(node, Field::ElementId).transpose()? {
            Some(Value::String(id)) => Ok(id),
            Some(_) => Err(self.unfit()),
            None => self.own.element_id(node),
        }
    }

    fn id(&self, node: NodeId) -> Result<i64> {
        Ok(self.own.numbering().of(self.hash(node.0 as u32)))
    }

    fn relationships(
        &self,
        node: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let mut expansion = Expansion::default();
        self.expand(
            &[node.0 as u32],
            0,
            Way { direction, types },
            usize::MAX,
            &mut expansion,
        );
        self.append(&expansion, types, found)
    }

    fn relationships_between(
        &self,
        node: NodeId,
        other: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let (ends, mut expansion) = ([node, other].map(|it| [it.0 as u32]), Expansion::default());
        self.expand_into(
            [&ends[0], &ends[1]],
            0,
            Way { direction, types },
            usize::MAX,
            &mut expansion,
        );
        self.append(&expansion, types, found)
    }

    fn relationship_by_element_id(&self, _: &str) -> Result<Option<RelationshipId>> {
        Err(self.unfit())
    }

    fn ends(&self, relationship: RelationshipId) -> Result<Ends> {
        let [start, end] = self
            .ends_of(relationship.0 as u32)
            .map(|it| NodeId(it.into()));
        let kind = self.kind_of(relationship.0 as u32);
        Ok(Ends { start, kind, end })
    }

    fn relationship_property(&self, relationship: RelationshipId, key: Token) -> Result<Value> {
        (self.edge_field(relationship, Field::Key(key)))
            .unwrap_or_else(|| self.own.relationship_property(relationship, key))
    }

    fn relationship_properties(&self, relationship: RelationshipId) -> Result<Vec<(Token, Value)>> {
        match self.edge_field(relationship, Field::Properties) {
            Some(list) => self.entries_in(&list?),
            None => self.own.relationship_properties(relationship),
        }
    }

    fn relationship_element_id(&self, relationship: RelationshipId) -> Result<Arc<str>> {
        Ok(self.relationship_identity(relationship)?.element_id)
    }

    fn relationship_id(&self, relationship: RelationshipId) -> Result<i64> {
        Ok(self.relationship_identity(relationship)?.id)
    }

    fn relationship_identity(&self, relationship: RelationshipId) -> Result<Identity> {
        let key = self.key_of(&self.foreign.borrow(), relationship.0 as u32);
        Ok(identity_of(
            &key.ok_or_else(|| self.unfit())?,
            &self.own.numbering(),
        ))
    }

    fn columns(&self) -> Option<&dyn Columns> {
        Some(self)
    }

    fn runs_fragments(&self) -> bool {
        true
    }

    fn wants_prefetch(&self) -> bool {
        true
    }

    fn prefetch_relationships(
        &self,
        nodes: &[NodeId],
        direction: Direction,
        types: &[Token],
    ) -> Result<()> {
        let wants = Wants {
            hops: vec![plain_hop(Way { direction, types })],
            ..Wants::default()
        };
        self.fetch(
            &Vec::from_iter(nodes.iter().map(|it| it.0 as u32)),
            &wants,
            Reach::Hop,
        )
    }

    fn new_node(&self, _: Option<&str>) -> Result<Identity> {
        Err(self.unfit())
    }

    fn new_relationship(&self, _: &str, _: &str, _: &str) -> Result<Identity> {
        Err(self.unfit())
    }

    fn schema(&self) -> Result<Arc<Schema>> {
        self.own.schema()
    }

    fn inherited_schema(&self) -> Result<Option<Arc<Schema>>> {
        self.own.inherited_schema()
    }
}
