//! Runs a statement about one node on an excerpt of the only partition that can have it (ADR 0066). No view is pinned.
//!
//! What must hold: a read beyond the excerpt fails. After any error the statement runs on a full snapshot instead, so its
//! rows and errors are the same on either.

use engram_api::base::directory::ExcerptQuery;
use engram_api::base::failure::Failure;
use engram_api::base::reads::linearizable;
use engram_api::base::token::{Freshness, Positions};
use engram_api::memories::cypher_values::plain_scalar;
use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_core::partition::{
    Claim, Excerpt, Excerpted, GraphAnswer, GraphNode, GraphQuestion, Intent, Sought, home_slot,
};
use engram_core::transaction::{DirectoryCommand, UniqueKey, schema_hash};
use engram_core::types::{MemoryHash, MemoryId};
use engram_cypher::Point;
use engram_cypher::store::ID_FIELD;
use futures::future::try_join_all;

use super::changes::Draft;
use super::link::Link;
use super::running::Running;
use super::snapshot::Snapshot;
use super::{QueryRoom, Reply, Statement};

/// One partition's answer.
pub struct Fetched {
    pub sought: Sought,
    pub place: PartitionRecord,
    pub excerpt: Box<Excerpt>,
    pub positions: Positions,
}

impl Fetched {
    /// `None` if the answer depends on anything else in the space.
    pub fn answer(&self, question: &GraphQuestion) -> Option<GraphAnswer> {
        Some(match question {
            GraphQuestion::Entries(_) => GraphAnswer::Count(self.excerpt.nodes.len() as u64),
            GraphQuestion::Exist(memories) => {
                let exist = memories.iter().map(|it| Some(self.node(*it)?.is_some()));
                GraphAnswer::Exist(exist.collect::<Option<_>>()?)
            }
            GraphQuestion::Nodes {
                memories,
                with_embeddings: false,
            } => {
                let nodes = memories
                    .iter()
                    .map(|it| self.node(*it).map(Option::<&GraphNode>::cloned));
                GraphAnswer::Nodes(nodes.collect::<Option<_>>()?)
            }
            GraphQuestion::Schema(hash, _)
                if *hash == schema_hash(None) && self.excerpt.premises.observed.is_some() =>
            {
                GraphAnswer::Schema(self.excerpt.schema.clone())
            }
            _ => return None,
        })
    }

    /// `None` if the excerpt does not tell whether it exists.
    fn node(&self, hash: MemoryHash) -> Option<Option<&GraphNode>> {
        let found = self.excerpt.nodes.iter().find(|it| it.0 == hash);
        let is_sought = matches!(&self.sought, Sought::Id(id) if id.hash() == hash);
        (found.is_some() || is_sought).then(|| found.map(|it| &it.1))
    }
}

/// The result and what is left to commit, or `None` if the statement needs a full snapshot.
pub async fn execute_point<R: Reply>(
    link: &Link,
    space: &SpaceRecord,
    statement: &Statement,
) -> Result<Option<(R, Option<Draft>)>, Failure> {
    let may_write = statement.prepared.writes();
    let Some(running) = open_point(link, space, statement, may_write).await? else {
        return Ok(None);
    };
    unless_beyond_excerpt(link, running.execute_alone(statement).await)
}

/// A transaction on the excerpt for its first statement, if there is one.
pub async fn open_point(
    link: &Link,
    space: &SpaceRecord,
    statement: &Statement,
    may_write: bool,
) -> Result<Option<Box<Running>>, Failure> {
    let Some(sought) = sought_by(link, space, statement).await? else {
        return Ok(None);
    };
    let known = || link.queries().schemas.get(space, schema_hash(None));
    let known = statement.prepared.writes().then(known);
    let seeker = Seeker {
        link,
        space,
        sought,
        intent: known.map_or(Intent::Read, |it| Intent::Write(it.digest)),
    };
    let fetched = Box::pin(seeker.fetch()).await?;
    Ok(fetched.map(|it| Running::on(link, Snapshot::of_excerpt(space, it), may_write, false)))
}

/// Takes the outcome of a statement on an excerpt. `None` if it has to run on a full snapshot.
pub fn unless_beyond_excerpt<T>(
    link: &Link,
    outcome: Result<T, Failure>,
) -> Result<Option<T>, Failure> {
    match outcome {
        Ok(executed) => {
            metrics::counter!("engram_point_statements_total").increment(1);
            Ok(Some(executed))
        }
        Err(failure) if link.is_streaming() || link.check_interrupt().is_err() => Err(failure),
        Err(_) => Ok(None),
    }
}

/// Whether the statement is about one node, and a partition is down, so that only an excerpt can answer it.
pub fn needs_excerpt(services: &QueryRoom, database: &str, statement: &Statement) -> bool {
    let map = services.base.router().map();
    statement.prepared.point(&statement.parameters).is_some()
        && (map.space(database)).is_some_and(|it| services.base.router().lacks_a_partition(it))
}

