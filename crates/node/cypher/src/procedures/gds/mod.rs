//! The algorithms under the names of GDS, Neo4j's library. A projected graph is a stored selection of labels and types,
//! so it always shows the current data.

mod projection;

use std::collections::BTreeSet;
use std::sync::Arc;

use self::projection::ProjectedGraph;
use super::algorithms::{unnormalised_page_rank, weights_of};
use super::{BuiltIn, Context, FieldType, Rows, Signature, built_ins};
use crate::error::{Error, ErrorKind, Result, invalid};
use crate::schema::{Definition, DefinitionKind};
use crate::store::Projection;
use crate::value::{Map, NodeId, Value, excerpt};

pub(crate) const GDS_VERSION: &str = "2.13.0";
/// Keeps the names of graphs apart from those of indexes.
const NAME_PREFIX: &str = "gds:";
/// The nodes whose ids are fetched together.
const NODES_AHEAD: usize = 1024;

/// Options that cannot change a converged result. Any other that has no counterpart is refused.
#[rustfmt::skip]
const IGNORED: [&str; 10] = [
    "concurrency", "writeConcurrency", "readConcurrency", "logProgress", "jobId", "maxIterations", "maxLevels",
    "randomSeed", "theta", "consecutiveIds",
];

type Call = fn(&[Value], &mut Context<'_, '_>) -> Result<Rows>;

/// The modes `stream`, `write` and `stats` of one of Engram's algorithms.
macro_rules! modes {
    ($algorithm:literal) => {
        [
            |it, context| stream($algorithm, it, context),
            |it, context| write($algorithm, it, context),
            |it, context| {
                Ok(vec![totals(
                    $algorithm,
                    &per_node($algorithm, it, &[], context)?,
                )])
            },
        ]
    };
}

/// The name, the column of its values, the columns of its [`totals`], and its modes.
#[rustfmt::skip]
const PER_NODE: [(&str, &str, &[&str], [Call; 3]); 4] = [
    ("pageRank", "score", &["didConverge"], modes!("pageRank")),
    ("wcc", "componentId", &["componentCount"], modes!("weakComponents")),
    ("scc", "componentId", &["componentCount"], modes!("strongComponents")),
    ("leiden", "communityId", &["communityCount", "modularity", "didConverge"], modes!("communities")),
];
/// Columns of GDS for what Engram does not measure. They follow the others, and are null.
#[rustfmt::skip]
const UNMEASURED: [&str; 6] = ["ranIterations", "ranLevels", "preProcessingMillis", "computeMillis", "postProcessingMillis", "writeMillis"];
/// The last three are null.
const GRAPH_COLUMNS: [&str; 6] = [
    "graphName",
    "nodeCount",
    "relationshipCount",
    "projectMillis",
    "memoryUsage",
    "sizeInBytes",
];
const PATH_COLUMNS: [&str; 7] = [
    "index",
    "sourceNode",
    "targetNode",
    "totalCost",
    "nodeIds",
    "costs",
    "path",
];

