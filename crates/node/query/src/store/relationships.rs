//! Associations as relationships. An edge is stored with its source, so those into a node may be in any partition.

use std::sync::Arc;

use engram_core::limits::RELATION_BYTES_MAX;
use engram_core::partition::{GraphAnswer, GraphEdge, GraphQuestion, GraphView};
use engram_core::transaction::{Heading, Numbering, Observation, element_id_of};
use engram_core::types::{EdgeKey, MemoryHash, MemoryId, Relation, Values};
use engram_cypher::store::{Direction, Identity, Neighbor, Token, Way};
use engram_cypher::{Error, ErrorKind, NodeId, RelationshipId, Result};

use super::caches::{ENTRY_BYTES, EdgeRecord, WEIGHT_TOKEN};
use super::nodes::gone;
use super::observed::Read;
use super::{EngineStore, LISTS_AHEAD, RECORDS_AHEAD};

/// The other end of an edge, with its part.
pub type End = (MemoryHash, Relation, usize);

#[inline]
pub fn headings(direction: Direction) -> &'static [Heading] {
    match direction {
        Direction::Outgoing => &[Heading::Out],
        Direction::Incoming => &[Heading::In],
        Direction::Both => &[Heading::Out, Heading::In],
    }
}

pub fn identity_of(key: &EdgeKey, numbering: &Numbering) -> Identity {
    let element_id = element_id_of(key);
    Identity {
        id: numbering.of(MemoryHash::of(&element_id)),
        element_id: element_id.into(),
    }
}

/// The reverse of [`element_id_of`].
fn key_in(element_id: &str) -> Option<EdgeKey> {
    let (head, kind) = element_id.split_once(':')?;
    let hash = |at: usize| {
        let digits = head.as_bytes().get(at..at + 32)?;
        // Without a branch for each digit, which the processor could not predict.
        let is_valid = digits
            .iter()
            .fold(true, |all, it| all & it.is_ascii_hexdigit());
        let values = digits
            .iter()
            .map(|it| u128::from((it & 15) + 9 * (it >> 6)));
        is_valid.then(|| values.fold(0, |number, it| number << 4 | it))
    };
    let (first, ordinal) = (Relation::new(kind)?, head.get(64..)?);
    Some(EdgeKey {
        from: MemoryHash(hash(0)?.to_be_bytes()),
        to: MemoryHash(hash(32)?.to_be_bytes()),
        relation: match ordinal {
            "" => first,
            _ => Relation::new(&(first.parallel_prefix() + ordinal))?,
        },
    })
}

impl EngineStore {
    pub(super) fn neighbors(
        &self,
        node: NodeId,
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        if let Some(direct) = &self.direct {
            self.direct_neighbors(direct, (node, None), Way { direction, types }, found);
            return Ok(());
        }
        for heading in headings(direction) {
            let list = self.list(node, *heading, types)?;
            self.observe_edges((node, *heading), types, list.len());
            match (direction, heading) {
                (Direction::Both, Heading::In) => {
                    found.extend(list.iter().filter(|it| it.node != node));
                }
                _ => found.extend_from_slice(&list),
            }
        }
        Ok(())
    }

    pub(super) fn neighbors_between(
        &self,
        (node, other): (NodeId, NodeId),
        direction: Direction,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        if let Some(direct) = &self.direct {
            self.direct_neighbors(direct, (node, Some(other)), Way { direction, types }, found);
            return Ok(());
        }
        let headings = headings(direction);
        for heading in &headings[..if node == other { 1 } else { headings.len() }] {
            if self.observed.is_some() {
                self.pair((node, *heading), other, types, found)?;
                continue;
            }
            let list = self.list(node, *heading, types)?;
            let handles = self.handles.borrow();
            let wanted = handles.place(other).1;
            let first = list.partition_point(|it| handles.place(it.node).1 < wanted);
            found.extend(list[first..].iter().take_while(|it| it.node == other));
        }
        Ok(())
    }

