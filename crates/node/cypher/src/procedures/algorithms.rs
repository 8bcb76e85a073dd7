//! The graph algorithms as procedures. Each takes a map that selects a part of the graph.

use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::algorithms::sharded::{
    self, Handles, InProcess, Key, Ordered, Relations, Shard, Sharded, Shards, Ways,
};
use crate::algorithms::{self, Graph, Meter, PageRank, PathSearch};
use crate::error::{Error, Result, invalid};
use crate::store::{Projection, Token, Weight, Weights};
use crate::value::{Map, NodeId, Path, Value, excerpt};

const LABELS: &str = "labels";
const TYPES: &str = "relationshipTypes";
const DIRECTION: &str = "direction";
const WEIGHT: &str = "weightProperty";
const DAMPING: &str = "dampingFactor";
const TOLERANCE: &str = "tolerance";
const SOURCES: &str = "sourceNodes";
const METHOD: &str = "method";
const RESOLUTION: &str = "resolution";
const COST_MAX: &str = "maxCost";
const PATHS: &str = "paths";

const PAGE_RANK_KEYS: &[&str] = &[DIRECTION, WEIGHT, DAMPING, TOLERANCE, SOURCES, METHOD];

const DEFAULT_WEIGHT: &str = "_weight";
/// A row of up to three values, without what they point to.
const ROW_BYTES: usize = size_of::<Vec<Value>>() + 3 * size_of::<Value>();

pub(super) fn procedures() -> Vec<BuiltIn> {
    let configured = |signature: Signature| {
        signature.optional_input("config", FieldType::Map, Map::default().into())
    };
    let per_node = |name, description, column, kind| {
        configured(Signature::new(name, description))
            .output("node", FieldType::Node)
            .output(column, kind)
    };
    let paths = |signature| {
        configured(signature)
            .output("node", FieldType::Node)
            .output("cost", FieldType::Float)
            .output("path", FieldType::Path)
    };
    let from_source =
        |name, description| Signature::new(name, description).input("source", FieldType::Node);
    vec![
        BuiltIn {
            signature: per_node(
                "engram.pageRank",
                "Scores nodes by PageRank, plain or personalised.",
                "score",
                FieldType::Float,
            ),
            call: page_rank,
        },
        BuiltIn {
            signature: per_node(
                "engram.weakComponents",
                "Groups the nodes that are connected in any direction.",
                "component",
                FieldType::Integer,
            ),
            call: weak_components,
        },
        BuiltIn {
            signature: per_node(
                "engram.strongComponents",
                "Groups the nodes that all reach each other.",
                "component",
                FieldType::Integer,
            ),
            call: |arguments, context| {
                components(arguments, context, algorithms::strong_components)
            },
        },
        BuiltIn {
            signature: per_node(
                "engram.communities",
                "Finds densely connected groups with the Leiden algorithm.",
                "community",
                FieldType::Integer,
            )
            .output("modularity", FieldType::Float),
            call: communities,
        },
        BuiltIn {
            signature: paths(
                from_source(
                    "engram.shortestPath",
                    "Finds a cheapest path between two nodes.",
                )
                .input("target", FieldType::Node),
            ),
            call: |arguments, context| {
                shortest_paths(&arguments[0], Some(&arguments[1]), &arguments[2], context)
            },
        },
        BuiltIn {
            signature: paths(from_source(
                "engram.shortestPaths",
                "Finds a cheapest path to each node that the source reaches.",
            )),
            call: |arguments, context| shortest_paths(&arguments[0], None, &arguments[1], context),
        },
    ]
}

impl Meter for Context<'_, '_> {
    fn charge(&mut self, bytes: usize) -> Result<()> {
        Context::charge(self, bytes)
    }

    fn work(&self, units: usize) -> Result<()> {
        Context::work(self, units)
    }
}

