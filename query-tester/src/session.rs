//! Keeps one graph in two spaces and in the evaluator, and compares what they answer.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use engram_client::{SpaceClient, types as v1};
use serde_json::{Value as Json, json};

use crate::cluster::{Cluster, Space};
use crate::evaluate::evaluate;
use crate::expected::Expected;
use crate::generate::{LABELS, TYPES};
use crate::graph::{Graph, Relationship};
use crate::print::{self, Rewrite, Statement};
use crate::syntax::Query;
use crate::value::Value;

/// In any thread of this process. A node may answer rightly after a panic, by another way.
pub static PANICS: AtomicUsize = AtomicUsize::new(0);

const CREATE_NODES: &str =
    "UNWIND $rows AS row CREATE (n:$(row.labels) {_id: row.id}) SET n = row.properties";
const CREATE_RELATIONSHIPS: &str =
    "UNWIND $rows AS row MATCH (a {_id: row.start}), (b {_id: row.end})
    CREATE (a)-[r:$(row.type)]->(b) SET r = row.properties";
const WHOLE_GRAPH: &str = "MATCH (n) RETURN n AS it UNION ALL MATCH ()-[r]->() RETURN r AS it";

/// Of two spellings of a read, one may take so many times the work of the other.
const WORK_RATIO_MAX: u64 = 10;
/// Less work counts as that of reading the graph so many times.
const GRAPH_READS_MIN: u64 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// A space of one partition, through its node.
    OnePartition,
    /// The other space, through a node that holds a part. With three replicas, it holds all.
    Spread,
    /// That space, through a node that holds none of it.
    Outside,
}

/// How the spaces are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    /// Of the second space.
    pub partitions: u32,
    pub replicas: u32,
    /// Whether the graph is in a scope.
    pub is_scoped: bool,
    /// Whether there are indexes on relationships and a unique constraint. Nodes always have indexes.
    pub declares_indexes: bool,
    /// An import puts the graph into the base of the columns, and statements put it into their delta.
    pub is_imported: bool,
}

/// A query, and each way in which it is sent. A write goes to each space once.
#[derive(Clone)]
pub struct Step {
    pub query: Query,
    pub sends: Vec<(Layout, Vec<Rewrite>)>,
    /// Whether the ordinary ones among its rewrites must leave its work about the same.
    pub compares_work: bool,
}

pub struct Failure {
    /// Stays the same while the failure is shrunk.
    pub kind: String,
    pub details: String,
}

impl Failure {
    fn new(kind: impl Into<String>, details: impl Into<String>) -> Self {
        Self {
            kind: kind.into(),
            details: details.into(),
        }
    }
}

impl From<engram_client::Error> for Failure {
    fn from(error: engram_client::Error) -> Self {
        let start = String::from_iter(
            error
                .message
                .chars()
                .filter(char::is_ascii_alphabetic)
                .take(24),
        );
        Self::new(format!("{} ({start})", error.code), format!("{error}\n"))
    }
}

pub struct Session<'c> {
    cluster: &'c Cluster,
    spaces: [Space<'c>; 2],
    pub graph: Graph,
}

impl<'c> Session<'c> {
    pub fn open(cluster: &'c Cluster, setup: Setup, graph: &Graph) -> Result<Self, Failure> {
        let scope = if setup.is_scoped { "{own}" } else { "" };
        let spaces = [
            cluster.create(1, 1, scope)?,
            cluster.create(setup.partitions, setup.replicas, scope)?,
        ];
        let mut session = Self {
            cluster,
            spaces,
            graph: graph.clone(),
        };
        for layout in [Layout::OnePartition, Layout::Spread] {
            session.load(layout, setup)?;
            session.check_stored(layout)?;
        }
        session.learn_numbers().map(|()| session)
    }

    fn client(&self, layout: Layout) -> &SpaceClient {
        match layout {
            Layout::OnePartition => &self.spaces[0].inside,
            Layout::Spread => &self.spaces[1].inside,
            Layout::Outside => &self.spaces[1].outside,
        }
    }

