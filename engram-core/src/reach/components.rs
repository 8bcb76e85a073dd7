//! A graph as arrays, and its strongly connected components.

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

/// The component of each vertex and their number. A component is numbered after all that it reaches.
pub fn components(graph: &Graph) -> (Vec<u32>, usize) {
    engram_types::components::strong(graph.vertices(), |vertex| graph.targets(vertex))
}