    /// The number of a list of types in the caches.
    #[inline]
    pub(super) fn type_list(&self, types: &[Token]) -> u32 {
        let lists = &mut self.caches.borrow_mut().type_lists;
        let known = lists.iter().position(|it| it.0 == types);
        known.unwrap_or_else(|| {
            lists.push((types.to_vec(), self.handles.borrow().names(types).into()));
            lists.len() - 1
        }) as u32
    }

    /// This is not observed.
    #[inline]
    fn list(&self, node: NodeId, heading: Heading, types: &[Token]) -> Result<Arc<[Neighbor]>> {
        let key = (node, heading, self.type_list(types));
        if let Some(list) = self.caches.borrow().neighbors.get(&key) {
            return Ok(Arc::clone(list));
        }
        let ahead = self.read_ahead(node.0, self.handles.borrow().node_count(), LISTS_AHEAD);
        let mut nodes = Vec::from_iter(ahead.map(NodeId));
        nodes.retain(|it| !(self.caches.borrow().neighbors).contains_key(&(*it, heading, key.2)));
        let list = self.load_lists(&nodes, heading, key.2)?.swap_remove(0);
        self.account().map(|()| list)
    }

    pub(super) fn load_neighbors(
        &self,
        nodes: &[NodeId],
        direction: Direction,
        types: &[Token],
    ) -> Result<()> {
        let types = self.type_list(types);
        for heading in headings(direction) {
            let mut missing = nodes.to_vec();
            missing.retain(|it| {
                !(self.caches.borrow().neighbors).contains_key(&(*it, *heading, types))
            });
            missing.sort_unstable();
            missing.dedup();
            self.load_lists(&missing, *heading, types)?;
        }
        self.account()
    }

    fn load_lists(
        &self,
        nodes: &[NodeId],
        heading: Heading,
        types: u32,
    ) -> Result<Vec<Arc<[Neighbor]>>> {
        let names = Arc::clone(&self.caches.borrow().type_lists[types as usize].1);
        let snapshot = self.snapshot();
        let lists: Vec<Arc<[Neighbor]>> = match (&snapshot.parts[..], snapshot.parts[0].view()) {
            ([_], Some(view)) => {
                let lists = nodes
                    .iter()
                    .map(|it| self.read_list(view, (*it, heading), &names));
                lists.collect::<Result<_>>()?
            }
            _ => {
                let places = Vec::from_iter(nodes.iter().map(|it| self.place_of(*it)));
                let ends = self.ends_of(&places, heading, &names)?;
                let mut handles = self.handles.borrow_mut();
                let lists = nodes.iter().zip(ends).map(|(node, ends)| {
                    let list = ends.into_iter().map(|(hash, relation, part)| {
                        let other = handles.node(part, hash);
                        handles.neighbor((*node, heading), other, &relation)
                    });
                    list.collect()
                });
                lists.collect()
            }
        };
        for (node, list) in nodes.iter().zip(&lists) {
            let mut caches = self.caches.borrow_mut();
            caches.bytes += ENTRY_BYTES + size_of_val(&**list);
            (caches.neighbors).insert((*node, heading, types), Arc::clone(list));
        }
        Ok(lists)
    }

    /// From the only partition, which is here.
    fn read_list(
        &self,
        view: &GraphView,
        from: (NodeId, Heading),
        types: &[String],
    ) -> Result<Arc<[Neighbor]>> {
        let (mut handles, mut list) = (self.handles.borrow_mut(), Vec::new());
        let read = view.edges((handles.place(from.0).1, from.1), types, &mut |edge| {
            let other = handles.node(0, edge.memory);
            list.push(handles.neighbor(from, other, edge.relation));
        });
        let read = read.map_err(|it| self.link.fail(self.snapshot().parts[0].unreadable(&it)));
        self.note_missing_end(read?);
        Ok(list.into())
    }

