//! The edges from one node to another. A write reads only these, so that it neither costs nor conflicts with the other
//! edges of a hub.

use engram_core::partition::{GraphAnswer, GraphQuestion};
use engram_core::transaction::{Heading, Observation};
use engram_core::types::{MemoryHash, Relation};
use engram_cypher::store::{Neighbor, Token, Way};
use engram_cypher::{NodeId, Result, Value};

use super::EngineStore;
use super::caches::ENTRY_BYTES;
use super::relationships::headings;

/// The part of a source, and the hashes of the source and the target.
type Pair = (usize, [MemoryHash; 2]);

impl EngineStore {
    fn pair_of(&self, (node, heading): (NodeId, Heading), other: NodeId) -> Pair {
        let [from, to] = match heading {
            Heading::Out => [node, other],
            Heading::In => [other, node],
        };
        let (part, from) = self.place_of(from);
        (part, [from, self.place_of(to).1])
    }

    pub(super) fn pair(
        &self,
        node: (NodeId, Heading),
        other: NodeId,
        types: &[Token],
        found: &mut Vec<Neighbor>,
    ) -> Result<()> {
        let (part, [from, to]) = self.pair_of(node, other);
        for relation in self.between((part, from), to)? {
            let neighbor = self.handles.borrow_mut().neighbor(node, other, &relation);
            found.extend(Some(neighbor).filter(|it| types.is_empty() || types.contains(&it.kind)));
        }
        Ok(())
    }

    pub(super) fn between(
        &self,
        (part, from): (usize, MemoryHash),
        to: MemoryHash,
    ) -> Result<Vec<Relation>> {
        self.observe_in(part, || Observation::Between(from, to));
        if let Some(known) = self.caches.borrow().pairs.get(&[from, to]) {
            return Ok(known.clone());
        }
        match self.ask(part, GraphQuestion::Between(from, to))? {
            GraphAnswer::Between(relations) => Ok(relations),
            _ => Err(self.unfit()),
        }
    }

    /// Fetches what [`Self::neighbors_between`] will read.
    pub(super) fn load_between(&self, pairs: &[[NodeId; 2]], way: Way<'_>) -> Result<()> {
        if self.observed.is_none() {
            let nodes = Vec::from_iter(pairs.iter().map(|it| it[0]));
            return self.load_neighbors(&nodes, way.direction, way.types);
        }
        let headed = pairs.iter().flat_map(|&[node, other]| {
            (headings(way.direction).iter()).map(move |it| ((node, *it), other))
        });
        self.load_node_pairs(&Vec::from_iter(headed))
    }

    /// Also numbers the relationships that it finds, so that their records are read ahead together.
    fn load_node_pairs(&self, pairs: &[((NodeId, Heading), NodeId)]) -> Result<()> {
        let places = Vec::from_iter(pairs.iter().map(|it| self.pair_of(it.0, it.1)));
        self.load_pairs(places.clone())?;
        for (&(node, other), (_, ends)) in pairs.iter().zip(places) {
            for relation in self.caches.borrow().pairs.get(&ends).into_iter().flatten() {
                self.handles.borrow_mut().neighbor(node, other, relation);
            }
        }
        self.account()
    }

    /// Each end is a node or an element id.
    pub(super) fn load_named_pairs(&self, pairs: &[[Value; 2]]) -> Result<()> {
        let place = |end: &Value| match end {
            Value::Node(node) => Some(self.place_of(*node)),
            _ => {
                let id = self.plain_to_stored(end.as_str()?).ok()?;
                let is_drawn = self.caches.borrow().drawn.contains(&id.hash());
                (!is_drawn).then(|| (self.part_with(&id), id.hash()))
            }
        };
        let (mut of_nodes, mut others, mut nodes) = (Vec::new(), Vec::new(), Vec::new());
        for pair in pairs {
            nodes.extend(pair.iter().filter_map(|it| match it {
                Value::Node(node) => Some(*node),
                _ => None,
            }));
            match pair {
                [Value::Node(from), Value::Node(to)] => of_nodes.push(((*from, Heading::Out), *to)),
                [from, to] => {
                    let places = place(from).zip(place(to));
                    others.extend(places.map(|(from, to)| (from.0, [from.1, to.1])));
                }
            }
        }
        // A new relationship is named by the element ids of its ends.
        if pairs.len() > 1 {
            self.load_records(&nodes)?;
        }
        self.load_pairs(others)?;
        self.load_node_pairs(&of_nodes)
    }

    /// Fetches in one round those that other nodes have. This is no read yet.
    pub(super) fn load_pairs(&self, mut pairs: Vec<Pair>) -> Result<()> {
        pairs.retain(|(part, ends)| {
            self.snapshot().parts[*part].is_remote()
                && !self.caches.borrow().pairs.contains_key(ends)
        });
        if pairs.is_empty() {
            return Ok(());
        }
        pairs.sort_unstable();
        pairs.dedup();
        let found = self.ask_in_rounds(&pairs, 1, GraphQuestion::Pairs, |answer| match answer {
            GraphAnswer::Pairs(found) => Some(found),
            _ => None,
        })?;
        for ((_, ends), relations) in pairs.into_iter().zip(found) {
            if let Some(relations) = relations {
                let caches = &mut *self.caches.borrow_mut();
                let bytes = relations.iter().map(|it| ENTRY_BYTES + it.as_str().len());
                caches.bytes += ENTRY_BYTES + bytes.sum::<usize>();
                caches.pairs.insert(ends, relations);
            }
        }
        self.account()
    }
}
