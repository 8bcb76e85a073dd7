//! The clauses that write. The outcome must not depend on the order of the rows.

use super::{Evaluator, Row};
use crate::graph::{Node, Properties, Relationship};
use crate::syntax::{Direction, Element, Expr, Name, Pattern, Variable, Write};
use crate::value::{Determined, Undetermined, Value};

impl Evaluator<'_> {
    pub(super) fn write(&mut self, write: &Write, rows: Vec<Row>) -> Determined<Vec<Row>> {
        // Either of the merged numbers might be stored.
        if self.has_merged_numbers {
            return Err(Undetermined);
        }
        match write {
            Write::Set(target, key, value) => self.set(*target, key, value, &rows)?,
            Write::Label(target, label, is_present) => {
                for row in &rows {
                    self.label(row.get(*target)?, label, *is_present)?;
                }
            }
            Write::Delete(target) => {
                for row in &rows {
                    self.delete(row.get(*target)?)?;
                }
            }
            Write::Create(pattern) => {
                return rows.iter().map(|it| self.create(pattern, it)).collect();
            }
            Write::Merge(pattern) => {
                return self.for_each(&rows, |this, row| {
                    match this.matches(std::slice::from_ref(pattern), row)? {
                        found if found.is_empty() => Ok(vec![this.create(pattern, row)?]),
                        found => Ok(found),
                    }
                });
            }
        }
        Ok(rows)
    }

    fn set(&mut self, target: Variable, key: Name, value: &Expr, rows: &[Row]) -> Determined<()> {
        let mut written = Vec::<(&Value, Option<Value>)>::new();
        for row in rows {
            let (entity, value) = (row.get(target)?, self.storable(value, row)?);
            let graph = self.graph.to_mut();
            let properties = match entity {
                Value::Null => continue,
                Value::Node(at) => &mut graph.nodes[*at].properties,
                Value::Relationship(at) => &mut graph.relationships[*at].properties,
                _ => return Err(Undetermined),
            };
            if written.iter().any(|it| it.0 == entity && it.1 != value) {
                return Err(Undetermined);
            }
            properties.remove(key);
            properties.extend(value.clone().map(|it| (key, it)));
            written.push((entity, value));
        }
        Ok(())
    }

    fn label(&mut self, node: &Value, label: Name, is_present: bool) -> Determined<()> {
        match node {
            Value::Null => {}
            Value::Node(at) => {
                let labels = &mut self.graph.to_mut().nodes[*at].labels;
                labels.remove(label);
                labels.extend(is_present.then_some(label));
            }
            _ => return Err(Undetermined),
        }
        Ok(())
    }

    fn delete(&mut self, entity: &Value) -> Determined<()> {
        match entity {
            Value::Null => {}
            Value::Node(at) => self.graph.to_mut().delete_node(*at),
            Value::Relationship(at) => self.graph.to_mut().relationships[*at].is_deleted = true,
            _ => return Err(Undetermined),
        }
        Ok(())
    }

    /// `None` for null.
    fn storable(&mut self, expr: &Expr, row: &Row) -> Determined<Option<Value>> {
        fn is_plain(value: &Value) -> bool {
            use Value::{Bool, Date, Float, Int, List, Text};
            matches!(value, Bool(_) | Int(_) | Float(_) | Text(_) | Date(_))
                || matches!(value, List(items) if items.iter().all(is_plain))
        }
        match self.value(expr, row)? {
            Value::Null => Ok(None),
            value if is_plain(&value) => Ok(Some(value)),
            _ => Err(Undetermined),
        }
    }

    fn properties(&mut self, element: &Element, row: &Row) -> Determined<Properties> {
        let mut properties = Properties::new();
        for (key, expr) in &element.properties {
            properties.extend(self.storable(expr, row)?.map(|it| (*key, it)));
        }
        Ok(properties)
    }

    fn create(&mut self, pattern: &Pattern, row: &Row) -> Determined<Row> {
        let mut row = row.clone();
        let mut left = self.node(&pattern.start, &mut row)?;
        for (link, node) in &pattern.steps {
            let right = self.node(node, &mut row)?;
            let (start, kind, end) = match (link.direction, &link.element.names[..]) {
                (Direction::Right, [kind]) => (left, *kind, right),
                (Direction::Left, [kind]) => (right, *kind, left),
                _ => return Err(Undetermined),
            };
            let properties = self.properties(&link.element, &row)?;
            let all = &mut self.graph.to_mut().relationships;
            row.0.extend(
                link.element
                    .variable
                    .map(|it| (it, Value::Relationship(all.len()))),
            );
            all.push(Relationship {
                start,
                kind,
                end,
                properties,
                is_deleted: false,
            });
            left = right;
        }
        Ok(row)
    }

    /// The node of the variable, or a new one. That needs an `_id` which no other has.
    fn node(&mut self, element: &Element, row: &mut Row) -> Determined<usize> {
        match element.variable.and_then(|it| row.find(it)) {
            Some(Value::Node(at)) => return Ok(*at),
            Some(_) => return Err(Undetermined),
            None => {}
        }
        let properties = self.properties(element, row)?;
        let nodes = &mut self.graph.to_mut().nodes;
        let id = match properties.get("_id").cloned() {
            Some(Value::Text(id)) if nodes.iter().all(|it| it.id != id) => id,
            _ => return Err(Undetermined),
        };
        row.0
            .extend(element.variable.map(|it| (it, Value::Node(nodes.len()))));
        let labels = element.names.iter().copied().collect();
        nodes.push(Node {
            id,
            labels,
            properties,
            is_deleted: false,
        });
        Ok(nodes.len() - 1)
    }
}
