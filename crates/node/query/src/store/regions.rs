//! Searches, whose answer depends on more than they return: a write that they did not find could have been a hit.
//!
//! No replica can repeat a search. So a commit lists the ordinary reads that cover all that it could have found.

use std::sync::Arc;

use engram_core::transaction::{Lookup, ValueTest};
use engram_cypher::store::{Direction, Relevant, Token};
use engram_cypher::{NodeId, Result, Store as _};
use rustc_hash::FxHashSet;

use super::EngineStore;
use super::caches::is_node_field;
use super::observed::Read;

/// A statement that the node can repeat first spares itself the listing of a region with more nodes.
const FIRST_ATTEMPT_NODES_MAX: u64 = 256;
/// Nodes whose relationships are read at a time.
const EXPANDED_NODES: usize = 256;

/// The part of the graph, within the statement's scope, on which a search depends.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Region {
    /// The nodes that have any of the labels, and a value under any of the keys.
    Indexed {
        labels: Vec<Arc<str>>,
        keys: Vec<Arc<str>>,
    },
    /// The relationships of any of these types.
    Relationships(Vec<Arc<str>>),
    /// Which relationships of these types exist, whatever their values.
    Counted(Vec<Token>),
    /// Which nodes have relationships of these types. Only conflict keys describe it.
    Ends(Vec<Token>),
    AllNodes,
    WholeGraph,
    /// What so many hops over these types, or over any, reach from the nodes with these element ids.
    Around {
        seeds: Vec<String>,
        hops: u32,
        direction: Direction,
        types: Vec<Arc<str>>,
    },
}

impl EngineStore {
    /// Observes which nodes are relevant to a scan of all, so that other new nodes do not conflict. Returns whether it can.
    pub(super) fn observe_relevant(&self, relevant: &Relevant) -> bool {
        match relevant {
            _ if self.observed.is_none() => return false,
            Relevant::Labelled(labels) => {
                for label in labels {
                    self.observe_lookup(None, &self.lookup_of(&[*label]));
                }
            }
            // Without columns nothing tells whether a new node could complete a relationship.
            Relevant::Related(_) if self.direct.is_none() => {
                return false;
            }
            Relevant::Related(types) => {
                self.observe_keys(Vec::new());
                self.observe_search(|| Region::Ends(types.clone()));
            }
        }
        true
    }

    /// Stops once the transaction has read too much to list it.
    pub(super) fn observe_region(&self, region: &Region) -> Result<()> {
        match region {
            Region::Indexed { labels, keys } => {
                for label in self.tokens_of(labels)? {
                    for key in keys {
                        self.observe_versions(self.lookup_with(label, key)?)?;
                    }
                }
                Ok(())
            }
            Region::Relationships(types) => self.observe_relationships(&self.tokens_of(types)?),
            Region::Counted(types) => (self.members(self.lookup_of(&[]))?.into_iter())
                .try_for_each(|it| self.neighbors(it, Direction::Outgoing, types, &mut Vec::new())),
            Region::Ends(_) => Ok(()),
            Region::AllNodes => self.observe_versions(self.lookup_of(&[])),
            // The digests of the partition say the same at no cost.
            Region::WholeGraph if self.scope().is_none() => {
                self.stop_listing();
                Ok(())
            }
            Region::WholeGraph => {
                self.observe_versions(self.lookup_of(&[]))?;
                self.observe_relationships(&[])
            }
            Region::Around {
                seeds,
                hops,
                direction,
                types,
            } => self.observe_around(seeds, *hops, (*direction, &self.tokens_of(types)?)),
        }
    }

    fn tokens_of(&self, names: &[Arc<str>]) -> Result<Vec<Token>> {
        names.iter().map(|it| self.token(it)).collect()
    }

    fn lookup_with(&self, label: Token, key: &str) -> Result<Lookup> {
        // The attribute index has no fields, and takes a key with a dot for a path.
        let is_listed = !is_node_field(self.token(key)?) && !key.contains('.');
        Ok(Lookup {
            property: is_listed.then(|| (key.to_owned(), ValueTest::Exists)),
            ..self.lookup_of(&[label])
        })
    }

    /// Observes which nodes a lookup finds, and returns them. There are none if they are too many to list.
    fn members(&self, lookup: Lookup) -> Result<Vec<NodeId>> {
        if !self.is_observing() {
            return Ok(Vec::new());
        }
        let count = self.count(lookup.clone())?;
        if !self.can_observe(count)
            || count > FIRST_ATTEMPT_NODES_MAX && self.link.is_first_attempt()
        {
            self.stop_listing();
            return Ok(Vec::new());
        }
        self.scan(lookup, Vec::new()).collect()
    }

    fn observe_versions(&self, lookup: Lookup) -> Result<()> {
        for node in self.members(lookup)? {
            self.observe_read(Read::Node(node));
        }
        Ok(())
    }

    /// A relationship is stored with its source, so a new node could bring one too.
    fn observe_relationships(&self, types: &[Token]) -> Result<()> {
        let sources = self.members(self.lookup_of(&[]))?;
        self.expand(&sources, (Direction::Outgoing, types))
            .map(drop)
    }

    fn observe_around(
        &self,
        seeds: &[String],
        hops: u32,
        way: (Direction, &[Token]),
    ) -> Result<()> {
        let (mut frontier, mut seen) = (Vec::new(), FxHashSet::default());
        for seed in seeds {
            frontier.extend(self.node_by_element_id(seed)?);
        }
        for hop in 0..=hops {
            frontier.retain(|node| seen.insert(*node));
            for node in &frontier {
                self.observe_read(Read::Node(*node));
            }
            if hop == hops || frontier.is_empty() {
                break;
            }
            frontier = self.expand(&frontier, way)?;
        }
        Ok(())
    }

    /// Observes the relationships of these nodes with their values, and returns their other ends.
    fn expand(
        &self,
        nodes: &[NodeId],
        (direction, types): (Direction, &[Token]),
    ) -> Result<Vec<NodeId>> {
        let (mut ends, mut found) = (Vec::new(), Vec::new());
        for nodes in nodes.chunks(EXPANDED_NODES) {
            self.link.check_interrupt()?;
            if self.is_observing() && self.is_remote() {
                self.load_neighbors(nodes, direction, types)?;
            }
            for node in nodes {
                if !self.is_observing() {
                    return Ok(Vec::new());
                }
                self.neighbors(*node, direction, types, &mut found)?;
                for neighbor in found.drain(..) {
                    self.observe_read(Read::Relationship(neighbor.relationship));
                    ends.push(neighbor.node);
                }
            }
        }
        Ok(ends)
    }
}
