//! Walks: what lies around memories, and paths between two. The search is `engram_core::walk`; here
//! its rounds are carried to the partitions, each round at once.

use std::collections::BTreeMap;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{Deadline, Refusal, parse_filter};
use engram_core::limits::{SEEDS_MAX, WALK_EDGES_MAX, WALK_MEMORIES_MAX};
use engram_core::partition::{EdgeAges, Partition};
use engram_core::planted;
use engram_core::types::{Decay, MemoryHash, MemoryId};
use engram_core::walk::{
    Ask, Expanded, Goal, Homes, PathBy, Start, Walk, WalkDirection, WalkEnd, WalkError,
    WalkOutcome, WalkParameters, WalkStep,
};
use engram_proto::convert::{DecodeError, decay_from_api, decay_to_api};
use engram_proto::v1::find_path_request::By;
use engram_proto::v1::{self, neighbors_request::Direction};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};

use super::GraphRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::partition_read::{PartitionRead, relations};
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};

/// Memories of one answer, and what it gives without a limit.
const MEMBERS_MAX: usize = 10_000;
const MEMBERS_DEFAULT: u32 = 1_000;
/// Hops of a path, and what is taken without a number.
const PATH_HOPS_MAX: u32 = 64;
const PATH_HOPS_DEFAULT: u32 = 8;
/// Edges of one answer of one partition: some 9 MB.
const ANSWER_EDGES_MAX: usize = 262_144;
/// Partitions asked at the same time.
const ASKS_AT_ONCE: usize = 16;

/// What is the same in all rounds of a walk.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Rules {
    pub relations: Vec<String>,
    pub filter: String,
    pub now_millis: u64,
    /// `None`: the space's.
    pub decay: Option<Decay>,
}

impl Rules {
    /// The decay, checked as a caller's is, since the rules may come from a peer.
    pub fn checked_decay(&self) -> Result<Option<Decay>, DecodeError> {
        (self.decay.map(|it| decay_from_api(decay_to_api(it)))).transpose()
    }
}

impl GraphRoom {
    pub(crate) async fn neighborhood(
        &self,
        request: v1::NeighborhoodRequest,
        deadline: Deadline,
    ) -> Result<v1::NeighborhoodResponse, Failure> {
        if request.ids.is_empty() {
            return Err(InputError::Missing("the list of start ids").into());
        }
        input::at_most("the ids", "ids", request.ids.len(), SEEDS_MAX)?;
        let limit = input::or_default(request.limit, MEMBERS_DEFAULT) as usize;
        input::at_most("the limit", "memories", limit, MEMBERS_MAX)?;
        let hops_max = input::or_default(request.hops, u32::MAX);
        let parameters = parameters(direction(request.direction)?, hops_max);
        let rules = self.rules(request.relations, request.filter, request.now_millis)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let ids = request.ids.iter().map(|id| input::memory_id("an id", id));
        let ids: Vec<MemoryId> = ids.collect::<Result<_, _>>()?;
        let (outcome, positions) = self
            .walk(&reading, &rules, Goal::Around, &ids, parameters)
            .await?;
        let missing = names(&outcome, &ids);
        let is_cut = outcome.end != WalkEnd::Complete || outcome.reached.len() > limit;
        let members = outcome.reached.into_iter().take(limit);
        Ok(v1::NeighborhoodResponse {
            members: members
                .map(|member| v1::NeighborhoodMember {
                    id: member.id.as_str().to_owned(),
                    hops: member.hops,
                })
                .collect(),
            truncated: is_cut,
            complete_hops: outcome.hops,
            missing,
            edges_read: outcome.edges_read as u64,
            token: Some(positions.token()),
        })
    }

