//! What a graph looks like, from a sample of the nodes of each label.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::cypher::run;
use super::{empty_map, first_nodes, limit, list_of, map_of};
use crate::error::Result;
use crate::functions::apoc_type;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::schema::{ConstraintKind, Definition, EntityKind, UsableSchema};
use crate::store::{Direction, NameKind, Selection, Token};
use crate::value::{Map, NodeId, Value};

/// The defaults of `sample`, the nodes of each label, and of `maxRels`, the relationships of each node and type.
const SAMPLED_NODES: i64 = 1_000;
const SAMPLED_RELATIONSHIPS: i64 = 100;

const STATS_COLUMNS: [&str; 9] = [
    "labelCount",
    "relTypeCount",
    "propertyKeyCount",
    "nodeCount",
    "relCount",
    "labels",
    "relTypes",
    "relTypesCount",
    "stats",
];

pub(super) fn procedures() -> Vec<BuiltIn> {
    let sampling = |name, description| {
        Signature::new(name, description).optional_input("config", FieldType::Map, empty_map())
    };
    let data =
        "Lists the properties and relationships of each label, and the properties of each type.";
    let graph = "Lists the labels, and the types of relationships between them, with their counts.";
    vec![
        BuiltIn {
            signature: sampling("apoc.meta.data", data)
                .output("label", FieldType::String)
                .output("property", FieldType::String)
                .output("count", FieldType::Integer)
                .output("unique", FieldType::Boolean)
                .output("index", FieldType::Boolean)
                .output("type", FieldType::String)
                .output("other", FieldType::List)
                .output("elementType", FieldType::String),
            call: meta_data,
        },
        BuiltIn {
            signature: sampling("apoc.meta.graph", graph)
                .output("nodes", FieldType::List)
                .output("relationships", FieldType::List),
            call: meta_graph,
        },
        BuiltIn {
            signature: sampling("apoc.meta.subGraph", graph)
                .output("nodes", FieldType::List)
                .output("relationships", FieldType::List),
            call: |arguments, context| drawing(&arguments[0], false, context),
        },
        BuiltIn {
            signature: Signature::new(
                "db.schema.visualization",
                "Draws the labels, and the types of relationships between them.",
            )
            .output("nodes", FieldType::List)
            .output("relationships", FieldType::List),
            call: |_, context| drawing(&Value::Null, true, context),
        },
        BuiltIn {
            signature: sampling(
                "apoc.meta.schema",
                "Describes each label and each type in one map.",
            )
            .output("value", FieldType::Map),
            call: meta_schema,
        },
        BuiltIn {
            signature: STATS_COLUMNS.iter().fold(
                Signature::new(
                    "apoc.meta.stats",
                    "Counts the nodes of each label and the relationships of each type.",
                ),
                |it, name| it.output(name, FieldType::Any),
            ),
            call: meta_stats,
        },
    ]
}

