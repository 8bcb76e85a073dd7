//! Search, recall and spreading activation as procedures. They answer from the space as it is, and yield those memories
//! that the statement's snapshot has. A transaction commits only if all that they depend on is still as in the snapshot.

use std::sync::LazyLock;

use engram_api::base::access::rules;
use engram_api::base::failure::Failure;
use engram_api::base::scopes::ScopedRequest;
use engram_api::graph::spread::HOPS_DEFAULT;
use engram_api::operations::handlers;
use engram_core::filter::Filter;
use engram_core::scope::split_space;
use engram_cypher::procedures::{Context, FieldType, Procedures, Rows, Signature};
use engram_cypher::store::Direction as Way;
use engram_cypher::{Error, ErrorKind, Map, Value};
use engram_proto::v1::neighbors_request::Direction;
use engram_proto::v1::{self, recall_request, spread_event};
use futures::TryStreamExt as _;

use super::activity::{self, TransactionProcedures};
use super::changes::vector_of;
use super::link::Link;
use super::store::{EngineStore, Region};
use super::{duplicates, indexes};

const SEARCH: &str = "engram.search";
const RECALL: &str = "engram.recall";
const SPREAD: &str = "engram.spread";

pub fn signatures() -> &'static [Signature] {
    static ALL: LazyLock<Vec<Signature>> = LazyLock::new(|| {
        let of = |name, description, (input, kind)| {
            Signature::new(name, description)
                .input(input, kind)
                .optional_input("options", FieldType::Map, Value::Map(Map::default()))
                .output("node", FieldType::Node)
                .output("score", FieldType::Float)
        };
        let search = "The memories that answer a question. Options: limit, mode, filter, validAt, since, until, \
                      minRelevance, rerank.";
        let recall = "The memories nearest to a vector, a node's embedding or a text. Options: limit, filter, effort.";
        let spread = "Spreads activation from nodes or ids, or from a map of ids to activations. Options: limit, hops, \
                      decay, threshold, relationshipTypes, direction, filter.";
        let own = [
            of(SEARCH, search, ("question", FieldType::String))
                .output("relevance", FieldType::Float),
            of(RECALL, recall, ("near", FieldType::Any)),
            of(SPREAD, spread, ("seeds", FieldType::Any)),
            duplicates::signature(),
        ];
        let others = indexes::signatures()
            .into_iter()
            .chain(activity::signatures());
        own.into_iter().chain(others).collect()
    });
    &ALL
}

pub struct Retrieval<'a>(pub &'a EngineStore);

/// The stored id of a memory, and its other columns.
type Hits = Vec<(String, Vec<Value>)>;

impl Procedures for Retrieval<'_> {
    fn call(
        &self,
        signature: &Signature,
        arguments: &[Value],
        context: &mut Context<'_, '_>,
    ) -> Result<Rows, Error> {
        if signature.name == duplicates::PROCEDURE {
            return duplicates::rows(self.0);
        }
        if TransactionProcedures::has(signature) {
            return TransactionProcedures(&self.0.link).call(signature, arguments, context);
        }
        if let Some(rows) = indexes::call(self.0, &signature.name, arguments, context) {
            return rows;
        }
        let ([subject, options], store) = (arguments, self.0) else {
            unreachable!("each of these procedures has two inputs");
        };
        if subject.is_null() {
            return Ok(Vec::new());
        }
        let options = Settings::new(&signature.name, options);
        let hits = match (signature.name.as_str(), subject) {
            (SEARCH, _) => search(store, question(subject, &options)?)?,
            (RECALL, Value::String(_)) => {
                options.allow(&["limit", "filter"])?;
                let mut request = question(subject, &options)?;
                request.set_mode(v1::SearchMode::Vector);
                search(store, request)?
            }
            (RECALL, _) => recall(store, subject, &options, context)?,
            _ => spread(store, subject, &options, context)?,
        };
        let ids = Vec::from_iter(hits.iter().map(|(id, _)| id.as_str()));
        let nodes = self.0.nodes_by_stored_id(&ids)?;
        let rows = nodes.into_iter().zip(hits).filter_map(|(node, (_, rest))| {
            let node = Some(Value::Node(node?)).filter(|it| !context.is_deleted(it))?;
            let row = [node].into_iter().chain(rest);
            Some(row.take(signature.outputs.len()).collect())
        });
        Ok(rows.collect())
    }
}

/// The map of options of a call.
pub struct Settings<'a> {
    procedure: &'a str,
    given: Map,
}

impl<'a> Settings<'a> {
    pub fn new(procedure: &'a str, options: &Value) -> Self {
        let given = options.as_map().cloned().unwrap_or_default();
        Self { procedure, given }
    }

