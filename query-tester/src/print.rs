//! Writes a query as Cypher, in one of several equivalent ways.

use serde_json::Value as Json;

use crate::graph::{Graph, Properties};
use crate::syntax::{
    Clause, Direction, Element, Expr, Link, Match, Name, Pattern, Projection, Query, Shortest,
    Variable, Write,
};
use crate::value::Value;

/// A change of the text that leads to another plan, and leaves the answer as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rewrite {
    /// Conditions are hidden from the planner, so that it uses no index of labels or properties.
    WithoutIndexes,
    /// Labels and properties of patterns move to `WHERE`.
    ConditionsInWhere,
    ReversedPatterns,
    /// `-->{1,2}` for `-[*1..2]->`, and `ANY SHORTEST` for `shortestPath`.
    QuantifiedPaths,
    /// Pattern comprehensions for `EXISTS` and `COUNT`, and `sum(1)` for `count(*)`.
    OtherCounts,
    /// `id(a) = id(b)` for `a = b`.
    ComparedIds,
    ComparedElementIds,
    /// `WITH * SKIP 0` after each `MATCH`.
    SeparateClauses,
    /// Each update runs in a `FOREACH`.
    NestedUpdates,
    Parameters,
    /// Each of its batches has one row.
    Profile,
}

pub const REWRITES: [Rewrite; 11] = [
    Rewrite::WithoutIndexes,
    Rewrite::ConditionsInWhere,
    Rewrite::ReversedPatterns,
    Rewrite::QuantifiedPaths,
    Rewrite::OtherCounts,
    Rewrite::ComparedIds,
    Rewrite::ComparedElementIds,
    Rewrite::SeparateClauses,
    Rewrite::NestedUpdates,
    Rewrite::Parameters,
    Rewrite::Profile,
];

impl Rewrite {
    /// Whether users write that way too. The others are there to hide something from the planner.
    pub fn is_ordinary(self) -> bool {
        !matches!(
            self,
            Self::WithoutIndexes | Self::SeparateClauses | Self::NestedUpdates | Self::Profile
        )
    }
}

pub struct Statement {
    pub text: String,
    pub parameters: serde_json::Map<String, Json>,
}

pub fn statement(query: &Query, rewrites: &[Rewrite], graph: &Graph) -> Statement {
    let mut printer = Printer {
        rewrites,
        graph,
        parameters: serde_json::Map::new(),
    };
    let prefix = if printer.has(Rewrite::Profile) {
        "PROFILE "
    } else {
        ""
    };
    Statement {
        text: format!("{prefix}{}", printer.query(query)),
        parameters: printer.parameters,
    }
}

/// A statement that creates the graph.
pub fn creation(graph: &Graph) -> String {
    let entries = |it: &Properties| {
        Vec::from_iter(it.iter().map(|(key, it)| format!("{key}: {}", literal(it))))
    };
    let nodes = graph.nodes.iter().map(|it| {
        let labels = Vec::from_iter(it.labels.iter().map(|it| format!(":{it}"))).concat();
        let mut properties = it.properties.clone();
        properties.insert("_id", Value::Text(it.id.clone()));
        let entries = entries(&properties);
        format!("({}{labels} {{{}}})", it.id, entries.join(", "))
    });
    let relationships = graph.relationships.iter().map(|it| {
        let [start, end] = [it.start, it.end].map(|at| &graph.nodes[at].id);
        format!(
            "({start})-[:{} {{{}}}]->({end})",
            it.kind,
            entries(&it.properties).join(", ")
        )
    });
    format!(
        "CREATE {}",
        Vec::from_iter(nodes.chain(relationships)).join(",\n       ")
    )
}

fn literal(value: &Value) -> String {
    match value {
        Value::Bool(it) => it.to_string(),
        Value::Int(it) => it.to_string(),
        Value::Float(it) => format!("{it:?}"),
        Value::Text(it) => format!("'{it}'"),
        Value::Date(day) => format!("date('2024-01-{day:02}')"),
        Value::List(items) => format!("[{}]", commas(items.iter().map(literal))),
        _ => "null".to_owned(),
    }
}

fn commas(items: impl Iterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}

fn name(variable: Variable) -> String {
    format!("v{variable}")
}

