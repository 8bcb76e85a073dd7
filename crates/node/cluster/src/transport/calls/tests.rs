use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use async_trait::async_trait;
use engram_core::types::NodeId;
use engram_proto::peer::spread_letter::Letter;
use engram_proto::peer::{Call, CallAnswer, SpreadAnswer, SpreadLetter, call, call_answer};
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use prost::Message as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tonic::Status;

use super::*;
use crate::routing::fakes::system_seams;
use crate::transport::{Peers, incoming};

const NODE: NodeId = NodeId(2);
const CLUSTER: [u8; 16] = [7; 16];

/// Sends a round back, except "fail" and "hang". It counts the calls that begin to hang, and that are dropped then.
struct Echo {
    hung: Semaphore,
    dropped: Semaphore,
}

struct Hanging<'a>(&'a Echo);

impl Drop for Hanging<'_> {
    fn drop(&mut self) {
        self.0.dropped.add_permits(1);
    }
}

#[async_trait]
impl CallHandler for Echo {
    async fn handle(&self, request: call::Request) -> Result<call_answer::Response, Status> {
        let reply = text_of(&request).clone();
        if reply == "hang" {
            let _hanging = Hanging(self);
            self.hung.add_permits(1);
            std::future::pending::<()>().await;
        }
        let refused = String::new();
        match reply == "fail" {
            true => Err(Status::invalid_argument("as asked")),
            false => Ok(call_answer::Response::Letter(SpreadAnswer {
                reply,
                refused,
            })),
        }
    }

    fn patience(&self, request: &call::Request) -> Duration {
        match text_of(request).starts_with(b"later") {
            true => service::PATIENCE_MIN,
            false => Duration::ZERO,
        }
    }
}

fn request(text: &str) -> call::Request {
    call::Request::Letter(SpreadLetter {
        letter: Some(Letter::Message(text.to_owned().into())),
        patience_millis: 0,
    })
}

fn text_of(request: &call::Request) -> &bytes::Bytes {
    match request {
        call::Request::Letter(SpreadLetter {
            letter: Some(Letter::Message(text)),
            ..
        }) => text,
        _ => panic!("only messages of spreads are sent here"),
    }
}

struct Rig {
    peers: Peers,
    echo: Arc<Echo>,
    /// Carries one connection to the server, and cuts it when it is aborted.
    wire: JoinHandle<()>,
    server: String,
}

#[allow(clippy::disallowed_methods, reason = "the test aborts a task")]
async fn rig() -> Rig {
    let seams = system_seams();
    let echo = Arc::new(Echo {
        hung: Semaphore::new(0),
        dropped: Semaphore::new(0),
    });
    let listener = seams.net.listen("127.0.0.1:0").await.unwrap();
    let server = listener.local_addr().unwrap().to_string();
    let service = CallService::new(seams.clone(), echo.clone());
    tokio::spawn(incoming(listener).for_each(move |accepted| {
        tokio::spawn(service.serve_frames(accepted.unwrap(), None, CLUSTER));
        std::future::ready(())
    }));
    let mut near = seams.net.listen("127.0.0.1:0").await.unwrap();
    let mut far = seams.net.connect(&server).await.unwrap();
    let peers = Peers::new(seams, NodeId(1), Some(CLUSTER));
    peers.set_address(NODE, near.local_addr().unwrap().to_string());
    let wire = tokio::spawn(async move {
        let (mut near, _) = near.accept().await.unwrap();
        drop(tokio::io::copy_bidirectional(&mut near, &mut far).await);
    });
    Rig {
        peers,
        echo,
        wire,
        server,
    }
}

impl Rig {
    async fn ask(&self, text: &str) -> Option<Result<String, String>> {
        Some(match self.peers.calls(NODE)?.call(request(text)).await? {
            Ok(call_answer::Response::Letter(it)) => {
                Ok(String::from_utf8(it.reply.into()).unwrap())
            }
            Ok(other) => panic!("not the answer to a letter: {other:?}"),
            Err(status) => Err(status.message().to_owned()),
        })
    }

    async fn until_it_hangs<T>(&self, call: impl Future<Output = T>) {
        tokio::select! {
            _ = call => panic!("it has ended"),
            hung = self.echo.hung.acquire() => hung.unwrap().forget(),
        }
    }
}

