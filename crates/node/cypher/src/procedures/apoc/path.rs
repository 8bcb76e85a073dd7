//! The paths, or the part of a graph, that a search from some nodes reaches.

use std::collections::VecDeque;

use rustc_hash::FxHashSet;

use super::filters::{LabelFilter, RelationshipFilter, sequence};
use super::{empty_map, flag, invalid, limit, map_of, nodes_of, rows_of};
use crate::error::Result;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::store::{Direction, Neighbor};
use crate::value::{Map, NodeId, Path, RelationshipId, Value, excerpt};

#[rustfmt::skip]
const OPTIONS: [&str; 17] = [
    "minLevel", "maxLevel", "relationshipFilter", "labelFilter", "sequence", "beginSequenceAtStart", "filterStartNode",
    "limit", "bfs", "uniqueness", "optional", "endNodes", "terminatorNodes", "allowlistNodes", "denylistNodes",
    "whitelistNodes", "blacklistNodes",
];
/// What the search holds for a step that it has taken.
const STEP_BYTES: usize = 96;
/// The nodes of one level whose relationships another node sends together.
const PREFETCHED_STEPS_MAX: usize = 1024;

pub(super) fn procedures() -> Vec<BuiltIn> {
    let from =
        |name, description| Signature::new(name, description).input("startNode", FieldType::Any);
    let search = |name, description| {
        from(name, description).optional_input("config", FieldType::Map, empty_map())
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
                let found = Search::run(arguments, Some(Uniqueness::NodeGlobal), context)?;
                Ok(found.or_null(rows_of(found.nodes())))
            },
        },
        BuiltIn {
            signature: from("apoc.neighbors.tohop", "The other nodes within some steps.")
                .optional_input("relTypes", FieldType::String, "".into())
                .optional_input("distance", FieldType::Integer, Value::Int(1))
                .output("node", FieldType::Node),
            call: |arguments, context| {
                let config = Map::from_iter([
                    ("relationshipFilter", arguments[1].clone()),
                    ("minLevel", Value::Int(1)),
                    ("maxLevel", arguments[2].clone()),
                ]);
                Ok(rows_of(
                    Search::run(
                        &[arguments[0].clone(), config.into()],
                        Some(Uniqueness::NodeGlobal),
                        context,
                    )?
                    .nodes(),
                ))
            },
        },
        BuiltIn {
            signature: search("apoc.path.subgraphAll", all)
                .output("nodes", FieldType::List)
                .output("relationships", FieldType::List),
            call: subgraph,
        },
        BuiltIn {
            signature: search(
                "apoc.path.spanningTree",
                "One path to each node that a search reaches.",
            )
            .output("path", FieldType::Path),
            call: |arguments, context| {
                Search::run(arguments, Some(Uniqueness::NodeGlobal), context)?.paths(context)
            },
        },
        BuiltIn {
            signature: search("apoc.path.expandConfig", "The paths that pass the filters.")
                .output("path", FieldType::Path),
            call: |arguments, context| Search::run(arguments, None, context)?.paths(context),
        },
        BuiltIn {
            signature: from(
                "apoc.path.expand",
                "The same, with the options as arguments.",
            )
            .input("relFilter", FieldType::String)
            .input("labelFilter", FieldType::String)
            .input("minDepth", FieldType::Integer)
            .input("maxDepth", FieldType::Integer)
            .output("path", FieldType::Path),
            call: |arguments, context| {
                let keys =
                    ["relationshipFilter", "labelFilter", "minLevel", "maxLevel"].into_iter();
                let config = Map::from_iter(keys.zip(arguments[1..].iter().cloned()));
                Search::run(&[arguments[0].clone(), config.into()], None, context)?.paths(context)
            },
        },
    ]
}

/// What may occur only once: in the whole search, or in each path.
#[derive(Clone, Copy, PartialEq)]
enum Uniqueness {
    NodeGlobal,
    NodePath,
    RelationshipGlobal,
    RelationshipPath,
    None,
}

impl Uniqueness {
    fn of(config: &Map) -> Result<Self> {
        let name = config
            .get("uniqueness")
            .and_then(Value::as_str)
            .unwrap_or("RELATIONSHIP_PATH");
        match name.to_ascii_uppercase().as_str() {
            "NODE_GLOBAL" => Ok(Self::NodeGlobal),
            "NODE_PATH" => Ok(Self::NodePath),
            "RELATIONSHIP_GLOBAL" => Ok(Self::RelationshipGlobal),
            "RELATIONSHIP_PATH" => Ok(Self::RelationshipPath),
            "NONE" => Ok(Self::None),
            _ => Err(invalid(
                "the option uniqueness must be NODE_GLOBAL, NODE_PATH, RELATIONSHIP_GLOBAL, RELATIONSHIP_PATH or NONE",
            )),
        }
    }
}

