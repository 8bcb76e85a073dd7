//! One call: attempts at one node after another until an answer, a final refusal or the deadline.

use std::any::Any;
use std::future::Future;
use std::time::Duration;

use engram_proto::v1;
use engram_proto::v1::call::Request as Asked;
use engram_proto::v1::call_answer::Answer as Answered;
use engram_proto::v1::cluster_client::ClusterClient;
use engram_proto::v1::edits_client::EditsClient;
use engram_proto::v1::memories_client::MemoriesClient;
use engram_proto::v1::packs_client::PacksClient;
use engram_proto::v1::scaling_client::ScalingClient;
use engram_proto::v1::spaces_client::SpacesClient;
use engram_types::model::HashSlot;
use engram_types::scope::split_space;
use futures::future::BoxFuture;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use tracing::debug;

use crate::MESSAGE_BYTES_MAX;
use crate::client::{Client, Inner};
use crate::error::{Error, Outcome, TLS_FAILED};
use crate::history::without_point;
use crate::machine::{self, Deadline};
use crate::pipeline::{alone, is_short};
use crate::pool::Target;
use crate::retry::{self, EmbedderPauses, Next, Safety};
use crate::routing::Found;
use crate::scopes::in_scope;

/// Longest wait for the cluster map; without it the request goes unrouted.
const LEARN_LIMIT: Duration = Duration::from_secs(1);

/// What is called, where it belongs and whether it may be repeated.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    /// For messages: what was being done.
    pub(crate) what: &'static str,
    pub(crate) route: Route<'a>,
    pub(crate) safety: Safety,
    pub(crate) patience: Patience,
}

/// How long an attempt may take.
#[derive(Clone, Copy)]
pub(crate) enum Patience {
    /// As the settings say: another node may be quicker.
    Short,
    /// Half of the call's time, if that is longer: the node may have much to work out.
    Half,
    /// As `Half`, for a batch of texts.
    Batch,
    /// All of it: the node itself waits for something.
    All,
}

impl Patience {
    /// Of the time `left`, where settings give an attempt so long.
    fn limit(self, attempt: Duration, left: Duration) -> Duration {
        match self {
            Self::Short => attempt.min(left),
            Self::Half | Self::Batch => attempt.max(left / 2).min(left),
            Self::All => left,
        }
    }

