//! What statements ask of declared indexes: `db.index.*`, and relationships by the value of a property.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use engram_core::history::Subject;
use engram_cypher::fulltext::{Analyser, Document, Searcher, TextIndex, TextQuery};
use engram_cypher::procedures::{Context, FieldType, Rows, Signature};
use engram_cypher::schema::{Definition, DefinitionKind, EntityKind, VECTOR_DIMENSION_MAX};
use engram_cypher::store::Token;
use engram_cypher::{Error, ErrorKind, List, Map, RelationshipId, Result, Store as _, Value};
use rustc_hash::FxHashSet;

use super::derived::{Contents, Derived, Located, Method, Shape};
use super::following::Corrections;
use super::vectors::needs_linking;
use crate::api::base::failure::QueryFailure;
use crate::api::memories::cypher_values::from_stored;
use crate::api::query::procedures::Settings;
use crate::api::query::store::{EngineStore, Region};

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
const AWAIT_LOOK_EVERY: Duration = Duration::from_millis(20);

/// The graph's distances are approximate, so it names a half more candidates than are asked for, and so many.
const SPARE_CANDIDATES: usize = 4;
/// Hits of a full-text query that are checked at a time, at most.
const CHECKED_HITS: usize = 1_024;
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
    let schema = context.graph().schema()?;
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
fn region_of(shape: &Shape) -> Region {
    let (labels, keys) = (shape.labels.clone(), shape.keys.clone());
    match shape.entity {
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
    hidden: FxHashSet<u32>,
    /// With a value for each key of the index.
    added: Vec<(Hit, Vec<Value>)>,
}

impl Overlay {
    fn of_snapshot(store: &EngineStore, index: &Derived, corrections: Corrections) -> Result<Self> {
        let hidden = corrections.iter().filter_map(|it| index.number_of(&it.0));
        let hidden = hidden.collect();
        let (subjects, values): (Vec<_>, Vec<_>) = (corrections.into_iter())
            .filter_map(|(subject, values)| Some((subject, values?)))
            .unzip();
        let added = hits(store, &subjects)?.into_iter().zip(values);
        let added = added.filter_map(|(hit, values)| {
            Some((hit?, values.into_iter().map(from_stored).collect()))
        });
        let added = added.collect();
        Ok(Self { hidden, added })
    }

    fn of_transaction(
        store: &EngineStore,
        (index, shape, corrections): (&Derived, &Shape, Corrections),
        context: &mut Context<'_, '_>,
    ) -> Result<Self> {
        let mut overlay = Self::of_snapshot(store, index, corrections)?;
        overlay.added.retain(|it| !context.is_written(&it.0.entity));
        let tokens = |names: &[Arc<str>]| -> Result<Vec<Token>> {
            names.iter().map(|it| store.token(it)).collect()
        };
        let (labels, keys) = (tokens(&shape.labels)?, tokens(&shape.keys)?);
        for written in context.written(shape.entity, &labels)? {
            let located = (!written.is_created).then(|| store.locate(&written.entity));
            let located = located.transpose()?;
            (overlay.hidden).extend(located.as_ref().and_then(|it| index.number_of(it)));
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

fn indexed_hits(store: &EngineStore, index: &Derived, numbers: &[u32]) -> Result<Vec<Option<Hit>>> {
    let subjects = numbers.iter().map(|it| index.subject(*it).clone());
    hits(store, &Vec::from_iter(subjects))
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
        .as_int()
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
    let shape = Shape::of(&definition, Method::Vectors(settings, dimension));
    store.observe_search(|| region_of(&shape));
    let key = store.token(&shape.keys[0])?;
    let score = |value: &Value| {
        let other = value
            .as_list()?
            .to_vector()
            .filter(|it| it.len() == dimension)?;
        settings.similarity.of(query.iter().copied().zip(other))
    };
    store.with_index(&shape, |index, corrections| {
        let Contents::Vectors(vectors) = &index.contents else {
            return Err(store.unfit());
        };
        let components = vectors.components(&arguments[2]).ok_or_else(wrong)?;
        let overlay = Overlay::of_transaction(store, (index, &shape, corrections), context)?;
        let (mut scored, mut passed) = (Vec::new(), overlay.hidden);
        let wanted = limit
            .saturating_add(limit / 2)
            .saturating_add(SPARE_CANDIDATES);
        // Candidates that have expired or lost an end are passed over, and twice as many asked for.
        let mut asked = wanted;
        while scored.len() < wanted {
            let numbers = vectors.nearest(&components, asked, |it| !passed.contains(&it));
            context.charge(numbers.len() * HIT_BYTES)?;
            let found = indexed_hits(store, index, &numbers)?.into_iter().flatten();
            let found = Vec::from_iter(found);
            store.prefetch(found.iter().map(|it| &it.entity))?;
            for hit in found {
                context.work(dimension)?;
                let value = context.property(&hit.entity, key)?;
                scored.extend(score(&value).map(|it| (hit, it)));
            }
            if numbers.len() < asked {
                break;
            }
            passed.extend(numbers);
            asked = asked.saturating_mul(2);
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
    })
}

fn matching(
    store: &EngineStore,
    procedure: &str,
    arguments: &[Value],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let kind = (DefinitionKind::FullTextIndex, "full-text");
    let definition = definition((procedure, TEXTS), kind, &arguments[0], context)?;
    let query = TextQuery::parse(arguments[1].as_str().unwrap_or_default())?;
    let options = Settings::new(procedure, &arguments[2]);
    options.allow(&["skip", "limit", "analyzer"])?;
    let count = |key| options.get(key, "0 or more", |it| usize::try_from(it.as_int()?).ok());
    let (skip, limit) = (
        count("skip")?.unwrap_or(0),
        count("limit")?.unwrap_or(usize::MAX),
    );
    let analyser = definition.analyser()?;
    let of_query = options.get("analyzer", "a string", |it| {
        it.as_str().map(Analyser::named)
    })?;
    let of_query = of_query.transpose()?.unwrap_or(analyser);
    let shape = Shape::of(&definition, Method::Texts(analyser));
    store.observe_search(|| region_of(&shape));
    store.with_index(&shape, |index, corrections| {
        let Contents::Texts(texts) = &index.contents else {
            return Err(store.unfit());
        };
        let overlay = Overlay::of_transaction(store, (index, &shape, corrections), context)?;
        let (mut added, mut own) = (TextIndex::new(analyser, shape.keys.len()), Vec::new());
        for (number, (hit, values)) in (0..).zip(overlay.added) {
            let bytes = added.bytes();
            added.insert(number, &values);
            context.charge(added.bytes() - bytes)?;
            context.work(1 + (added.bytes() - bytes) / 64)?;
            own.push(Some(hit));
        }
        let searcher = Searcher {
            index: texts,
            hidden: &overlay.hidden,
            added: &added,
            keys: &shape.keys,
            analyser: of_query,
            work: &|units| context.work(units),
        };
        let (mut scored, mut indexed) = (Vec::new(), Vec::new());
        for (document, score) in searcher.search(&query)? {
            match document {
                Document::Indexed(number) => indexed.push((number, score)),
                Document::Added(at) => scored.extend(own[at as usize].take().map(|it| (it, score))),
            }
        }
        let wanted = skip.saturating_add(limit);
        scored.extend(best_shown(store, (index, indexed), wanted, context)?);
        let scored = (scored.into_iter()).map(|(hit, score)| (score, hit.subject, hit.entity));
        Ok(ranked(scored.collect(), skip, limit))
    })
}

/// At least the best `wanted` of those entries that the snapshot shows.
fn best_shown(
    store: &EngineStore,
    (index, mut scores): (&Derived, Vec<(u32, f64)>),
    wanted: usize,
    context: &mut Context<'_, '_>,
) -> Result<Vec<(Hit, f64)>> {
    let order = |a: &(u32, f64), b: &(u32, f64)| {
        let subject = |number| &index.subject(number).1;
        (b.1.total_cmp(&a.1)).then_with(|| subject(a.0).cmp(subject(b.0)))
    };
    let (mut shown, mut rest, mut next) = (Vec::new(), &mut scores[..], wanted);
    while shown.len() < wanted && !rest.is_empty() {
        if next < rest.len() {
            rest.select_nth_unstable_by(next, order);
        }
        let best;
        (best, rest) = rest.split_at_mut(next.min(rest.len()));
        for best in best.chunks(CHECKED_HITS) {
            context.charge(best.len() * HIT_BYTES)?;
            context.work(best.len())?;
            let numbers = Vec::from_iter(best.iter().map(|it| it.0));
            let found = indexed_hits(store, index, &numbers)?.into_iter().zip(best);
            shown.extend(found.filter_map(|(hit, (_, score))| Some((hit?, *score))));
        }
        next = next.saturating_mul(2);
    }
    Ok(shown)
}

fn await_indexes(
    store: &EngineStore,
    procedure: &str,
    arguments: &[Value],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    let (schema, clock) = (context.graph().schema()?, &store.link.seams().clock);
    let seconds = arguments
        .last()
        .and_then(Value::as_int)
        .unwrap_or(AWAIT_SECONDS);
    let end = (clock.monotonic()).saturating_add(Duration::from_secs(seconds.max(0) as u64));
    let mut definitions = &schema.definitions[..];
    if procedure == AWAIT_ONE {
        let found = arguments[0].as_str().and_then(|it| schema.get(it));
        let why = || format!("there is no index {}; SHOW INDEXES lists all", arguments[0]);
        definitions = std::slice::from_ref(found.ok_or_else(|| invalid(procedure, &why()))?);
    }
    for definition in definitions {
        let method = match definition.kind {
            DefinitionKind::FullTextIndex => Some(Method::Texts(definition.analyser()?)),
            DefinitionKind::VectorIndex => {
                let settings = definition.vector_settings()?;
                (settings.dimension).map(|it| Method::Vectors(settings, it))
            }
            _ => None,
        };
        let Some(shape) = method.map(|it| Shape::of(definition, it)) else {
            continue;
        };
        while store.with_index(&shape, |index, _| Ok(store.is_being_linked(index)))? {
            if clock.monotonic() >= end {
                return Err(store.link.fail(QueryFailure::Timeout));
            }
            store.link.wait(|link| async move {
                link.seams().clock.sleep(AWAIT_LOOK_EVERY).await;
                Ok(())
            })?;
        }
    }
    Ok(Rows::new())
}

impl EngineStore {
    fn is_being_linked(&self, index: &Derived) -> bool {
        let Contents::Vectors(vectors) = &index.contents else {
            return false;
        };
        needs_linking(&vectors.graph) && self.link.services.links(&vectors.graph)
    }

    /// The relationships of a type that may have this value under a key, in the order of their keys.
    pub fn indexed_relationships(
        &self,
        (kind, key): (Token, Token),
        value: &Value,
    ) -> Result<Vec<RelationshipId>> {
        let shape = Shape {
            entity: EntityKind::Relationship,
            labels: vec![self.name(kind)?],
            keys: vec![self.name(key)?],
            method: Method::Equality,
        };
        let mut found = self.with_index(&shape, |index, corrections| {
            let Contents::Equality(hashes) = &index.contents else {
                return Err(self.unfit());
            };
            let overlay = Overlay::of_snapshot(self, index, corrections)?;
            let numbers = hashes.candidates(value);
            let numbers = Vec::from_iter(numbers.filter(|it| !overlay.hidden.contains(it)));
            let indexed = indexed_hits(self, index, &numbers)?.into_iter().flatten();
            let added = overlay.added.into_iter().filter(|it| it.1[0] == *value);
            Ok(Vec::from_iter(indexed.chain(added.map(|it| it.0))))
        })?;
        found.sort_by(|a, b| a.subject.cmp(&b.subject));
        let relationships = found.into_iter().filter_map(|it| match it.entity {
            Value::Relationship(relationship) => Some(relationship),
            _ => None,
        });
        Ok(relationships.collect())
    }
}