async fn sought_by(
    link: &Link,
    space: &SpaceRecord,
    statement: &Statement,
) -> Result<Option<Sought>, Failure> {
    let services = &link.call.services;
    // A replica that lags may lack the entry of a value that another one shows.
    if space.partitions.len() == 1
        || space.as_of.is_some()
        || !matches!(link.call.freshness, Freshness::Linearizable)
    {
        return Ok(None);
    }
    let Some(point) = statement.prepared.point(&statement.parameters) else {
        return Ok(None);
    };
    if let Some((_, id)) = point.values.iter().find(|it| it.0 == ID_FIELD) {
        let id = id.as_str().and_then(|it| MemoryId::new(it).ok());
        // A partition that is down has announced its properties `_id`, which the excerpt then shows.
        let asks_one = services.base.has_plain_ids(space.config.space)
            || services.base.router().lacks_a_partition(space);
        return Ok(id.filter(|_| asks_one).map(Sought::Id));
    }
    let mut claim = services
        .base
        .find_listed(space.config.space, |it| claim_under(it, &point));
    if claim.is_none() && services.base.router().lacks_a_partition(space) {
        let keys = services.base.keys_in_reach(space, link.deadline()).await?;
        claim = keys.iter().find_map(|it| claim_under(it, &point));
    }
    Ok(claim.map(Sought::Unique))
}

fn claim_under(constraint: &UniqueKey, point: &Point<'_>) -> Option<Claim> {
    if !point.labels.contains(&constraint.label.as_str()) {
        return None;
    }
    let values = constraint.keys.iter().map(|key| {
        let (_, value) = point.values.iter().find(|it| it.0 == key.as_str())?;
        Some((key.clone(), plain_scalar(value)?))
    });
    let values = values.collect::<Option<_>>()?;
    Some(Claim::new(constraint.label.clone(), values))
}

struct Seeker<'a> {
    link: &'a Link,
    space: &'a SpaceRecord,
    sought: Sought,
    intent: Intent,
}

impl Seeker<'_> {
    /// The excerpt that has all nodes with the value or id, which for none is that of its home.
    async fn fetch(&self) -> Result<Option<Fetched>, Failure> {
        let digest = match &self.sought {
            Sought::Id(id) => return self.ask(self.space.partition_of(id.hash_slot())).await,
            Sought::Unique(claim) => claim.digest(),
        };
        let place = self.space.partition_of(home_slot(digest));
        if self.link.base().router().lacks_majority(place.group) {
            return self.ask_all_in_reach().await;
        }
        for may_prune in [true, false] {
            let Some(home) = self.ask(place).await? else {
                break;
            };
            let Some(entry) = &home.excerpt.entry else {
                return Ok(Some(home));
            };
            let Some(mut holders) = self.ask_holders(&home).await? else {
                break;
            };
            if holders.len() == entry.holders.len() {
                // Several are duplicates, which only a full snapshot shows at one moment.
                let is_only = holders.len() == 1 && home.excerpt.nodes.is_empty();
                return Ok(holders.pop().filter(|_| is_only));
            }
            let prune = DirectoryCommand::Prune {
                digest,
                seen: entry.written,
                holders: Vec::from_iter(holders.iter().map(|it| it.place.id)),
            };
            let (router, deadline) = (self.link.base().router(), self.link.deadline());
            if !may_prune || router.tell_directory(place, prune, deadline).await.is_err() {
                break;
            }
        }
        Ok(None)
    }

    /// Without its home, a unique value can still be found, but its absence cannot be shown.
    async fn ask_all_in_reach(&self) -> Result<Option<Fetched>, Failure> {
        let (router, mut asked) = (self.link.base().router(), Vec::new());
        for place in &self.space.partitions {
            if !router.lacks_majority(place.group) {
                asked.push(self.ask(*place));
            }
        }
        let all: Option<Vec<Fetched>> = try_join_all(asked).await?.into_iter().collect();
        let mut holders = all.unwrap_or_default();
        holders.retain(|it| !it.excerpt.nodes.is_empty());
        Ok(holders.pop().filter(|_| holders.is_empty()))
    }

    /// The excerpts of those partitions in the home's entry that have the value.
    async fn ask_holders(&self, home: &Fetched) -> Result<Option<Vec<Fetched>>, Failure> {
        let mut asked = Vec::new();
        for id in home.excerpt.entry.iter().flat_map(|it| &it.holders) {
            let Some(place) = self.space.partitions.iter().find(|it| it.id == *id) else {
                self.note_unserved();
                return Ok(None);
            };
            asked.push(self.ask(*place));
        }
        let mut holders = Vec::new();
        for fetched in try_join_all(asked).await? {
            match fetched.filter(|it| it.excerpt.epoch == home.excerpt.epoch) {
                Some(fetched) if fetched.excerpt.nodes.is_empty() => {}
                Some(fetched) => holders.push(fetched),
                None => return Ok(None),
            }
        }
        Ok(Some(holders))
    }

    async fn ask(&self, place: PartitionRecord) -> Result<Option<Fetched>, Failure> {
        let query = ExcerptQuery {
            sought: self.sought.clone(),
            intent: self.intent,
        };
        let reading = linearizable(self.space, self.link.deadline());
        let part = Box::pin(self.link.base().read_one(&reading, place, query)).await?;
        let excerpt = match part.answer {
            Excerpted::Found(excerpt) => excerpt,
            Excerpted::Unsettled => return Ok(None),
            Excerpted::Unserved => {
                self.note_unserved();
                return Ok(None);
            }
        };
        let mut positions = Positions::default();
        positions.note(place.id, &part.position);
        Ok(Some(Fetched {
            sought: self.sought.clone(),
            place,
            excerpt,
            positions,
        }))
    }

    fn note_unserved(&self) {
        (self.link.base()).note_unserved(self.space.config.space, &self.sought);
    }
}