    /// Whether the call's time starts again after a pause for the rate limit of an embedding provider.
    fn outlasts_embedder_pauses(self) -> bool {
        matches!(self, Self::Batch | Self::All)
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Route<'a> {
    /// Any node.
    Any,
    /// The primary of this memory's partition.
    Memory { space: &'a str, id: &'a str },
    /// The partition of the scope that the name has. For a read without one, a node with read replicas.
    Space(&'a str),
    /// As `Space`. Without a scope, the node that is the primary of all partitions, if one is.
    Bulk(&'a str),
}

impl<'a> Call<'a> {
    pub(crate) fn read(what: &'static str, route: Route<'a>) -> Self {
        Self {
            what,
            route,
            safety: Safety::Read,
            patience: Patience::Short,
        }
    }

    pub(crate) fn write(what: &'static str, route: Route<'a>) -> Self {
        Self {
            what,
            route,
            safety: Safety::Repeatable,
            patience: Patience::Short,
        }
    }

    /// A write that is not repeated after an unknown outcome, so its attempt gets all the time.
    pub(crate) fn once(what: &'static str, route: Route<'a>) -> Self {
        Self {
            safety: Safety::Once,
            ..Self::waiting(what, route)
        }
    }

    /// A read for which the node waits until others have come so far.
    pub(crate) fn waiting(what: &'static str, route: Route<'a>) -> Self {
        Self {
            patience: Patience::All,
            ..Self::read(what, route)
        }
    }

    /// The same for which a node may have much to work out.
    pub(crate) fn large(self) -> Self {
        Self {
            patience: Patience::Half,
            ..self
        }
    }
}

/// The future of a call whose attempts all send the same request.
macro_rules! send {
    ($client:expr, $request:ident, $call:ident, $($service:ident)::+.$method:ident) => {
        $client.call(
            $call,
            |_| $request.to_owned(),
            |channel, request| async move { $($service)::+(channel).$method(request).await },
        )
    };
}

/// As `send`, without telling the node the attempt's time limit, which would end a long stream.
macro_rules! open_stream {
    ($client:expr, $request:ident, $call:ident, $service:ident.$method:ident) => {
        $client.call(
            $call,
            |_| $request.clone(),
            |channel, mut request| async move {
                request.metadata_mut().remove("grpc-timeout");
                $service(channel).$method(request).await
            },
        )
    };
}

/// Sends a read of a space with the session's token, and adds the token of the answer to the session.
macro_rules! send_read {
    ($space:ident, $request:ident, $call:expr, $service:ident.$method:ident) => {{
        $request.space.clone_from(&$space.name);
        $request.token = $space.session_for($request.token, $request.consistency);
        let sent = $space.client.call(
            $call,
            |_| $request.clone(),
            |channel, request| {
                let remote = |request| async move { $service(channel).$method(request).await };
                $space.client.inner.read(request, remote)
            },
        );
        let answer = sent.await?;
        $space.client.absorb(answer.token.as_ref());
        Ok(answer)
    }};
}

/// Sends a write to a space with one request id for all attempts, and adds the token of the answer to the session.
macro_rules! send_write {
    ($space:ident, $request:ident, $call:expr, $service:ident.$method:ident) => {{
        let call = $call;
        let ticket = $space.client.ticket(call.what).await?;
        $request.space.clone_from(&$space.name);
        let sent = $space.client.call(
            call,
            |retried| {
                let mut request = $request.clone();
                request.request = Some(ticket.id(retried));
                request
            },
            |channel, request| async move { $service(channel).$method(request).await },
        );
        let answer = sent.await?;
        $space.client.absorb(answer.token.as_ref());
        Ok(answer)
    }};
}

pub(crate) use {open_stream, send, send_read, send_write};

pub(crate) fn edits(channel: Channel) -> EditsClient<Channel> {
    EditsClient::new(channel)
}

pub(crate) fn memories(channel: Channel) -> MemoriesClient<Channel> {
    MemoriesClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

pub(crate) fn packs(channel: Channel) -> PacksClient<Channel> {
    PacksClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

pub(crate) fn spaces(channel: Channel) -> SpacesClient<Channel> {
    SpacesClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

pub(crate) fn cluster(channel: Channel) -> ClusterClient<Channel> {
    ClusterClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// What a call remembers from its failed attempts.
#[derive(Default)]
struct History {
    attempts: u32,
    unknown: bool,
    /// Whether the latest attempt followed a hint.
    followed: bool,
    /// What the last refusal asked to wait at least.
    pause: Duration,
    embedder_pauses: EmbedderPauses,
    tls_failures: usize,
}

type AnyAnswer = Box<dyn Any + Send>;
type Attempt<'a> =
    Box<dyn Fn(Target, Duration, bool) -> BoxFuture<'a, Result<AnyAnswer, Status>> + Send + 'a>;

fn restore<R: 'static>(answer: AnyAnswer) -> R {
    match answer.downcast() {
        Ok(answer) => *answer,
        Err(_) => unreachable!("a call gets the answer of its own attempt"),
    }
}

impl Client {
    /// Runs a call. `request` makes the message of an attempt; its argument says whether it is a
    /// repetition.
    ///
    /// # Cancel safety
    /// Dropping the future leaves the outcome of a mutation unknown.
    pub(crate) async fn call<Q, R: Send + 'static, F>(
        &self,
        call: Call<'_>,
        request: impl Fn(bool) -> Q + Sync,
        send: impl Fn(Channel, Request<Q>) -> F + Sync,
    ) -> Result<R, Error>
    where
        F: Future<Output = Result<Response<R>, Status>> + Send,
    {
        let answer = self.erased_attempts(
            call,
            Box::new(|target, limit, retried| {
                let request = self.inner.envelope(request(retried), limit);
                let sent = send(target.channel, request);
                Box::pin(async move { Ok(Box::new(sent.await?.into_inner()) as AnyAnswer) })
            }),
        );
        Ok(restore(answer.await?))
    }

    /// As [`Self::call`], for the calls that may share a stream.
    pub(crate) fn short_call<'a>(
        &'a self,
        call: Call<'a>,
        request: impl Fn(bool) -> Asked + Send + Sync + 'a,
    ) -> BoxFuture<'a, Result<Answered, Error>> {
        self.erased_short_call(call, Box::new(request))
    }

    fn erased_short_call<'a>(
        &'a self,
        call: Call<'a>,
        request: Box<dyn Fn(bool) -> Asked + Send + Sync + 'a>,
    ) -> BoxFuture<'a, Result<Answered, Error>> {
        let inner = &*self.inner;
        // A stream that is open already lacks the header of a restore.
        let pipelined = self.settings.pipelined && inner.restore_run.get().is_none();
        Box::pin(self.attempts(call, move |target, limit, retried| {
            let request = request(retried);
            async move {
                let authorization = inner.authorization.as_ref();
                let place = match pipelined && is_short(&request) {
                    true => inner.pipelines.place(&target, authorization),
                    false => None,
                };
                if let Some(place) = place {
                    return place.call(request, limit).await;
                }
                let envelope = |message| inner.envelope(message, limit);
                Box::pin(alone(target.channel, request, envelope)).await
            }
        }))
    }

    /// Attempts at one node after another. Each is told its limit, and whether it is a repetition.
    pub(crate) async fn attempts<R: Send + 'static, F>(
        &self,
        call: Call<'_>,
        attempt: impl Fn(Target, Duration, bool) -> F + Sync,
    ) -> Result<R, Error>
    where
        F: Future<Output = Result<R, Status>> + Send,
    {
        let answer = self.erased_attempts(
            call,
            Box::new(|target, limit, retried| {
                let attempted = attempt(target, limit, retried);
                Box::pin(async move { Ok(Box::new(attempted.await?) as AnyAnswer) })
            }),
        );
        Ok(restore(answer.await?))
    }

