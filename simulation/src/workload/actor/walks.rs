//! What a client asks of the graph: what lies around memories, and paths between two.

use engram_client::types as v1;

use super::{Actor, consistency, units};
use crate::history::{Answer, Direction, Level, Op, PathStep};

impl Actor {
    /// Without `hops`: all that is connected.
    pub async fn neighborhood(
        &self,
        space: &str,
        ids: Vec<String>,
        (direction, hops): (Direction, Option<u32>),
        level: Level,
    ) -> bool {
        let request = v1::NeighborhoodRequest {
            ids: ids.clone(),
            direction: api_direction(direction),
            hops: hops.unwrap_or(0),
            consistency: consistency(level),
            ..Default::default()
        };
        let op = Op::Neighborhood {
            ids,
            direction,
            hops,
            level,
        };
        let to = self.space(space);
        let answer = self.ask(space, op, to.neighborhood(request), |message| {
            let members = message.members.into_iter();
            let answer = Answer::Members {
                members: members.map(|member| (member.id, member.hops)).collect(),
                missing: message.missing,
                truncated: message.truncated,
            };
            (answer, message.token)
        });
        answer.await.is_some()
    }

    pub async fn reaches(&self, space: &str, (from, to): (String, String), level: Level) -> bool {
        let request = v1::ReachesRequest {
            from: from.clone(),
            to: to.clone(),
            consistency: consistency(level),
            ..Default::default()
        };
        let (op, by) = (Op::Reaches { from, to, level }, self.space(space));
        let answer = self.ask(space, op, by.reaches(request), |message| {
            let (reaches, missing) = (message.reaches, message.missing);
            (Answer::Reached { reaches, missing }, message.token)
        });
        answer.await.is_some()
    }

    /// The shortest path, or the strongest.
    pub async fn find_path(
        &self,
        space: &str,
        (from, to): (String, String),
        (direction, hops): (Direction, u32),
        strongest: bool,
        level: Level,
    ) -> bool {
        let by = match strongest {
            true => v1::find_path_request::By::Strength,
            false => v1::find_path_request::By::Hops,
        };
        let request = v1::FindPathRequest {
            from: from.clone(),
            to: to.clone(),
            direction: api_direction(direction),
            by: by.into(),
            hops_max: hops,
            consistency: consistency(level),
            ..Default::default()
        };
        let op = Op::FindPath {
            from,
            to,
            direction,
            hops,
            strongest,
            level,
        };
        let by = self.space(space);
        let answer = self.ask(space, op, by.find_path(request), |message| {
            let answer = Answer::Path {
                steps: message.steps.into_iter().map(path_step).collect(),
                strength: message.strength,
                missing: message.missing,
            };
            (answer, message.token)
        });
        answer.await.is_some()
    }
}

fn api_direction(direction: Direction) -> i32 {
    use v1::neighbors_request::Direction as Api;
    match direction {
        Direction::Out => Api::Out.into(),
        Direction::In => Api::In.into(),
        Direction::Both => Api::Both.into(),
    }
}

fn path_step(step: v1::WalkStep) -> PathStep {
    let by = (step.relation, units(step.weight), step.reversed);
    PathStep {
        id: step.id,
        by: (!by.0.is_empty()).then_some(by),
    }
}
