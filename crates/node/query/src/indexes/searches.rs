//! What statements ask of declared indexes: `db.index.*`.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::failure::QueryFailure;
use engram_core::history::Subject;
use engram_core::partition::declared::{
    Answer, Method, Probe, Request, Statistics, TextSearch, Version,
};
use engram_cypher::fulltext::{Analyser, Evaluator, TextQuery};
use engram_cypher::procedures::{Context, FieldType, Rows, Signature};
use engram_cypher::schema::{Definition, DefinitionKind, EntityKind, VECTOR_DIMENSION_MAX};
use engram_cypher::store::Token;
use engram_cypher::{Error, ErrorKind, List, Map, Result, Store as _, Value};

use super::language::{Runs, components, method_of, shape_of, terms, vector_method};
use super::parts::Located;
use crate::procedures::Settings;
use crate::store::{EngineStore, Region};

const VECTORS: [&str; 2] = [
    "db.index.vector.queryNodes",
    "db.index.vector.queryRelationships",
];
const TEXTS: [&str; 2] = [
    "db.index.fulltext.queryNodes",
    "db.index.fulltext.queryRelationships",
];
const AWAIT_ONE: &str = "db.awaitIndex";
const AWAIT_ALL: &str = "db.awaitIndexes";
const AWAIT_SECONDS: i64 = 300;

/// The graph's distances are approximate, so it names a half more candidates than are asked for, and so many.
const SPARE_CANDIDATES: usize = 4;
/// Candidates that are checked at a time, at most.
const CHECKED_HITS: usize = 1_024;
/// A search asks for at most so many at first, so that the statement's memory is charged before more are fetched.
const FIRST_HITS: usize = 128 << 10;
/// What a candidate takes until it is a row.
const HIT_BYTES: usize = 192;

pub fn signatures() -> Vec<Signature> {
    let vectors = |name| {
        Signature::new(
            name,
            "The entries of a vector index that are most similar to a vector.",
        )
        .input("indexName", FieldType::String)
        .input("numberOfNearestNeighbours", FieldType::Integer)
        .input("query", FieldType::List)
    };
    let texts = |name| {
        let description =
            "The entries of a full-text index that match a query. Options: skip, limit, analyzer.";
        Signature::new(name, description)
            .input("indexName", FieldType::String)
            .input("queryString", FieldType::String)
            .optional_input("options", FieldType::Map, Map::default().into())
    };
    let scored = |it: Signature| it.output("score", FieldType::Float);
    let nodes = |it: Signature| scored(it.output("node", FieldType::Node));
    let relationships = |it: Signature| scored(it.output("relationship", FieldType::Relationship));
    let timed = |it: Signature| {
        it.optional_input("timeOutSeconds", FieldType::Integer, AWAIT_SECONDS.into())
    };
    let one = Signature::new(
        AWAIT_ONE,
        "Builds an index on this node, and waits until it is fast.",
    );
    vec![
        nodes(vectors(VECTORS[0])),
        relationships(vectors(VECTORS[1])),
        nodes(texts(TEXTS[0])),
        relationships(texts(TEXTS[1])),
        timed(one.input("indexName", FieldType::String)),
        timed(Signature::new(
            AWAIT_ALL,
            "The same for all vector and full-text indexes.",
        )),
    ]
}

/// `None` if the procedure is none of [`signatures`].
pub fn call(
    store: &EngineStore,
    name: &str,
    arguments: &[Value],
    context: &mut Context<'_, '_>,
) -> Option<Result<Rows>> {
    let procedure = match name {
        AWAIT_ONE | AWAIT_ALL => await_indexes,
        _ if VECTORS.contains(&name) => nearest,
        _ if TEXTS.contains(&name) => matching,
        _ => return None,
    };
    Some(procedure(store, name, arguments, context))
}

fn invalid(procedure: &str, why: &str) -> Error {
    let message = format!("{procedure}: {why}");
    Error::new(ErrorKind::Argument, "InvalidArgumentValue", message)
}

