//! A graph as arrays, and its strongly connected components.

const UNSET: u32 = u32::MAX;

pub struct Graph {
    /// Where each vertex's targets begin, and where the last one's end.
    starts: Vec<u32>,
    targets: Vec<u32>,
}

impl Graph {
    pub fn of(vertices: usize, mut edges: Vec<(u32, u32)>) -> Self {
        edges.sort_unstable();
        edges.dedup();
        let mut starts = vec![0; vertices + 1];
        edges
            .iter()
            .for_each(|(from, _)| starts[*from as usize + 1] += 1);
        (0..vertices).for_each(|vertex| starts[vertex + 1] += starts[vertex]);
        let targets = edges.iter().map(|(_, to)| *to).collect();
        Self { starts, targets }
    }

    pub fn vertices(&self) -> usize {
        self.starts.len() - 1
    }

    pub fn targets(&self, vertex: u32) -> &[u32] {
        let vertex = vertex as usize;
        &self.targets[self.starts[vertex] as usize..self.starts[vertex + 1] as usize]
    }

    pub fn bytes(&self) -> usize {
        (self.starts.len() + self.targets.len()) * size_of::<u32>()
    }
}

/// The component of each vertex and their number, by Tarjan's algorithm without recursion. A component
/// is numbered after all that it reaches.
pub fn components(graph: &Graph) -> (Vec<u32>, usize) {
    let vertices = graph.vertices();
    let (mut order, mut low, mut component) = (
        vec![UNSET; vertices],
        vec![0; vertices],
        vec![UNSET; vertices],
    );
    let (mut open, mut path) = (Vec::new(), Vec::new());
    let (mut visited, mut count) = (0, 0);
    for root in 0..vertices {
        if order[root] == UNSET {
            path.push((root, 0));
        }
        while let Some((vertex, done)) = path.pop() {
            if done == 0 {
                (order[vertex], low[vertex], visited) = (visited, visited, visited + 1);
                open.push(vertex);
            }
            if let Some(target) = graph
                .targets(vertex as u32)
                .get(done)
                .map(|it| *it as usize)
            {
                path.push((vertex, done + 1));
                if order[target] == UNSET {
                    path.push((target, 0));
                } else if component[target] == UNSET {
                    low[vertex] = low[vertex].min(order[target]);
                }
                continue;
            }
            if let Some((parent, _)) = path.last() {
                low[*parent] = low[*parent].min(low[vertex]);
            }
            if low[vertex] == order[vertex] {
                while let Some(member) = open.pop_if(|member| order[*member] >= order[vertex]) {
                    component[member] = count;
                }
                count += 1;
            }
        }
    }
    (component, count as usize)
}
