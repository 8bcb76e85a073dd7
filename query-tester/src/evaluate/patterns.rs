//! Matches patterns from left to right, by trying every node and every relationship.

use std::collections::BTreeSet;

use super::{Evaluator, Row, SCAN_WORK};
use crate::syntax::{Direction, Element, Link, Match, Pattern, Shortest, Variable};
use crate::value::{Determined, Undetermined, Value};

/// A partial match.
#[derive(Clone, Default)]
struct Walk {
    row: Row,
    /// The relationships that the clause has matched so far. It matches none twice.
    used: Vec<usize>,
    /// Those of the current pattern.
    nodes: Vec<usize>,
}

impl Walk {
    fn end(&self) -> usize {
        self.nodes[self.nodes.len() - 1]
    }

    /// `None` if the variable already has another value.
    fn bind(mut self, variable: Option<Variable>, value: Value) -> Option<Self> {
        match variable.map(|it| (it, self.row.find(it))) {
            Some((_, Some(known))) if *known != value => return None,
            Some((variable, None)) => self.row.0.push((variable, value)),
            _ => {}
        }
        Some(self)
    }
}

fn variables(pattern: &Pattern) -> impl Iterator<Item = Variable> {
    let steps = pattern.steps.iter();
    let steps = steps.flat_map(|(link, node)| [link.element.variable, node.variable]);
    steps
        .chain([pattern.path, pattern.start.variable])
        .flatten()
}

/// About how many scans the product needs for a pattern that starts at so many nodes.
fn scans(pattern: &Pattern, row: &Row, starts: usize) -> usize {
    let is_new = |it: &Element| it.variable.and_then(|it| row.find(it)).is_none();
    let are_ends_new = pattern.steps.iter().all(|it| is_new(&it.1));
    match pattern.shortest {
        Some(_) => usize::from(is_new(&pattern.start)) + usize::from(are_ends_new) * starts,
        None => usize::from(is_new(&pattern.start) && are_ends_new),
    }
}

impl Evaluator<'_> {
    pub(super) fn match_clause(&mut self, clause: &Match, row: &Row) -> Determined<Vec<Row>> {
        let rows = self.matches(&clause.patterns, row)?;
        let rows = self.filter(rows, clause.filter.as_ref())?;
        if !rows.is_empty() || !clause.is_optional {
            return Ok(rows);
        }
        let new = clause
            .patterns
            .iter()
            .flat_map(variables)
            .filter(|it| row.find(*it).is_none());
        Ok(vec![row.with(new.map(|it| (it, Value::Null)))])
    }

    pub(super) fn matches(&mut self, patterns: &[Pattern], row: &Row) -> Determined<Vec<Row>> {
        let mut walks = vec![Walk {
            row: row.clone(),
            ..Walk::default()
        }];
        for pattern in patterns {
            for walk in std::mem::take(&mut walks) {
                walks.extend(self.pattern(pattern, &walk)?);
            }
        }
        Ok(walks.into_iter().map(|it| it.row).collect())
    }

    fn pattern(&mut self, pattern: &Pattern, before: &Walk) -> Determined<Vec<Walk>> {
        let mut walks = Vec::new();
        for node in 0..self.graph.nodes.len() {
            if self.fits_node(&pattern.start, node, &before.row)? {
                let walk = Walk {
                    nodes: vec![node],
                    ..before.clone()
                };
                walks.extend(walk.bind(pattern.start.variable, Value::Node(node)));
            }
        }
        self.spend(walks.len() + SCAN_WORK * scans(pattern, &before.row, walks.len()))?;
        for (link, node) in &pattern.steps {
            for walk in std::mem::take(&mut walks) {
                for longer in self.follow(link, pattern.shortest, &walk)? {
                    let end = longer.end();
                    if self.fits_node(node, end, &longer.row)? {
                        walks.extend(longer.bind(node.variable, Value::Node(end)));
                    }
                }
            }
        }
        let named = walks.into_iter().filter_map(|walk| {
            let relationships = walk.used[before.used.len()..].to_vec();
            let path = match pattern.shortest {
                Some(Shortest::Any) => Value::Route(relationships.len()),
                _ => Value::Path(walk.nodes.clone(), relationships),
            };
            walk.bind(pattern.path, path)
        });
        Ok(named.collect())
    }

    /// All ways to go on along a link. A shortest path enters only nodes that no shorter one has reached.
    fn follow(
        &mut self,
        link: &Link,
        shortest: Option<Shortest>,
        from: &Walk,
    ) -> Determined<Vec<Walk>> {
        let (min, max) = link.length.unwrap_or((1, Some(1)));
        let (mut level, mut found, mut reached) = (vec![from.clone()], Vec::new(), BTreeSet::new());
        for length in 0.. {
            match shortest {
                Some(Shortest::Any) => level.retain(|it| reached.insert(it.end())),
                Some(Shortest::All) => {
                    level.retain(|it| !reached.contains(&it.end()));
                    reached.extend(level.iter().map(Walk::end));
                }
                None => {}
            }
            let mut next = Vec::new();
            for walk in level.iter().filter(|_| Some(length) != max) {
                next.extend(self.steps(link, walk)?);
            }
            found.extend(level.into_iter().filter(|_| length >= min));
            if next.is_empty() {
                break;
            }
            level = next;
        }
        let named = found.into_iter().filter_map(|walk| {
            let own = &walk.used[from.used.len()..];
            let value = match link.length {
                None => Value::Relationship(own[0]),
                Some(_) => Value::List(own.iter().copied().map(Value::Relationship).collect()),
            };
            walk.bind(link.element.variable, value)
        });
        Ok(named.collect())
    }

    /// The walks that are longer by one relationship. A loop counts once, also without a direction.
    fn steps(&mut self, link: &Link, walk: &Walk) -> Determined<Vec<Walk>> {
        let (from, kinds, mut longer) = (walk.end(), &link.element.names, Vec::new());
        for at in 0..self.graph.relationships.len() {
            let it = &self.graph.relationships[at];
            let to = match link.direction {
                Direction::Right | Direction::Both if it.start == from => it.end,
                Direction::Left | Direction::Both if it.end == from => it.start,
                _ => continue,
            };
            let is_free = !it.is_deleted && !walk.used.contains(&at);
            if is_free
                && (kinds.is_empty() || kinds.contains(&it.kind))
                && self.has_properties(&link.element, &Value::Relationship(at), &walk.row)?
            {
                let mut walk = walk.clone();
                walk.used.push(at);
                walk.nodes.push(to);
                longer.push(walk);
            }
        }
        self.spend(longer.len())?;
        Ok(longer)
    }

    fn fits_node(&mut self, element: &Element, at: usize, row: &Row) -> Determined<bool> {
        match element.variable.and_then(|it| row.find(it)) {
            Some(Value::Node(known)) if *known == at => {}
            Some(Value::Node(_) | Value::Null) => return Ok(false),
            Some(_) => return Err(Undetermined),
            None => {}
        }
        let node = &self.graph.nodes[at];
        Ok(!node.is_deleted
            && element.names.iter().all(|it| node.labels.contains(it))
            && self.has_properties(element, &Value::Node(at), row)?)
    }

    fn has_properties(&mut self, element: &Element, entity: &Value, row: &Row) -> Determined<bool> {
        for (key, wanted) in &element.properties {
            let wanted = self.value(wanted, row)?;
            if self.graph.property(entity, key)?.equals(&wanted)? != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