/// Which nodes and relationships a path may have at each level.
struct Rules {
    relationships: Vec<RelationshipFilter>,
    labels: Vec<LabelFilter>,
    /// 1 if the first relationship filter only leads to where the sequences begin, otherwise 0.
    lead: usize,
    filters_start: bool,
    level_min: usize,
    ends: FxHashSet<NodeId>,
    terminators: FxHashSet<NodeId>,
    allowed: FxHashSet<NodeId>,
    denied: FxHashSet<NodeId>,
}

impl Rules {
    fn new(config: &Map, context: &Context<'_, '_>) -> Result<Self> {
        let lead = usize::from(!flag(config, "beginSequenceAtStart", true)?);
        let (labels, relationships) = match sequence(config, "sequence")? {
            both if both == [""] => (
                sequence(config, "labelFilter")?,
                sequence(config, "relationshipFilter")?,
            ),
            both => {
                let every_other =
                    |first| Vec::from_iter(both.iter().skip(first).step_by(2).copied());
                (every_other(lead), every_other(1 - lead))
            }
        };
        if labels.is_empty() || relationships.is_empty() {
            return Err(invalid("a sequence needs labels and relationships in turn"));
        }
        let nodes = |keys: &[&str]| {
            let given = keys.iter().find_map(|it| config.get(it));
            nodes_of(given.unwrap_or(&Value::Null), context).map(FxHashSet::from_iter)
        };
        Ok(Self {
            relationships: relationships
                .iter()
                .map(|it| RelationshipFilter::parse(it, None, context.graph()))
                .collect::<Result<_>>()?,
            labels: labels
                .iter()
                .map(|it| LabelFilter::new(it, context))
                .collect::<Result<_>>()?,
            lead,
            filters_start: flag(config, "filterStartNode", false)?,
            level_min: limit(config, "minLevel", 0)?.unwrap_or(0),
            ends: nodes(&["endNodes"])?,
            terminators: nodes(&["terminatorNodes"])?,
            allowed: nodes(&["allowlistNodes", "whitelistNodes"])?,
            denied: nodes(&["denylistNodes", "blacklistNodes"])?,
        })
    }

    fn relationships_at(&self, level: usize) -> &RelationshipFilter {
        let lead = self.lead.min(self.relationships.len() - 1);
        let repeated = level
            .checked_sub(lead)
            .map(|it| lead + it % (self.relationships.len() - lead));
        &self.relationships[repeated.unwrap_or(0)]
    }

    /// Whether a path that ends here is a result, and whether the search goes on from it.
    fn judge(&self, node: NodeId, level: usize, context: &Context<'_, '_>) -> Result<(bool, bool)> {
        let has_ends = !self.ends.is_empty() || !self.terminators.is_empty();
        let has_end_labels = self.labels.iter().any(|it| it.has("/>"));
        if level == 0 && (!self.filters_start || self.lead == 1) {
            return Ok((!has_ends && !has_end_labels && self.level_min == 0, true));
        }
        let (is_last, labels) = (
            self.terminators.contains(&node),
            &self.labels[(level - self.lead) % self.labels.len()],
        );
        let is_end = is_last || self.ends.contains(&node);
        if self.denied.contains(&node)
            || !(self.allowed.is_empty() || is_end || self.allowed.contains(&node))
        {
            return Ok((false, false));
        }
        let (is_result, goes_on) = labels.judge(node, context)?;
        if level < self.level_min {
            return Ok((false, is_result || goes_on));
        }
        Ok((
            is_result && is_end == has_ends && labels.has("/>") == has_end_labels,
            goes_on && !is_last,
        ))
    }
}

struct Step {
    node: NodeId,
    level: usize,
    /// The position of the step before, and the relationship from it.
    from: Option<(usize, RelationshipId)>,
}

#[derive(Default)]
struct Search {
    steps: Vec<Step>,
    /// The last step of each result.
    results: Vec<usize>,
    is_optional: bool,
    seen_nodes: FxHashSet<NodeId>,
    seen_relationships: FxHashSet<RelationshipId>,
}