    pub(crate) async fn find_path(
        &self,
        request: v1::FindPathRequest,
        deadline: Deadline,
    ) -> Result<v1::FindPathResponse, Failure> {
        let from = input::memory_id("the id of the first memory", &request.from)?;
        let to = input::memory_id("the id of the last memory", &request.to)?;
        let by = match By::try_from(request.by) {
            Ok(By::Unspecified | By::Hops) => PathBy::Hops,
            Ok(By::Strength) => PathBy::Strength,
            Err(_) => {
                let error = DecodeError::NotUnderstood("the path criterion");
                return Err(InputError::Decode(error).into());
            }
        };
        let hops_max = input::or_default(request.hops_max, PATH_HOPS_DEFAULT);
        input::at_most(
            "the path",
            "hops",
            hops_max as usize,
            PATH_HOPS_MAX as usize,
        )?;
        let parameters = parameters(direction(request.direction)?, hops_max);
        let rules = self.rules(request.relations, request.filter, request.now_millis)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let goal = Goal::Path { to: start(&to), by };
        let ids = [from, to];
        let (outcome, positions) = self
            .walk(&reading, &rules, goal, &ids[..1], parameters)
            .await?;
        require_complete(&outcome)?;
        let missing = names(&outcome, &ids);
        let (steps, strength) = match outcome.path {
            Some(path) => (path.steps, path.strength.to_f64()),
            None => (Vec::new(), 0.0),
        };
        Ok(v1::FindPathResponse {
            steps: steps.into_iter().map(api_step).collect(),
            strength,
            missing,
            edges_read: outcome.edges_read as u64,
            token: Some(positions.token()),
        })
    }

    /// Whether a path of any length leads from the first id to the second, and the ids that have no memory.
    pub(super) async fn walk_to(
        &self,
        reading: &Reading<'_>,
        ids: &[MemoryId; 2],
        relations: Vec<String>,
    ) -> Result<(bool, Vec<String>, Positions), Failure> {
        let mut rules = self.rules(relations, String::new(), None)?;
        rules.decay = Some(Decay::None);
        let goal = Goal::Path {
            to: start(&ids[1]),
            by: PathBy::Hops,
        };
        let parameters = parameters(WalkDirection::Out, u32::MAX);
        let (outcome, positions) = self
            .walk(reading, &rules, goal, &ids[..1], parameters)
            .await?;
        require_complete(&outcome)?;
        Ok((outcome.path.is_some(), names(&outcome, ids), positions))
    }

    fn rules(
        &self,
        relations: Vec<String>,
        filter: String,
        now_millis: Option<i64>,
    ) -> Result<Rules, InputError> {
        input::filter(&filter)?;
        for name in &relations {
            input::relation(name)?;
        }
        Ok(Rules {
            relations,
            filter,
            now_millis: match now_millis {
                Some(now) => u64::try_from(now).unwrap_or(0),
                None => self.base.seams().clock.wall_millis(),
            },
            decay: None,
        })
    }

    async fn walk(
        &self,
        reading: &Reading<'_>,
        rules: &Rules,
        goal: Goal,
        from: &[MemoryId],
        parameters: WalkParameters,
    ) -> Result<(WalkOutcome, Positions), Failure> {
        let starts: Vec<Start> = from.iter().map(start).collect();
        let walk = Walk::new(goal, &starts, parameters, homes(reading.space));
        let mut walk = walk.map_err(|error| internal(&error))?;
        let mut positions = Positions::default();
        loop {
            let asks = walk.round();
            if asks.is_empty() {
                return Ok((walk.finish(), positions));
            }
            let expanded = self.read_round(reading, rules, &asks, &mut positions);
            let expanded = expanded.await?;
            walk.take(expanded).map_err(|error| internal(&error))?;
        }
    }

    /// The answers of a round that is not empty, in its order.
    pub(crate) async fn read_round(
        &self,
        reading: &Reading<'_>,
        rules: &Rules,
        asks: &[Ask],
        positions: &mut Positions,
    ) -> Result<Vec<Expanded>, Failure> {
        let mut asked = Vec::with_capacity(asks.len());
        for ask in asks {
            asked.push(self.expand(reading, rules, ask));
        }
        let mut expanded: Vec<Expanded> = Vec::with_capacity(asks.len());
        let mut left = asks[0].edges_max;
        // Ordered: answers belong to asks by their place.
        let mut answers = stream::iter(asked).buffered(ASKS_AT_ONCE);
        while let Some((mut one, read)) = answers.try_next().await? {
            positions.join(&read);
            // All of a round share one bound: what is beyond it is not kept.
            match left.checked_sub(one.edges.len()) {
                Some(rest) => left = rest,
                None => {
                    (left, one.edges) = (0, Vec::new());
                    one.is_cut = true;
                }
            }
            expanded.push(one);
        }
        Ok(expanded)
    }

