//! Graph algorithms over arrays of node numbers.
//!
//! None is random, and every sum runs in the order of the numbers, so a result depends only on the arrays that the
//! caller gives. None recurses. Each charges its memory to a [`Meter`] before it allocates.

mod components;
mod graph;
mod leiden;
mod page_rank;
mod paths;
pub mod sharded;
#[cfg(test)]
mod tests;

pub use components::{strong_components, weak_components};
pub use graph::Graph;
pub use leiden::communities;
pub use page_rank::{PageRank, page_rank};
pub use paths::{PathSearch, shortest_paths};

use crate::Result;

/// The budget of an algorithm. An error from either method ends it.
pub trait Meter {
    /// Takes memory that is about to be allocated.
    fn charge(&mut self, bytes: usize) -> Result<()>;

    /// Reports progress, in nodes and edges visited, so that the caller can cancel.
    fn work(&self, units: usize) -> Result<()>;
}

/// No node has this number.
const NONE: u32 = u32::MAX;

/// Renames groups to 0, 1, 2 and so on in the order of their first members, and returns how many there are. The old
/// names are less than the number of members.
fn renumber(groups: &mut [u32]) -> usize {
    let mut names = vec![NONE; groups.len()];
    let mut count = 0;
    for group in groups {
        let name = &mut names[*group as usize];
        if *name == NONE {
            *name = count;
            count += 1;
        }
        *group = *name;
    }
    count as usize
}