    /// Neither generic nor `async`, so that the loop is compiled once, and not for each call in each crate.
    fn erased_attempts<'a>(
        &'a self,
        call: Call<'a>,
        attempt: Attempt<'a>,
    ) -> BoxFuture<'a, Result<AnyAnswer, Error>> {
        Box::pin(self.repeat(call, attempt))
    }

    async fn repeat(&self, call: Call<'_>, attempt: Attempt<'_>) -> Result<AnyAnswer, Error> {
        let mut deadline = Deadline::after(self.settings.deadline);
        let mut history = History::default();
        self.inner.contact.begin();
        let mut target = self.target(call, None, deadline).await?;
        loop {
            let usual = self.settings.attempt;
            let limit = call.patience.limit(usual, deadline.remaining());
            let attempted = attempt(target.clone(), limit, history.attempts > 0);
            let error = match machine::within(limit, attempted).await {
                Some(Ok(answer)) => {
                    self.inner.pool.answered(&target.address);
                    self.inner.budget.succeeded();
                    self.inner.contact.answered();
                    return Ok(answer);
                }
                Some(Err(status)) => {
                    history.pause = engram_proto::errors::retry_after(&status);
                    Error::from_status(&status, &target.address)
                }
                None => Error::timed_out(&format!("{} at {}", call.what, target.address), limit),
            };
            debug!(what = call.what, node = %target.address, %error, "attempt failed");
            self.note_failure(call.route, &target, &error);
            self.inner.contact.failed(&error);
            if call.patience.outlasts_embedder_pauses()
                && history.embedder_pauses.take(&error, history.pause)
            {
                deadline = Deadline::after(self.settings.deadline.saturating_add(history.pause));
            }
            target = self.settle(call, &mut history, error, deadline).await?;
        }
    }

    /// Waits until the next attempt and returns its node, or ends the call with the error to report.
    async fn settle(
        &self,
        call: Call<'_>,
        history: &mut History,
        mut error: Error,
        deadline: Deadline,
    ) -> Result<Target, Error> {
        if !self.settings.routing {
            // It may name a node that this client cannot reach.
            error.leader_hint = None;
        }
        if error.code == TLS_FAILED {
            // Waiting does not help, so each node is tried once.
            history.tls_failures += 1;
            error.retryable = history.tls_failures < self.inner.pool.nodes();
        }
        let next = retry::next(&error, call.safety, history.attempts, history.followed);
        let pause = std::mem::take(&mut history.pause);
        let wait = match next {
            Next::GiveUp => None,
            Next::Follow => Some(Duration::ZERO),
            Next::Wait(limit) => Some(pause.saturating_add(self.inner.source.jittered(limit))),
        };
        error.outcome = retry::outcome(&error, history.unknown, call.safety);
        let needed = retry::time_needed(self.settings.deadline, pause);
        let fits = |wait: &Duration| wait.saturating_add(needed) < deadline.remaining();
        let Some(wait) = wait.filter(fits) else {
            return Err(error);
        };
        // Waiting for a rate limit is no sign of a failing cluster, and failing at once would invite more calls.
        let is_paced = !pause.is_zero() && self.inner.budget.most() > 0;
        if !is_paced && !self.inner.budget.take() {
            let limit = self.inner.budget.most();
            error.message = format!(
                "{}; the client's budget of {limit} retries is exhausted",
                error.message
            );
            return Err(error);
        }
        history.unknown |= error.outcome == Outcome::Unknown;
        history.attempts += 1;
        history.followed = error.leader_hint.is_some();
        machine::sleep(wait).await;
        let hint = error.leader_hint.clone();
        let target = self.target(call, hint, deadline).await?;
        // The sleep may have ended late, and learning the route takes time too.
        match needed < deadline.remaining() {
            true => Ok(target),
            false => Err(error),
        }
    }

    /// The node for the next attempt: the hinted one, else the primary, else any.
    pub(crate) async fn target(
        &self,
        call: Call<'_>,
        hint: Option<String>,
        deadline: Deadline,
    ) -> Result<Target, Error> {
        let preferred = match hint {
            None if self.settings.routing => self.routed(call, deadline).await,
            hint => hint,
        };
        self.inner.pool.pick(preferred.as_deref())
    }

    async fn routed(&self, call: Call<'_>, deadline: Deadline) -> Option<String> {
        let (name, id) = match call.route {
            Route::Any => return None,
            Route::Memory { space, id } => (space, Some(id)),
            Route::Space(space) | Route::Bulk(space) => (space, None),
        };
        let is_read = matches!(call.safety, Safety::Read);
        let slot = split_space(name).1.or(id).map(HashSlot::of);
        if slot.is_none() && !is_read && matches!(call.route, Route::Space(_)) {
            return None;
        }
        let find = || self.inner.routes.find(without_point(name), slot, is_read);
        if let Found::Route(address) = find() {
            return address;
        }
        // The attempt needs time too.
        let limit = (deadline.remaining() / 2).min(LEARN_LIMIT);
        // Boxed: it is rare, and most of what a call would take.
        Box::pin(self.learn(name, limit)).await;
        match find() {
            Found::Route(address) => address,
            Found::Learn => None,
        }
    }

    /// Learns the map of a space; when another caller is at it, or it fails, leaves it as it is.
    async fn learn(&self, name: &str, limit: Duration) {
        let Ok(_learning) = self.inner.routes.learning.try_lock() else {
            return;
        };
        let Ok(target) = self.inner.pool.pick(None) else {
            return;
        };
        let (inner, space) = (&*self.inner, without_point(name));
        // Half of the time: the node waits for others no longer than it is told that it may.
        let asked = async {
            // A key may be confined to the scope.
            let name = in_scope(space, split_space(name).1);
            let request = inner.envelope(v1::GetLayoutRequest { space: name }, limit / 2);
            let mut scaling = ScalingClient::new(target.channel.clone());
            scaling.get_layout(request).await.map(Response::into_inner)
        };
        match machine::within(limit, asked).await {
            Some(Ok(layout)) => {
                inner.pool.learn(layout.addresses.values().cloned());
                inner.routes.learned(space, layout);
                return;
            }
            // Asking again every second would use up a low rate limit.
            Some(Err(status)) if !engram_proto::errors::retry_after(&status).is_zero() => {
                self.inner.routes.learned(space, v1::Layout::default());
                return;
            }
            Some(Err(status)) => {
                let error = Error::from_status(&status, &target.address);
                if error.is_connection() {
                    self.inner.pool.failed(&target.address);
                }
                debug!(%error, "the cluster map could not be learned");
            }
            None => self.inner.pool.failed(&target.address),
        }
        self.inner.routes.not_learned(space);
    }

    /// Connections that failed are passed over; a map that led astray is learned again.
    pub(crate) fn note_failure(&self, route: Route<'_>, target: &Target, error: &Error) {
        let unreachable = error.rules_out_node();
        if unreachable {
            self.inner.pool.failed(&target.address);
        }
        if let Route::Memory { space, .. } | Route::Space(space) | Route::Bulk(space) = route
            && (unreachable || error.leader_hint.is_some())
        {
            self.inner.routes.stale(without_point(space));
        }
    }
}

