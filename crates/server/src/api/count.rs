//! Count: how many memories pass a filter.

use engram_cluster::routing::Deadline;
use engram_proto::peer::CountQuery;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use engram_proto::v1;

use super::Services;
use super::failure::Failure;
use super::input;
use super::names::without_names;
use super::reads::{Reading, unfit};
use super::token::{Freshness, Positions};

impl Services {
    pub(crate) async fn count(
        &self,
        request: v1::CountRequest,
        deadline: Deadline,
    ) -> Result<v1::CountResponse, Failure> {
        input::filter(&request.filter)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self.space_for(&request.space, &freshness, deadline).await?;
        self.require_upgraded_nodes("counting")?;
        let reading = Reading {
            space: &space,
            freshness: &freshness,
            deadline,
        };
        let (filter, mut positions) = (without_names(&space, request.filter), Positions::default());
        let mut total = self.count_matches(&reading, filter, &mut positions).await?;
        total.token = Some(positions.token());
        Ok(total)
    }

    pub(super) async fn count_matches(
        &self,
        reading: &Reading<'_>,
        filter: String,
        positions: &mut Positions,
    ) -> Result<v1::CountResponse, Failure> {
        let query = Query::Count(CountQuery { filter });
        let mut total = v1::CountResponse::default();
        for (partition, read) in self.ask_all(reading, &query).await {
            let read = read?;
            positions.note(partition, &read.position);
            let Answer::Count(answer) = read.answer else {
                return Err(unfit("a count"));
            };
            total.count += answer.count;
            total.scanned += answer.scanned;
        }
        Ok(total)
    }
}