pub(super) fn procedures() -> Vec<BuiltIn> {
    let named = |name: &str, description| {
        Signature::new(&format!("gds.{name}"), description).input("graphName", FieldType::String)
    };
    let configured =
        |it: Signature| it.optional_input("configuration", FieldType::Map, Map::default().into());
    let yielding = |signature, columns: &[&str], call: Call| BuiltIn {
        signature: columns.iter().fold(signature, |it: Signature, name| {
            it.output(name, FieldType::Any)
        }),
        call,
    };
    let project = named("graph.project", "Names a selection of labels and types.")
        .input("nodeProjection", FieldType::Any)
        .input("relationshipProjection", FieldType::Any);
    let list = Signature::new("gds.graph.list", "Lists the projected graphs.").optional_input(
        "graphName",
        FieldType::String,
        Value::Null,
    );
    let forget = named("graph.drop", "Forgets a projected graph.").optional_input(
        "failIfMissing",
        FieldType::Boolean,
        true.into(),
    );
    let mut all = vec![
        yielding(configured(project).writing(), &GRAPH_COLUMNS, project_graph),
        yielding(list, &GRAPH_COLUMNS, list_graphs),
        yielding(forget.writing(), &GRAPH_COLUMNS, drop_graph),
        yielding(
            named("graph.exists", "Whether a graph is projected."),
            &["graphName", "exists"],
            |it, context| {
                Ok(vec![vec![
                    it[0].clone(),
                    find(&it[0], context)?.is_some().into(),
                ]])
            },
        ),
        yielding(
            configured(named(
                "shortestPath.dijkstra.stream",
                "The same as `engram.shortestPath`.",
            )),
            &PATH_COLUMNS,
            paths,
        ),
        yielding(
            configured(named(
                "allShortestPaths.dijkstra.stream",
                "The same as `engram.shortestPaths`.",
            )),
            &PATH_COLUMNS,
            paths,
        ),
    ];
    for (name, column, totals, [stream, write, stats]) in PER_NODE {
        all.push(yielding(
            configured(named(
                &format!("{name}.stream"),
                "Yields the value of each node.",
            )),
            &["nodeId", column],
            stream,
        ));
        let signature = configured(named(
            &format!("{name}.write"),
            "Stores the value of each node as `writeProperty`.",
        ))
        .writing();
        let columns = [&["nodePropertiesWritten"], totals, &UNMEASURED].concat();
        all.push(yielding(signature, &columns, write));
        let signature = configured(named(&format!("{name}.stats"), "Yields only the totals."));
        all.push(yielding(signature, &columns[1..], stats));
    }
    all
}

fn stored_name(name: &Value) -> Result<String> {
    let name = name
        .as_str()
        .ok_or_else(|| invalid("a graph needs a name, not null"))?;
    Ok(format!("{NAME_PREFIX}{name}"))
}

fn find(name: &Value, context: &Context<'_, '_>) -> Result<Option<Definition>> {
    let schema = context.graph().schema()?;
    Ok(schema
        .get(&stored_name(name)?)
        .filter(|it| it.kind == DefinitionKind::GraphProjection)
        .cloned())
}

fn required(name: &Value, context: &Context<'_, '_>) -> Result<Definition> {
    find(name, context)?.ok_or_else(|| {
        let message =
            format!("Graph with name {name} does not exist; call gds.graph.project first");
        Error::new(ErrorKind::Procedure, "GraphNotFound", message)
    })
}

fn project_graph(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let name = stored_name(&arguments[0])?;
    if context.graph().schema()?.get(&name).is_some() {
        return Err(invalid(format!(
            "A graph with name {} already exists; call gds.graph.drop first",
            arguments[0]
        )));
    }
    ProjectedGraph::parse(&arguments[1..])?.check_names(context)?;
    let graph = ProjectedGraph::definition(name, &arguments[1..]);
    let row = described(&graph, context)?;
    context.writer()?.define(graph).map(|()| vec![row])
}

fn described(graph: &Definition, context: &mut Context<'_, '_>) -> Result<Vec<Value>> {
    let tokens = |names: &[Arc<str>]| {
        names
            .iter()
            .map(|it| context.graph().token(it))
            .collect::<Result<_>>()
    };
    let projected = ProjectedGraph::of(graph)?;
    let projection = Projection {
        labels: tokens(&projected.labels())?,
        types: tokens(&projected.types())?,
        ..Projection::default()
    };
    let topology = context.topology(&projection)?;
    let copies = 1 + usize::from(projected.direction.as_str() == Some("BOTH"));
    let counts =
        [topology.nodes.len(), copies * topology.targets.len()].map(|it| Value::Int(it as i64));
    Ok([graph.name.strip_prefix(NAME_PREFIX).into()]
        .into_iter()
        .chain(counts)
        .collect())
}

fn list_graphs(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (schema, wanted) = (context.graph().schema()?, stored_name(&arguments[0]).ok());
    let graphs = schema
        .iter()
        .filter(|it| it.kind == DefinitionKind::GraphProjection);
    graphs
        .filter(|it| wanted.as_deref().is_none_or(|name| *it.name == *name))
        .map(|it| described(it, context))
        .collect()
}