    fn note_missing_end(&self, is_missing: bool) {
        self.has_met_missing_end.update(|it| it || is_missing);
    }

    /// For each memory, the ends of its edges that exist, in the order of their hashes. This is not observed.
    pub(super) fn ends_of(
        &self,
        places: &[(usize, MemoryHash)],
        heading: Heading,
        types: &[String],
    ) -> Result<Vec<Vec<End>>> {
        let parts = self.snapshot().parts.len();
        let asked = places.iter().enumerate().flat_map(|(at, (part, hash))| {
            let holders = match heading {
                Heading::Out => *part..*part + 1,
                Heading::In => 0..parts,
            };
            holders.map(move |part| (at, (part, *hash)))
        });
        let (owners, asked): (Vec<usize>, Vec<_>) = asked.unzip();
        let question = |memories| GraphQuestion::Neighbors {
            memories,
            heading,
            types: types.to_vec(),
        };
        let answers = self.ask_about(&asked, question, |answer| match answer {
            GraphAnswer::Neighbors(lists, lacks_end) => {
                self.note_missing_end(lacks_end);
                Some(lists)
            }
            _ => None,
        })?;
        let (mut lists, mut unsure) = (vec![Vec::new(); places.len()], Vec::new());
        for ((at, (part, _)), edges) in owners.into_iter().zip(asked).zip(answers) {
            for (hash, elsewhere, relation) in edges {
                let holder = elsewhere.map_or(part, |slot| self.snapshot().part_of(slot));
                // A handle from an earlier batch does not show that its node still exists.
                if holder != part
                    && (self.link.has_committed()
                        || self.handles.borrow().known_node(hash).is_none())
                {
                    unsure.push((holder, hash));
                }
                lists[at].push((hash, relation, holder));
            }
        }
        unsure.sort_unstable();
        unsure.dedup();
        let found = self.existing(&unsure)?;
        let missing = unsure.into_iter().zip(found).filter(|it| it.1.is_none());
        let missing = Vec::from_iter(missing.map(|it| it.0));
        self.note_missing_end(!missing.is_empty());
        for list in &mut lists {
            list.retain(|(hash, _, part)| missing.binary_search(&(*part, *hash)).is_err());
            list.sort();
        }
        Ok(lists)
    }

    pub fn key_of(&self, relationship: RelationshipId) -> Result<(usize, EdgeKey)> {
        let key = self.handles.borrow().edge_key(relationship);
        key.ok_or_else(|| self.unfit())
    }

    pub fn edge_key(&self, identity: &Identity) -> Result<EdgeKey> {
        key_in(&identity.element_id).ok_or_else(|| self.unfit())
    }

    pub(crate) fn fetch_edges(&self, keys: &[(usize, EdgeKey)]) -> Result<Vec<GraphEdge>> {
        self.ask_about(keys, GraphQuestion::Edges, |answer| match answer {
            GraphAnswer::Edges(edges) => Some(edges),
            _ => None,
        })
    }

    /// The stored properties of ascending edges of one part, which the transaction has read before.
    pub fn stored_edges(&self, number: usize, keys: &[&EdgeKey]) -> Result<Vec<Values>> {
        // The statement may have found one in an earlier snapshot. Its batch would then conflict again and again.
        if self.link.has_committed() {
            self.load_pairs(keys.iter().map(|it| (number, [it.from, it.to])).collect())?;
            for key in keys {
                if !(self.between((number, key.from), key.to)?).contains(&key.relation) {
                    return Err(gone("relationship"));
                }
            }
        }
        let part = &self.snapshot().parts[number];
        if let Some(view) = part.view() {
            return view
                .edge_properties(keys)
                .map_err(|it| self.link.fail(part.unreadable(&it)));
        }
        let edges = self.fetch_edges(&Vec::from_iter(
            keys.iter().map(|it| (number, (*it).clone())),
        ))?;
        Ok(edges.into_iter().map(|it| it.properties).collect())
    }