/// The index that a call of one of two procedures names. The first is for nodes.
fn definition(
    (procedure, pair): (&str, [&str; 2]),
    (kind, noun): (DefinitionKind, &str),
    name: &Value,
    context: &Context<'_, '_>,
) -> Result<Definition> {
    let schema = context.graph().usable_schema()?;
    let found = name.as_str().and_then(|it| schema.get(it));
    let found = found.filter(|it| it.kind == kind).ok_or_else(|| {
        let why = format!("there is no {noun} index {name}; SHOW INDEXES lists all");
        invalid(procedure, &why)
    })?;
    match pair[usize::from(found.entity == EntityKind::Relationship)] {
        right if right == procedure => Ok(found.clone()),
        right => Err(invalid(
            procedure,
            &format!("the index {name} needs {right}"),
        )),
    }
}

/// Any entry can change the hits of a search, or their scores.
fn region_of(definition: &Definition) -> Region {
    let (labels, keys) = (definition.labels.clone(), definition.properties.clone());
    match definition.entity {
        EntityKind::Node => Region::Indexed { labels, keys },
        EntityKind::Relationship => Region::Relationships(labels),
    }
}

/// A node or a relationship of the transaction's state.
struct Hit {
    entity: Value,
    /// It orders equal scores. `None` if the transaction has created the entity.
    subject: Option<Subject>,
}

/// How the transaction's state differs from an index.
#[derive(Default)]
struct Overlay {
    /// The entries that do not count.
    hidden: Vec<Subject>,
    /// With a value for each key of the index.
    added: Vec<(Hit, Vec<Value>)>,
}

impl Overlay {
    fn of(
        store: &EngineStore,
        definition: &Definition,
        context: &mut Context<'_, '_>,
    ) -> Result<Self> {
        let mut overlay = Self::default();
        let tokens = |names: &[Arc<str>]| -> Result<Vec<Token>> {
            names.iter().map(|it| store.token(it)).collect()
        };
        let (labels, keys) = (tokens(&definition.labels)?, tokens(&definition.properties)?);
        for written in context.written(definition.entity, &labels)? {
            let located = (!written.is_created).then(|| store.locate(&written.entity));
            let located = located.transpose()?;
            (overlay.hidden).extend(located.as_ref().map(|it| it.1.clone()));
            if written.has_label {
                let values = keys
                    .iter()
                    .map(|key| context.property(&written.entity, *key));
                let values = values.collect::<Result<_>>()?;
                let (entity, subject) = (written.entity, located.map(|it| it.1));
                overlay.added.push((Hit { entity, subject }, values));
            }
        }
        context.charge(overlay.added.len() * HIT_BYTES)?;
        Ok(overlay)
    }
}

/// `None` for what the snapshot does not show.
fn hits(store: &EngineStore, subjects: &[Located]) -> Result<Vec<Option<Hit>>> {
    let entities = store.entities(subjects)?.into_iter().zip(subjects);
    let hits = entities.map(|(entity, (_, subject))| {
        let (entity, subject) = (entity?, Some(subject.clone()));
        Some(Hit { entity, subject })
    });
    Ok(hits.collect())
}

/// At least the best `wanted` of the entries that the snapshot shows, with the scores of the index.
fn best_shown(
    store: &EngineStore,
    mut request: Request,
    wanted: usize,
    context: &mut Context<'_, '_>,
) -> Result<Vec<(Hit, f64)>> {
    let (mut shown, mut passed) = (Vec::new(), BTreeSet::new());
    request.limit = wanted.min(FIRST_HITS);
    // Candidates that have expired or lost an end are passed over, and twice as many asked for.
    while shown.len() < wanted {
        let mut candidates = store.candidates(&request, &|units| context.work(units))?;
        let is_all = candidates.len() < request.limit;
        candidates.retain(|it| !passed.contains(&it.1));
        for chunk in candidates.chunks(CHECKED_HITS) {
            context.charge(chunk.len() * HIT_BYTES)?;
            context.work(chunk.len())?;
            let found = hits(store, &Vec::from_iter(chunk.iter().map(|it| it.1.clone())))?;
            shown.extend(
                found
                    .into_iter()
                    .zip(chunk)
                    .filter_map(|(hit, it)| Some((hit?, it.0))),
            );
        }
        if is_all {
            break;
        }
        passed.extend(candidates.into_iter().map(|it| it.1));
        request.limit = request.limit.saturating_mul(2);
    }
    Ok(shown)
}