impl Inner {
    /// One attempt. In local mode gRPC would take longer than a read of few memories.
    pub(crate) async fn read<Q: Send + 'static, R: 'static, F>(
        &self,
        request: Request<Q>,
        remote: impl FnOnce(Request<Q>) -> F,
    ) -> Result<Response<R>, Status>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let Some(node) = self.source.direct() else {
            return Box::pin(remote(request)).await;
        };
        let (metadata, extensions, message) = request.into_parts();
        let head = Request::from_parts(metadata, extensions, ());
        let answer = node.read(head, Box::new(message)).await?.downcast();
        let answer = answer.map_err(|_| Status::internal("the response has the wrong type"))?;
        Ok(Response::new(*answer))
    }

    /// A message with the caller's credentials and the time that it has.
    pub(crate) fn envelope<Q>(&self, message: Q, limit: Duration) -> Request<Q> {
        let mut request = self.streaming_envelope(message);
        request.set_timeout(limit);
        request
    }

    /// The same without a limit, for streams that live as long as there is progress.
    pub(crate) fn streaming_envelope<Q>(&self, message: Q) -> Request<Q> {
        let mut request = Request::new(message);
        if let Some(authorization) = &self.authorization {
            request
                .metadata_mut()
                .insert("authorization", authorization.clone());
        }
        if let Some(run) = self.restore_run.get() {
            (request.metadata_mut()).insert(crate::RESTORE_HEADER, (*run).into());
        }
        request
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::Arc;

    use super::*;
    use crate::machine::{Connecting, Machine};

    /// No connection is ever made, or refused.
    struct Unplugged;

    impl Machine for Unplugged {
        fn wall_millis(&self) -> u64 {
            0
        }

        fn fill_random(&self, _: &mut [u8]) {}

        fn connect(&self, _: &str) -> Connecting {
            Box::pin(pending())
        }
    }

    fn client() -> Client {
        let builder = Client::builder().machine(Arc::new(Unplugged));
        let builder = builder.endpoints(["a.invalid:1", "b.invalid:1"]);
        builder.deadline(LEARN_LIMIT).build().unwrap()
    }

    /// A write whose first attempt is refused when `delay` ends, and whose second one hangs.
    async fn assert_refused<F: Future + Send>(delay: impl Fn(Duration) -> F + Sync) {
        let (client, delay) = (client(), &delay);
        let attempt = |_, limit, retried| async move {
            if retried {
                pending::<()>().await;
            }
            delay(limit).await;
            let cause = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
            let mut status = Status::unavailable("refused");
            status.set_source(Arc::new(cause));
            Err::<(), _>(status)
        };
        let call = client.attempts(Call::write("test", Route::Any), attempt);
        let error = call.await.unwrap_err();
        assert_eq!(error.code, "CONNECTION_REFUSED");
        assert_eq!(error.outcome, Outcome::NotApplied);
    }

    #[tokio::test(start_paused = true)]
    async fn no_attempt_begins_just_before_the_deadline() {
        let left = Duration::from_millis(80);
        assert_refused(|limit| machine::sleep(limit.saturating_sub(left))).await;
    }

    #[tokio::test(start_paused = true)]
    async fn no_attempt_begins_after_a_wait_that_ended_late() {
        let mut call = Box::pin(assert_refused(|_| async {}));
        if futures::FutureExt::now_or_never(&mut call).is_none() {
            machine::sleep(LEARN_LIMIT).await;
            call.await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn learning_the_route_leaves_time_for_the_attempt() {
        let (client, call) = (client(), Call::write("test", Route::Bulk("s")));
        let limit = client.attempts(call, |_, limit, _| async move { Ok(limit) });
        assert!(!limit.await.unwrap().is_zero());
    }

    #[test]
    fn large_work_may_take_half_of_the_time_and_never_more_than_is_left() {
        let limit = |patience: Patience, left| {
            let limit = patience.limit(Duration::from_secs(5), Duration::from_secs(left));
            limit.as_secs()
        };
        for (left, short, half, all) in [(3, 3, 3, 3), (10, 5, 5, 10), (60, 5, 30, 60)] {
            assert_eq!(limit(Patience::Short, left), short);
            assert_eq!(limit(Patience::Half, left), half);
            assert_eq!(limit(Patience::All, left), all);
        }
    }
}