    fn invalid(&self, why: &str) -> Error {
        let message = format!("{}: {why}", self.procedure);
        Error::new(ErrorKind::Argument, "InvalidArgumentValue", message)
    }

    pub fn allow(&self, known: &[&str]) -> Result<(), Error> {
        match self.given.keys().find(|key| !known.contains(&&***key)) {
            Some(key) => {
                Err(self.invalid(&format!("no option {key:?}; it has {}", known.join(", "))))
            }
            None => Ok(()),
        }
    }

    pub fn get<T>(
        &self,
        key: &str,
        expected: &str,
        read: impl Fn(&Value) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        let given = self.given.get(key).filter(|it| !it.is_null());
        let wrong = || self.invalid(&format!("{key} must be {expected}"));
        given.map(|it| read(it).ok_or_else(wrong)).transpose()
    }

    /// 0, which stands for the default in a request, if it is not given.
    fn count(&self, key: &str) -> Result<u32, Error> {
        let read = |it: &Value| u32::try_from(it.as_whole()?).ok().filter(|it| *it > 0);
        Ok(self.get(key, "a positive integer", read)?.unwrap_or(0))
    }

    fn number(&self, key: &str) -> Result<Option<f64>, Error> {
        self.get(key, "a number", Value::as_number)
    }

    fn text(&self, key: &str) -> Result<String, Error> {
        let read = |it: &Value| match it {
            Value::Date(_) | Value::DateTime(_) => it.to_tagged_text().map(|(_, text)| text),
            other => other.as_str().map(str::to_owned),
        };
        Ok(self.get(key, "a string", read)?.unwrap_or_default())
    }

