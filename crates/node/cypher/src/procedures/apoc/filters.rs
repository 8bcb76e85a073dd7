//! The filters of `apoc.path.*`. A comma separates the steps of a sequence, which repeats.

use super::{has_labels, invalid};
use crate::error::Result;
use crate::procedures::Context;
use crate::store::{Direction, Neighbor, Store, Token};
use crate::value::{Map, NodeId, Value};

pub(super) fn sequence<'a>(config: &'a Map, key: &str) -> Result<Vec<&'a str>> {
    match config.get(key) {
        None | Some(Value::Null) => Ok(vec![""]),
        Some(Value::String(text)) => Ok(text.split(',').collect()),
        Some(_) => Err(invalid(format!("the option {key} must be a string"))),
    }
}

fn entries(text: &str) -> impl Iterator<Item = &str> {
    text.split('|').map(str::trim).filter(|it| !it.is_empty())
}

/// Entries such as `TYPE>`, `<TYPE` or `TYPE`, with `|` between them. Without a type, any.
pub(crate) struct RelationshipFilter(Vec<(Direction, Option<Token>)>);

impl RelationshipFilter {
    /// `forced` replaces the direction of each entry.
    pub fn parse(text: &str, forced: Option<Direction>, graph: &dyn Store) -> Result<Self> {
        let mut steps = Vec::new();
        for entry in entries(text) {
            let direction = match (entry.contains('<'), entry.contains('>')) {
                (true, false) => Direction::Incoming,
                (false, true) => Direction::Outgoing,
                _ => Direction::Both,
            };
            let name = Some(entry.trim_matches(['<', '>', ':', '`'])).filter(|it| !it.is_empty());
            steps.push((
                forced.unwrap_or(direction),
                name.map(|it| graph.token(it)).transpose()?,
            ));
        }
        if steps.is_empty() {
            steps.push((forced.unwrap_or(Direction::Both), None));
        }
        Ok(Self(steps))
    }

    /// Tells the store whose neighbours will be read.
    pub fn prefetch(&self, nodes: &[NodeId], graph: &dyn Store) -> Result<()> {
        (self.0.iter())
            .try_for_each(|it| graph.prefetch_relationships(nodes, it.0, it.1.as_slice()))
    }

    pub fn neighbors(&self, node: NodeId, graph: &dyn Store) -> Result<Vec<Neighbor>> {
        let mut found = Vec::new();
        for (direction, kind) in &self.0 {
            graph.relationships(node, *direction, kind.as_slice(), &mut found)?;
        }
        if self.0.len() > 1 {
            let mut seen = rustc_hash::FxHashSet::default();
            found.retain(|it| seen.insert(it.relationship));
        }
        Ok(found)
    }
}

/// Each entry has a sign and labels that a node must have together: `+` admits it, `-` refuses it, `>` makes it a
/// result, and `/` also ends the search there.
pub(super) struct LabelFilter(Vec<(char, Vec<Token>)>);

impl LabelFilter {
    pub fn new(text: &str, context: &Context<'_, '_>) -> Result<Self> {
        let mut rules = Vec::new();
        for entry in entries(text) {
            let sign = entry.chars().next().filter(|it| "+-/>".contains(*it));
            let names = entry[usize::from(sign.is_some())..].split(':');
            let names = names.filter(|it| !["", "*"].contains(it));
            let labels = names.map(|it| context.graph().token(it));
            rules.push((sign.unwrap_or('+'), labels.collect::<Result<_>>()?));
        }
        Ok(Self(rules))
    }

    pub fn has(&self, signs: &str) -> bool {
        self.0.iter().any(|it| signs.contains(it.0))
    }

    /// Whether a node is a result, and whether the search goes on from it.
    pub fn judge(&self, node: NodeId, context: &Context<'_, '_>) -> Result<(bool, bool)> {
        let mut signs = Vec::new();
        for (sign, labels) in &self.0 {
            signs.extend(has_labels(context, node, labels)?.then_some(*sign));
        }
        Ok(if signs.contains(&'-') {
            (false, false)
        } else if signs.contains(&'/') || signs.contains(&'>') {
            (true, !signs.contains(&'/'))
        } else {
            let is_admitted = signs.contains(&'+') || !self.has("+");
            (is_admitted && !self.has("/>"), is_admitted)
        })
    }
}