fn page_rank_settings(config: &Config) -> Result<(PageRank, Vec<NodeId>)> {
    let defaults = PageRank::default();
    let damping = config.number(DAMPING, "at least 0 and less than 1", |it| {
        (0.0..1.0).contains(&it)
    })?;
    let tolerance = config.number(TOLERANCE, "more than 0 and less than 1", |it| {
        it > 0.0 && it < 1.0
    })?;
    let sources = config.list(SOURCES, "a node or a list of nodes", |item| match item {
        Value::Node(node) => Some(*node),
        _ => None,
    })?;
    let settings = PageRank {
        damping: damping.unwrap_or(defaults.damping),
        tolerance: tolerance.unwrap_or(defaults.tolerance),
        ..defaults
    };
    Ok((settings, sources))
}

fn page_rank(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let config = Config::new(&arguments[0], PAGE_RANK_KEYS)?;
    let (settings, sources) = page_rank_settings(&config)?;
    let is_partitioned =
        config.setting(METHOD, "'sequential' or 'partitioned'", |value| match value
            .as_str()?
            .to_ascii_lowercase()
            .as_str()
        {
            "sequential" => Some(false),
            "partitioned" => Some(true),
            _ => None,
        })?;
    // A search that found no sources must not turn into the ranking of the whole graph.
    if sources.is_empty() && config.map.contains_key(SOURCES) {
        return Ok(Rows::new());
    }
    match is_partitioned {
        Some(true) => partitioned_page_rank(&config, &settings, &sources, context),
        _ => sequential_page_rank(&config, settings, &sources, context),
    }
}

fn sequential_page_rank(
    config: &Config,
    settings: PageRank,
    sources: &[NodeId],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let (projection, ways) = (config.weighted_projection(context)?, config.ways()?);
    let mut spread = spread_shards(&projection, Ordered::IfWeighted, context)?;
    let division = match &mut spread {
        Some((shards, _)) => sharded::divide(&mut **shards, ways, context)?,
        None => None,
    };
    match (spread, division) {
        (Some((shards, store)), Some(division)) => {
            let keys = sources.iter().map(|it| store.key(*it)).collect();
            let settings = sharded::Settings::new(&settings, ways, keys, context.top);
            let rows = sharded::swept_page_rank(
                (shards, Handles::Of(store)),
                division,
                &settings,
                context,
            )?;
            context.stream = Some(rows.ok_or_else(not_in_graph)?);
            Ok(Rows::new())
        }
        (spread, _) => gather(spread, &projection, ways, context)
            .and_then(|it| gathered_page_rank(&it, settings, sources, context))
            .map_err(suggest_partitioned),
    }
}

fn gathered_page_rank(
    (graph, nodes, _): &Gathered<'_>,
    mut settings: PageRank,
    sources: &[NodeId],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    settings.sources = numbers_of(sources, nodes)?;
    let scores = algorithms::page_rank(graph, &settings, context)?;
    rows(nodes, context, |number, node| {
        vec![node, scores[number].into()]
    })
}

/// The scores on the scale of GDS, where each restart adds 1 - damping and a node without relationships keeps its rank.
pub(super) fn unnormalised_page_rank(
    config: &Value,
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let config = Config::new(config, PAGE_RANK_KEYS)?;
    let (settings, sources) = page_rank_settings(&config)?;
    let gathered = config.load(&config.weighted_projection(context)?, context)?;
    let (damping, mut rows) = (
        settings.damping,
        gathered_page_rank(&gathered, settings, &sources, context)?,
    );
    let score = |row: &[Value]| row[1].as_number().unwrap_or_default();
    let dangling = rows
        .iter()
        .enumerate()
        .filter(|it| !gathered.0.has_outgoing_weight(it.0));
    let dangling: f64 = dangling.map(|it| score(it.1)).sum();
    let restarts = if sources.is_empty() {
        rows.len()
    } else {
        FxHashSet::from_iter(&sources).len()
    };
    let scale = restarts as f64 * (1.0 - damping) / (1.0 - damping + damping * dangling);
    rows.iter_mut()
        .for_each(|row| row[1] = (score(row) * scale).into());
    Ok(rows)
}