    /// A value of an enum of the API, by the end of its name.
    fn choice<T>(
        &self,
        key: &str,
        (prefix, names): (&str, &str),
        parse: fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Error> {
        let read = |it: &Value| parse(&format!("{prefix}_{}", it.as_str()?).to_uppercase());
        self.get(key, names, read)
    }
}

/// Gives a request the space, the scope and the freshness of the statement.
macro_rules! addressed {
    ($link:expr, $request:expr) => {{
        let mut request = $request;
        request.space.clone_from(&$link.call.space);
        (request.consistency, request.token) = $link.call.freshness.to_request();
        enter(&$link, &mut request)?;
        request
    }};
}

fn enter(link: &Link, request: &mut dyn ScopedRequest) -> Result<(), Failure> {
    let scope = split_space(&link.call.space).1;
    link.base().enter_scope(scope, request).map(drop)
}

fn question(text: &Value, options: &Settings<'_>) -> Result<v1::SearchRequest, Error> {
    let known = [
        "limit",
        "mode",
        "filter",
        "validAt",
        "since",
        "until",
        "minRelevance",
        "rerank",
    ];
    options.allow(&known)?;
    let modes = ("search_mode", "'vector', 'keyword', 'fused' or 'graph'");
    let mode = options.choice("mode", modes, v1::SearchMode::from_str_name)?;
    Ok(v1::SearchRequest {
        query: text.as_str().unwrap_or_default().to_owned(),
        mode: mode.unwrap_or_default().into(),
        limit: options.count("limit")?,
        filter: options.text("filter")?,
        options: Some(v1::SearchOptions {
            valid_at: options.text("validAt")?,
            since: options.text("since")?,
            until: options.text("until")?,
            min_relevance: options.number("minRelevance")?.unwrap_or_default(),
            rerank: (options.get("rerank", "a boolean", Value::as_bool)?).unwrap_or_default(),
            ..Default::default()
        }),
        ..Default::default()
    })
}

/// Such a filter can make any relationship count.
fn tests_edges(filter: &str) -> bool {
    !filter.is_empty() && Filter::parse_extended(filter).is_ok_and(|it| it.tests_edges())
}

fn search(store: &EngineStore, request: v1::SearchRequest) -> Result<Hits, Error> {
    store.observe_search(|| Region::WholeGraph);
    let found = store.link.wait(|link| async move {
        let (request, services) = (addressed!(link, request), &link.call.services);
        services
            .base
            .permit(&link.call.caller, &rules::search(&request))
            .await?;
        handlers::search(&services.text, request, link.deadline()).await
    })?;
    let hit = |it: v1::SearchHit| (it.id, vec![it.score.into(), it.relevance.into()]);
    Ok(found.hits.into_iter().map(hit).collect())
}

fn id_of(value: &Value, context: &Context<'_, '_>) -> Result<Option<String>, Error> {
    Ok(match value {
        Value::Node(node) => Some(context.graph().element_id(*node)?.to_string()),
        other => other.as_str().map(str::to_owned),
    })
}

fn recall(
    store: &EngineStore,
    near: &Value,
    options: &Settings<'_>,
    context: &Context<'_, '_>,
) -> Result<Hits, Error> {
    options.allow(&["limit", "filter", "effort"])?;
    let vector = vector_of(near).map(|components| v1::Vector { components });
    let like = id_of(near, context)?.map(recall_request::Query::Like);
    let query = vector.map(recall_request::Query::Vector).or(like);
    let wrong = || options.invalid("the first argument is a list of numbers, a node or a text");
    let mut request = v1::RecallRequest {
        query: Some(query.ok_or_else(wrong)?),
        limit: options.count("limit")?,
        filter: options.text("filter")?,
        effort: options.count("effort")?,
        ..Default::default()
    };
    store.observe_search(|| match tests_edges(&request.filter) {
        true => Region::WholeGraph,
        false => Region::AllNodes,
    });
    let found = store.link.wait(|link| async move {
        let space = link
            .base()
            .space_for(&link.call.space, &link.call.freshness, link.deadline());
        request.embedding_model = space.await?.config.embedding_model;
        handlers::recall(
            &link.call.services.memories,
            addressed!(link, request),
            link.deadline(),
        )
        .await
    })?;
    let hits = found.hits.into_iter();
    Ok(hits.map(|it| (it.id, vec![it.score.into()])).collect())
}

fn seeds(given: &Value, context: &Context<'_, '_>) -> Result<Option<Vec<v1::Seed>>, Error> {
    if let Value::Map(activations) = given {
        let seeds = activations.iter().map(|(id, activation)| {
            let (id, activation) = (id.to_string(), Some(activation.as_number()?));
            Some(v1::Seed { id, activation })
        });
        return Ok(seeds.collect());
    }
    let items = given.as_list().map_or(std::slice::from_ref(given), |it| it);
    let ids = items.iter().map(|it| id_of(it, context));
    let ids = ids.collect::<Result<Vec<_>, _>>()?.into_iter();
    let activation = None;
    Ok(ids
        .map(|id| {
            Some(v1::Seed {
                id: id?,
                activation,
            })
        })
        .collect())
}

fn reach_of(request: &v1::SpreadRequest) -> Region {
    if tests_edges(&request.filter) {
        return Region::WholeGraph;
    }
    Region::Around {
        seeds: request.seeds.iter().map(|it| it.id.clone()).collect(),
        hops: match request.hops {
            0 => HOPS_DEFAULT,
            hops => hops,
        },
        direction: match request.direction() {
            Direction::Unspecified | Direction::Out => Way::Outgoing,
            Direction::In => Way::Incoming,
            Direction::Both => Way::Both,
        },
        types: request
            .relations
            .iter()
            .map(|it| it.as_str().into())
            .collect(),
    }
}

fn spread(
    store: &EngineStore,
    from: &Value,
    options: &Settings<'_>,
    context: &Context<'_, '_>,
) -> Result<Hits, Error> {
    let known = [
        "limit",
        "hops",
        "decay",
        "threshold",
        "relationshipTypes",
        "direction",
        "filter",
    ];
    options.allow(&known)?;
    let wrong = || options.invalid("the seeds are nodes, ids, or a map of ids to numbers");
    let names = |it: &Value| {
        it.as_list()?
            .iter()
            .map(|it| Some(it.as_str()?.to_owned()))
            .collect()
    };
    let ways = ("direction", "'out', 'in' or 'both'");
    let direction = options.choice("direction", ways, Direction::from_str_name)?;
    let request = v1::SpreadRequest {
        seeds: seeds(from, context)?.ok_or_else(wrong)?,
        limit: options.count("limit")?,
        hops: options.count("hops")?,
        decay: options.number("decay")?,
        threshold: options.number("threshold")?.unwrap_or_default(),
        relations: (options.get("relationshipTypes", "a list of strings", names)?)
            .unwrap_or_default(),
        direction: direction.unwrap_or_default().into(),
        filter: options.text("filter")?,
        require_complete: true,
        ..Default::default()
    };
    if request.seeds.is_empty() {
        return Ok(Vec::new());
    }
    store.observe_search(|| reach_of(&request));
    let events: Vec<v1::SpreadEvent> = store.link.wait(|link| async move {
        let events = handlers::spread(
            &link.call.services.graph,
            addressed!(link, request),
            link.deadline(),
        );
        let events = Box::pin(events).await?.try_collect().await;
        events.map_err(|status| {
            engram_api::base::failure::QueryFailure::Spread(status.message().to_owned()).into()
        })
    })?;
    let activated = events.into_iter().flat_map(|it| match it.event {
        Some(spread_event::Event::Result(result)) => result.activated,
        _ => Vec::new(),
    });
    Ok(activated.map(|it| (it.id, vec![it.score.into()])).collect())
}
