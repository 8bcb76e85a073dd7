//! The part of a graph that a breadth-first search reaches.

use std::collections::VecDeque;

use rustc_hash::FxHashSet;

use super::{empty_map, has_labels, invalid, limit, map_of};
use crate::error::Result;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::store::{Direction, Token};
use crate::value::{Map, NodeId, Value, excerpt};

const OPTIONS: [&str; 7] = [
    "minLevel",
    "maxLevel",
    "relationshipFilter",
    "labelFilter",
    "filterStartNode",
    "limit",
    "bfs",
];
/// What the search holds for a node that it has seen.
const SEEN_BYTES: usize = 64;

pub(super) fn procedures() -> Vec<BuiltIn> {
    let search = |name, description| {
        Signature::new(name, description)
            .input("startNode", FieldType::Any)
            .optional_input("config", FieldType::Map, empty_map())
    };
    let all = "The nodes that a search reaches, and all relationships between them.";
    vec![
        BuiltIn {
            signature: search(
                "apoc.path.subgraphNodes",
                "The nodes that a search reaches.",
            )
            .output("node", FieldType::Node),
            call: |arguments, context| {
                let nodes = reached(arguments, context)?.into_iter();
                Ok(nodes.map(|it| vec![it.into()]).collect())
            },
        },
        BuiltIn {
            signature: search("apoc.path.subgraphAll", all)
                .output("nodes", FieldType::List)
                .output("relationships", FieldType::List),
            call: subgraph,
        },
    ]
}

/// The entries of a filter, which `|` separates.
fn entries<'a>(config: &'a Map, key: &str) -> Result<Vec<&'a str>> {
    let text = match config.get(key) {
        None | Some(Value::Null) => "",
        Some(Value::String(text)) if !text.contains(',') => text,
        Some(_) => return Err(invalid(format!("{key} must be a string without commas"))),
    };
    let entries = text.split('|').map(str::trim);
    Ok(entries.filter(|it| !it.is_empty()).collect())
}

/// `TYPE>`, `<TYPE` or `TYPE`. Without a type, any.
fn steps(config: &Map, context: &Context<'_, '_>) -> Result<Vec<(Direction, Option<Token>)>> {
    let mut steps = Vec::new();
    for entry in entries(config, "relationshipFilter")? {
        let direction = match (entry.contains('<'), entry.contains('>')) {
            (true, false) => Direction::Incoming,
            (false, true) => Direction::Outgoing,
            _ => Direction::Both,
        };
        let name = Some(entry.trim_matches(['<', '>', ':'])).filter(|it| !it.is_empty());
        steps.push((
            direction,
            name.map(|it| context.graph().token(it)).transpose()?,
        ));
    }
    if steps.is_empty() {
        steps.push((Direction::Both, None));
    }
    Ok(steps)
}

/// Each entry has a sign and labels that a node must have together: `+` admits it, `-` refuses it, `>` makes it a
/// result, and `/` also ends the search there.
struct LabelFilter(Vec<(char, Vec<Token>)>);

impl LabelFilter {
    fn new(config: &Map, context: &Context<'_, '_>) -> Result<Self> {
        let mut rules = Vec::new();
        for entry in entries(config, "labelFilter")? {
            let sign = entry.chars().next().filter(|it| "+-/>".contains(*it));
            let names = entry[usize::from(sign.is_some())..].split(':');
            let names = names.filter(|it| !["", "*"].contains(it));
            let labels = names.map(|it| context.graph().token(it));
            rules.push((sign.unwrap_or('+'), labels.collect::<Result<_>>()?));
        }
        Ok(Self(rules))
    }

    fn has(&self, signs: &str) -> bool {
        self.0.iter().any(|it| signs.contains(it.0))
    }

    /// Whether a node is a result, and whether the search goes on from it.
    fn judge(&self, node: NodeId, context: &Context<'_, '_>) -> Result<(bool, bool)> {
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

fn reached(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Vec<NodeId>> {
    let config = map_of(&arguments[1]);
    if let Some(key) = config.keys().find(|it| !OPTIONS.contains(&&***it)) {
        let (key, known) = (excerpt(key), OPTIONS.join(", "));
        return Err(invalid(format!("there is no option {key}; use {known}")));
    }
    let level_min = limit(&config, "minLevel", 0)?.unwrap_or(0);
    let (level_max, most) = (
        limit(&config, "maxLevel", -1)?,
        limit(&config, "limit", -1)?,
    );
    let filters_start = config.get("filterStartNode") == Some(&Value::Bool(true));
    let (steps, labels) = (
        steps(&config, context)?,
        LabelFilter::new(&config, context)?,
    );
    let (mut seen, mut waiting) = (FxHashSet::default(), VecDeque::new());
    let starts = arguments[0].as_list().map_or(&arguments[..1], |it| it);
    for start in starts.iter().filter(|it| !it.is_null()) {
        let &Value::Node(node) = start else {
            return Err(invalid("a search starts at a node, or at a list of nodes"));
        };
        waiting.extend(seen.insert(node).then_some((node, 0)));
    }
    let (mut found, mut neighbors) = (Vec::new(), Vec::new());
    while let Some((node, level)) = waiting.pop_front().filter(|_| Some(found.len()) != most) {
        let (is_result, goes_on) = match level == 0 && !filters_start {
            true => (!labels.has("/>"), true),
            false => labels.judge(node, context)?,
        };
        found.extend((is_result && level >= level_min).then_some(node));
        for (direction, kind) in steps.iter().filter(|_| goes_on && Some(level) != level_max) {
            (context.graph()).relationships(node, *direction, kind.as_slice(), &mut neighbors)?;
        }
        for neighbor in neighbors.drain(..).filter(|it| seen.insert(it.node)) {
            context.charge(SEEN_BYTES)?;
            waiting.push_back((neighbor.node, level + 1));
        }
    }
    Ok(found)
}

fn subgraph(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let nodes = reached(arguments, context)?;
    let members = FxHashSet::from_iter(nodes.iter().copied());
    let (mut relationships, mut neighbors) = (Vec::<Value>::new(), Vec::new());
    for node in &nodes {
        (context.graph()).relationships(*node, Direction::Outgoing, &[], &mut neighbors)?;
        neighbors.retain(|it| members.contains(&it.node));
        context.charge(neighbors.len() * size_of::<Value>())?;
        relationships.extend(neighbors.drain(..).map(|it| Value::from(it.relationship)));
    }
    let nodes = Value::List(nodes.into_iter().collect());
    Ok(vec![vec![nodes, relationships.into()]])
}