fn suggest_partitioned(error: Error) -> Error {
    if !matches!(error.code(), "MemoryLimit" | "TooManyNodes") {
        return error;
    }
    let cause = error.message().split(';').next().unwrap_or_default();
    let message = format!(
        "{cause}; add `{METHOD}: 'partitioned'`, which needs less memory, or select fewer \
         `{LABELS}` and `{TYPES}`"
    );
    Error::new(error.kind(), error.code(), message)
}

fn partitioned_page_rank<'a>(
    config: &Config,
    settings: &PageRank,
    sources: &[NodeId],
    context: &mut Context<'_, 'a>,
) -> Result<Rows> {
    let (projection, ways) = (config.weighted_projection(context)?, config.ways()?);
    let mut loaded = None;
    if let Some(store) = context.sharded() {
        let keys = Vec::from_iter(sources.iter().map(|it| store.key(*it)));
        let shards = store.load(&projection, Ordered::Never, context)?;
        loaded = shards.map(|it| (it, Handles::Of(store), keys));
    }
    let (shards, handles, sources) = match loaded {
        Some(loaded) => loaded,
        None => {
            let (shard, nodes) = Shard::of(context.topology(&projection)?, context)?;
            let keys = numbers_of(sources, &nodes)?.into_iter().map(Key::from);
            let shards: Box<dyn Shards + 'a> = Box::new(InProcess::new(vec![shard]));
            (shards, Handles::Listed(nodes), keys.collect())
        }
    };
    let settings = sharded::Settings::new(settings, ways, sources, context.top);
    let rows = sharded::page_rank((shards, handles), &settings, context)?;
    context.stream = Some(rows.ok_or_else(not_in_graph)?);
    Ok(Rows::new())
}

fn weak_components(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let projection = Config::new(&arguments[0], &[])?.projection(context)?;
    if let Some(store) = context.sharded().filter(|it| it.is_spread())
        && let Some(shards) = store.load(&projection, Ordered::Never, context)?
    {
        context.stream = Some(sharded::weak_components(
            (shards, Handles::Of(store)),
            context,
        )?);
        return Ok(Rows::new());
    }
    components(arguments, context, algorithms::weak_components)
}

fn components(
    arguments: &[Value],
    context: &mut Context<'_, '_>,
    algorithm: fn(&Graph, &mut dyn Meter) -> Result<Vec<u32>>,
) -> Result<Rows> {
    let config = Config::new(&arguments[0], &[])?;
    let (graph, nodes, _) = config.load(&config.projection(context)?, context)?;
    let components = algorithm(&graph, context)?;
    rows(&nodes, context, |number, node| {
        vec![node, Value::Int(components[number].into())]
    })
}

fn communities(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let config = Config::new(&arguments[0], &[WEIGHT, RESOLUTION])?;
    let resolution = config.number(RESOLUTION, "finite and at least 0", |it| {
        (0.0..f64::INFINITY).contains(&it)
    })?;
    let (graph, nodes, _) = config.load(&config.weighted_projection(context)?, context)?;
    let found = algorithms::communities(&graph, resolution.unwrap_or(1.0), context)?;
    rows(&nodes, context, |number, node| {
        vec![
            node,
            Value::Int(found.membership[number].into()),
            found.modularity.into(),
        ]
    })
}

