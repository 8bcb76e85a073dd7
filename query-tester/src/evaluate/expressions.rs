//! The value of an expression in one row.

use std::cmp::Ordering;

use super::{Evaluator, Row};
use crate::syntax::{Expr, Name, Query, Variable};
use crate::value::{Determined, Undetermined, Value, all, any};

impl Evaluator<'_> {
    pub(super) fn value(&mut self, expr: &Expr, row: &Row) -> Determined<Value> {
        match expr {
            Expr::Literal(value) => Ok(value.clone()),
            Expr::NumberOf(id) => Ok(self.graph.number_of(id)),
            Expr::Variable(it) => row.get(*it).cloned(),
            Expr::Property(it, key) => self.graph.property(row.get(*it)?, key),
            Expr::HasLabel(it, label) => match row.get(*it)? {
                Value::Null => Ok(Value::Null),
                Value::Node(at) => Ok(Value::Bool(self.graph.node(*at)?.labels.contains(label))),
                _ => Err(Undetermined),
            },
            Expr::Apply(name, arguments) => {
                let arguments = arguments.iter().map(|it| self.value(it, row));
                let arguments = arguments.collect::<Determined<Vec<_>>>()?;
                self.apply(name, &arguments)
            }
            Expr::Iterate(name, variable, parts) => self.iterate(name, *variable, parts, row),
            Expr::Subquery(name, query) => self.subquery(name, query, row),
            Expr::Aggregate { .. } => Err(Undetermined),
        }
    }

    fn apply(&self, name: Name, arguments: &[Value]) -> Determined<Value> {
        use Value::{Bool, Null};
        let truths = || Determined::<Vec<_>>::from_iter(arguments.iter().map(Value::truth));
        Ok(match (name, arguments) {
            ("AND", _) => Value::of_truth(all(&truths()?)),
            ("OR", _) => Value::of_truth(any(&truths()?)),
            ("IS NULL", [it]) => Bool(*it == Null),
            ("IS NOT NULL", [it]) => Bool(*it != Null),
            ("coalesce", _) => arguments
                .iter()
                .find(|it| **it != Null)
                .unwrap_or(&Null)
                .clone(),
            ("case", [test, yes, _]) if test.truth()? == Some(true) => yes.clone(),
            ("case", [_, _, no]) => no.clone(),
            ("list", _) if arguments.iter().all(|it| it.rank().is_ok()) => {
                Value::List(arguments.to_vec())
            }
            ("list", _) => return Err(Undetermined),
            ("IN", [item, list]) if *list != Null => {
                let found = list.items()?.iter().map(|it| item.equals(it));
                Value::of_truth(any(&found.collect::<Determined<Vec<_>>>()?))
            }
            _ if arguments.contains(&Null) => Null,
            (_, [it]) => self.function(name, it)?,
            (_, [a, b]) => binary(name, a, b)?,
            _ => return Err(Undetermined),
        })
    }

    fn function(&self, name: Name, argument: &Value) -> Determined<Value> {
        use Value::{Bag, Int, List, Node, Path, Relationship, Text};
        let graph = &self.graph;
        Ok(match (name, argument) {
            ("NOT", Value::Bool(it)) => Value::Bool(!it),
            ("size", Text(it)) => Int(it.chars().count() as i64),
            ("size", List(it) | Bag(it)) => Int(it.len() as i64),
            ("last", List(it)) => it.last().cloned().unwrap_or(Value::Null),
            ("length", Path(_, it)) => Int(it.len() as i64),
            ("length", Value::Route(it)) => Int(*it as i64),
            ("nodes", Path(it, _)) => List(it.iter().copied().map(Node).collect()),
            ("relationships", Path(_, it)) => List(it.iter().copied().map(Relationship).collect()),
            ("id", Node(at)) => Int(graph.number(*at)?),
            ("elementId", Node(at)) => Text(graph.node(*at)?.id.clone()),
            ("labels", Node(at)) => Bag(Vec::from_iter(
                graph.node(*at)?.labels.iter().map(|it| Text((*it).into())),
            )),
            ("type", Relationship(at)) => Text(graph.relationship(*at)?.kind.into()),
            ("startNode", Relationship(at)) => Node(graph.relationship(*at)?.start),
            ("endNode", Relationship(at)) => Node(graph.relationship(*at)?.end),
            _ => return Err(Undetermined),
        })
    }

    fn iterate(
        &mut self,
        name: Name,
        variable: Variable,
        [list, body]: &[Expr; 2],
        row: &Row,
    ) -> Determined<Value> {
        let list = self.value(list, row)?;
        if list == Value::Null {
            return Ok(list);
        }
        let items = list.items()?;
        self.spend(items.len())?;
        let results = items
            .iter()
            .map(|it| self.value(body, &row.with([(variable, it.clone())])));
        let results = results.collect::<Determined<Vec<_>>>()?;
        let alike = match list {
            Value::Bag(_) => Value::Bag,
            _ => Value::List,
        };
        if name == "map" {
            return Ok(alike(results));
        }
        let truths = results
            .iter()
            .map(Value::truth)
            .collect::<Determined<Vec<_>>>()?;
        Ok(match name {
            "any" => Value::of_truth(any(&truths)),
            "all" => Value::of_truth(all(&truths)),
            "none" => Value::of_truth(any(&truths).map(|it| !it)),
            _ => {
                let passed = items.iter().zip(truths).filter(|it| it.1 == Some(true));
                alike(passed.map(|it| it.0.clone()).collect())
            }
        })
    }

    fn subquery(&mut self, name: Name, query: &Query, row: &Row) -> Determined<Value> {
        let rows = self.query(query, row)?;
        match (name, &query.columns()[..]) {
            ("EXISTS", _) => Ok(Value::Bool(!rows.is_empty())),
            ("COUNT", _) => Ok(Value::Int(rows.len() as i64)),
            (_, [column]) => {
                let values = rows.iter().map(|it| it.get(*column).cloned());
                values.collect::<Determined<_>>().map(Value::Bag)
            }
            _ => Err(Undetermined),
        }
    }
}