fn drop_graph(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    if arguments[1] == Value::Bool(false) && find(&arguments[0], context)?.is_none() {
        return Ok(Rows::new());
    }
    let graph = required(&arguments[0], context)?;
    let row = described(&graph, context)?;
    context.writer()?.undefine(&graph).map(|()| vec![row])
}

fn node_of(given: &Value, context: &Context<'_, '_>) -> Result<Value> {
    match given.as_whole() {
        Some(id) => context
            .graph()
            .node_by_id(id)?
            .map(Value::from)
            .ok_or_else(|| invalid(format!("no node has the id {id}"))),
        None => Ok(given.clone()),
    }
}

/// The settings of one of Engram's algorithms, from a graph's name and the options of GDS. The caller reads `own`.
fn translated(
    algorithm: &str,
    arguments: &[Value],
    own: &[&str],
    context: &Context<'_, '_>,
) -> Result<Value> {
    let mut graph = ProjectedGraph::of(&required(&arguments[0], context)?)?;
    let options = arguments[1].as_map().cloned().unwrap_or_default();
    graph.select(&options, context)?;
    let names = |names: Vec<Arc<str>>| Value::List(names.into_iter().collect());
    let mut config = vec![
        ("labels", names(graph.labels())),
        ("relationshipTypes", names(graph.types())),
    ];
    if !algorithm.ends_with("Components") {
        config.push(("weightProperty", Value::Null));
    }
    if !algorithm.ends_with("Components") && algorithm != "communities" {
        config.push(("direction", graph.direction.clone()));
    }
    for (key, value) in &options {
        config.push(match &**key {
            key if IGNORED.contains(&key) || own.contains(&key) => continue,
            "nodeLabels" | "relationshipTypes" => continue,
            "includeIntermediateCommunities" if *value == Value::Bool(false) => continue,
            "tolerance" if algorithm != "pageRank" => continue,
            "sourceNodes" if value.as_items().is_empty() => continue,
            "sourceNodes" => (
                "sourceNodes",
                Value::List(
                    value
                        .as_items()
                        .iter()
                        .map(|it| node_of(it, context))
                        .collect::<Result<_>>()?,
                ),
            ),
            "relationshipWeightProperty" => ("weightProperty", graph.weights(value)?),
            "gamma" => ("resolution", value.clone()),
            key @ ("dampingFactor" | "tolerance") => (key, value.clone()),
            other => {
                return Err(invalid(format!(
                    "Engram does not have the option {}; remove it",
                    excerpt(other)
                )));
            }
        });
    }
    Ok(Map::from_iter(config).into())
}

/// All rows of one of Engram's algorithms.
fn run(algorithm: &str, arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    context.top = None;
    if algorithm == "pageRank" {
        return unnormalised_page_rank(&arguments[0], context);
    }
    let found = built_ins()
        .iter()
        .find(|it| it.signature.name.strip_prefix("engram.") == Some(algorithm));
    let mut rows = (found
        .unwrap_or_else(|| unreachable!("the table names a built-in procedure"))
        .call)(arguments, context)?;
    if let Some(mut stream) = context.stream.take() {
        while let (nodes, values) = stream.next_batch(true, context)?
            && !values.is_empty()
        {
            context.charge(values.len() * 3 * size_of::<Value>())?;
            rows.extend(
                nodes
                    .into_iter()
                    .zip(values)
                    .map(|(node, value)| vec![node.into(), value]),
            );
        }
    }
    Ok(rows)
}

fn per_node(
    algorithm: &str,
    arguments: &[Value],
    own: &[&str],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let graph = ProjectedGraph::of(&required(&arguments[0], context)?)?;
    let is_undirected = graph.direction.as_str() == Some("BOTH");
    let algorithm = if algorithm == "strongComponents" && is_undirected {
        "weakComponents"
    } else {
        algorithm
    };
    run(
        algorithm,
        &[translated(algorithm, arguments, own, context)?],
        context,
    )
}