#[tokio::test]
async fn each_call_gets_its_own_answer_and_one_that_is_given_up_is_cancelled() {
    let rig = rig().await;
    {
        let mut hanging = pin!(rig.ask("hang"));
        rig.until_it_hangs(&mut hanging).await;
        let texts = Vec::from_iter((0..3 * QUEUED_MAX).map(|it| it.to_string()));
        let answers = join_all(texts.iter().map(|it| rig.ask(it))).await;
        assert!(answers.into_iter().eq(texts.into_iter().map(Ok).map(Some)));
        assert_eq!(rig.ask("fail").await, Some(Err("as asked".into())));
        assert_eq!(rig.echo.dropped.available_permits(), 0);
    }
    rig.echo.dropped.acquire().await.unwrap().forget();
}

#[tokio::test]
async fn answers_that_are_in_no_hurry_wait_for_each_other_and_delay_no_other() {
    let rig = rig().await;
    let asked = ["later 1", "later 2", "now"].map(|it| rig.ask(it));
    let answers: Vec<_> = FuturesUnordered::from_iter(asked).collect().await;
    let expected = ["now", "later 1", "later 2"].map(|it| Some(Ok(it.to_owned())));
    assert_eq!(answers, expected);

    let texts = Vec::from_iter((0..3 * QUEUED_MAX).map(|it| format!("later {it}")));
    let answers = join_all(texts.iter().map(|it| rig.ask(it))).await;
    assert!(answers.into_iter().eq(texts.into_iter().map(Ok).map(Some)));
}

#[tokio::test]
async fn notices_are_handled_and_not_answered() {
    let rig = rig().await;
    let stream = rig.peers.calls(NODE).unwrap();
    assert!(stream.notify(request("hang")) && stream.notify(request("hang")));
    rig.echo.hung.acquire_many(2).await.unwrap().forget();
    assert_eq!(rig.ask("after").await, Some(Ok("after".into())));
    assert_eq!(rig.echo.dropped.available_permits(), 0);

    let mut bytes = frames::greeting(CLUSTER);
    for number in [NOTICE, 1] {
        let request = Some(request("now"));
        let call = Call { number, request }.encode_to_vec();
        bytes.extend((call.len() as u32).to_le_bytes().into_iter().chain(call));
    }
    let mut connection = system_seams().net.connect(&rig.server).await.unwrap();
    connection.write_all(&bytes).await.unwrap();
    assert_eq!(connection.read_u8().await.unwrap(), frames::ACCEPTED);
    let heard = AtomicBool::new(false);
    let mut answers = frames::Reader::new(connection, ANSWER_BYTES_MAX, &heard);
    assert_eq!(answers.next::<CallAnswer>().await.unwrap().number, 1);
}

#[tokio::test]
async fn a_broken_stream_ends_its_calls_on_both_sides_and_is_replaced() {
    let rig = rig().await;
    let mut hanging = pin!(rig.ask("hang"));
    rig.until_it_hangs(&mut hanging).await;
    let first = rig.peers.calls(NODE).unwrap();
    rig.wire.abort();
    assert!(hanging.await.unwrap().is_err());
    rig.echo.dropped.acquire().await.unwrap().forget();
    assert!(first.is_broken());
    assert!(!rig.peers.calls(NODE).unwrap().is_broken());
    rig.peers.set_address(NODE, rig.server.clone());
    assert_eq!(rig.ask("again").await, Some(Ok("again".into())));
}

#[tokio::test]
async fn large_requests_and_those_whose_stream_is_declined_get_calls_of_their_own() {
    let large = "x".repeat(REQUEST_BYTES_MAX);
    assert_eq!(rig().await.ask(&large).await, None);
    let rig = rig().await;
    let peers = Peers::new(system_seams(), NodeId(1), Some([8; 16]));
    peers.set_address(NODE, rig.server.clone());
    let declined = Rig { peers, ..rig };
    for _ in 0..2 {
        assert_eq!(declined.ask("small").await, None);
    }
}

#[tokio::test]
async fn frames_carry_large_messages_and_end_at_a_wrong_cluster_or_length() {
    let rig = rig().await;
    let large = "x".repeat(REQUEST_BYTES_MAX - 100);
    assert_eq!(rig.ask(&large).await, Some(Ok(large)));
    let answer_to = async |bytes: Vec<u8>| {
        let mut connection = system_seams().net.connect(&rig.server).await.unwrap();
        connection.write_all(&bytes).await.unwrap();
        let mut answer = Vec::new();
        connection.read_to_end(&mut answer).await.unwrap();
        answer
    };
    assert!(answer_to(frames::greeting([8; 16])).await.is_empty());
    let too_long = [frames::greeting(CLUSTER), vec![0xff; 4]].concat();
    assert_eq!(answer_to(too_long).await, [frames::ACCEPTED]);
}
