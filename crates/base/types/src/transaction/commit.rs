//! The log command of a transaction. Field and variant order is its format.

use serde::{Deserialize, Serialize};

use super::Lookup;
use crate::command::Write;
use crate::model::{EdgeKey, MemoryHash, Value, Values};

/// Applies wholly, or not at all. Its one outcome is recorded under the request id of `write`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Commit {
    pub premises: Premises,
    /// They apply before `write`.
    pub edges: Vec<(EdgeKey, EdgeEdit)>,
    pub write: Write,
}

/// A change of an association for which a [`Write`] has no operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum EdgeEdit {
    Remove,
    /// Replaces the properties, and keeps the evidence. The keys ascend: the log has the bytes of a map, whose tree would
    /// take ten times the memory.
    Properties(Vec<(String, Value)>),
}

impl EdgeEdit {
    /// The size of its properties, as limits count it.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Remove => 0,
            Self::Properties(entries) => {
                entries.iter().map(|(key, it)| key.len() + it.bytes()).sum()
            }
        }
    }
}

/// What a transaction has read. It commits if the partition is unchanged, or else if every observation is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Premises {
    /// The digests of the memories and of the edges in the snapshot.
    pub state: [u128; 2],
    /// Memories that had expired by this time were hidden.
    pub now_millis: u64,
    /// Each with its digest in the snapshot. `None` if there were too many.
    pub observed: Option<Vec<(Observation, u128)>>,
}

/// One read, as far as the log decides its answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Observation {
    Exists(MemoryHash),
    Version(MemoryHash),
    /// Which memories a lookup finds.
    Lookup(Lookup),
    /// Which edges of these types, or of any, join a memory to memories that exist.
    Edges(MemoryHash, Heading, Vec<String>),
    /// Which edges lead from one memory to another.
    Between(MemoryHash, MemoryHash),
    /// The evidence and the properties of an edge.
    Edge(EdgeKey),
    /// Whether a memory has a label. Since release 0.4.
    Label(MemoryHash, String),
    /// Whether properties named `_id` were announced. Since release 0.4.
    IdProperties,
    /// Which memories have a label and these unique values, and what the directory says of them. Since release 0.4.
    Unique(String, Values),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Heading {
    Out,
    In,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::encode;

    #[test]
    fn the_properties_of_an_edit_have_the_bytes_of_the_map_of_0_3() {
        let entries = ["a", "b"].map(|it| (it.to_owned(), Value::Integer(7)));
        let edit = EdgeEdit::Properties(entries.to_vec());
        assert_eq!(encode(&edit), encode(&(1_u8, Values::from(entries))));
    }
}