    fn send(
        &self,
        layout: Layout,
        query: impl Into<engram_client::Query>,
    ) -> Result<Vec<Vec<Json>>, Failure> {
        let panics = PANICS.load(Ordering::Relaxed);
        let answer = self.cluster.wait(self.client(layout).query(query));
        if PANICS.load(Ordering::Relaxed) > panics {
            return Err(Failure::new("a panic", "its message is above\n"));
        }
        let row = |row: &v1::QueryRow| row.values.iter().map(v1::Value::to_json).collect();
        Ok(answer?.rows.iter().map(row).collect())
    }

    fn load(&self, layout: Layout, setup: Setup) -> Result<(), Failure> {
        let (graph, mut seen) = (&self.graph, BTreeSet::new());
        // An import knows one relationship of each type between two nodes.
        let (imported, created): (Vec<&Relationship>, Vec<&Relationship>) =
            (graph.relationships.iter())
                .partition(|it| setup.is_imported && seen.insert((it.start, it.kind, it.end)));
        let create = |text, rows: Json| {
            self.send(
                layout,
                engram_client::Query::new(text).parameter("rows", rows),
            )
        };
        match setup.is_imported {
            true => self.import(self.client(layout), &imported)?,
            false => drop(create(
                CREATE_NODES,
                graph.nodes.iter().map(|it| graph.node_json(it)).collect(),
            )?),
        }
        create(
            CREATE_RELATIONSHIPS,
            created
                .iter()
                .map(|it| graph.relationship_json(it))
                .collect(),
        )?;
        let declarations = [
            format!(
                "CREATE CONSTRAINT FOR (n:{}) REQUIRE n.u IS UNIQUE",
                LABELS[0]
            ),
            format!("CREATE INDEX FOR ()-[r:{}]-() ON r.i", TYPES[0]),
            format!("CREATE INDEX FOR ()-[r:{}]-() ON r.m", TYPES[0]),
            format!("CREATE INDEX FOR ()-[r:{}]-() ON r.x", TYPES[1]),
        ];
        let mut declarations = declarations.iter().filter(|_| setup.declares_indexes);
        declarations.try_for_each(|it| self.send(layout, it.as_str()).map(drop))
    }

    fn import(&self, space: &SpaceClient, relationships: &[&Relationship]) -> Result<(), Failure> {
        let graph = &self.graph;
        let values = |it| {
            graph
                .properties_json(it)
                .into_iter()
                .map(|(key, it)| (key, v1::Value::from(it)))
        };
        let memories = graph.nodes.iter().map(|it| v1::Memory {
            id: it.id.clone(),
            labels: it.labels.iter().map(|it| (*it).to_owned()).collect(),
            properties: values(&it.properties).collect(),
            ..Default::default()
        });
        let edges = relationships.iter().map(|it| v1::EdgeWrite {
            from: graph.nodes[it.start].id.clone(),
            to: graph.nodes[it.end].id.clone(),
            relation: it.kind.to_owned(),
            properties: values(&it.properties).collect(),
            ..Default::default()
        });
        let edges = v1::ImportEdgesRequest {
            edges: edges.collect(),
            ..Default::default()
        };
        let mut importer = space.importer();
        self.cluster
            .wait(importer.send(memories.collect(), Vec::new()))?;
        self.cluster.wait(importer.finish())?;
        if !edges.edges.is_empty() {
            self.cluster.wait(space.import_edges(edges))?;
        }
        Ok(())
    }

    fn learn_numbers(&mut self) -> Result<(), Failure> {
        let rows = self.send(Layout::OnePartition, "MATCH (n) RETURN elementId(n), id(n)")?;
        let pairs = rows
            .iter()
            .map(|it| Some((it[0].as_str()?.to_owned(), it[1].as_i64()?)));
        let numbers: Option<_> = pairs.collect();
        self.graph.numbers =
            numbers.ok_or_else(|| Failure::new("wrong ids", json!(rows).to_string()))?;
        Ok(())
    }

