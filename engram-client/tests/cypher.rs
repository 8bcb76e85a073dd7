//! Cypher against a scripted server: what is repeated, where calls go, and what the caller is told.

use std::collections::VecDeque;
use std::sync::Arc;

use engram_client::{Client, Error, Outcome, Query, SpaceClient, types as v1};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::Notify;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Code, Request, Response, Status};
use v1::cypher_server::{Cypher, CypherServer};

#[derive(Default)]
struct Fake {
    /// The next call of that name gets that error.
    failures: Mutex<VecDeque<(&'static str, Status)>>,
    calls: Mutex<Vec<&'static str>>,
    rolled_back: Notify,
}

impl Fake {
    fn answer<T: Default>(&self, call: &'static str) -> Result<Response<T>, Status> {
        self.calls.lock().push(call);
        match self.failures.lock().pop_front_if(|it| it.0 == call) {
            Some((_, status)) => Err(status),
            None => Ok(Response::new(T::default())),
        }
    }

    fn calls(&self) -> String {
        self.calls.lock().join(" ")
    }
}

#[tonic::async_trait]
impl Cypher for Fake {
    async fn query(
        &self,
        request: Request<v1::QueryRequest>,
    ) -> Result<Response<v1::QueryResponse>, Status> {
        match request.into_inner().read_only {
            true => self.answer("read"),
            false => self.answer("query"),
        }
    }

    async fn begin(
        &self,
        _: Request<v1::BeginRequest>,
    ) -> Result<Response<v1::BeginResponse>, Status> {
        self.answer("begin")
    }

    async fn commit(
        &self,
        _: Request<v1::TransactionRequest>,
    ) -> Result<Response<v1::CommitResponse>, Status> {
        self.answer("commit")
    }

    async fn rollback(
        &self,
        _: Request<v1::TransactionRequest>,
    ) -> Result<Response<v1::RollbackResponse>, Status> {
        let answer = self.answer("rollback");
        self.rolled_back.notify_one();
        answer
    }
}

fn lost() -> Status {
    Status::unavailable("the connection broke")
}

fn conflict() -> Status {
    let detail = v1::ErrorDetail {
        code: "TRANSACTION_CONFLICT".into(),
        outcome: v1::error_detail::Outcome::NotApplied.into(),
        retryable: true,
        ..Default::default()
    };
    Status::with_details(Code::Aborted, "conflict", detail.encode_to_vec().into())
}

#[allow(clippy::disallowed_methods, reason = "a real server on a real port")]
async fn serve(failures: Vec<(&'static str, Status)>) -> (Arc<Fake>, SpaceClient) {
    let fake = Arc::new(Fake::default());
    fake.failures.lock().extend(failures);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
    let listener = listener.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    let server = tonic::transport::Server::builder()
        .add_service(CypherServer::from_arc(Arc::clone(&fake)))
        .serve_with_incoming(TcpListenerStream::new(listener));
    tokio::spawn(server);
    let client = Client::builder().endpoint(address).routing(false).build();
    (fake, client.expect("valid").space("s"))
}

async fn write_in_transaction(space: &SpaceClient) -> Result<v1::QueryResponse, Error> {
    let work = |it: engram_client::Transaction| async move { it.query("CREATE ()").await };
    space.transact(work).await
}

#[tokio::test]
async fn a_read_is_repeated_after_a_lost_answer() {
    for query in [Query::new("RETURN 1"), Query::new("CALL p()").read_only()] {
        let (fake, space) = serve(vec![("read", lost())]).await;
        space.query(query).await.unwrap();
        assert_eq!(fake.calls(), "read read");
    }
}

#[tokio::test]
async fn a_write_is_repeated_only_if_it_was_not_applied() {
    let (fake, space) = serve(vec![("query", conflict()), ("query", lost())]).await;
    let error = space.query("CREATE ()").await.unwrap_err();
    assert_eq!((error.outcome, error.retryable), (Outcome::Unknown, false));
    assert_eq!(fake.calls(), "query query");
}

#[tokio::test]
async fn a_transaction_whose_statement_got_no_answer_cannot_be_committed() {
    let (fake, space) = serve(vec![("query", lost())]).await;
    let transaction = space.begin().await.unwrap();
    let error = transaction.query("CREATE ()").await.unwrap_err();
    assert_eq!(error.outcome, Outcome::NotApplied);
    assert_eq!(transaction.commit().await, Err(error));
    fake.rolled_back.notified().await;
    assert_eq!(fake.calls(), "begin query rollback");
}

#[tokio::test]
async fn the_work_runs_again_after_a_conflict_or_a_lost_statement() {
    let (fake, space) = serve(vec![("query", lost()), ("commit", conflict())]).await;
    write_in_transaction(&space).await.unwrap();
    let expected = "begin query rollback begin query commit rollback begin query commit";
    assert_eq!(fake.calls(), expected);
}

#[tokio::test]
async fn a_commit_of_unknown_outcome_is_not_repeated() {
    let (fake, space) = serve(vec![("commit", lost())]).await;
    let error = write_in_transaction(&space).await.unwrap_err();
    assert_eq!((error.outcome, error.retryable), (Outcome::Unknown, false));
    assert_eq!(fake.calls(), "begin query commit rollback");
}

#[tokio::test]
#[allow(clippy::disallowed_methods, reason = "the future must be Send")]
async fn a_transaction_can_run_in_a_task() {
    let (fake, space) = serve(Vec::new()).await;
    let task = tokio::spawn(async move { write_in_transaction(&space).await });
    task.await.unwrap().unwrap();
    assert_eq!(fake.calls(), "begin query commit");
}