    pub(super) fn edge_record(&self, relationship: RelationshipId) -> Result<Arc<EdgeRecord>> {
        self.observe_read(Read::Relationship(relationship));
        if let Some(record) = self.caches.borrow().edges.get(&relationship) {
            return Ok(Arc::clone(record));
        }
        let known = self.handles.borrow().relationship_count();
        let ahead = self.read_ahead(relationship.0, known, RECORDS_AHEAD);
        let mut wanted = Vec::from_iter(ahead.map(RelationshipId));
        wanted.retain(|it| !self.caches.borrow().edges.contains_key(it));
        let record = self.load_edges(&wanted)?.swap_remove(0);
        self.account().map(|()| record)
    }

    pub(super) fn load_edges(
        &self,
        relationships: &[RelationshipId],
    ) -> Result<Vec<Arc<EdgeRecord>>> {
        let keys = relationships.iter().map(|it| self.key_of(*it));
        let keys = keys.collect::<Result<Vec<_>>>()?;
        let stored = self.fetch_edges(&keys)?;
        let (mut handles, mut caches) = (self.handles.borrow_mut(), self.caches.borrow_mut());
        let records = relationships.iter().zip(stored).map(|(handle, edge)| {
            let record = Arc::new(EdgeRecord {
                weight: edge.weight.to_decimal(),
                properties: handles.properties(edge.properties, |key| key == WEIGHT_TOKEN),
            });
            caches.bytes += 2 * ENTRY_BYTES + record.properties.bytes();
            caches.edges.insert(*handle, Arc::clone(&record));
            record
        });
        Ok(records.collect())
    }

    pub(super) fn find_relationship(&self, element_id: &str) -> Result<Option<RelationshipId>> {
        key_in(element_id).map_or(Ok(None), |it| self.relationship_with(&it))
    }

    pub(super) fn relationship_with(&self, key: &EdgeKey) -> Result<Option<RelationshipId>> {
        let node = |hash| {
            let places = Vec::from_iter((0..self.snapshot().parts.len()).map(|part| (part, hash)));
            let known = self.caches.borrow().looked_up.by_id.get(&hash).copied();
            let found = match known {
                Some(found) => found,
                None => self.existing(&places)?.into_iter().flatten().next(),
            };
            match found {
                Some(node) => self.observe_in(self.place_of(node).0, || Observation::Exists(hash)),
                None => self.observe(|| Observation::Exists(hash)),
            }
            Ok::<_, Error>(found)
        };
        let (Some(from), Some(to)) = (node(key.from)?, node(key.to)?) else {
            return Ok(None);
        };
        if let Some(direct) = &self.direct {
            let (part, view, _) = direct.view.locate(from.0 as u32);
            self.observe_in(part, || Observation::Between(key.from, key.to));
            let edge = view.find_edge(key).map(|it| direct.view.handle(part, it));
            return Ok(edge.map(|it| RelationshipId(it.into())));
        }
        let is_there = self
            .between(self.place_of(from), key.to)?
            .contains(&key.relation);
        let mut handles = self.handles.borrow_mut();
        Ok(is_there.then(|| {
            handles
                .neighbor((from, Heading::Out), to, &key.relation)
                .relationship
        }))
    }