/// Calls `visit` for the node of each row, which a remote store has fetched by then.
fn for_each_node(
    rows: &mut Rows,
    context: &mut Context<'_, '_>,
    visit: impl Fn(NodeId, &mut [Value], &mut Context<'_, '_>) -> Result<()>,
) -> Result<()> {
    for rows in rows.chunks_mut(NODES_AHEAD) {
        let nodes = Vec::from_iter(rows.iter().filter_map(|it| {
            if let Value::Node(node) = it[0] {
                Some(node)
            } else {
                None
            }
        }));
        context.graph.store.prefetch_nodes(&nodes)?;
        context.work(nodes.len())?;
        nodes
            .into_iter()
            .zip(rows)
            .try_for_each(|(node, row)| visit(node, row, context))?;
    }
    Ok(())
}

fn stream(algorithm: &str, arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let mut rows = per_node(algorithm, arguments, &[], context)?;
    for_each_node(&mut rows, context, |node, row, context| {
        context.graph().id(node).map(|id| row[0] = id.into())
    })?;
    Ok(rows)
}

fn write(algorithm: &str, arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let key = arguments[1]
        .as_map()
        .and_then(|it| it.get("writeProperty")?.as_str());
    let key = context
        .graph()
        .token(key.ok_or_else(|| invalid("name the property with the option writeProperty"))?)?;
    let mut rows = per_node(algorithm, arguments, &["writeProperty"], context)?;
    for_each_node(&mut rows, context, |_, row, context| {
        context.set_property(&row[0], key, row[1].clone())
    })?;
    Ok(vec![
        [vec![(rows.len() as i64).into()], totals(algorithm, &rows)].concat(),
    ])
}

fn totals(algorithm: &str, rows: &Rows) -> Vec<Value> {
    let groups = BTreeSet::from_iter(rows.iter().filter_map(|it| it[1].as_int()));
    let modularity = rows.first().and_then(|it| it.get(2)).cloned();
    match algorithm {
        "pageRank" => vec![true.into()],
        "communities" => vec![(groups.len() as i64).into(), modularity.into(), true.into()],
        _ => vec![(groups.len() as i64).into()],
    }
}

fn paths(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let option = |key| arguments[1].as_map().and_then(|it| it.get(key));
    let config = translated(
        "shortestPath",
        arguments,
        &["sourceNode", "targetNode", "targetNodes"],
        context,
    )?;
    let source = node_of(
        option("sourceNode").ok_or_else(|| invalid("name the start with the option sourceNode"))?,
        context,
    )?;
    let weights = config.as_map().and_then(|it| it.get("weightProperty"));
    let weights = weights_of(weights.unwrap_or(&Value::Null), context)?;
    let mut found = Rows::new();
    match option("targetNode").or(option("targetNodes")) {
        None => found = run("shortestPaths", &[source, config], context)?,
        Some(targets) => {
            for target in targets.as_items() {
                found.extend(run(
                    "shortestPath",
                    &[source.clone(), node_of(target, context)?, config.clone()],
                    context,
                )?);
            }
        }
    }
    let mut rows = Rows::new();
    for (index, row) in (0_i64..).zip(found) {
        let Value::Path(path) = &row[2] else { continue };
        context.charge(2 * path.nodes.len() * size_of::<Value>())?;
        let ids = path
            .nodes
            .iter()
            .map(|it| context.graph().id(*it).map(Value::from))
            .collect::<Result<Vec<_>>>()?;
        let mut costs = vec![0.0];
        for it in &path.relationships {
            let kind = context.graph().ends(*it)?.kind;
            costs.push(costs[costs.len() - 1] + weights.of(context.graph(), *it, kind)?);
        }
        rows.push(vec![
            index.into(),
            ids[0].clone(),
            ids[ids.len() - 1].clone(),
            row[1].clone(),
            ids.into(),
            Value::List(costs.into_iter().collect()),
            row[2].clone(),
        ]);
    }
    Ok(rows)
}
