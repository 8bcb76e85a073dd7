//! What a partition is asked about the neighbours of memories in a walk or a search, and what it answers.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::{HashSlot, MemoryHash, MemoryId, PartitionId, Relation, Unit};

/// What one partition is asked in a round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ask {
    pub partition: PartitionId,
    /// Its own memories, ascending: whether they are there, and their names.
    pub own: Vec<MemoryHash>,
    /// The edges out of those that are there, too.
    pub out_edges: bool,
    /// Memories, of any partition, to which edges may lead from here; ascending.
    pub into: Vec<MemoryHash>,
    /// Edges in the answer, at most.
    pub edges_max: usize,
}

/// The answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expanded {
    /// For each of `own`, its id if it exists and passes the filter.
    pub ids: Vec<Option<MemoryId>>,
    /// In any order.
    #[serde(with = "edge_table")]
    pub edges: Vec<WalkEdge>,
    /// There are more edges than were allowed.
    pub is_cut: bool,
}

/// An edge at one of the memories that were asked about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WalkEdge {
    /// The memory that was asked about.
    pub at: MemoryHash,
    /// Its other end.
    pub other: MemoryHash,
    pub heading: Heading,
    pub relation: Relation,
    /// After decay.
    pub weight: Unit,
}

/// Which way an edge runs, seen from the memory that was asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Heading {
    /// Away from it. The slot is that of the other end's id.
    Out(HashSlot),
    /// Towards it, from a memory of the partition that answers.
    In,
}

/// What a partition knows of a vertex.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum VertexKind {
    /// It belongs to another partition, or is no memory.
    #[default]
    Absent,
    /// It does not pass the filter.
    Hidden,
    /// Names are shared by all memories, so no filter hides them.
    Name,
    Memory,
}

/// A vertex and this partition's associations at it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Surroundings {
    pub kind: VertexKind,
    /// In any order. Sources that the filter hides are left out. A direction that has more edges
    /// than the limit is represented by some of them, more than the limit.
    #[serde(with = "edge_table")]
    pub edges: Vec<WalkEdge>,
    /// It has more incoming edges than the limit, and they were not read.
    pub is_hub: bool,
}

impl Expanded {
    /// Whether every edge is at a memory that `ask` names for its direction.
    #[must_use]
    pub fn fits(&self, ask: &Ask) -> bool {
        let [own, into] = [&ask.own, &ask.into].map(BTreeSet::from_iter);
        self.edges.iter().all(|edge| match edge.heading {
            Heading::Out(_) => own.contains(&edge.at),
            Heading::In => into.contains(&edge.at),
        })
    }

    pub fn cut(&mut self, edges_max: usize) {
        if self.edges.len() > edges_max {
            self.edges.truncate(edges_max);
            self.is_cut = true;
        }
    }
}

/// Edges between nodes. Each relation, and each memory that was asked about, is sent once; the rows have their numbers.
mod edge_table {
    use std::collections::BTreeMap;

    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    use super::{Heading, MemoryHash, Relation, Unit, WalkEdge};

    /// The fields of a [`WalkEdge`].
    type Row = (usize, MemoryHash, Heading, usize, u64);

    pub fn serialize<S: Serializer>(edges: &[WalkEdge], to: S) -> Result<S::Ok, S::Error> {
        let (memories, at) = numbered(edges.iter().map(|it| &it.at));
        let (relations, relation) = numbered(edges.iter().map(|it| &it.relation));
        let rows = edges.iter().zip(at).zip(relation);
        let rows = rows.map(|((it, at), name)| (at, it.other, it.heading, name, it.weight.bits()));
        (memories, relations, Vec::<Row>::from_iter(rows)).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<WalkEdge>, D::Error> {
        let (memories, relations, rows): (Vec<MemoryHash>, Vec<String>, Vec<Row>) =
            <_>::deserialize(from)?;
        let edge = |(at, other, heading, relation, weight): Row| {
            Some(WalkEdge {
                at: *memories.get(at)?,
                other,
                heading,
                relation: Relation::new(relations.get(relation)?)?,
                weight: Unit::from_bits(weight)?,
            })
        };
        let edges: Option<_> = rows.into_iter().map(edge).collect();
        edges.ok_or_else(|| D::Error::custom("an edge is malformed"))
    }

    /// Returns the distinct items, and the place of each item among them.
    fn numbered<T: Copy + Ord>(items: impl Iterator<Item = T>) -> (Vec<T>, Vec<usize>) {
        let (mut distinct, mut numbers) = (Vec::new(), BTreeMap::new());
        let number = |item| {
            *numbers.entry(item).or_insert_with(|| {
                distinct.push(item);
                distinct.len() - 1
            })
        };
        let places = items.map(number).collect();
        (distinct, places)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{decode, encode};

    fn hash(byte: u8) -> MemoryHash {
        MemoryHash([byte; 16])
    }

    fn example() -> Expanded {
        let edge = |at, other, heading, relation: &str, weight| WalkEdge {
            at: hash(at),
            other: hash(other),
            heading,
            relation: Relation::new(relation).expect("a relation"),
            weight: Unit::from_bits(weight).expect("in range"),
        };
        Expanded {
            ids: vec![Some(MemoryId::new("a").expect("an id")), None],
            edges: vec![
                edge(2, 7, Heading::Out(HashSlot(16_383)), "is", 1 << 32),
                edge(1, 8, Heading::Out(HashSlot(0)), "near", 5),
                edge(1, 2, Heading::In, "is", 1),
                edge(9, 2, Heading::In, "near", 0),
            ],
            is_cut: true,
        }
    }

    #[test]
    fn rounds_come_back_as_they_went() {
        let bytes = encode(&example());
        assert_eq!(bytes.windows(4).filter(|it| it == b"near").count(), 1);
        assert_eq!(decode(&bytes).ok(), Some(example()));
    }

    #[test]
    fn malformed_edges_are_refused() {
        let decodes = |name: &str, at: usize, relation: usize, weight: u64| {
            let rows = vec![(at, hash(2), Heading::In, relation, weight)];
            let table = (vec![hash(1)], vec![name], rows);
            let bytes = encode(&(Vec::<Option<MemoryId>>::new(), table, false));
            decode::<Expanded>(&bytes).is_ok()
        };
        assert!(decodes("is", 0, 0, 1));
        assert!(!decodes("", 0, 0, 1));
        assert!(!decodes("is", 1, 0, 1));
        assert!(!decodes("is", 0, 1, 1));
        assert!(!decodes("is", 0, 0, u64::MAX));
    }

    #[test]
    fn an_answer_about_other_memories_does_not_fit() {
        let ask = |own: [u8; 2], into: [u8; 2]| Ask {
            partition: PartitionId(3),
            own: own.map(hash).into(),
            out_edges: true,
            into: into.map(hash).into(),
            edges_max: 10,
        };
        assert!(example().fits(&ask([1, 2], [1, 9])));
        assert!(!example().fits(&ask([1, 9], [1, 2])));
    }
}