/// The best first, and equal scores in the order of their keys.
fn ranked<K: Ord>(mut scored: Vec<(f64, K, Value)>, skip: usize, limit: usize) -> Rows {
    scored.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.cmp(&b.1)));
    let scored = scored.into_iter().skip(skip).take(limit);
    scored.map(|it| vec![it.2, it.0.into()]).collect()
}

fn nearest(
    store: &EngineStore,
    procedure: &str,
    arguments: &[Value],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let kind = (DefinitionKind::VectorIndex, "vector");
    let definition = definition((procedure, VECTORS), kind, &arguments[0], context)?;
    let settings = definition.vector_settings()?;
    let limit = arguments[1]
        .as_whole()
        .and_then(|it| usize::try_from(it).ok());
    let limit =
        limit.ok_or_else(|| invalid(procedure, "the number of neighbours must be 0 or more"))?;
    let wrong = || {
        invalid(
            procedure,
            "the query must be a list of finite numbers, and under cosine not of zeros",
        )
    };
    let query = arguments[2]
        .as_list()
        .and_then(List::to_vector)
        .ok_or_else(wrong)?;
    let dimension = (settings.dimension).unwrap_or(query.len().clamp(1, VECTOR_DIMENSION_MAX));
    if query.len() != dimension {
        let why = format!(
            "the query has {} dimensions, but the index has {dimension}",
            query.len()
        );
        return Err(invalid(procedure, &why));
    }
    let method = vector_method(settings, dimension);
    let probe = Probe::Nearest(components(method, &arguments[2]).ok_or_else(wrong)?);
    let shape = shape_of(&definition, store.scope(), Method::Vectors(method));
    store.observe_search(|| region_of(&definition));
    let key = store.token(&shape.keys[0])?;
    let score = |value: &Value| {
        let other = value
            .as_list()?
            .to_vector()
            .filter(|it| it.len() == dimension)?;
        settings.similarity.of(query.iter().copied().zip(other))
    };
    let overlay = Overlay::of(store, &definition, context)?;
    let wanted = limit
        .saturating_add(limit / 2)
        .saturating_add(SPARE_CANDIDATES);
    let found = best_shown(
        store,
        store.index_request(shape, overlay.hidden, probe),
        wanted,
        context,
    )?;
    store.prefetch(found.iter().map(|it| &it.0.entity))?;
    let mut scored = Vec::new();
    for (hit, _) in found {
        context.work(dimension)?;
        let value = context.property(&hit.entity, key)?;
        scored.extend(score(&value).map(|it| (hit, it)));
    }
    for (hit, values) in overlay.added {
        context.work(dimension)?;
        scored.extend(score(&values[0]).map(|it| (hit, it)));
    }
    // Of equal vectors the newest comes first, as far as ids tell.
    let named = scored.into_iter().map(|(Hit { entity, .. }, score)| {
        let id = match entity {
            Value::Node(node) => context.graph().element_id(node),
            Value::Relationship(it) => context.graph().relationship_element_id(it),
            _ => Err(store.unfit()),
        };
        Ok((score, Reverse(id?), entity))
    });
    Ok(ranked(named.collect::<Result<_>>()?, 0, limit))
}

