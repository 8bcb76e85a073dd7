//! The naive evaluator. Each clause turns a whole list of rows into another. It has no plan and no index.
//!
//! What must hold: it shares no code with the product, and it gives up where a query has several right answers that
//! [`Expected`] cannot describe.

mod expressions;
mod patterns;
mod projections;
mod writes;

use std::borrow::Cow;

use crate::expected::Expected;
use crate::graph::Graph;
use crate::syntax::{Clause, Expr, Query, Variable};
use crate::value::{Determined, Undetermined, Value};

/// The partial matches and rows that one query may make.
const WORK_MAX: usize = 600;
const ROWS_MAX: usize = 80;
/// Each scan may take a round between the nodes, and so may each run of a subquery.
const SCAN_WORK: usize = 40;
const SUBQUERY_WORK: usize = 6;

#[derive(Clone, Default, PartialEq)]
struct Row(Vec<(Variable, Value)>);

impl Row {
    fn find(&self, variable: Variable) -> Option<&Value> {
        self.0.iter().rfind(|it| it.0 == variable).map(|it| &it.1)
    }

    fn get(&self, variable: Variable) -> Determined<&Value> {
        self.find(variable).ok_or(Undetermined)
    }

    fn with(&self, more: impl IntoIterator<Item = (Variable, Value)>) -> Self {
        let mut row = self.clone();
        row.0.extend(more);
        row
    }

    fn values(&self, variables: &[Variable]) -> Determined<Vec<Value>> {
        variables.iter().map(|it| self.get(*it).cloned()).collect()
    }
}

struct Evaluator<'g> {
    graph: Cow<'g, Graph>,
    work: usize,
    /// Whether one of several equivalent values, such as 1 and 1.0, had to stand for all.
    has_merged_numbers: bool,
}

/// The right answer, and for a query that writes the graph after it.
pub fn evaluate(query: &Query, graph: &Graph) -> Determined<(Expected, Option<Graph>)> {
    let mut evaluator = Evaluator {
        graph: Cow::Borrowed(graph),
        work: 0,
        has_merged_numbers: false,
    };
    let (start, columns) = (Row::default(), query.columns());
    let (rows, window) = if let [part] = &query.parts[..]
        && let [before @ .., Clause::Return(last)] = &part[..]
    {
        let rows = evaluator.clauses(before, &start)?;
        let ranked = evaluator.ranked(last, &rows, &start)?;
        let window = projections::window(last, ranked.len());
        (ranked, window)
    } else {
        let mut rows = evaluator.query(query, &start)?;
        rows.retain(|_| !columns.is_empty());
        let window = 0..rows.len();
        (rows.into_iter().map(|it| (0, it)).collect(), window)
    };
    let rows = rows
        .iter()
        .map(|(rank, it)| Ok((*rank, it.values(&columns)?)));
    let rows: Vec<_> = rows.collect::<Determined<_>>()?;
    let is_loose = evaluator.has_merged_numbers;
    let expected = Expected::new(&evaluator.graph, &rows, window, is_loose)?;
    if !query.writes() {
        return Ok((expected, None));
    }
    let mut graph = evaluator.graph.into_owned();
    graph.compact();
    Ok((expected, Some(graph)))
}

impl Evaluator<'_> {
    fn spend(&mut self, work: usize) -> Determined<()> {
        self.work += work;
        (self.work <= WORK_MAX).then_some(()).ok_or(Undetermined)
    }

    /// `outer` has the variables that stay visible throughout.
    fn query(&mut self, query: &Query, outer: &Row) -> Determined<Vec<Row>> {
        let mut rows = Vec::new();
        for part in &query.parts {
            self.spend(SUBQUERY_WORK)?;
            rows.extend(self.clauses(part, outer)?);
        }
        match query.parts.len() > 1 && !query.keeps_duplicates {
            true => self.distinct(&rows, &query.columns()),
            false => Ok(rows),
        }
    }

    fn clauses(&mut self, clauses: &[Clause], outer: &Row) -> Determined<Vec<Row>> {
        let mut rows = vec![outer.clone()];
        for clause in clauses {
            rows = self.clause(clause, rows, outer)?;
            self.spend(rows.len())?;
            if rows.len() > ROWS_MAX {
                return Err(Undetermined);
            }
        }
        Ok(rows)
    }

    fn clause(&mut self, clause: &Clause, rows: Vec<Row>, outer: &Row) -> Determined<Vec<Row>> {
        match clause {
            Clause::With(it) | Clause::Return(it) => self.project(it, &rows, outer),
            Clause::Write(write) => self.write(write, rows),
            Clause::Match(it) => self.for_each(&rows, |this, row| this.match_clause(it, row)),
            Clause::Unwind(list, variable) => self.for_each(&rows, |this, row| {
                let items = match this.value(list, row)? {
                    Value::Null => Vec::new(),
                    list => list.items()?.to_vec(),
                };
                Ok(Vec::from_iter(
                    items.into_iter().map(|it| row.with([(*variable, it)])),
                ))
            }),
            Clause::Call {
                is_optional,
                imports,
                query,
            } => self.for_each(&rows, |this, row| {
                let imported = Row(imports.iter().copied().zip(row.values(imports)?).collect());
                let (columns, inner) = (query.columns(), this.query(query, &imported)?);
                if inner.is_empty() && *is_optional {
                    return Ok(vec![row.with(columns.iter().map(|it| (*it, Value::Null)))]);
                }
                let joined =
                    |it: &Row| Ok(row.with(columns.iter().copied().zip(it.values(&columns)?)));
                inner.iter().map(joined).collect()
            }),
        }
    }

    fn for_each(
        &mut self,
        rows: &[Row],
        each: impl Fn(&mut Self, &Row) -> Determined<Vec<Row>>,
    ) -> Determined<Vec<Row>> {
        let mut all = Vec::new();
        for row in rows {
            all.extend(each(self, row)?);
        }
        Ok(all)
    }

    fn filter(&mut self, rows: Vec<Row>, condition: Option<&Expr>) -> Determined<Vec<Row>> {
        let Some(condition) = condition else {
            return Ok(rows);
        };
        let mut passed = Vec::new();
        for row in rows {
            if self.value(condition, &row)?.truth()? == Some(true) {
                passed.push(row);
            }
        }
        Ok(passed)
    }
}