    /// Takes the lowest position that is free. A branch or a device may be taking the same one, so only the first
    /// relationship in the original space has the plain relation, and any other has the tag of its writer.
    pub(super) fn name_relationship(&self, start: &str, kind: &str, end: &str) -> Result<Identity> {
        let invalid = || {
            let message = format!(
                "a relationship type has 1 to {RELATION_BYTES_MAX} bytes, at most {} in a branch, on a device or \
                 between nodes that it joins twice, and does not end in an ordinal",
                Relation::PARALLEL_TYPE_BYTES_MAX
            );
            Error::new(ErrorKind::Argument, "InvalidArgumentValue", message)
        };
        let relation = Relation::new(kind).filter(|it| it.type_name() == kind);
        let ends = [self.stored_id(start)?, self.stored_id(end)?];
        let first = EdgeKey {
            from: ends[0].hash(),
            to: ends[1].hash(),
            relation: relation.ok_or_else(invalid)?,
        };
        let known = self.caches.borrow_mut().positions.remove(&first);
        let (taken, mut position) =
            known.map_or_else(|| self.taken(&first, &ends).map(|it| (it, 0)), Ok)?;
        while taken.binary_search(&position).is_ok() {
            position += 1;
        }
        // No other copy has a node whose id this transaction has drawn.
        let is_plain =
            position == 0 && (self.stored_ends(&first).contains(&None) || !self.is_copy()?);
        let relation = match is_plain {
            true => first.relation.clone(),
            false => Relation::parallel(kind, position, self.writer_tag()).ok_or_else(invalid)?,
        };
        let identity = identity_of(&EdgeKey { relation, ..first }, &self.numbering());
        (self.caches.borrow_mut().positions).insert(first, (taken, position + 1));
        Ok(identity)
    }

    fn is_copy(&self) -> Result<bool> {
        if let Some(known) = self.caches.borrow().is_copy {
            return Ok(known);
        }
        let GraphAnswer::IsCopy(is_copy) = self.ask(0, GraphQuestion::IsCopy)? else {
            return Err(self.unfit());
        };
        self.caches.borrow_mut().is_copy = Some(is_copy);
        Ok(is_copy)
    }

    /// One for each run of a node and partition. With one for each transaction, the tables of relations in memory would
    /// grow with every write.
    fn writer_tag(&self) -> u64 {
        let draw = || u128::from_le_bytes(self.link.seams().random_id()) as u64;
        let seed = self.link.queries().tag_seed.get_or_init(draw);
        seed.wrapping_add(self.snapshot().space.partitions[0].id.0)
    }

    /// The ends of an edge whose ids the transaction has not drawn.
    fn stored_ends(&self, key: &EdgeKey) -> [Option<MemoryHash>; 2] {
        let drawn = &self.caches.borrow().drawn;
        [key.from, key.to].map(|end| (!drawn.contains(&end)).then_some(end))
    }

    /// Ascending: the positions that the snapshot has for the ends and the type of a new edge. The ends must still exist
    /// at the commit.
    fn taken(&self, key: &EdgeKey, ends: &[MemoryId; 2]) -> Result<Vec<u32>> {
        let stored = self.stored_ends(key);
        for (hash, id) in stored.iter().zip(ends) {
            if let Some(hash) = hash {
                self.observe_in(self.part_with(id), || Observation::Exists(*hash));
            }
        }
        if stored.contains(&None) {
            return Ok(Vec::new());
        }
        let mut relations = self.between((self.part_with(&ends[0]), key.from), key.to)?;
        relations.retain(|it| it.is_of(&key.relation));
        let position = |it: &Relation| Relation::position_of(it.as_str()).unwrap_or(0);
        Ok(relations.iter().map(position).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_element_id_gives_its_key_back() {
        let kinds = [
            ("KNOWS", None),
            ("a:b", Some(12)),
            ("R\u{1f}2", None),
            ("é", Some(0)),
        ];
        for (kind, position) in kinds {
            let parallel = position.and_then(|it| Relation::parallel(kind, it, u64::MAX));
            let key = EdgeKey {
                from: MemoryHash::of("a"),
                to: MemoryHash([0; 16]),
                relation: parallel.or(Relation::new(kind)).unwrap(),
            };
            assert_eq!(key.relation.type_name(), kind);
            assert_eq!(Relation::position_of(key.relation.as_str()), position);
            assert_eq!(key_in(&element_id_of(&key)), Some(key));
        }
        assert_eq!(key_in("é:é"), None);
    }
}