fn matching(
    store: &EngineStore,
    procedure: &str,
    arguments: &[Value],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let kind = (DefinitionKind::FullTextIndex, "full-text");
    let definition = definition((procedure, TEXTS), kind, &arguments[0], context)?;
    let text = arguments[1].as_str().unwrap_or_default();
    let query = TextQuery::parse(text)?;
    let options = Settings::new(procedure, &arguments[2]);
    options.allow(&["skip", "limit", "analyzer"])?;
    let count = |key| options.get(key, "0 or more", |it| usize::try_from(it.as_whole()?).ok());
    let (skip, limit) = (
        count("skip")?.unwrap_or(0),
        count("limit")?.unwrap_or(usize::MAX),
    );
    let analyser = definition.analyser()?;
    let of_query = options.get("analyzer", "a string", |it| {
        it.as_str().map(Analyser::named)
    })?;
    let of_query = of_query.transpose()?.unwrap_or(analyser);
    let shape = shape_of(
        &definition,
        store.scope(),
        Method::Texts(analyser.name().to_owned()),
    );
    store.observe_search(|| region_of(&definition));
    let overlay = Overlay::of(store, &definition, context)?;
    let (mut contents, mut own) = (Vec::new(), Vec::new());
    for (hit, values) in overlay.added {
        if let Some(content) = terms(analyser, values.into_iter()) {
            // The terms, and the postings that are made from them.
            context.charge(2 * content.bytes())?;
            context.work(1 + content.bytes() / 64)?;
            contents.push(content);
            own.push(Some(hit));
        }
    }
    let added = Version::of(shape.clone(), contents);
    // What the transaction has written counts as one more partition.
    let work = |units| context.work(units);
    let written = Evaluator {
        corpus: &Runs(&added),
        keys: &definition.properties,
        analyser: of_query,
        work: &work,
    };
    let mut statistics = Statistics {
        totals: added.totals.clone(),
        frequencies: written.frequencies(&query)?,
    };
    let search = TextSearch {
        query: text.to_owned(),
        analyser: of_query.name().to_owned(),
    };
    let mut request = store.index_request(shape, overlay.hidden, Probe::Statistics(search.clone()));
    for (_, answer) in store.ask_indexes(&request, &work)? {
        let Answer::Statistics(of_part) = answer else {
            return Err(store.unfit());
        };
        statistics.add(of_part);
    }
    let scores = written
        .scores(&query, &statistics.totals, &statistics.frequencies)?
        .into_iter();
    let mut scored =
        Vec::from_iter(scores.filter_map(|(at, score)| Some((own[at as usize].take()?, score))));
    request.probe = Probe::Matching(search, statistics);
    scored.extend(best_shown(
        store,
        request,
        skip.saturating_add(limit),
        context,
    )?);
    let scored = (scored.into_iter()).map(|(hit, score)| (score, hit.subject, hit.entity));
    Ok(ranked(scored.collect(), skip, limit))
}

fn await_indexes(
    store: &EngineStore,
    procedure: &str,
    arguments: &[Value],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let (schema, clock) = (context.graph().usable_schema()?, &store.link.seams().clock);
    let seconds = arguments
        .last()
        .and_then(Value::as_whole)
        .unwrap_or(AWAIT_SECONDS);
    let end = (clock.monotonic()).saturating_add(Duration::from_secs(seconds.max(0) as u64));
    let mut definitions = Vec::from_iter(schema.iter());
    if procedure == AWAIT_ONE {
        let found = arguments[0].as_str().and_then(|it| schema.get(it));
        let why = || format!("there is no index {}; SHOW INDEXES lists all", arguments[0]);
        definitions = vec![found.ok_or_else(|| invalid(procedure, &why()))?];
    }
    let in_time = |_| match clock.monotonic() < end {
        true => Ok(()),
        false => Err(store.link.fail(QueryFailure::Timeout)),
    };
    for definition in definitions {
        if let Some(method) = method_of(definition, None)? {
            let shape = shape_of(definition, store.scope(), method);
            store.ask_indexes(
                &store.index_request(shape, Vec::new(), Probe::Build),
                &in_time,
            )?;
        }
    }
    Ok(Rows::new())
}
