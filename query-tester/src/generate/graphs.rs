//! Graphs with hubs, loops, parallel relationships and missing properties, and the values in them.

use super::{Generator, KEYS, Kind, LABELS, TYPES};
use crate::graph::{Graph, Node, Properties, Relationship};
use crate::value::Value;

/// On both sides of the shrunken thresholds.
const SIZES: [usize; 6] = [3, 5, 8, 13, 18, 28];
const TEXTS: [&str; 7] = ["", "a", "ab", "b", "ba", "é", "1"];

impl Generator {
    pub fn graph(&mut self) -> Graph {
        self.nodes = self.pick(&SIZES);
        let mut graph = Graph::default();
        // A label that all nodes have takes shortcuts of its own.
        let shares = LABELS.map(|it| (it, self.pick(&[25, 50, 50, 70, 100])));
        for at in 0..self.nodes {
            graph.nodes.push(Node {
                id: format!("n{at}"),
                labels: shares
                    .iter()
                    .filter(|it| self.percent(it.1))
                    .map(|it| it.0)
                    .collect(),
                properties: self.properties(at),
                is_deleted: false,
            });
        }
        let (hub, share) = (self.below(self.nodes), self.pick(&[0, 15, 30]));
        for at in 0..self.nodes * self.pick(&[2, 3, 4, 5]) / 2 {
            let ends = [(); 2].map(|()| {
                if self.percent(share) {
                    hub
                } else {
                    self.below(self.nodes)
                }
            });
            let kind = TYPES[self.below(3).min(self.below(3))];
            let (start, kind, end) = match (self.below(12), graph.relationships.last()) {
                (0, _) => (ends[0], kind, ends[0]),
                (1, Some(last)) => (last.start, last.kind, last.end),
                (2, Some(last)) => (last.end, kind, last.start),
                _ => (ends[0], kind, ends[1]),
            };
            let properties = self.properties(at);
            graph.relationships.push(Relationship {
                start,
                kind,
                end,
                properties,
                is_deleted: false,
            });
        }
        graph
    }

    fn properties(&mut self, number: usize) -> Properties {
        let mut properties = Properties::from([("u", Value::Int(number as i64))]);
        for (key, kind) in KEYS {
            properties.extend(self.maybe(80, |it| (key, it.value(kind))));
        }
        properties
    }

    /// From so few that they often meet.
    pub(super) fn value(&mut self, kind: Kind) -> Value {
        match (kind, self.below(10)) {
            (Kind::Int, _) | (Kind::Number, 0..4) => Value::Int(self.below(5) as i64 - 1),
            (Kind::Number, _) => Value::Float(self.below(8) as f64 / 2.0 - 1.0),
            (Kind::Text, _) => Value::Text(self.pick(&TEXTS).to_owned()),
            (Kind::Bool, _) | (Kind::Mixed, 0) => Value::Bool(self.percent(50)),
            (Kind::Mixed, 1) => Value::Date(1 + self.below(3) as u8),
            (Kind::Mixed, 2) => {
                Value::List((0..self.below(3)).map(|_| self.value(Kind::Int)).collect())
            }
            // As floats, the two integers are equal.
            (Kind::Mixed, 3) => match self.below(3) {
                2 => Value::Float((1_i64 << 53) as f64),
                more => Value::Int((1 << 53) + more as i64),
            },
            (Kind::Mixed, 4..7) => self.value(Kind::Number),
            (Kind::Mixed, _) => self.value(Kind::Text),
            _ => Value::Null,
        }
    }

    pub(super) fn element_id(&mut self) -> String {
        format!("n{}", self.below(self.nodes + 1))
    }
}
