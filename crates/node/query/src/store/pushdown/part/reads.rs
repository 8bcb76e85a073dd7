//! What a page has read, for a transaction that has to check it. A long list gives way to the types that were followed.

use engram_core::transaction::{Heading, Observation};
use engram_cypher::store::{NO_HANDLE, Token, Way};
use engram_cypher::{NodeId, Result};
use rustc_hash::FxHashSet;

use super::PartStore;
use crate::store::pushdown::messages::Page;
use crate::store::pushdown::packing::Entities as _;
use crate::store::relationships::headings;

/// The reads that one page lists.
const LISTED_READS_MAX: usize = 16 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Read {
    Node(u32),
    Label(u32, Token),
    Relationship(u32),
    /// With the position of its types among the followed ones.
    Edges(u32, Heading, usize),
    Between([u32; 2]),
}

#[derive(Default)]
pub struct Reads {
    listed: Option<FxHashSet<Read>>,
    followed: Vec<Vec<Token>>,
}

impl Reads {
    pub fn new(lists: bool) -> Self {
        Self {
            listed: lists.then(FxHashSet::default),
            followed: Vec::new(),
        }
    }

    pub(crate) fn is_listing(&self) -> bool {
        self.listed.is_some()
    }

    #[inline]
    pub fn note(&mut self, handles: &[u32], read: impl Fn(u32) -> Read) {
        if let Some(listed) = &mut self.listed {
            listed.extend(
                handles
                    .iter()
                    .filter(|it| **it != NO_HANDLE)
                    .map(|it| read(*it)),
            );
            if listed.len() > LISTED_READS_MAX {
                self.listed = None;
            }
        }
    }

    pub fn follow(&mut self, types: &[Token]) -> usize {
        (self.followed.iter().position(|it| it == types)).unwrap_or_else(|| {
            self.followed.push(types.to_vec());
            self.followed.len() - 1
        })
    }

    pub(crate) fn note_lists(&mut self, nodes: &[u32], way: Way<'_>) {
        let types = self.follow(way.types);
        for heading in headings(way.direction) {
            self.note(nodes, |it| Read::Edges(it, *heading, types));
        }
    }
}

impl PartStore<'_> {
    /// Adds its reads and its traffic to a page.
    pub fn report(&self, page: &mut Page) -> Result<()> {
        let (reads, traffic) = (self.reads.take(), self.traffic.get());
        (page.rounds, page.bytes) = (traffic.rounds, traffic.bytes);
        page.followed = reads.followed.iter().map(|it| self.texts(it)).collect();
        let place = |node: u32| self.place(NodeId(node.into()));
        let observation = |read: Read| {
            let (part, hash) = match read {
                Read::Node(node)
                | Read::Label(node, _)
                | Read::Edges(node, ..)
                | Read::Between([node, _]) => place(node),
                Read::Relationship(edge) => place(self.ends_of(edge)[0]),
            };
            let observation = match read {
                Read::Node(_) => Observation::Version(hash),
                Read::Label(_, label) => Observation::Label(hash, self.texts(&[label]).pop()?),
                Read::Relationship(edge) => {
                    Observation::Edge(self.key_of(&self.foreign.borrow(), edge)?)
                }
                Read::Edges(_, heading, types) => {
                    Observation::Edges(hash, heading, page.followed[types].clone())
                }
                Read::Between([_, to]) => Observation::Between(hash, self.hash(to)),
            };
            // An edge is stored with its source.
            let is_incoming = matches!(read, Read::Edges(_, Heading::In, _));
            Some(((!is_incoming).then_some(part), observation))
        };
        if let Some(listed) = reads.listed {
            let observations = listed.into_iter().map(observation).collect::<Option<_>>();
            page.reads = Some(observations.ok_or_else(|| self.unfit())?);
        }
        Ok(())
    }
}
