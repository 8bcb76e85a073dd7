//! The arrays of a base that follow from the others. A compact base leaves them out of the checkpoint, which saves three
//! quarters of an edge's bytes, and derives them when it is opened.

use std::io;

use super::base::{Base, Lists, NOWHERE, label_set};
use crate::checkpoint::{Array, Spill, scaled};
use crate::keys;
use crate::planted::Limit;

/// Columns whose lists take more save them, because a first statement waits for lists that are derived.
const DERIVED_LIST_BYTES_MAX: usize = 64 << 20;
/// Derived arrays stay in memory. So they take at most this share of the room for long values, which follows the node's
/// memory.
const LONG_BYTES_SHARE: Limit = scaled(8, 1);

#[derive(Clone)]
pub struct Derived {
    pub members: Lists,
    pub sources: Array<u32>,
    pub adjacency: [Lists; 2],
}

/// Whether a base of this size is compact.
pub fn fits(vertices: usize, edges: usize, labels: usize, long_bytes: usize) -> bool {
    let bytes = (2 * vertices + 3 * edges + labels) * size_of::<u32>();
    bytes <= DERIVED_LIST_BYTES_MAX.min(long_bytes / LONG_BYTES_SHARE.get())
}

/// The sources of a type mostly ascend, so the step to the next one takes a byte. The result is never empty.
pub fn pack(sources: &[u32]) -> Vec<u8> {
    let mut last = 0;
    let steps = sources
        .iter()
        .map(|it| it.wrapping_sub(std::mem::replace(&mut last, *it)));
    keys::encode(&Vec::from_iter(steps))
}

pub fn unpack(bytes: &[u8]) -> Option<Array<u32>> {
    let (mut sources, mut last) = (keys::decode::<Vec<u32>>(bytes).ok()?, 0_u32);
    for source in &mut sources {
        last = last.wrapping_add(*source);
        *source = last;
    }
    Some(sources.into())
}

impl Derived {
    pub fn new(
        (names, label_set_of, label_sets): (usize, &[u32], &[u32]),
        (vertices, sources, targets): (usize, Array<u32>, &[u32]),
        scratch: &dyn Spill,
    ) -> io::Result<Self> {
        let labelled = (label_set_of.iter().zip(0..)).flat_map(|(set, node)| {
            label_set(label_sets, *set)
                .iter()
                .map(move |label| (*label, node))
        });
        let edges_at = |ends: &[u32]| {
            let pairs = ends.iter().copied().zip(0..).filter(|it| it.0 != NOWHERE);
            Lists::new(vertices, &pairs, scratch)
        };
        Ok(Self {
            members: Lists::new(names, &labelled, scratch)?,
            adjacency: [edges_at(&sources)?, edges_at(targets)?],
            sources,
        })
    }

    pub fn of(base: &Base) -> Self {
        Self {
            members: base.members.clone(),
            sources: base.ends[0].clone(),
            adjacency: base.adjacency.clone(),
        }
    }
}
