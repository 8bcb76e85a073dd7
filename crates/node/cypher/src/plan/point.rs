//! Recognises a statement that concerns a single node, which it names by constant values.
//!
//! This only tells a store what to fetch. The store must still refuse any read beyond that.

use crate::store::ID_FIELD;
use crate::syntax::ast::{
    self, Body, ClauseKind, ComparisonOp, Expr, ExprKind, Label, Literal, LogicalOp, Mode,
};
use crate::value::{Map, Value};

/// What a statement demands of its only node.
#[derive(Debug, Default, PartialEq)]
pub struct Point<'s> {
    pub labels: Vec<&'s str>,
    /// Properties and fields, with the values that they must equal.
    pub values: Vec<(&'s str, Value)>,
}

/// `None` unless the first clause has one pattern of one node, and nothing else looks at the graph.
pub(crate) fn point_of<'s>(statement: &'s ast::Statement, parameters: &Map) -> Option<Point<'s>> {
    let (Mode::Run | Mode::Profile, Body::Query(query)) = (statement.mode, &statement.body) else {
        return None;
    };
    let [part] = &query.parts[..] else {
        return None;
    };
    let (first, rest) = part.clauses.split_first()?;
    let (patterns, predicate) = match &first.kind {
        ClauseKind::Match(it) => (&it.patterns[..], it.predicate.as_ref()),
        ClauseKind::Merge(it) => (std::slice::from_ref(&it.pattern), None),
        ClauseKind::Create(patterns) => (&patterns[..], None),
        _ => return None,
    };
    let [pattern] = patterns else {
        return None;
    };
    let mut is_point = pattern.chain.steps.is_empty()
        && rest.iter().all(|it| {
            matches!(
                it.kind,
                ClauseKind::With(_)
                    | ClauseKind::Return(_)
                    | ClauseKind::Set(_)
                    | ClauseKind::Remove(_)
                    | ClauseKind::Finish
            )
        });
    query.for_each_expr(&mut |it| is_point = is_point && !has_pattern(it));
    if !is_point {
        return None;
    }
    let (node, mut point) = (&pattern.chain.start, Point::default());
    let labels = node.labels.as_ref().and_then(|it| it.as_conjunction());
    for label in labels.into_iter().flatten() {
        if let Label::Static(name) = label {
            point.labels.push(name);
        }
    }
    if let Some(ExprKind::Map(entries)) = node.properties.as_deref().map(|it| &it.kind) {
        for (key, value) in entries {
            (point.values).extend(constant(value, parameters).map(|it| (key.as_str(), it)));
        }
    }
    if let Some(variable) = &node.variable {
        for condition in node.predicate.as_deref().into_iter().chain(predicate) {
            point.add_equalities(&variable.text, condition, parameters);
        }
    }
    (!point.values.is_empty()).then_some(point)
}

impl<'s> Point<'s> {
    fn add_equalities(&mut self, node: &str, condition: &'s Expr, parameters: &Map) {
        match &condition.kind {
            ExprKind::Logical(LogicalOp::And, terms) => {
                for term in terms {
                    self.add_equalities(node, term, parameters);
                }
            }
            ExprKind::Comparison(left, rest) => {
                if let [(ComparisonOp::Equal, right)] = &rest[..] {
                    for (own, other) in [(&**left, right), (right, &**left)] {
                        (self.values).extend(key_of(own, node).zip(constant(other, parameters)));
                    }
                }
            }
            _ => {}
        }
    }
}

/// The property or field of the node that an expression reads.
fn key_of<'s>(expr: &'s Expr, node: &str) -> Option<&'s str> {
    let (target, key) = match &expr.kind {
        ExprKind::Property(target, key) => (&**target, key.as_str()),
        ExprKind::Function(call) if call.name == "elementid" => (call.arguments.first()?, ID_FIELD),
        _ => return None,
    };
    matches!(&target.kind, ExprKind::Variable(name) if name == node).then_some(key)
}

fn constant(expr: &Expr, parameters: &Map) -> Option<Value> {
    Some(match &expr.kind {
        ExprKind::Literal(Literal::Bool(it)) => Value::Bool(*it),
        ExprKind::Literal(Literal::Int(it)) => Value::Int(*it),
        ExprKind::Literal(Literal::Float(it)) => Value::Float(*it),
        ExprKind::Literal(Literal::String(it)) => it.as_str().into(),
        ExprKind::Parameter(name) => parameters.get(name)?.clone(),
        ExprKind::Property(map, key) => match constant(map, parameters)? {
            Value::Map(map) => map.get(key)?.clone(),
            _ => return None,
        },
        _ => return None,
    })
}

fn has_pattern(expr: &Expr) -> bool {
    let mut has = matches!(
        expr.kind,
        ExprKind::Pattern(_)
            | ExprKind::ShortestPath(_)
            | ExprKind::PatternComprehension(_)
            | ExprKind::Subquery(..)
    );
    expr.for_each_child(&mut |it| has = has || has_pattern(it));
    has
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(text: &str) -> Option<String> {
        let statement = crate::syntax::parse(text).unwrap();
        let point = point_of(&statement, &Map::default())?;
        let values = point.values.iter().map(|(key, it)| format!(" {key}={it}"));
        Some(point.labels.join(":") + &String::from_iter(values))
    }

    #[test]
    fn a_single_node_is_named_by_its_constant_equalities() {
        for (text, expected) in [
            ("MATCH (n:A {k: 1}) RETURN n", "A k=1"),
            ("MERGE (n:A:B {k: 1, r: rand()}) SET n.x = 2", "A:B k=1"),
            ("CREATE (:A {k: true})", "A k=true"),
            (
                "MATCH (n:A) WHERE 2 = n.k AND n.j = 3 AND n.x > 1 RETURN n",
                "A k=2 j=3",
            ),
            ("MATCH (n) WHERE elementId(n) = 7 RETURN n", " _id=7"),
        ] {
            assert_eq!(described(text).as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_statement_that_may_read_another_node_has_no_point() {
        for text in [
            "MATCH (n:A) RETURN n",
            "MATCH (n:A) WHERE n.k = 1 OR n.k = 2 RETURN n",
            "MATCH (n:A {k: 1})-->(m) RETURN m",
            "MATCH (n:A {k: 1}), (m) RETURN m",
            "MATCH (n:A {k: 1}) MATCH (m) RETURN m",
            "MATCH (n:A {k: 1}) RETURN 1 + COUNT { (m) }",
            "MATCH (n:A {k: 1}) DELETE n",
            "EXPLAIN MATCH (n:A {k: 1}) RETURN n",
        ] {
            assert_eq!(described(text), None, "{text}");
        }
    }
}
