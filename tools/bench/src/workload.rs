//! The requests of a benchmark: what operation number `n` asks, and whether its answer counts.

use engram_client::{SpaceClient, types as v1};
use rand::RngExt as _;

use super::data::{Dataset, Stream, id};
use super::mix::{Mix, Operation};
use super::tally::Fault;

/// Results that a query asks for.
const RESULTS: u32 = 10;

pub struct Workload {
    pub data: Dataset,
    pub mix: Mix,
    pub hops: u32,
    pub consistency: i32,
}

#[allow(clippy::large_enum_variant, reason = "a client holds one at a time")]
pub enum Request {
    Write(v1::Memory),
    Get(v1::GetRequest),
    Recall(v1::RecallRequest),
    Spread(v1::SpreadRequest),
    Search(v1::SearchRequest),
}

impl Workload {
    /// Every read is about a loaded memory, so it has a result.
    pub fn request(&self, number: u64) -> (Operation, Request) {
        let (data, consistency) = (&self.data, self.consistency);
        let mut random = data.shape.random(Stream::Operation, number);
        let operation = self.mix.pick(&mut random);
        let subject = random.random_range(0..data.shape.memories);
        let mut recall = |filter: String| {
            let components = data.vector_near(subject, &mut random);
            Request::Recall(v1::RecallRequest {
                query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
                limit: RESULTS,
                filter,
                with_content: true,
                consistency,
                ..Default::default()
            })
        };
        let request = match operation {
            Operation::Write => Request::Write(data.memory(data.shape.memories + number)),
            Operation::Get => Request::Get(v1::GetRequest {
                ids: vec![id(subject)],
                consistency,
                ..Default::default()
            }),
            Operation::Recall => recall(String::new()),
            Operation::FilteredRecall => recall(data.filter_for(subject)),
            Operation::Spread => Request::Spread(v1::SpreadRequest {
                seeds: vec![v1::Seed {
                    id: id(subject),
                    activation: None,
                }],
                hops: self.hops,
                limit: RESULTS,
                with_content: true,
                require_complete: true,
                consistency,
                ..Default::default()
            }),
            Operation::Search => Request::Search(v1::SearchRequest {
                query: data.query_for(subject),
                mode: v1::SearchMode::Keyword.into(),
                limit: RESULTS,
                with_content: true,
                consistency,
                ..Default::default()
            }),
        };
        (operation, request)
    }
}

impl Request {
    pub async fn send(self, space: &SpaceClient) -> Result<(), Fault> {
        let is_empty = match self {
            Self::Write(memory) => Box::pin(space.remember(memory)).await.map(|_| false)?,
            Self::Get(request) => Box::pin(space.get_with(request)).await?.memories.is_empty(),
            Self::Recall(request) => Box::pin(space.recall(request)).await?.hits.is_empty(),
            Self::Spread(request) => Box::pin(space.spread(request)).await?.activated.is_empty(),
            Self::Search(request) => Box::pin(space.search(request)).await?.hits.is_empty(),
        };
        match is_empty {
            true => Err(Fault {
                code: "EMPTY_ANSWER".to_owned(),
                message: "a read found nothing although a loaded memory matches it".to_owned(),
            }),
            false => Ok(()),
        }
    }
}