fn shortest_paths(
    source: &Value,
    target: Option<&Value>,
    config: &Value,
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let config = Config::new(config, &[DIRECTION, WEIGHT, COST_MAX, PATHS])?;
    let cost_max = config.number(COST_MAX, "at least 0", |it| it >= 0.0)?;
    let with_paths = config
        .setting(PATHS, "true or false", Value::as_bool)?
        .unwrap_or(true);
    let (source, target) = match (source, target) {
        (Value::Node(source), None) => (*source, None),
        (Value::Node(source), Some(Value::Node(target))) => (*source, Some(*target)),
        _ => return Ok(Rows::new()),
    };
    let projection = Projection {
        with_relationships: with_paths,
        ..config.weighted_projection(context)?
    };
    let (graph, nodes, relations) = config.load(&projection, context)?;
    let number_of = |node| numbers_of(&[node], &nodes).map(|numbers| numbers[0]);
    let search = PathSearch {
        source: number_of(source)?,
        target: target.map(number_of).transpose()?,
        cost_max: cost_max.unwrap_or(f64::INFINITY),
    };
    let tree = algorithms::shortest_paths(&graph, &search, context)?;
    let mut rows = Rows::new();
    for &end in tree
        .reached()
        .iter()
        .filter(|end| search.target.is_none_or(|target| target == **end))
    {
        let hops = if with_paths { tree.hops(end) } else { 0 };
        context.charge(ROW_BYTES + size_of::<Path>() + hops * 2 * size_of::<NodeId>())?;
        context.work(1 + hops)?;
        let mut path = with_paths.then(|| tree.path(end, &graph, &nodes));
        if let (Some(path), Some(relations)) = (&mut path, &relations) {
            relations.resolve(path, &nodes)?;
        }
        rows.push(vec![
            nodes[end as usize].into(),
            tree.cost(end).into(),
            path.into(),
        ]);
    }
    Ok(rows)
}

/// The shards of a graph that is on several nodes.
type Spread<'a> = (Box<dyn Shards + 'a>, &'a dyn Sharded);

/// A graph, the node of each number, and for a graph that was gathered from shards the way to its relationships.
type Gathered<'a> = (Graph, Vec<NodeId>, Option<Relations<'a>>);

fn spread_shards<'a>(
    projection: &Projection,
    ordered: Ordered,
    context: &mut Context<'_, 'a>,
) -> Result<Option<Spread<'a>>> {
    let Some(store) = context.sharded().filter(|it| it.is_spread()) else {
        return Ok(None);
    };
    Ok(store
        .load(projection, ordered, context)?
        .map(|it| (it, store)))
}

fn gather<'a>(
    spread: Option<Spread<'a>>,
    projection: &Projection,
    ways: Ways,
    context: &mut Context<'_, 'a>,
) -> Result<Gathered<'a>> {
    let (topology, relations) = match spread {
        Some((shards, store)) => {
            let gathered = sharded::gather(shards, store, projection.with_relationships, context)?;
            (gathered.0, Some(gathered.1))
        }
        None => (context.topology(projection)?, None),
    };
    let (graph, nodes) = Graph::from_topology(topology)?;
    let graph = match (ways.forward, ways.backward) {
        (_, false) => graph,
        (false, true) => graph.reversed(context)?,
        (true, true) => graph.undirected(context)?,
    };
    Ok((graph, nodes, relations))
}

/// One row for each node, from its number and itself.
fn rows(
    nodes: &[NodeId],
    context: &mut Context<'_, '_>,
    row: impl Fn(usize, Value) -> Vec<Value>,
) -> Result<Rows> {
    context.charge(nodes.len() * ROW_BYTES)?;
    Ok(nodes
        .iter()
        .enumerate()
        .map(|(number, node)| row(number, Value::Node(*node)))
        .collect())
}

/// The numbers of the distinct `wanted` nodes, in ascending order.
fn numbers_of(wanted: &[NodeId], nodes: &[NodeId]) -> Result<Vec<u32>> {
    let wanted: FxHashSet<&NodeId> = wanted.iter().collect();
    let numbers: Vec<u32> = (0..)
        .zip(nodes)
        .filter(|(_, node)| wanted.contains(node))
        .map(|(number, _)| number)
        .collect();
    if numbers.len() < wanted.len() {
        return Err(not_in_graph());
    }
    Ok(numbers)
}

fn not_in_graph() -> Error {
    invalid(format!(
        "a given node is deleted or has none of the `{LABELS}`; add one of its labels"
    ))
}

