//! Merges nodes into one.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{empty_map, flag, invalid, map_of, nodes_of, rows_of};
use crate::error::Result;
use crate::procedures::context::entity_of;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::store::{Direction, Ends, RELATIONSHIP_FIELDS};
use crate::transaction::Entity;
use crate::value::{Map, NodeId, Regexes, RelationshipId, Value};

pub(super) fn procedures() -> Vec<BuiltIn> {
    vec![BuiltIn {
        signature: Signature::new("apoc.refactor.mergeNodes", "Moves the labels, properties and relationships of nodes to the first, and deletes the others.")
            .input("nodes", FieldType::List)
            .optional_input("config", FieldType::Map, empty_map())
            .output("node", FieldType::Node)
            .writing(),
        call: merge_nodes,
    }]
}

/// What happens if both have a property.
#[derive(Clone, Copy)]
enum Policy {
    Discard,
    Overwrite,
    Combine,
}

impl Policy {
    fn of(name: &Value) -> Result<Self> {
        match name.as_str().map(str::to_ascii_lowercase).as_deref() {
            Some("discard") => Ok(Self::Discard),
            Some("overwrite" | "override") => Ok(Self::Overwrite),
            Some("combine") => Ok(Self::Combine),
            _ => Err(invalid(
                "the option properties must be 'discard', 'overwrite' or 'combine', or a map from keys to these",
            )),
        }
    }
}

struct Merger {
    /// The option `properties`.
    policies: Option<Value>,
    keeps_lists: bool,
    patterns: Regexes,
}

impl Merger {
    /// A key of the map is a name or a regular expression. The name wins, and then the longest expression.
    fn policy(&self, key: &str, default: Policy, context: &Context<'_, '_>) -> Result<Policy> {
        let policies = match &self.policies {
            None => return Ok(default),
            Some(Value::Map(policies)) => policies,
            Some(other) => return Policy::of(other),
        };
        let mut best: Option<(usize, &Value)> = None;
        for (pattern, policy) in policies {
            let rank = if **pattern == *key {
                usize::MAX
            } else {
                pattern.len()
            };
            let matches = rank == usize::MAX
                || self
                    .patterns
                    .matches(&key.into(), &pattern.clone().into(), &|it| context.work(it))?
                    == Some(true);
            best = best
                .into_iter()
                .chain(matches.then_some((rank, policy)))
                .max_by_key(|it| it.0);
        }
        best.map_or(Ok(Policy::Overwrite), |it| Policy::of(it.1))
    }

    fn merge_properties(
        &self,
        [source, target]: [&Value; 2],
        default: Policy,
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        for (key, new) in context.graph.entries(entity_of(source)?)? {
            context.work(1)?;
            let old = context.property(target, key)?;
            let merged = match self.policy(&context.graph().name(key)?, default, context)? {
                _ if old.is_null() => new,
                Policy::Discard => continue,
                Policy::Overwrite => new,
                Policy::Combine => {
                    let mut seen = FxHashSet::default();
                    let items = old.as_items().iter().chain(new.as_items());
                    let items = Vec::from_iter(items.filter(|it| seen.insert(*it)).cloned());
                    match &items[..] {
                        [only] if !self.keeps_lists => only.clone(),
                        _ => Value::list(items)?,
                    }
                }
            };
            context.set_property(target, key, merged)?;
        }
        Ok(())
    }

    /// Leaves one relationship for each type, direction and neighbour.
    fn merge_relationships(&self, node: NodeId, context: &mut Context<'_, '_>) -> Result<()> {
        let mut first = FxHashMap::default();
        for relationship in incident(node, context)? {
            let Ends { start, kind, end } = context.graph().ends(relationship)?;
            let kept = *first.entry((start, kind, end)).or_insert(relationship);
            if kept != relationship {
                self.merge_properties(
                    [&relationship.into(), &kept.into()],
                    Policy::Combine,
                    context,
                )?;
                context
                    .writer()?
                    .delete(Entity::Relationship(relationship))?;
            }
        }
        Ok(())
    }
}

fn incident(node: NodeId, context: &Context<'_, '_>) -> Result<Vec<RelationshipId>> {
    let mut found = Vec::new();
    context
        .graph()
        .relationships(node, Direction::Both, &[], &mut found)?;
    Ok(found.iter().map(|it| it.relationship).collect())
}

fn merge_nodes(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (config, mut nodes, mut members) = (
        map_of(&arguments[1]),
        nodes_of(&arguments[0], context)?,
        FxHashSet::default(),
    );
    // An earlier row may have merged some of them away.
    nodes.retain(|it| !context.is_deleted(&(*it).into()) && members.insert(*it));
    let Some((&target, sources)) = nodes.split_first() else {
        return Ok(Rows::new());
    };
    let merger = Merger {
        policies: config.get("properties").filter(|it| !it.is_null()).cloned(),
        keeps_lists: flag(&config, "singleElementAsArray", false)?,
        patterns: Regexes::default(),
    };
    for &source in sources {
        for label in context.graph().labels(source)? {
            context.writer()?.set_label(target, label, true)?;
        }
        merger.merge_properties([&source.into(), &target.into()], Policy::Overwrite, context)?;
        move_relationships([source, target], &members, &config, context)?;
        context.writer()?.delete(Entity::Node(source))?;
    }
    if !sources.is_empty() && flag(&config, "mergeRels", false)? {
        merger.merge_relationships(target, context)?;
    }
    Ok(rows_of([target]))
}

fn move_relationships(
    [source, target]: [NodeId; 2],
    members: &FxHashSet<NodeId>,
    config: &Map,
    context: &mut Context<'_, '_>,
) -> Result<()> {
    let (makes_loops, keeps_loops) = (
        flag(config, "produceSelfRel", true)?,
        flag(config, "preserveExistingSelfRels", true)?,
    );
    for relationship in incident(source, context)? {
        context.work(1)?;
        let (old, entity) = (
            context.graph().ends(relationship)?,
            Entity::Relationship(relationship),
        );
        let [start, end] =
            [old.start, old.end].map(|it| if members.contains(&it) { target } else { it });
        if start != end
            || if old.start == old.end {
                keeps_loops
            } else {
                makes_loops
            }
        {
            let mut properties = context.graph.entries(entity)?;
            for field in RELATIONSHIP_FIELDS {
                let key = context.graph().token(field)?;
                properties.push((key, context.graph.get(entity, key)?));
            }
            context.create_relationship(Ends { start, end, ..old }, properties)?;
        }
        context.writer()?.delete(entity)?;
    }
    Ok(())
}