impl Search {
    fn run(
        arguments: &[Value],
        forced: Option<Uniqueness>,
        context: &mut Context<'_, '_>,
    ) -> Result<Self> {
        let config = map_of(&arguments[1]);
        if let Some(key) = config.keys().find(|it| !OPTIONS.contains(&&***it)) {
            let (key, known) = (excerpt(key), OPTIONS.join(", "));
            return Err(invalid(format!("there is no option {key}; use {known}")));
        }
        let (rules, uniqueness) = (
            Rules::new(&config, context)?,
            forced.unwrap_or(Uniqueness::of(&config)?),
        );
        let (level_max, most) = (
            limit(&config, "maxLevel", -1)?,
            limit(&config, "limit", -1)?,
        );
        // A search in depth that visits each node once could miss nodes within `maxLevel`.
        let is_breadth_first = flag(&config, "bfs", true)? || forced.is_some();
        let mut search = Self {
            is_optional: flag(&config, "optional", false)?,
            ..Self::default()
        };
        for node in nodes_of(&arguments[0], context)? {
            search
                .steps
                .extend(search.seen_nodes.insert(node).then_some(Step {
                    node,
                    level: 0,
                    from: None,
                }));
        }
        let (mut waiting, mut fetched) = (VecDeque::from_iter(0..search.steps.len()), 0);
        while let Some(at) = waiting
            .pop_front()
            .filter(|_| Some(search.results.len()) != most)
        {
            let Step { node, level, .. } = search.steps[at];
            let (is_result, goes_on) = rules.judge(node, level, context)?;
            search.results.extend(is_result.then_some(at));
            if !goes_on || Some(level) == level_max {
                continue;
            }
            if is_breadth_first && at >= fetched && context.graph().wants_prefetch() {
                let next = search.steps[at..].iter().take(PREFETCHED_STEPS_MAX);
                let nodes =
                    Vec::from_iter(next.take_while(|it| it.level == level).map(|it| it.node));
                rules
                    .relationships_at(level)
                    .prefetch(&nodes, context.graph())?;
                fetched = at + nodes.len();
            }
            let first = search.steps.len();
            for neighbor in rules
                .relationships_at(level)
                .neighbors(node, context.graph())?
            {
                context.work(if forced.is_some() { 1 } else { 1 + level })?;
                if search.admits(at, &neighbor, uniqueness) {
                    context.charge(STEP_BYTES)?;
                    search.steps.push(Step {
                        node: neighbor.node,
                        level: level + 1,
                        from: Some((at, neighbor.relationship)),
                    });
                }
            }
            match is_breadth_first {
                true => waiting.extend(first..search.steps.len()),
                false => (first..search.steps.len())
                    .rev()
                    .for_each(|it| waiting.push_front(it)),
            }
        }
        Ok(search)
    }

    fn admits(&mut self, at: usize, next: &Neighbor, uniqueness: Uniqueness) -> bool {
        match uniqueness {
            Uniqueness::NodeGlobal => self.seen_nodes.insert(next.node),
            Uniqueness::RelationshipGlobal => self.seen_relationships.insert(next.relationship),
            Uniqueness::NodePath => self.back_from(at).all(|it| it.node != next.node),
            Uniqueness::RelationshipPath => self
                .back_from(at)
                .filter_map(|it| it.from)
                .all(|it| it.1 != next.relationship),
            Uniqueness::None => true,
        }
    }

    fn back_from(&self, at: usize) -> impl Iterator<Item = &Step> {
        std::iter::successors(Some(&self.steps[at]), |it| Some(&self.steps[it.from?.0]))
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.results.iter().map(|it| self.steps[*it].node)
    }

    fn or_null(&self, rows: Rows) -> Rows {
        match rows.is_empty() && self.is_optional {
            true => rows_of([Value::Null]),
            false => rows,
        }
    }

    fn paths(&self, context: &mut Context<'_, '_>) -> Result<Rows> {
        let mut paths = Vec::new();
        for &at in &self.results {
            let level = self.steps[at].level;
            context.work(1 + level)?;
            context.charge(STEP_BYTES + level * 2 * size_of::<NodeId>())?;
            let steps = Vec::from_iter(self.back_from(at));
            let relationships = steps.iter().rev().filter_map(|it| Some(it.from?.1));
            paths.push(Path::new(
                steps.iter().rev().map(|it| it.node).collect(),
                relationships.collect(),
            ));
        }
        Ok(self.or_null(rows_of(paths)))
    }
}

fn subgraph(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let nodes =
        Vec::from_iter(Search::run(arguments, Some(Uniqueness::NodeGlobal), context)?.nodes());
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