/// Reads the setting `weightProperty`.
pub(super) fn weights_of(given: &Value, context: &Context<'_, '_>) -> Result<Weights> {
    let token = |name: &str| context.graph().token(name);
    let malformed = || {
        invalid(format!(
            "`{WEIGHT}` must be a string, null for no weights, or a map such as \
             {{ROAD: {{property: 'km', defaultValue: 1}}}}, where the default is a number"
        ))
    };
    let of_type = |(kind, settings): &(Arc<str>, Value)| {
        let settings = settings.as_map().ok_or_else(malformed)?;
        let is_known = |key: &Arc<str>| ["property", "defaultValue"].contains(&&**key);
        let key = settings.get("property").and_then(Value::as_str);
        let key = key.filter(|_| settings.keys().all(is_known));
        let default = settings.get("defaultValue").filter(|it| !it.is_null());
        Ok(Weight {
            kind: (&**kind != "*").then(|| token(kind)).transpose()?,
            key: token(key.ok_or_else(malformed)?)?,
            default: (default.map(|it| it.as_number().ok_or_else(malformed))).transpose()?,
        })
    };
    let mut weights = match given {
        Value::Null => Vec::new(),
        Value::String(name) => vec![Weight {
            kind: None,
            key: token(name)?,
            default: Some(1.0),
        }],
        Value::Map(types) => types.iter().map(of_type).collect::<Result<_>>()?,
        _ => return Err(malformed()),
    };
    weights.sort_by_key(|it| it.kind.is_none());
    Ok(Weights(weights))
}

/// The last argument of each procedure.
struct Config {
    map: Map,
}

impl Config {
    /// Refuses keys other than `own_keys` and those that select labels and types.
    fn new(argument: &Value, own_keys: &[&str]) -> Result<Self> {
        let map = argument.as_map().cloned().unwrap_or_default();
        let keys = [&[LABELS, TYPES], own_keys].concat();
        if let Some(unknown) = map.keys().find(|key| !keys.contains(&key.as_ref())) {
            return Err(invalid(format!(
                "unknown setting {}; use {}",
                excerpt(unknown),
                keys.join(", ")
            )));
        }
        Ok(Self { map })
    }

    /// `None` if the key is missing or null. `read` returns `None` for a value that is not `expected`.
    fn setting<'a, T>(
        &'a self,
        key: &str,
        expected: &str,
        read: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<Option<T>> {
        let given = self.map.get(key).filter(|value| !value.is_null());
        given
            .map(|value| read(value).ok_or_else(|| invalid(format!("`{key}` must be {expected}"))))
            .transpose()
    }

    fn number(&self, key: &str, range: &str, is_in_range: fn(f64) -> bool) -> Result<Option<f64>> {
        self.setting(key, &format!("a number that is {range}"), |value| {
            value.as_number().filter(|it| is_in_range(*it))
        })
    }

    /// A single item counts as a list of one.
    fn list<'a, T>(
        &'a self,
        key: &str,
        expected: &str,
        read: fn(&'a Value) -> Option<T>,
    ) -> Result<Vec<T>> {
        let items = self.setting(key, expected, |value| {
            value.as_items().iter().map(read).collect()
        })?;
        Ok(items.unwrap_or_default())
    }

    fn tokens(&self, key: &str, context: &Context<'_, '_>) -> Result<Vec<Token>> {
        let mut names = self.list(key, "a string or a list of strings", Value::as_str)?;
        names.sort_unstable();
        names.dedup();
        names
            .into_iter()
            .map(|name| context.graph().token(name))
            .collect()
    }

    fn projection(&self, context: &Context<'_, '_>) -> Result<Projection> {
        Ok(Projection {
            labels: self.tokens(LABELS, context)?,
            types: self.tokens(TYPES, context)?,
            ..Projection::default()
        })
    }

    fn weighted_projection(&self, context: &Context<'_, '_>) -> Result<Projection> {
        let default = Value::from(DEFAULT_WEIGHT);
        Ok(Projection {
            weights: weights_of(self.map.get(WEIGHT).unwrap_or(&default), context)?,
            ..self.projection(context)?
        })
    }

