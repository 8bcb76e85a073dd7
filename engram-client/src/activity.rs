//! What the cluster is working on: transactions, the cost of statements, and background jobs.

use engram_proto::v1;
use engram_proto::v1::activity_client::ActivityClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send};
use crate::client::Client;
use crate::error::Error;

/// An empty `space` stands for all. A caller sees only its own statements, unless it is an admin.
impl Client {
    pub async fn transactions(&self, space: &str) -> Result<v1::ListTransactionsResponse, Error> {
        let request = v1::ListTransactionsRequest {
            space: space.to_owned(),
        };
        let call = Call::read("list transactions", Route::Any).large();
        send!(self, request, call, activity.list_transactions).await
    }

    pub async fn terminate_transactions(
        &self,
        ids: Vec<String>,
    ) -> Result<Vec<v1::Termination>, Error> {
        let request = v1::TerminateTransactionsRequest { ids };
        let call = Call::write("terminate transactions", Route::Any);
        let answer: v1::TerminateTransactionsResponse =
            send!(self, request, call, activity.terminate_transactions).await?;
        Ok(answer.terminations)
    }

    pub async fn statement_statistics(
        &self,
        space: &str,
        limit: u32,
    ) -> Result<v1::ListStatementStatisticsResponse, Error> {
        let request = v1::ListStatementStatisticsRequest {
            space: space.to_owned(),
            limit,
        };
        let call = Call::read("list statement statistics", Route::Any).large();
        send!(self, request, call, activity.list_statement_statistics).await
    }

    pub async fn jobs(&self, space: &str) -> Result<Vec<v1::BackgroundJob>, Error> {
        let request = v1::ListJobsRequest {
            space: space.to_owned(),
        };
        let call = Call::read("list jobs", Route::Any).large();
        let answer: v1::ListJobsResponse = send!(self, request, call, activity.list_jobs).await?;
        Ok(answer.jobs)
    }
}

fn activity(channel: Channel) -> ActivityClient<Channel> {
    ActivityClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}
