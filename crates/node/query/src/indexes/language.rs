//! Cypher's values, analysers and scoring, for the indexes of the partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_api::memories::cypher_values::from_stored;
use engram_core::kernel::normalise;
use engram_core::partition::declared::{
    Content, Language, Method, Shape, Statistics, TextSearch, VectorMethod, Version, Work,
};
use engram_core::types::{Value as Stored, Values};
use engram_cypher::fulltext::{Analyser, Corpus, Evaluator, TextQuery, positions_by_term};
use engram_cypher::schema::{Definition, DefinitionKind, EntityKind, Similarity, VectorSettings};
use engram_cypher::{Error, ErrorKind, Result, Value};

use crate::changes::vector_of;
use crate::schema;

pub struct Cypher;

pub fn shape_of(definition: &Definition, scope: Option<String>, method: Method) -> Shape {
    let names = |names: &[Arc<str>]| names.iter().map(ToString::to_string).collect();
    Shape {
        scope,
        is_on_edges: definition.entity == EntityKind::Relationship,
        labels: names(&definition.labels),
        keys: names(&definition.properties),
        method,
    }
}

pub fn vector_method(settings: VectorSettings, dimension: usize) -> VectorMethod {
    VectorMethod {
        dimension: dimension as u32,
        is_cosine: settings.similarity == Similarity::Cosine,
        may_quantize: settings.may_quantize,
        links: settings.links as u32,
        effort_of_linking: settings.effort_of_linking as u32,
    }
}

/// The method of a full-text or vector index. `dimension` serves a definition that has none.
pub fn method_of(definition: &Definition, dimension: Option<usize>) -> Result<Option<Method>> {
    Ok(match definition.kind {
        DefinitionKind::FullTextIndex => {
            Some(Method::Texts(definition.analyser()?.name().to_owned()))
        }
        DefinitionKind::VectorIndex => {
            let settings = definition.vector_settings()?;
            settings
                .dimension
                .or(dimension)
                .map(|it| Method::Vectors(vector_method(settings, it)))
        }
        _ => None,
    })
}

/// `None` unless it is a list of as many finite numbers as the index has, and has a direction where one is compared.
pub fn components(method: VectorMethod, value: &Value) -> Option<Vec<f32>> {
    let mut components = vector_of(value).filter(|it| it.len() == method.dimension as usize)?;
    let is_valid = components.iter().all(|it| it.is_finite())
        && (!method.is_cosine || normalise(&mut components));
    is_valid.then_some(components)
}

/// Takes one value for each key. `None` if there is no term.
pub fn terms(analyser: Analyser, values: impl Iterator<Item = Value>) -> Option<Content> {
    let fields = Vec::from_iter(values.map(|it| positions_by_term(analyser, &it)));
    (fields.iter().any(|it| !it.is_empty())).then_some(Content::Terms(fields))
}

pub fn term_of(index_key: u128) -> String {
    format!("{index_key:032x}")
}

impl Language for Cypher {
    fn content(&self, method: &Method, values: Vec<Stored>) -> Option<Content> {
        let mut values = values.into_iter().map(from_stored);
        match method {
            Method::Vectors(method) => components(*method, &values.next()?).map(Content::Vector),
            Method::Texts(name) => terms(Analyser::named(name).ok()?, values),
            Method::Ordered => {
                let term = term_of(values.next().filter(|it| !it.is_null())?.index_key());
                Some(Content::Terms(vec![BTreeMap::from([(term, Vec::new())])]))
            }
        }
    }

    fn declares(&self, properties: &Values, shape: &Shape) -> bool {
        let has_all = |names: &[Arc<str>], wanted: &[String]| {
            wanted
                .iter()
                .all(|name| names.iter().any(|it| **it == **name))
        };
        let label = shape.labels.first().map_or("", String::as_str);
        schema::definitions(properties, |line| line.contains(label)).any(|it| {
            let dimension = match &shape.method {
                Method::Ordered => {
                    return (it.entity == EntityKind::Relationship) == shape.is_on_edges
                        && has_all(&it.labels, &shape.labels)
                        && has_all(&it.properties, &shape.keys);
                }
                Method::Vectors(method) => Some(method.dimension as usize),
                Method::Texts(_) => None,
            };
            let method = method_of(&it, dimension).ok().flatten();
            method.is_some_and(|method| shape_of(&it, shape.scope.clone(), method) == *shape)
        })
    }

    fn eager_shapes(&self, properties: &Values) -> Vec<Shape> {
        let is_searched = |line: &str| line.starts_with("fulltext") || line.starts_with("vector");
        let shapes = schema::definitions(properties, is_searched).filter_map(|it| {
            let method = method_of(&it, None).ok().flatten()?;
            Some(shape_of(&it, None, method))
        });
        shapes.collect()
    }

    fn statistics(
        &self,
        index: &Version,
        search: &TextSearch,
        work: Work<'_>,
    ) -> Option<Statistics> {
        let frequencies = evaluate(index, search, work, |it, query| it.frequencies(query))?;
        Some(Statistics {
            totals: index.totals.clone(),
            frequencies,
        })
    }

    fn scores(
        &self,
        index: &Version,
        search: &TextSearch,
        statistics: &Statistics,
        work: Work<'_>,
    ) -> Option<Vec<(u64, f64)>> {
        evaluate(index, search, work, |it, query| {
            it.scores(query, &statistics.totals, &statistics.frequencies)
        })
    }
}

/// The node that runs the statement has checked the query and the analyser.
fn evaluate<T>(
    index: &Version,
    search: &TextSearch,
    work: Work<'_>,
    run: impl FnOnce(&Evaluator<'_, Runs<'_>>, &TextQuery) -> Result<T>,
) -> Option<T> {
    let evaluator = Evaluator {
        corpus: &Runs(index),
        keys: &Vec::from_iter(index.shape.keys.iter().map(|it| Arc::from(it.as_str()))),
        analyser: Analyser::named(&search.analyser).ok()?,
        work: &|units| work(units).then_some(()).ok_or_else(too_much_work),
    };
    run(&evaluator, &TextQuery::parse(&search.query).ok()?).ok()
}

pub fn too_much_work() -> Error {
    let message = "the full-text query visits too many terms and postings; use fewer clauses, wildcards and fuzzy terms";
    Error::new(ErrorKind::Limit, "TextQueryTooLarge", message.to_owned())
}

pub struct Runs<'a>(pub &'a Version);

impl Corpus for Runs<'_> {
    type Document = u64;

    fn documents(&self) -> Vec<u64> {
        self.0.documents().collect()
    }

    fn terms<'a>(
        &'a self,
        field: usize,
        first: &str,
    ) -> Vec<Box<dyn Iterator<Item = &'a str> + 'a>> {
        self.0.terms(field, first)
    }

    fn occurrences(&self, field: usize, term: &str) -> Vec<(u64, &[u32])> {
        self.0.occurrences(field, term)
    }

    fn length(&self, document: u64, field: usize) -> u32 {
        self.0.length(document, field)
    }
}
