//! `WITH` and `RETURN`: groups, aggregates, `DISTINCT`, the order and its window.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;

use super::expressions::binary;
use super::{Evaluator, Row};
use crate::syntax::{Expr, Name, Projection, Variable};
use crate::value::{Determined, Undetermined, Value};

/// The positions that `SKIP` and `LIMIT` leave of so many rows.
pub(super) fn window(projection: &Projection, rows: usize) -> Range<usize> {
    let start = projection.skip.unwrap_or(0).min(rows);
    start..projection.limit.map_or(rows, |it| rows.min(start + it))
}

impl Evaluator<'_> {
    pub(super) fn project(
        &mut self,
        projection: &Projection,
        rows: &[Row],
        outer: &Row,
    ) -> Determined<Vec<Row>> {
        let ranked = self.ranked(projection, rows, outer)?;
        let window = window(projection, ranked.len());
        // Where the window cuts through a tie, it must not matter which of the rows pass.
        for cut in [window.start, window.end] {
            if (1..ranked.len()).contains(&cut) && ranked[cut - 1].0 == ranked[cut].0 {
                let (rank, row) = &ranked[cut];
                if !window.is_empty() && ranked.iter().any(|it| it.0 == *rank && it.1 != *row) {
                    return Err(Undetermined);
                }
            }
        }
        let rows = ranked[window].iter().map(|it| it.1.clone()).collect();
        self.filter(rows, projection.filter.as_ref())
    }

    /// All rows in their order. Those that tie have the same rank.
    pub(super) fn ranked(
        &mut self,
        projection: &Projection,
        rows: &[Row],
        outer: &Row,
    ) -> Determined<Vec<(usize, Row)>> {
        let columns = Vec::from_iter(projection.items.iter().map(|it| it.0));
        let mut rows = match projection.aggregates() {
            true => self.aggregated(projection, rows, outer)?,
            false => self.extended(&Vec::from_iter(&projection.items), rows)?,
        };
        if projection.is_distinct {
            rows = self.distinct(&rows, &columns)?;
        }
        let mut keyed = Vec::new();
        for row in rows {
            let keys = projection.order.iter().map(|it| self.value(&it.0, &row));
            let keys = keys.collect::<Determined<Vec<_>>>()?;
            let row = outer.with(columns.iter().copied().zip(row.values(&columns)?));
            keyed.push((keys, row));
        }
        // An insertion sort, because a comparison may give up.
        let mut ties: Vec<(Vec<Value>, Vec<Row>)> = Vec::new();
        for (keys, row) in keyed {
            let mut failure = Ok(());
            let place = ties.binary_search_by(|tie| {
                let order = self.order(projection, &tie.0, &keys);
                order
                    .map_err(|it| failure = Err(it))
                    .unwrap_or(Ordering::Equal)
            });
            failure?;
            match place {
                Ok(at) => ties[at].1.push(row),
                Err(at) => ties.insert(at, (keys, vec![row])),
            }
        }
        let ranked = ties.into_iter().enumerate();
        Ok(Vec::from_iter(ranked.flat_map(|(rank, tie)| {
            tie.1.into_iter().map(move |it| (rank, it))
        })))
    }

    fn order(&self, projection: &Projection, a: &[Value], b: &[Value]) -> Determined<Ordering> {
        for ((a, b), (_, descends)) in a.iter().zip(b).zip(&projection.order) {
            match self.graph.order(a, b)? {
                Ordering::Equal => {}
                order if *descends => return Ok(order.reverse()),
                order => return Ok(order),
            }
        }
        Ok(Ordering::Equal)
    }

    /// Each row with the values of these items.
    fn extended(&mut self, items: &[&(Variable, Expr)], rows: &[Row]) -> Determined<Vec<Row>> {
        let extend = |row: &Row| {
            let values = items.iter().map(|it| Ok((it.0, self.value(&it.1, row)?)));
            Ok(row.with(values.collect::<Determined<Vec<_>>>()?))
        };
        rows.iter().map(extend).collect()
    }

    fn groups(&mut self, rows: &[Row], keys: &[Variable]) -> Determined<Vec<Vec<Row>>> {
        let mut groups = BTreeMap::<String, Vec<Row>>::new();
        for row in rows {
            let values = row.values(keys)?;
            let group = groups
                .entry(Value::List(values.clone()).group_key()?)
                .or_default();
            group.push(row.clone());
            self.has_merged_numbers |= group[0].values(keys)? != values;
        }
        Ok(groups.into_values().collect())
    }

    pub(super) fn distinct(&mut self, rows: &[Row], keys: &[Variable]) -> Determined<Vec<Row>> {
        let groups = self.groups(rows, keys)?.into_iter();
        Ok(groups.map(|mut it| it.swap_remove(0)).collect())
    }

    fn aggregated(
        &mut self,
        projection: &Projection,
        rows: &[Row],
        outer: &Row,
    ) -> Determined<Vec<Row>> {
        let keys = projection.items.iter();
        let keys = Vec::from_iter(keys.filter(|it| !matches!(it.1, Expr::Aggregate { .. })));
        let (rows, keys) = (
            self.extended(&keys, rows)?,
            Vec::from_iter(keys.iter().map(|it| it.0)),
        );
        let groups = match keys.is_empty() {
            true => vec![rows],
            false => self.groups(&rows, &keys)?,
        };
        let mut results = Vec::new();
        for group in groups {
            let mut result = outer.clone();
            for (variable, expr) in &projection.items {
                let value = match expr {
                    Expr::Aggregate { argument: None, .. } => Value::Int(group.len() as i64),
                    Expr::Aggregate {
                        function,
                        is_distinct,
                        argument: Some(argument),
                    } => {
                        let values = self.operands(argument, *is_distinct, &group)?;
                        self.aggregate(function, values)?
                    }
                    _ => group[0].get(*variable)?.clone(),
                };
                result.0.push((*variable, value));
            }
            results.push(result);
        }
        Ok(results)
    }

    /// Without nulls.
    fn operands(
        &mut self,
        argument: &Expr,
        is_distinct: bool,
        rows: &[Row],
    ) -> Determined<Vec<Value>> {
        let mut values = Vec::new();
        for row in rows {
            values.push(Row(vec![(0, self.value(argument, row)?)]));
        }
        if is_distinct {
            values = self.distinct(&values, &[0])?;
        }
        let values = values.into_iter().flat_map(|it| it.0).map(|it| it.1);
        Ok(values.filter(|it| *it != Value::Null).collect())
    }

    fn aggregate(&mut self, function: Name, values: Vec<Value>) -> Determined<Value> {
        let sum = || {
            values
                .iter()
                .try_fold(Value::Int(0), |sum, it| binary("+", &sum, it))
        };
        match function {
            "count" => Ok(Value::Int(values.len() as i64)),
            "collect" => Ok(Value::Bag(values)),
            "sum" => sum(),
            _ if values.is_empty() => Ok(Value::Null),
            "avg" => Ok(Value::Float(sum()?.float()? / values.len() as f64)),
            _ => {
                let mut best = &values[0];
                for value in &values {
                    match self.graph.order(value, best)? {
                        Ordering::Equal => self.has_merged_numbers |= value != best,
                        order if order.is_lt() == (function == "min") => best = value,
                        _ => {}
                    }
                }
                Ok(best.clone())
            }
        }
    }
}