/// Neither operand is null.
pub(super) fn binary(name: Name, a: &Value, b: &Value) -> Determined<Value> {
    use Value::{Bool, Float, Int, Text};
    let holds = |test: fn(Ordering) -> bool| a.compare(b).map(|it| Value::of_truth(it.map(test)));
    // Sums of larger numbers would be rounded, and so depend on their order.
    let is_small = |it: &Value| it.float().is_ok_and(|it| it.abs() < 1e9);
    Ok(match (name, a, b) {
        ("=" | "same", ..) => Value::of_truth(a.equals(b)?),
        ("<>", ..) => Value::of_truth(a.equals(b)?.map(|it| !it)),
        ("<", ..) => holds(Ordering::is_lt)?,
        ("<=", ..) => holds(Ordering::is_le)?,
        (">", ..) => holds(Ordering::is_gt)?,
        (">=", ..) => holds(Ordering::is_ge)?,
        ("XOR", Bool(a), Bool(b)) => Bool(a != b),
        ("STARTS WITH", Text(a), Text(b)) => Bool(a.starts_with(b)),
        ("ENDS WITH", Text(a), Text(b)) => Bool(a.ends_with(b)),
        ("CONTAINS", Text(a), Text(b)) => Bool(a.contains(b)),
        ("STARTS WITH" | "ENDS WITH" | "CONTAINS", ..) => Value::Null,
        ("+", Text(a), Text(b)) => Text(format!("{a}{b}")),
        _ if !is_small(a) || !is_small(b) => return Err(Undetermined),
        ("range", Int(a), Int(b)) if b - a < 20 => Value::List((*a..=*b).map(Int).collect()),
        ("%", Int(a), Int(b @ 1..)) => Int(a % b),
        ("+", Int(a), Int(b)) => Int(a + b),
        ("-", Int(a), Int(b)) => Int(a - b),
        ("*", Int(a), Int(b)) => Int(a * b),
        ("+", ..) => Float(a.float()? + b.float()?),
        ("-", ..) => Float(a.float()? - b.float()?),
        ("*", _, Int(b)) => Float(a.float()? * *b as f64),
        _ => return Err(Undetermined),
    })
}