    fn check_stored(&self, layout: Layout) -> Result<(), Failure> {
        let nodes = (0..self.graph.nodes.len()).map(Value::Node);
        let all = nodes.chain((0..self.graph.relationships.len()).map(Value::Relationship));
        let rows = Vec::from_iter(all.map(|it| (0, vec![it])));
        let expected = Expected::new(&self.graph, &rows, 0..rows.len(), false);
        let stored = self.send(layout, WHOLE_GRAPH)?;
        (expected.expect("nothing in it is deleted").check(&stored))
            .map_err(|it| Failure::new("a wrong graph is stored", format!("on {layout:?}\n  {it}")))
    }

    /// The rows of all operators of a read, and its text.
    fn work(&self, query: &Query, rewrites: &[Rewrite]) -> Result<(u64, String), Failure> {
        let rewrites = [rewrites, &[Rewrite::Profile]].concat();
        let Statement { text, parameters } = print::statement(query, &rewrites, &self.graph);
        let query = engram_client::Query::new(&text).parameters(parameters);
        let answer = (self.cluster).wait(self.client(Layout::OnePartition).query(query))?;
        Ok((answer.plan.iter().filter_map(|it| it.rows).sum(), text))
    }

    fn compare_work(&self, step: &Step) -> Result<(), Failure> {
        let rewrites = step.sends.iter().flat_map(|it| &it.1).copied();
        let rewrites = Vec::from_iter(rewrites.filter(|it| it.is_ordinary()));
        let texts =
            [&[], &rewrites[..]].map(|it| print::statement(&step.query, it, &self.graph).text);
        if texts[0] == texts[1] {
            return Ok(());
        }
        let mut both = [
            self.work(&step.query, &[])?,
            self.work(&step.query, &rewrites)?,
        ];
        both.sort();
        let [(less, cheap), (more, costly)] = both;
        let size = (self.graph.nodes.len() + self.graph.relationships.len()) as u64;
        if more <= WORK_RATIO_MAX * less.max(GRAPH_READS_MIN * size) {
            return Ok(());
        }
        let details = format!("{less} rows: {cheap}\n{more} rows: {costly}\n");
        Err(Failure::new("a cliff", details))
    }

    /// Does nothing if the query has no determined answer.
    pub fn play(&mut self, step: &Step) -> Result<(), Failure> {
        evaluate(&step.query, &self.graph).map_or(Ok(()), |it| self.check(step, it))
    }

    /// Takes what the evaluator has made of the step's query.
    pub fn check(
        &mut self,
        step: &Step,
        (expected, after): (Expected, Option<Graph>),
    ) -> Result<(), Failure> {
        for (layout, rewrites) in &step.sends {
            let send = |rewrites: &[Rewrite]| {
                let Statement { text, parameters } =
                    print::statement(&step.query, rewrites, &self.graph);
                let query = engram_client::Query::new(text).parameters(parameters);
                self.send(*layout, query)
            };
            let answer = match send(rewrites) {
                // A rewrite can hide the filters that keep a product of patterns small.
                Err(late) if late.kind.starts_with("QUERY_TIMEOUT") && !rewrites.is_empty() => {
                    println!("a rewritten query timed out, and is sent again as it was");
                    send(&[])
                }
                answer => answer,
            };
            let checked = answer.and_then(|it| {
                expected
                    .check(&it)
                    .map_err(|it| Failure::new("wrong rows", it))
            });
            checked
                .map_err(|it| Failure::new(it.kind, format!("on {layout:?}\n  {}", it.details)))?;
        }
        let Some(after) = after else {
            return if step.compares_work {
                self.compare_work(step)
            } else {
                Ok(())
            };
        };
        self.graph = after;
        step.sends
            .iter()
            .try_for_each(|it| self.check_stored(it.0))?;
        self.learn_numbers()
    }
}
