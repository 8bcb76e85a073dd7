//! Spreads in direction `in` or `both`, under a refractory period, or on a pack: carries the rounds of
//! [`DirectedSpread`] to the partitions.
//!
//! Any partition can hold edges into a memory, and each of them changes all of its shares. So there are
//! no partial answers: a partition that cannot be read fails the query.

use engram_core::spread::{Claim, DirectedError, DirectedOutcome, DirectedSpread};

use super::super::walk::{Rules, homes};
use super::coordinator::Events;
use super::parameters::Query;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::graph::GraphRoom;

impl GraphRoom {
    /// Adds what it read to `positions`. Also returns how many memories were refractory.
    pub(super) async fn spread_directed(
        &self,
        reading: &Reading<'_>,
        (query, now_millis, claim): (&Query, u64, Option<&Claim>),
        positions: &mut Positions,
        events: &mut Events,
    ) -> Result<(DirectedOutcome, u64), Failure> {
        let parameters = query.parameters.clone();
        let relations = parameters.relations.iter().flatten();
        let rules = Rules {
            relations: relations.map(|name| name.as_str().to_owned()).collect(),
            filter: query.filter.clone(),
            now_millis,
            decay: parameters.edge_decay,
        };
        let (seeds, homes) = (query.seeds.clone(), homes(reading.space));
        let spread = DirectedSpread::new(query.direction, parameters, seeds, homes);
        let mut spread = spread.map_err(failure)?;
        let seams = self.base.seams();
        while !spread.round().is_empty() {
            events.tell_completed(spread.hops()).await;
            let answers = self.read_round(reading, &rules, spread.round(), positions);
            let answers = answers.await?;
            if let Some(claim) = claim {
                let refractory = self.refractory_among(reading, claim, spread.firing());
                spread.inhibit(refractory.await?);
            }
            let taken = seams.blocking(move || spread.take(answers).map(|()| spread));
            spread = taken.await.map_err(failure)?;
        }
        let refractory = spread.inhibited() as u64;
        Ok((seams.blocking(move || spread.finish()).await, refractory))
    }
}

fn failure(error: DirectedError) -> Failure {
    match error {
        DirectedError::TooLarge { what, max, hops } => Failure::WalkTooLarge { what, max, hops },
        other => Failure::Internal(other.to_string()),
    }
}
