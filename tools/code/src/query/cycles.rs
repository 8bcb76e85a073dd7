//! Cycles of imports or of calls.

use std::collections::{BTreeMap, HashMap};

use engram_client::types::Edge;
use futures::future::BoxFuture;
use schemars::JsonSchema;
use serde::Serialize;

use super::components::{cyclic_components, shortest_cycle};
use super::limits::{CYCLE_EDGES_MAX, CYCLE_MEMBERS_MAX, CYCLES_MAX};
use super::{CodeGraph, Error, Index};
use crate::questions::error::within;
use crate::questions::reach::rounded;
use crate::schema::{self, relation};

/// What [`CodeGraph::cycles`] looks for.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CycleOptions {
    /// Calls between symbols, instead of imports between files.
    pub calls: bool,
    /// Most cycles.
    pub limit: usize,
    /// Ignores the references whose confidence is lower.
    pub min_confidence: f64,
}

impl Default for CycleOptions {
    fn default() -> Self {
        Self {
            calls: false,
            limit: 50,
            min_confidence: 0.0,
        }
    }
}

/// The answer of [`CodeGraph::cycles`].
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Cycles {
    pub index: Index,
    /// IMPORTS or CALLS.
    pub relation: String,
    /// One for each group whose members all reach each other, the largest first.
    pub cycles: Vec<Cycle>,
    /// The number of groups, including those beyond the limit.
    pub total: usize,
}

/// A strongly connected component.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Cycle {
    /// The number of members.
    pub size: usize,
    /// Their ids; of a large group, the first ones.
    pub members: Vec<String>,
    /// One cycle among them.
    pub steps: Vec<CycleStep>,
    /// False if the group is too large to rule out a shorter cycle.
    pub shortest: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct CycleStep {
    pub from: String,
    pub to: String,
    /// The line of the reference in the file of `from`.
    pub line: Option<u32>,
    pub confidence: f64,
}

/// The most confident reference from one vertex to another.
struct Link {
    /// The file or symbol that has the reference, as a number of [`References::numbers`].
    source: usize,
    line_offset: Option<u32>,
    confidence: f64,
}

#[derive(Default)]
struct References {
    numbers: HashMap<String, usize>,
    links: BTreeMap<(usize, usize), Link>,
}

impl References {
    fn number(&mut self, id: &str) -> usize {
        let next = self.numbers.len();
        self.numbers.get(id).copied().unwrap_or_else(|| {
            self.numbers.insert(id.to_owned(), next);
            next
        })
    }

    fn add(&mut self, edge: &Edge, is_by_file: bool) {
        let [from, to] = [&edge.from, &edge.to].map(|id| {
            self.number(if is_by_file {
                schema::file_id_of(id)
            } else {
                id
            })
        });
        let link = Link {
            source: self.number(&edge.from),
            line_offset: schema::edge_line(edge, 0),
            confidence: rounded(edge.weight),
        };
        let is_better = self
            .links
            .get(&(from, to))
            .is_none_or(|old| old.confidence < link.confidence);
        if is_better && !(is_by_file && from == to) {
            self.links.insert((from, to), link);
        }
    }
}

/// Whether a file or symbol lies in a Rust module that is, by its path, a part of that of `outer`.
/// A module uses its parts, so `use super::X` would otherwise make a cycle of nearly every one.
fn is_inside_module(inner: &str, outer: &str) -> bool {
    let [inner, outer] = [inner, outer].map(schema::file_id_of);
    let Some(stem) = outer.strip_suffix(".rs").filter(|_| inner.ends_with(".rs")) else {
        return false;
    };
    let (directory, name) = stem.split_at(stem.rfind('/').map_or(0, |at| at + 1));
    match name {
        "mod" | "lib" | "main" => inner.starts_with(directory),
        _ => inner
            .strip_prefix(stem)
            .is_some_and(|rest| rest.starts_with('/')),
    }
}