struct Printer<'p> {
    rewrites: &'p [Rewrite],
    graph: &'p Graph,
    parameters: serde_json::Map<String, Json>,
}

impl Printer<'_> {
    fn has(&self, rewrite: Rewrite) -> bool {
        self.rewrites.contains(&rewrite)
    }

    fn query(&mut self, query: &Query) -> String {
        let parts = query.parts.iter().map(|clauses| {
            let texts = clauses.iter().enumerate().map(|(at, clause)| {
                let is_separated = self.has(Rewrite::SeparateClauses)
                    && matches!(clause, Clause::Match(_))
                    && at + 1 < clauses.len();
                self.clause(clause) + if is_separated { " WITH * SKIP 0" } else { "" }
            });
            Vec::from_iter(texts).join(" ")
        });
        Vec::from_iter(parts).join(if query.keeps_duplicates {
            " UNION ALL "
        } else {
            " UNION "
        })
    }

    fn clause(&mut self, clause: &Clause) -> String {
        let optional = |is_optional| if is_optional { "OPTIONAL " } else { "" };
        match clause {
            Clause::Match(it) => format!("{}MATCH {}", optional(it.is_optional), self.matched(it)),
            Clause::Unwind(list, it) => format!("UNWIND {} AS {}", self.expr(list), name(*it)),
            Clause::With(it) => format!("WITH {}", self.projection(it)),
            Clause::Return(it) => format!("RETURN {}", self.projection(it)),
            Clause::Call {
                is_optional,
                imports,
                query,
            } => {
                let imports = commas(imports.iter().copied().map(name));
                format!(
                    "{}CALL ({imports}) {{ {} }}",
                    optional(*is_optional),
                    self.query(query)
                )
            }
            Clause::Write(it) => self.write(it),
        }
    }

    fn write(&mut self, write: &Write) -> String {
        let update = match write {
            Write::Create(it) => return format!("CREATE {}", self.pattern(it, None)),
            Write::Merge(it) => return format!("MERGE {}", self.pattern(it, None)),
            Write::Set(it, key, value) => format!("SET {}.{key} = {}", name(*it), self.expr(value)),
            Write::Label(it, label, true) => format!("SET {}:{label}", name(*it)),
            Write::Label(it, label, false) => format!("REMOVE {}:{label}", name(*it)),
            Write::Delete(it) => format!("DETACH DELETE {}", name(*it)),
        };
        match self.has(Rewrite::NestedUpdates) {
            true => format!("FOREACH (_ IN [1] | {update})"),
            false => update,
        }
    }

    /// The patterns and their `WHERE`.
    fn matched(&mut self, clause: &Match) -> String {
        let mut conditions = Vec::new();
        let patterns = commas(
            clause
                .patterns
                .iter()
                .map(|it| self.pattern(it, Some(&mut conditions))),
        );
        conditions.extend(clause.filter.iter().map(|it| self.expr(it)));
        let mut conditions = match conditions.is_empty() {
            true => Vec::new(),
            false if self.has(Rewrite::WithoutIndexes) => {
                vec![format!("coalesce({}, false)", conditions.join(" AND "))]
            }
            false => conditions,
        };
        // `shortestPath` refuses equal ends, unless the path may be empty.
        for pattern in clause.patterns.iter().filter(|it| it.shortest.is_some()) {
            let (link, end) = &pattern.steps[0];
            let ends = pattern.start.variable.zip(end.variable);
            let ends = ends.filter(|_| !matches!(link.length, Some((0, _))));
            conditions.extend(ends.map(|(a, b)| format!("{} <> {}", name(a), name(b))));
        }
        match conditions.is_empty() {
            true => patterns,
            false => format!("{patterns} WHERE {}", conditions.join(" AND ")),
        }
    }

    /// Only a pattern that has `conditions` is rewritten.
    fn pattern(&mut self, pattern: &Pattern, mut conditions: Option<&mut Vec<String>>) -> String {
        let names_list =
            |it: &(Link, Element)| it.0.length.is_some() && it.0.element.variable.is_some();
        let is_reversed = self.has(Rewrite::ReversedPatterns)
            && conditions.is_some()
            && pattern.path.is_none()
            && !pattern.steps.iter().any(names_list);
        let mut pieces = vec![self.node(&pattern.start, conditions.as_deref_mut())];
        for (link, node) in &pattern.steps {
            pieces.push(self.link(link, is_reversed, conditions.as_deref_mut()));
            pieces.push(self.node(node, conditions.as_deref_mut()));
        }
        if is_reversed {
            pieces.reverse();
        }
        let (text, path) = (pieces.concat(), pattern.path.map(|it| name(it) + " = "));
        path.unwrap_or_default()
            + &match (pattern.shortest, self.has(Rewrite::QuantifiedPaths)) {
                (None, _) => text,
                (Some(Shortest::Any), true) => format!("ANY SHORTEST {text}"),
                (Some(Shortest::All), true) => format!("ALL SHORTEST {text}"),
                (Some(Shortest::Any), false) => format!("shortestPath({text})"),
                (Some(Shortest::All), false) => format!("allShortestPaths({text})"),
            }
    }

    fn node(&mut self, node: &Element, conditions: Option<&mut Vec<String>>) -> String {
        let (head, properties) = self.element(node, ":", conditions);
        format!("({head}{properties})")
    }

    fn link(
        &mut self,
        link: &Link,
        is_reversed: bool,
        conditions: Option<&mut Vec<String>>,
    ) -> String {
        let conditions = conditions.filter(|_| link.length.is_none());
        let (head, properties) = self.element(&link.element, "|", conditions);
        let bounds = link
            .length
            .map(|(min, max)| (min, max.map(|it| it.to_string()).unwrap_or_default()));
        let (inside, after) = match bounds {
            None => (String::new(), String::new()),
            Some((min, max)) if self.has(Rewrite::QuantifiedPaths) => {
                (String::new(), format!("{{{min},{max}}}"))
            }
            Some((min, max)) => (format!("*{min}..{max}"), String::new()),
        };
        let (left, right) = match (link.direction, is_reversed) {
            (Direction::Both, _) => ("", ""),
            (Direction::Right, false) | (Direction::Left, true) => ("", ">"),
            (Direction::Left, false) | (Direction::Right, true) => ("<", ""),
        };
        format!("{left}-[{head}{inside}{properties}]-{right}{after}")
    }

    /// Its variable with its labels or types, and its properties.
    fn element(
        &mut self,
        element: &Element,
        separator: &str,
        conditions: Option<&mut Vec<String>>,
    ) -> (String, String) {
        let variable = element.variable.map(name).unwrap_or_default();
        let head = match element.names.is_empty() {
            true => variable.clone(),
            false => format!("{variable}:{}", element.names.join(separator)),
        };
        let entries = Vec::from_iter(
            element
                .properties
                .iter()
                .map(|(key, it)| (key, self.expr(it))),
        );
        let moves = self.has(Rewrite::ConditionsInWhere) || self.has(Rewrite::WithoutIndexes);
        if let Some(conditions) = conditions.filter(|_| moves && element.variable.is_some()) {
            conditions.extend((head != variable).then(|| format!("({head})")));
            conditions.extend(
                entries
                    .iter()
                    .map(|(key, it)| format!("{variable}.{key} = {it}")),
            );
            return (variable, String::new());
        }
        match commas(entries.iter().map(|(key, it)| format!("{key}: {it}"))) {
            entries if entries.is_empty() => (head, entries),
            entries => (head, format!(" {{{entries}}}")),
        }
    }

    fn projection(&mut self, projection: &Projection) -> String {
        let mut words = Vec::from_iter(projection.is_distinct.then(|| "DISTINCT".to_owned()));
        words.push(commas(projection.items.iter().map(
            |(variable, expr)| match expr {
                Expr::Variable(it) if it == variable => name(*variable),
                _ => format!("{} AS {}", self.expr(expr), name(*variable)),
            },
        )));
        if !projection.order.is_empty() {
            let keys = projection.order.iter();
            let keys =
                keys.map(|(key, descends)| self.expr(key) + if *descends { " DESC" } else { "" });
            words.push(format!("ORDER BY {}", commas(keys)));
        }
        for (word, count) in [("SKIP", projection.skip), ("LIMIT", projection.limit)] {
            words.extend(
                count.map(|it| format!("{word} {}", self.constant(&Value::Int(it as i64)))),
            );
        }
        words.extend(
            projection
                .filter
                .iter()
                .map(|it| format!("WHERE {}", self.expr(it))),
        );
        words.join(" ")
    }

    fn constant(&mut self, value: &Value) -> String {
        let Some(json) = self
            .graph
            .json(value)
            .ok()
            .filter(|_| self.has(Rewrite::Parameters))
        else {
            return literal(value);
        };
        let name = format!("p{}", self.parameters.len());
        self.parameters.insert(name.clone(), json);
        format!("${name}")
    }

    fn constant_of(&self, expr: &Expr) -> Option<Value> {
        match expr {
            Expr::Literal(value) => Some(value.clone()),
            Expr::NumberOf(id) => Some(self.graph.number_of(id)),
            Expr::Apply("list", items) => items
                .iter()
                .map(|it| self.constant_of(it))
                .collect::<Option<_>>()
                .map(Value::List),
            _ => None,
        }
    }

    fn expr(&mut self, expr: &Expr) -> String {
        match expr {
            _ if let Some(value) = self.constant_of(expr) => self.constant(&value),
            Expr::Literal(_) | Expr::NumberOf(_) => unreachable!("they are constants"),
            Expr::Variable(it) => name(*it),
            Expr::Property(it, key) => format!("{}.{key}", name(*it)),
            Expr::HasLabel(it, label) => format!("({}:{label})", name(*it)),
            Expr::Apply(operator, arguments) => self.application(operator, arguments),
            Expr::Iterate(function, variable, parts) => {
                let head = format!("{} IN {}", name(*variable), self.expr(&parts[0]));
                match (*function, self.expr(&parts[1])) {
                    ("map", body) => format!("[{head} | {body}]"),
                    ("filter", body) => format!("[{head} WHERE {body}]"),
                    (_, body) => format!("{function}({head} WHERE {body})"),
                }
            }
            Expr::Subquery(kind, query) => self.subquery(kind, query),
            Expr::Aggregate { argument: None, .. } if self.has(Rewrite::OtherCounts) => {
                "sum(1)".to_owned()
            }
            Expr::Aggregate { argument: None, .. } => "count(*)".to_owned(),
            Expr::Aggregate {
                function,
                is_distinct,
                argument: Some(argument),
            } => {
                let distinct = if *is_distinct { "DISTINCT " } else { "" };
                format!("{function}({distinct}{})", self.expr(argument))
            }
        }
    }

    fn application(&mut self, operator: Name, arguments: &[Expr]) -> String {
        let arguments = Vec::from_iter(arguments.iter().map(|it| self.expr(it)));
        let is_function = operator.starts_with(|it: char| it.is_ascii_lowercase());
        match (operator, &arguments[..]) {
            ("list", _) => format!("[{}]", arguments.join(", ")),
            ("case", [test, yes, no]) => format!("CASE WHEN {test} THEN {yes} ELSE {no} END"),
            ("same", [a, b]) if self.has(Rewrite::ComparedIds) => format!("(id({a}) = id({b}))"),
            ("same", [a, b]) if self.has(Rewrite::ComparedElementIds) => {
                format!("(elementId({a}) = elementId({b}))")
            }
            ("same", [a, b]) => format!("({a} = {b})"),
            _ if is_function => format!("{operator}({})", arguments.join(", ")),
            ("NOT", [it]) => format!("(NOT {it})"),
            (_, [it]) => format!("({it} {operator})"),
            _ => format!("({})", arguments.join(&format!(" {operator} "))),
        }
    }

    fn subquery(&mut self, kind: Name, query: &Query) -> String {
        let is_plain = |it: &Pattern| it.shortest.is_none() && !it.steps.is_empty();
        if self.has(Rewrite::OtherCounts)
            && !self.has(Rewrite::QuantifiedPaths)
            && let [part] = &query.parts[..]
            && let [Clause::Match(only)] = &part[..]
            && !only.is_optional
            && matches!(&only.patterns[..], [it] if is_plain(it))
        {
            let test = if kind == "EXISTS" { " > 0" } else { "" };
            return format!("(size([{} | 1]){test})", self.matched(only));
        }
        format!("{kind} {{ {} }}", self.query(query))
    }
}