/// For each key, how often it was seen, and the type of its first value.
type Keys = BTreeMap<Arc<str>, (i64, &'static str)>;

#[derive(Default)]
struct Label {
    name: Arc<str>,
    nodes: i64,
    sampled: i64,
    keys: Keys,
    /// For each type that starts here, how often it was seen, and the labels at its end.
    outgoing: BTreeMap<Arc<str>, (i64, BTreeSet<Arc<str>>)>,
}

#[derive(Default)]
struct Sample {
    /// The most common first.
    labels: Vec<Label>,
    types: BTreeMap<Arc<str>, Keys>,
}

impl Sample {
    fn take(config: &Value, context: &mut Context<'_, '_>) -> Result<Self> {
        let (config, mut sample) = (map_of(config), Self::default());
        let nodes_max = limit(&config, "sample", SAMPLED_NODES)?;
        let relationships_max = limit(&config, "maxRels", SAMPLED_RELATIONSHIPS)?;
        for token in context.names_in_use(NameKind::Label)? {
            if !is_selected(&config, "Labels", &context.graph().name(token)?) {
                continue;
            }
            let selection = Selection::new(vec![token], Vec::new());
            let nodes = first_nodes(context, &selection, nodes_max)?;
            let count = match context.graph().count_nodes(Some(token))? {
                Some(count) => count as i64,
                None => first_nodes(context, &selection, None)?.len() as i64,
            };
            let mut label = Label {
                name: context.graph().name(token)?,
                nodes: count,
                sampled: nodes.len() as i64,
                ..Label::default()
            };
            for node in nodes {
                note_keys(&mut label.keys, context.graph().properties(node)?, context)?;
                sample.note_outgoing(&mut label, (node, relationships_max), context)?;
            }
            sample.labels.push(label);
        }
        sample
            .types
            .retain(|kind, _| is_selected(&config, "Rels", kind));
        for label in &mut sample.labels {
            label.outgoing.retain(|kind, (_, ends)| {
                ends.retain(|it| is_selected(&config, "Labels", it));
                is_selected(&config, "Rels", kind)
            });
        }
        (sample.labels).sort_by_key(|it| (Reverse(it.nodes), Arc::clone(&it.name)));
        Ok(sample)
    }

    fn note_outgoing(
        &mut self,
        label: &mut Label,
        (node, most): (NodeId, Option<usize>),
        context: &Context<'_, '_>,
    ) -> Result<()> {
        let (graph, mut found, mut seen) = (context.graph(), Vec::new(), BTreeMap::new());
        graph.relationships(node, Direction::Outgoing, &[], &mut found)?;
        for neighbor in found {
            let kind = graph.name(neighbor.kind)?;
            let (count, ends) = label.outgoing.entry(Arc::clone(&kind)).or_default();
            *count += 1;
            let seen = seen.entry(neighbor.kind.0).or_insert(0);
            if Some(*seen) == most {
                continue;
            }
            *seen += 1;
            for end in graph.labels(neighbor.node)? {
                ends.insert(graph.name(end)?);
            }
            let properties = graph.relationship_properties(neighbor.relationship)?;
            note_keys(self.types.entry(kind).or_default(), properties, context)?;
        }
        Ok(())
    }
}

/// Applies the options `includeLabels` and `excludeLabels`, or those for `Rels`.
fn is_selected(config: &Map, kind: &str, name: &str) -> bool {
    let listed = |verb| {
        config
            .get(&format!("{verb}{kind}"))
            .and_then(Value::as_list)
            .filter(|it| !it.is_empty())
    };
    let has = |names: &crate::value::List| names.iter().any(|it| it.as_str() == Some(name));
    listed("include").is_none_or(has) && !listed("exclude").is_some_and(has)
}

/// Whether a property has an index, is unique, and must exist.
fn declared(
    schema: &UsableSchema,
    (entity, label): (EntityKind, &Arc<str>),
    key: &Arc<str>,
) -> [bool; 3] {
    let covering = (schema.on(entity, label)).filter(|it| it.properties.contains(key));
    let tests: [fn(&Definition) -> bool; 3] = [
        Definition::is_index,
        |it| it.is_unique() && it.properties.len() == 1,
        |it| {
            matches!(
                it.constraint_kind(),
                Some(ConstraintKind::Key | ConstraintKind::Existence)
            )
        },
    ];
    tests.map(|test| covering.clone().any(test))
}

fn note_keys(
    keys: &mut Keys,
    properties: Vec<(Token, Value)>,
    context: &Context<'_, '_>,
) -> Result<()> {
    context.work(1 + properties.len())?;
    for (key, value) in properties {
        let entry = keys.entry(context.graph().name(key)?);
        entry.or_insert_with(|| (0, apoc_type(&value))).0 += 1;
    }
    Ok(())
}

fn key_rows(schema: &UsableSchema, (entity, label): (EntityKind, &Arc<str>), keys: &Keys) -> Rows {
    let element = match entity {
        EntityKind::Node => "node",
        EntityKind::Relationship => "relationship",
    };
    let rows = keys.iter().map(|(key, (count, kind))| {
        let [is_indexed, is_unique, _] = declared(schema, (entity, label), key);
        vec![
            Arc::clone(label).into(),
            Arc::clone(key).into(),
            (*count).into(),
            is_unique.into(),
            is_indexed.into(),
            (*kind).into(),
            Value::List(Default::default()),
            element.into(),
        ]
    });
    rows.collect()
}

fn meta_data(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (sample, schema) = (
        Sample::take(&arguments[0], context)?,
        context.graph().usable_schema()?,
    );
    let mut rows = Rows::new();
    for label in &sample.labels {
        rows.extend(key_rows(
            &schema,
            (EntityKind::Node, &label.name),
            &label.keys,
        ));
        rows.extend(label.outgoing.iter().map(|(kind, (count, ends))| {
            vec![
                Arc::clone(&label.name).into(),
                Arc::clone(kind).into(),
                (*count).into(),
                false.into(),
                false.into(),
                "RELATIONSHIP".into(),
                Value::List(ends.iter().cloned().collect()),
                "node".into(),
            ]
        }));
    }
    for (kind, keys) in &sample.types {
        rows.extend(key_rows(&schema, (EntityKind::Relationship, kind), keys));
    }
    Ok(rows)
}

/// APOC yields nodes and relationships that are not stored. Here they are maps of the same properties.
fn meta_graph(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (mut nodes, mut relationships) = (Vec::<Value>::new(), Vec::<Value>::new());
    for label in Sample::take(&arguments[0], context)?.labels {
        let name = Value::from(Arc::clone(&label.name));
        for (kind, (seen, ends)) in &label.outgoing {
            let count = label.estimated(*seen);
            relationships.extend(ends.iter().cloned().map(|end| {
                Value::Map(Map::from_iter([
                    ("type", Arc::clone(kind).into()),
                    ("count", count.into()),
                    ("start", name.clone()),
                    ("end", end.into()),
                ]))
            }));
        }
        nodes.push(Map::from_iter([("name", name), ("count", label.nodes.into())]).into());
    }
    Ok(vec![vec![nodes.into(), relationships.into()]])
}

impl Label {
    /// The relationships of all its nodes, from those of the sampled ones.
    fn estimated(&self, seen: i64) -> i64 {
        seen.saturating_mul(self.nodes) / self.sampled.max(1)
    }
}

/// A made-up node for each label, and a made-up relationship for each type between two labels.
fn drawing(config: &Value, with_definitions: bool, context: &mut Context<'_, '_>) -> Result<Rows> {
    let (sample, schema) = (
        Sample::take(config, context)?,
        context.graph().usable_schema()?,
    );
    let (mut nodes, mut relationships, mut ids) = (Vec::new(), Vec::new(), BTreeMap::new());
    for label in &sample.labels {
        let own = schema.on(EntityKind::Node, &label.name);
        let mut entries = vec![("name", Value::from(Arc::clone(&label.name)))];
        if with_definitions {
            let indexes = own
                .clone()
                .filter(|it| it.is_index() && !it.is_constraint())
                .map(|it| it.properties.join(","));
            let constraints = own
                .filter(|it| it.is_constraint())
                .map(Definition::create_statement);
            entries.extend([
                ("indexes", Value::List(indexes.collect())),
                ("constraints", Value::List(constraints.collect())),
            ]);
        } else {
            entries.push(("count", label.nodes.into()));
        }
        let (id, node) = context
            .graph
            .virtuals
            .node(Arc::clone(&label.name), Map::from_iter(entries));
        ids.insert(&label.name, id);
        nodes.push(node);
    }
    for label in &sample.labels {
        for (kind, (seen, ends)) in &label.outgoing {
            for end in ends.iter().filter_map(|it| ids.get(it)) {
                let properties = match with_definitions {
                    true => Map::from_iter([("name", Value::from(Arc::clone(kind)))]),
                    false => Map::from_iter([
                        ("type", Arc::clone(kind).into()),
                        ("count", Value::from(label.estimated(*seen))),
                    ]),
                };
                relationships.push(context.graph.virtuals.relationship(
                    [ids[&label.name].clone(), end.clone()],
                    Arc::clone(kind),
                    properties,
                ));
            }
        }
    }
    Ok(vec![vec![nodes.into(), relationships.into()]])
}

fn meta_schema(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (sample, schema) = (
        Sample::take(&arguments[0], context)?,
        context.graph().usable_schema()?,
    );
    let described = |owner: (EntityKind, &Arc<str>), keys: &Keys| {
        let entries = keys.iter().map(|(key, (_, kind))| {
            let [indexed, unique, existence] = declared(&schema, owner, key).map(Value::from);
            (
                Arc::clone(key),
                Map::from_iter([
                    ("type", (*kind).into()),
                    ("indexed", indexed),
                    ("unique", unique),
                    ("existence", existence),
                ])
                .into(),
            )
        });
        Value::map(entries)
    };
    let (mut types, mut counts, mut ways) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for (kind, keys) in &sample.types {
        types.insert(kind, described((EntityKind::Relationship, kind), keys)?);
    }
    // A label has one entry for each type, and the outgoing direction takes it.
    for (label, (kind, (seen, ends))) in sample
        .labels
        .iter()
        .flat_map(|label| label.outgoing.iter().map(move |it| (label, it)))
    {
        let count = label.estimated(*seen);
        *counts.entry(kind).or_insert(0) += count;
        for end in ends {
            let way = ways.entry((end, kind)).or_insert(("in", 0, Vec::new()));
            if way.0 == "in" {
                way.1 += count;
                way.2.push(Arc::clone(&label.name));
            }
        }
        ways.insert(
            (&label.name, kind),
            ("out", count, Vec::from_iter(ends.iter().cloned())),
        );
    }
    let mut by_label: BTreeMap<_, Vec<(Arc<str>, Value)>> = BTreeMap::new();
    for ((label, kind), (direction, count, others)) in ways {
        let properties = types.get(kind).cloned().unwrap_or_else(empty_map);
        let way = Map::from_iter([
            ("direction", direction.into()),
            ("count", count.into()),
            ("labels", list_of(&others)),
            ("properties", properties),
        ]);
        by_label
            .entry(label)
            .or_default()
            .push((Arc::clone(kind), way.into()));
    }
    let mut entries: Vec<(Arc<str>, Value)> = Vec::new();
    for (kind, properties) in types {
        let is_also_label = sample.labels.iter().any(|it| it.name == *kind);
        let name = if is_also_label {
            format!("{kind} (RELATIONSHIP)").into()
        } else {
            Arc::clone(kind)
        };
        let count = counts.get(kind).copied().unwrap_or(0);
        entries.push((
            name,
            Map::from_iter([
                ("type", "relationship".into()),
                ("count", count.into()),
                ("properties", properties),
            ])
            .into(),
        ));
    }
    for label in &sample.labels {
        let entry = Map::from_iter([
            ("type", "node".into()),
            ("count", label.nodes.into()),
            ("labels", list_of(&[])),
            (
                "properties",
                described((EntityKind::Node, &label.name), &label.keys)?,
            ),
            (
                "relationships",
                Value::map(by_label.remove(&label.name).unwrap_or_default())?,
            ),
        ]);
        entries.push((Arc::clone(&label.name), entry.into()));
    }
    Ok(vec![vec![Value::map(entries)?]])
}

fn meta_stats(_: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let keys = context.names_in_use(NameKind::PropertyKey)?.len() as i64;
    let mut counted = |text: &str| -> Result<Map> {
        let rows = run(text, Map::default(), false, context)?;
        Ok(rows
            .iter()
            .filter_map(|it| Some((it.get("name")?.as_str()?, it.get("count")?.clone())))
            .collect())
    };
    let nodes = counted("MATCH (n) RETURN '' AS name, count(n) AS count")?;
    let labels = counted("MATCH (n) UNWIND labels(n) AS name RETURN name, count(*) AS count")?;
    let types = counted("MATCH ()-[r]->() RETURN type(r) AS name, count(*) AS count")?;
    let patterns = counted(
        "MATCH (a)-[r]->(b) WITH labels(a) AS starts, '-[:' + type(r) + ']->' AS arrow, labels(b) AS ends, count(*) AS found
         UNWIND ['()' + arrow + '()'] + [it IN starts | '(:' + it + ')' + arrow + '()']
             + [it IN ends | '()' + arrow + '(:' + it + ')'] AS name
         RETURN name, sum(found) AS count",
    )?;
    let total = |counts: &Map| Value::Int(counts.values().filter_map(Value::as_int).sum());
    let mut row = vec![
        (labels.len() as i64).into(),
        (types.len() as i64).into(),
        keys.into(),
        total(&nodes),
        total(&types),
        labels.into(),
        patterns.into(),
        types.into(),
    ];
    row.push(Map::from_iter(STATS_COLUMNS.into_iter().zip(row.iter().cloned())).into());
    Ok(vec![row])
}