/// The references with vertices in the order of their ids, so that the answer does not depend on
/// the order of the export.
struct Sorted {
    /// Each id with its number in the references.
    ids: Vec<(String, usize)>,
    vertex_of_number: Vec<usize>,
    graph: Vec<Vec<usize>>,
    links: BTreeMap<(usize, usize), Link>,
}

impl Sorted {
    fn new(References { numbers, links }: References) -> Self {
        let mut ids = Vec::from_iter(numbers);
        ids.sort_unstable();
        let mut vertex_of_number = vec![0; ids.len()];
        for (vertex, (_, number)) in ids.iter().enumerate() {
            vertex_of_number[*number] = vertex;
        }
        let mut graph = vec![Vec::new(); ids.len()];
        for (from, to) in links.keys() {
            graph[vertex_of_number[*from]].push(vertex_of_number[*to]);
        }
        graph.iter_mut().for_each(|targets| targets.sort_unstable());
        Self {
            ids,
            vertex_of_number,
            graph,
            links,
        }
    }

    /// The lines of the steps count from their sources, whose ids are appended to `sources`.
    fn cycle(&self, component: &[usize], sources: &mut Vec<String>) -> Cycle {
        let (ring, shortest) = shortest_cycle(&self.graph, component);
        let steps = ring
            .iter()
            .zip(ring.iter().cycle().skip(1))
            .map(|(from, to)| {
                let (from, to) = (&self.ids[*from], &self.ids[*to]);
                let link = &self.links[&(from.1, to.1)];
                sources.push(self.ids[self.vertex_of_number[link.source]].0.clone());
                CycleStep {
                    from: from.0.clone(),
                    to: to.0.clone(),
                    line: link.line_offset,
                    confidence: link.confidence,
                }
            });
        let members = component.iter().take(CYCLE_MEMBERS_MAX);
        Cycle {
            size: component.len(),
            members: members.map(|vertex| self.ids[*vertex].0.clone()).collect(),
            steps: steps.collect(),
            shortest,
        }
    }
}

impl CodeGraph {
    /// The groups of files that import each other, or of symbols that call each other. It reads all
    /// associations of the space.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn cycles<'a>(&'a self, options: &'a CycleOptions) -> BoxFuture<'a, Result<Cycles, Error>> {
        Box::pin(async move {
            within("the limit", options.limit, 1, CYCLES_MAX)?;
            within("the least confidence", options.min_confidence, 0.0, 1.0)?;
            let index = self.index().await?;
            let relation = if options.calls {
                relation::CALLS
            } else {
                relation::IMPORTS
            };
            let sorted = Sorted::new(self.references(relation, options).await?);
            let mut components = cyclic_components(&sorted.graph);
            components.sort_by_key(|members| (std::cmp::Reverse(members.len()), members[0]));

            let mut sources = Vec::new();
            let shown = components.iter().take(options.limit);
            let mut cycles =
                Vec::from_iter(shown.map(|component| sorted.cycle(component, &mut sources)));
            let items = self.questions.items(sources.clone()).await?;
            for (step, source) in cycles
                .iter_mut()
                .flat_map(|cycle| &mut cycle.steps)
                .zip(&sources)
            {
                let offset_and_source = step.line.zip(items.get(source));
                step.line = offset_and_source
                    .map(|(offset, source)| source.start_line.saturating_add(offset));
            }
            Ok(Cycles {
                index,
                relation: relation.to_owned(),
                cycles,
                total: components.len(),
            })
        })
    }

    async fn references(
        &self,
        relation: &str,
        options: &CycleOptions,
    ) -> Result<References, Error> {
        let mut references = References::default();
        let add = |edge: Edge| {
            if edge.relation == relation
                && rounded(edge.weight) >= options.min_confidence
                && (options.calls || !is_inside_module(&edge.from, &edge.to))
            {
                references.add(&edge, !options.calls);
            }
            match references.links.len() <= CYCLE_EDGES_MAX {
                true => Ok(()),
                false => Err(Error::Invalid(format!(
                    "the graph has more than {CYCLE_EDGES_MAX} {relation} associations; index a part of the tree"
                ))),
            }
        };
        self.each_edge(add).await?;
        Ok(references)
    }
}
