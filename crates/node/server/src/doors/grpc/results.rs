//! The result of a statement as a stream of messages. The next part is taken only when the last has been sent.

use engram_api::Answers;
use engram_api::base::access::{Principal, rules};
use engram_proto::v1::{QueryRequest, QueryResponse};
use engram_query::{Messages, Progress, ReplyMemory, Rest, stream};
use futures::stream::try_unfold;
use tonic::{Request, Status};

use crate::services::Services;

type Ended = Result<Messages, Status>;

/// An error before the first rows is that of the call, so that clients can repeat it as any other.
pub async fn stream_query(
    services: &Services,
    head: Request<()>,
    mut request: QueryRequest,
) -> Result<Answers<QueryResponse>, Status> {
    let (base, room) = (services.base.clone(), services.query.clone());
    let first = stream(services.base.seams(), move |outlet| {
        Box::pin(async move {
            let call = base.begin(&head, rules::query(&request)).await?;
            let (call, caller) = (call.enter(&mut request)?, Principal::of(&head));
            let running = room.query::<Messages>(request, Some(outlet), call.deadlines(), &caller);
            let result = Box::pin(running).await;
            call.end(result)
        })
    });
    let sending = Sending::of(first.await)?;
    Ok(Box::pin(try_unfold(sending, Sending::next)))
}

struct Sending {
    messages: std::vec::IntoIter<QueryResponse>,
    memory: Option<ReplyMemory>,
    rest: Option<Rest<Messages, Ended>>,
}

impl Sending {
    fn of(progress: Progress<Messages, Ended>) -> Result<Self, Status> {
        let (Messages { messages, memory }, rest) = match progress {
            Progress::Part(part, rest) => (part, Some(rest)),
            Progress::End(last) => (last?, None),
        };
        Ok(Self {
            messages: messages.into_iter(),
            memory,
            rest,
        })
    }

    async fn next(mut self) -> Result<Option<(QueryResponse, Self)>, Status> {
        loop {
            if let Some(message) = self.messages.next() {
                return Ok(Some((message, self)));
            }
            drop(self.memory.take());
            let Some(rest) = self.rest.take() else {
                return Ok(None);
            };
            let lost = || Status::unavailable("the statement ended before its last row");
            self = Self::of(rest.next().await.ok_or_else(lost)?)?;
            if let Some(first) = self.messages.as_mut_slice().first_mut() {
                first.columns.clear();
            }
        }
    }
}