    fn ways(&self) -> Result<Ways> {
        let ways = self.setting(DIRECTION, "'OUTGOING', 'INCOMING' or 'BOTH'", |value| {
            let (forward, backward) = match value.as_str()?.to_ascii_uppercase().as_str() {
                "OUTGOING" => (true, false),
                "INCOMING" => (false, true),
                "BOTH" => (true, true),
                _ => return None,
            };
            Some(Ways { forward, backward })
        })?;
        Ok(ways.unwrap_or(Ways::FORWARD))
    }

    /// The graph in the configured direction.
    fn load<'a>(
        &self,
        projection: &Projection,
        context: &mut Context<'_, 'a>,
    ) -> Result<Gathered<'a>> {
        let ways = self.ways()?;
        gather(
            spread_shards(projection, Ordered::Always, context)?,
            projection,
            ways,
            context,
        )
    }
}

#[cfg(test)]
mod tests {
    use crate::MemoryStore;
    use crate::functions::tests::rows;

    /// A cycle of three towns with a costly shortcut, a ferry from it to a fourth, and a node apart.
    fn towns() -> MemoryStore {
        let store = MemoryStore::new();
        let statement = "
            CREATE (a:Town {name: 'a'}), (b:Town {name: 'b'}), (c:Town {name: 'c'}), (d:Town {name: 'd'}), ({name: 'e'}),
                (a)-[:ROAD {km: 1}]->(b), (b)-[:ROAD {km: 2}]->(c), (c)-[:ROAD {km: 4}]->(a), (a)-[:ROAD {km: 9}]->(c),
                (c)-[:FERRY {km: 0.5, _weight: 3, toll: -1}]->(d)";
        rows(&store, statement).unwrap();
        store
    }

    /// The rows of a call, in which `a` and `d` are those towns, or the code of its error.
    fn call(call: &str, returned: &str) -> String {
        let statement = format!(
            "MATCH (a {{name: 'a'}}), (d {{name: 'd'}}) CALL engram.{call} RETURN {returned}"
        );
        rows(&towns(), &statement)
            .map_or_else(|error| error.code().to_owned(), |rows| rows.join("; "))
    }

    #[test]
    fn labels_and_types_select_the_graph() {
        let components =
            |name: &str| call(&format!("{name} YIELD component"), "collect(component)");
        assert_eq!(components("weakComponents()"), "[0, 0, 0, 0, 1]");
        assert_eq!(
            components("weakComponents({labels: 'Town', relationshipTypes: ['FERRY', 'FERRY']})"),
            "[0, 1, 2, 2]"
        );
        assert_eq!(components("strongComponents(null)"), "[0, 0, 0, 1, 2]");
        assert_eq!(components("strongComponents({labels: ['Absent']})"), "[]");
    }

    #[test]
    fn paths_follow_the_weight_and_the_direction() {
        let path = |arguments: &str| {
            call(
                &format!("shortestPath({arguments}) YIELD cost, path"),
                "cost, [n IN nodes(path) | n.name]",
            )
        };
        assert_eq!(path("a, d"), "4.0, ['a', 'c', 'd']");
        assert_eq!(path("a, d, {weightProperty: null}"), "2.0, ['a', 'c', 'd']");
        assert_eq!(
            path("a, d, {weightProperty: 'km'}"),
            "3.5, ['a', 'b', 'c', 'd']"
        );
        assert_eq!(
            path("d, a, {weightProperty: 'km', direction: 'INCOMING'}"),
            "3.5, ['d', 'c', 'b', 'a']"
        );
        assert_eq!(path("a, a"), "0.0, ['a']");
        assert_eq!(path("d, a"), "");
        assert_eq!(path("a, null"), "");
        let near = "shortestPaths(d, {weightProperty: 'km', direction: 'BOTH', maxCost: 2.5, paths: false}) YIELD node, cost, path";
        assert_eq!(
            call(near, "node.name, cost, path"),
            "'d', 0.0, null; 'c', 0.5, null; 'b', 2.5, null"
        );
    }