    async fn expand(
        &self,
        reading: &Reading<'_>,
        rules: &Rules,
        ask: &Ask,
    ) -> Result<(Expanded, Positions), Failure> {
        let mut places = reading.space.partitions.iter();
        let place = places.find(|place| place.id == ask.partition);
        let place = place.ok_or_else(|| internal(&WalkError::Unfit(ask.partition)))?;
        let mut query = ExpandQuery {
            ask: ask.clone(),
            rules: rules.clone(),
        };
        query.ask.edges_max = ask.edges_max.min(ANSWER_EDGES_MAX);
        query.rules.filter = reading.space.confine(&rules.filter);
        let reading = Reading {
            freshness: match planted!("walk-by-any-replica") {
                true => &Freshness::Stale,
                false => reading.freshness,
            },
            ..*reading
        };
        let read = self.base.read_one(&reading, *place, query).await?;
        let mut positions = Positions::default();
        positions.note(place.id, &read.position);
        match read.answer.fits(ask) {
            true => Ok((read.answer, positions)),
            false => Err(internal(&WalkError::Unfit(ask.partition))),
        }
    }
}

pub(crate) fn homes(space: &SpaceRecord) -> Homes {
    let places = space.partitions.iter();
    Homes(
        places
            .map(|place| (space.slots_sought_in(*place), place.id))
            .collect(),
    )
}

fn require_complete(outcome: &WalkOutcome) -> Result<(), Failure> {
    let (what, max, hops) = match outcome.end {
        WalkEnd::Complete => return Ok(()),
        WalkEnd::TooManyMemories { hops } => ("memories", WALK_MEMORIES_MAX, hops),
        WalkEnd::TooManyEdges { hops } => ("associations", WALK_EDGES_MAX, hops),
    };
    Err(Failure::WalkTooLarge { what, max, hops })
}

fn internal(error: &WalkError) -> Failure {
    Failure::Internal(error.to_string())
}

fn start(id: &MemoryId) -> Start {
    Start {
        memory: id.hash(),
        slot: id.hash_slot(),
    }
}

pub(crate) fn direction(direction: i32) -> Result<WalkDirection, InputError> {
    match Direction::try_from(direction) {
        Ok(Direction::Unspecified | Direction::Out) => Ok(WalkDirection::Out),
        Ok(Direction::In) => Ok(WalkDirection::In),
        Ok(Direction::Both) => Ok(WalkDirection::Both),
        Err(_) => Err(DecodeError::NotUnderstood("the direction").into()),
    }
}

fn parameters(direction: WalkDirection, hops_max: u32) -> WalkParameters {
    WalkParameters {
        direction,
        hops_max,
        memories_max: WALK_MEMORIES_MAX,
        edges_max: WALK_EDGES_MAX,
    }
}

/// The ids among `known` that are missing.
fn names(outcome: &WalkOutcome, known: &[MemoryId]) -> Vec<String> {
    let by_hash: BTreeMap<MemoryHash, &MemoryId> = known.iter().map(|id| (id.hash(), id)).collect();
    let missing = outcome.missing.iter();
    let named = missing.filter_map(|memory| by_hash.get(memory));
    named.map(|id| id.as_str().to_owned()).collect()
}

fn api_step(step: WalkStep) -> v1::WalkStep {
    let id = step.id.as_str().to_owned();
    match step.by {
        None => v1::WalkStep {
            id,
            ..Default::default()
        },
        Some(by) => v1::WalkStep {
            id,
            relation: by.relation.as_str().to_owned(),
            weight: by.weight.to_decimal(),
            reversed: by.is_reversed,
        },
    }
}

const _: () = assert!(MEMBERS_MAX <= WALK_MEMORIES_MAX);

/// A partition's part of a round.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ExpandQuery {
    pub ask: Ask,
    pub rules: Rules,
}

impl PartitionRead for ExpandQuery {
    fn answer(&self, partition: &Partition) -> Result<Expanded, Refusal> {
        let Self { ask, rules } = self;
        input::at_most("the answer", "edges", ask.edges_max, ANSWER_EDGES_MAX)?;
        let relations = Some(relations(&rules.relations)?).filter(|it| !it.is_empty());
        let ages = EdgeAges {
            now_millis: rules.now_millis,
            decay: rules.checked_decay()?,
        };
        let adjacency = partition.adjacency(parse_filter(&rules.filter)?, relations, ages);
        Ok(adjacency.expand(ask)?)
    }
}
