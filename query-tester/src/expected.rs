//! The set of right answers to a query, and whether it has a given one.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value as Json;

use crate::graph::Graph;
use crate::value::{Determined, Undetermined, Value};

pub struct Expected {
    /// All rows before `SKIP` and `LIMIT`, each with its rank. Rows of one rank may come in any order.
    rows: Vec<(usize, String)>,
    window: Range<usize>,
    /// By column: whether the order of its lists is open.
    has_bags: Vec<bool>,
    /// Whether 1 may stand for 1.0.
    is_loose: bool,
}

impl Expected {
    pub fn new(
        graph: &Graph,
        rows: &[(usize, Vec<Value>)],
        window: Range<usize>,
        is_loose: bool,
    ) -> Determined<Self> {
        let is_bag = |it: &Value| matches!(it, Value::Bag(_));
        let mut expected = Self {
            rows: Vec::new(),
            window,
            has_bags: vec![false; rows.first().map_or(0, |it| it.1.len())],
            is_loose,
        };
        for (column, value) in rows.iter().flat_map(|it| it.1.iter().enumerate()) {
            expected.has_bags[column] |= is_bag(value);
            if value.items().is_ok_and(|it| it.iter().any(is_bag)) {
                return Err(Undetermined);
            }
        }
        for (rank, row) in rows {
            let row = row.iter().map(|it| graph.json(it));
            let row = expected.row_text(&row.collect::<Determined<Vec<_>>>()?);
            expected.rows.push((*rank, row));
        }
        Ok(expected)
    }

    pub fn is_empty(&self) -> bool {
        self.window.is_empty()
    }

    /// Describes the difference, if the answer is wrong.
    pub fn check(&self, answer: &[Vec<Json>]) -> Result<(), String> {
        let found = Vec::from_iter(answer.iter().map(|it| self.row_text(it)));
        let (mut unused, wanted) = (BTreeMap::<_, usize>::new(), &self.rows[self.window.clone()]);
        for (rank, row) in &self.rows {
            *unused.entry((*rank, row)).or_default() += 1;
        }
        let mut pairs = wanted.iter().zip(&found);
        let has_each = pairs.all(|((rank, _), row)| match unused.get_mut(&(*rank, row)) {
            Some(count) if *count > 0 => {
                *count -= 1;
                true
            }
            _ => false,
        });
        if has_each && found.len() == wanted.len() {
            return Ok(());
        }
        let wanted = Vec::from_iter(wanted.iter().map(|it| it.1.clone()));
        Err(format!(
            "expected {}found {}",
            table(&wanted),
            table(&found)
        ))
    }

    fn row_text(&self, row: &[Json]) -> String {
        let cells = row.iter().enumerate().map(|(column, it)| match it {
            Json::Array(items) if self.has_bags.get(column) == Some(&true) => self.sorted(items),
            _ => self.text(it),
        });
        Vec::from_iter(cells).join(" | ")
    }

    fn sorted(&self, items: &[Json]) -> String {
        let mut items = Vec::from_iter(items.iter().map(|it| self.text(it)));
        items.sort_unstable();
        format!("[{}]", items.join(", "))
    }

    fn text(&self, value: &Json) -> String {
        match value {
            Json::Number(it) if let Some(float) = it.as_f64().filter(|_| it.is_f64()) => {
                match self.is_loose && float.fract() == 0.0 {
                    true => (float as i64).to_string(),
                    // The sum has no sign if it is zero.
                    false => format!("{:?}", float + 0.0),
                }
            }
            Json::Array(items) => {
                format!(
                    "[{}]",
                    Vec::from_iter(items.iter().map(|it| self.text(it))).join(", ")
                )
            }
            Json::Object(_) if let Some(it) = value.get("$node") => {
                let labels = self.sorted(it["labels"].as_array().map_or(&[][..], Vec::as_slice));
                format!("({} {labels} {})", it["id"], self.text(&it["properties"]))
            }
            Json::Object(_) if let Some(it) = value.get("$relationship") => {
                let properties = self.text(&it["properties"]);
                format!(
                    "{}-[{} {properties}]->{}",
                    it["start"], it["type"], it["end"]
                )
            }
            Json::Object(fields) => {
                let fields = fields
                    .iter()
                    .map(|(key, it)| format!("{key}: {}", self.text(it)));
                let mut fields = Vec::from_iter(fields);
                fields.sort_unstable();
                format!("{{{}}}", fields.join(", "))
            }
            _ => value.to_string(),
        }
    }
}

fn table(rows: &[String]) -> String {
    let lines = Vec::from_iter(rows.iter().map(|it| format!("    {it}\n")));
    format!("{} rows:\n{}", rows.len(), lines.concat())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_rows_that_tie_may_change_places() {
        let rows = [(0, 1), (1, 2), (1, 3), (1, 4)].map(|(rank, it)| (rank, vec![Value::Int(it)]));
        let expected = Expected::new(&Graph::default(), &rows, 0..3, false).unwrap();
        let accepts = |answer: Json| {
            let rows = answer.as_array().unwrap().iter().map(|it| vec![it.clone()]);
            expected.check(&Vec::from_iter(rows)).is_ok()
        };
        assert!(accepts(json!([1, 2, 3])) && accepts(json!([1, 4, 2])));
        for wrong in [
            json!([2, 1, 3]),
            json!([1, 2, 2]),
            json!([1, 2]),
            json!([1.0, 2, 3]),
            json!([1, 2, 3, 4]),
        ] {
            assert!(!accepts(wrong));
        }
    }
}
