//! Strongly connected components, by Tarjan's algorithm with its call stack on the heap.

use std::convert::Infallible;

/// The memory that a search may take for each vertex.
pub const BYTES_PER_VERTEX: usize = 3 * size_of::<u32>() + size_of::<Frame>();

const UNVISITED: u32 = 0;
const ASSIGNED: u32 = u32::MAX;

struct Frame {
    vertex: u32,
    /// The lowest rank that the vertex is known to reach.
    lowest: u32,
    /// How many of its targets were followed.
    followed: usize,
}

/// The component of each vertex, and the number of components. A component is numbered after all
/// that it reaches.
pub fn strong<'a>(vertices: usize, targets: impl Fn(u32) -> &'a [u32]) -> (Vec<u32>, usize) {
    let Ok(found) = try_strong(vertices, targets, |_| Ok::<_, Infallible>(()));
    found
}

/// As [`strong`]. `visit` is called once for each vertex, and its error ends the search.
pub fn try_strong<'a, E>(
    vertices: usize,
    targets: impl Fn(u32) -> &'a [u32],
    visit: impl Fn(u32) -> Result<(), E>,
) -> Result<(Vec<u32>, usize), E> {
    // `open` has the visited vertices without a component. A rank is a place in it, from 1.
    let (mut ranks, mut open) = (vec![UNVISITED; vertices], Vec::new());
    let (mut components, mut count) = (vec![0; vertices], 0);
    let (mut roots, mut frames) = (0..vertices as u32, Vec::<Frame>::new());
    loop {
        let unvisited = match frames.last_mut() {
            None => roots.find(|root| ranks[*root as usize] == UNVISITED),
            Some(frame) => {
                let mut rest = targets(frame.vertex)[frame.followed..].iter().copied();
                rest.find(|target| {
                    frame.followed += 1;
                    let rank = ranks[*target as usize];
                    if rank != UNVISITED {
                        frame.lowest = frame.lowest.min(rank);
                    }
                    rank == UNVISITED
                })
            }
        };
        if let Some(vertex) = unvisited {
            visit(vertex)?;
            open.push(vertex);
            let lowest = open.len() as u32;
            ranks[vertex as usize] = lowest;
            frames.push(Frame {
                vertex,
                lowest,
                followed: 0,
            });
            continue;
        }
        let Some(Frame { vertex, lowest, .. }) = frames.pop() else {
            return Ok((components, count as usize));
        };
        if lowest == ranks[vertex as usize] {
            for member in open.drain(lowest as usize - 1..) {
                ranks[member as usize] = ASSIGNED;
                components[member as usize] = count;
            }
            count += 1;
        } else if let Some(parent) = frames.last_mut() {
            parent.lowest = parent.lowest.min(lowest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_component_is_numbered_after_all_that_it_reaches() {
        let graph: [&[u32]; 5] = [&[1], &[2, 0], &[3], &[2], &[0, 4]];
        let targets = |vertex: u32| graph[vertex as usize];
        assert_eq!(strong(5, targets), (vec![1, 1, 0, 0, 2], 3));
        assert_eq!(try_strong(5, targets, Err), Err(0));
    }
}
