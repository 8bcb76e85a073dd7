//! The request and the reply of one round.

use serde::{Deserialize, Serialize};

use crate::limits;
use crate::spread::parameters::SpreadParameters;
use crate::spread::wire::{Arrival, QueryId, Report, check_relation, coded};
use crate::types::{HashSlot, PartitionId};

/// What a node is told when activation first reaches it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoundRules {
    pub parameters: SpreadParameters,
    /// For the adjacency: the filter as the caller wrote it, and the time at which decay is read.
    pub filter: String,
    pub now_millis: u64,
}

/// From the coordinator to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Round {
    pub query: QueryId,
    /// In the node's first round.
    pub rules: Option<RoundRules>,
    /// `None` asks only for the report, which also follows the last hop.
    pub hop: Option<u32>,
    /// The most that the coordinator passes on after this hop.
    pub frontier_max: u64,
    pub arrivals: Vec<(PartitionId, Vec<Arrival>)>,
}

/// From a node to the coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RoundReply {
    Sent {
        /// Distinct memories activated at the node so far.
        activated: u64,
        /// About how many memories there have activation waiting for the next hop; 0 only if none has.
        kept: u64,
        outgoing: Vec<(HashSlot, Arrival)>,
    },
    /// It has more to send than a coordinator passes on, and has ended.
    TooLarge,
    /// It has ended.
    Done(Box<Report>),
}

coded!(Round, "spread round", limits::SPREAD_FRAME_BYTES_MAX);
coded!(RoundReply, "spread reply", limits::SPREAD_FRAME_BYTES_MAX);

fn check_arrivals<'a>(arrivals: impl Iterator<Item = &'a Arrival>) -> Result<(), String> {
    let mut bests = arrivals.filter_map(|arrival| arrival.best.as_ref());
    bests.try_for_each(|best| check_relation(&best.relation))
}

impl Round {
    fn check_form(&self) -> Result<(), String> {
        if let Some(rules) = &self.rules {
            rules.parameters.check().map_err(|it| it.to_string())?;
            if rules.filter.len() > limits::FILTER_BYTES_MAX {
                return Err("the filter is too long".into());
            }
        }
        check_arrivals(self.arrivals.iter().flat_map(|(_, arrivals)| arrivals))
    }
}

impl RoundReply {
    /// Whether the node holds nothing of the query any more.
    #[must_use]
    pub fn is_last(&self) -> bool {
        !matches!(self, Self::Sent { .. })
    }

    fn check_form(&self) -> Result<(), String> {
        match self {
            Self::Sent { outgoing, .. } => check_arrivals(outgoing.iter().map(|(_, it)| it)),
            Self::TooLarge => Ok(()),
            Self::Done(report) => report.check_form(),
        }
    }
}