    #[test]
    fn personalised_page_rank_restarts_at_its_sources() {
        let scores = |config: &str| {
            call(
                &format!("pageRank({config}) YIELD score"),
                "collect(round(score, 4))",
            )
        };
        let ferry = "{sourceNodes: [d, d], relationshipTypes: 'FERRY', direction: 'BOTH', dampingFactor: 0.25}";
        assert_eq!(scores(ferry), "[0.0, 0.0, 0.2, 0.8, 0.0]");
        assert_eq!(scores("{dampingFactor: 0}"), "[0.2, 0.2, 0.2, 0.2, 0.2]");
        assert_eq!(scores("{sourceNodes: []}"), "[]");
    }

    #[test]
    fn both_methods_of_page_rank_give_the_same_rows_within_the_tolerance() {
        let configs = [
            "",
            ", weightProperty: 'km', direction: 'INCOMING'",
            ", sourceNodes: [d, a, d], direction: 'BOTH'",
            ", labels: 'Absent'",
            ", labels: 'Absent', sourceNodes: a",
            ", weightProperty: 'toll'",
        ];
        let returned = [
            "node.name, round(score, 7)",
            "round(sum(score), 7)",
            "node.name ORDER BY score DESC SKIP 1 LIMIT 2",
            "node.name AS name ORDER BY round(score, 7), name DESC LIMIT 1",
        ];
        for (config, returned) in configs
            .iter()
            .flat_map(|it| returned.map(|rest| (it, rest)))
        {
            let rows = |method| {
                call(
                    &format!("pageRank({{method: '{method}'{config}}}) YIELD node, score"),
                    returned,
                )
            };
            assert_eq!(
                rows("partitioned"),
                rows("sequential"),
                "{config}: {returned}"
            );
        }
    }

    #[test]
    fn a_limit_keeps_the_rows_that_tie_and_those_that_a_filter_needs() {
        let tied = "pageRank({method: 'partitioned', dampingFactor: 0}) YIELD node, score";
        assert_eq!(
            call(
                tied,
                "node.name AS name ORDER BY score DESC, name DESC LIMIT 1"
            ),
            "'e'"
        );
        let filtered = "pageRank({method: 'partitioned'}) YIELD node, score WHERE node.name = 'e'";
        assert_eq!(
            call(filtered, "node.name ORDER BY score DESC LIMIT 1"),
            "'e'"
        );
    }

    #[test]
    fn a_graph_that_is_too_large_to_gather_names_the_other_method() {
        let store = MemoryStore::new();
        rows(&store, "UNWIND range(1, 1000) AS n CREATE ()").unwrap();
        let mut options = crate::Options::new(0, &|| 0);
        options.limits.memory_bytes_max = 50_000;
        let statement = crate::prepare("CALL engram.pageRank() YIELD score RETURN sum(score)", &[]);
        let error = store.run(&statement.unwrap(), &options).unwrap_err();
        assert_eq!(error.code(), "MemoryLimit");
        assert!(error.message().contains("method: 'partitioned'"), "{error}");
    }

    #[test]
    fn communities_follow_the_weights() {
        let found = call(
            "communities() YIELD community, modularity",
            "collect(community), round(max(modularity), 4)",
        );
        assert_eq!(found, "[0, 0, 1, 1, 2], 0.0306");
    }

    #[test]
    fn unusable_settings_are_refused() {
        let configs = [
            "label: 'Town'",
            "labels: [1]",
            "direction: 'UP'",
            "dampingFactor: 1",
            "method: 'fast'",
            "labels: 'Absent', sourceNodes: a",
        ];
        for config in configs {
            assert_eq!(
                call(&format!("pageRank({{{config}}}) YIELD node"), "1"),
                "InvalidArgumentValue",
                "{config}"
            );
        }
        assert_eq!(
            call("shortestPaths(a, {weightProperty: 'toll'}) YIELD node", "1"),
            "NumberOutOfRange"
        );
    }
}
