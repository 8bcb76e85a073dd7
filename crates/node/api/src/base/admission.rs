//! What every call passes first: a place among the calls under way, a deadline, its space, and for
//! mutations a request id.

use std::pin::pin;
use std::time::Duration;

use engram_cluster::control::{ClusterMap, PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, ReadError};
use engram_cluster::seams::Seams;
use engram_cluster::telemetry;
use engram_core::scope::{Scope, split_space};
use engram_core::types::ClientId;
use engram_proto::v1;
use futures::future::{BoxFuture, pending, select};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Request, Status};

use super::access::rules::Need;
use super::access::{Principal, Receipt};
use super::failure::{Failure, HistoryFailure};
use super::input::Requester;
use super::past::POINT_SEPARATOR;
use super::scopes::{self, Ids, ScopedRequest};
use super::token::Freshness;
use super::{Base, status};
use crate::{REQUESTS_IN_FLIGHT_MAX, WAIT_DEFAULT, WAIT_MAX};

/// What a server keeps of a call's time, so that its answer arrives before the caller gives up.
const RETURN_TRIP: Duration = Duration::from_millis(50);

/// Longest wait for a node's map to show a space that it does not know: another node may have
/// created it a moment ago.
const SPACE_WAIT: Duration = Duration::from_millis(500);

/// Requests that one identity of the server makes, fewer than a partition remembers.
const COUNTERS_PER_IDENTITY: u64 = 512;
/// How long it is used: partitions forget those that have not written to them for long.
const IDENTITY_KEPT: Duration = Duration::from_secs(60);

/// A call that was let in.
pub struct Admitted {
    pub deadline: Deadline,
    /// When its client stops waiting, which can be later.
    client_waits: Deadline,
    /// When it came, in the node's monotonic time.
    at: Duration,
    _permit: OwnedSemaphorePermit,
}

/// A call that was authorized and admitted.
pub struct Call<'a> {
    services: &'a Base,
    operation: &'static str,
    receipt: Receipt,
    admitted: Admitted,
    /// As the request names it, and once it is checked.
    scope: (Option<String>, Option<Scope>),
}

impl Call<'_> {
    pub fn deadline(&self) -> Deadline {
        self.admitted.deadline
    }

    /// The deadline, and how far a statement that commits batches may postpone it.
    pub fn deadlines(&self) -> [Deadline; 2] {
        [self.admitted.deadline, self.admitted.client_waits]
    }

    /// Translates the request, if it names a scope.
    pub fn enter(mut self, request: &mut dyn ScopedRequest) -> Result<Self, Status> {
        match self.services.enter_scope(self.scope.0.as_deref(), request) {
            Ok(scope) => self.scope.1 = scope,
            Err(failure) => return Err(self.fail(&failure)),
        }
        Ok(self)
    }

    /// Ends the call, which is counted, timed and audited.
    pub fn finish<T: Ids>(self, result: Result<T, Failure>) -> Result<T, Status> {
        let result = result.map(|reply| scopes::leave(self.scope.1.as_ref(), reply));
        self.end(result)
    }

    /// As [`Self::finish`], for a reply whose ids need no translation.
    pub fn end<T>(self, result: Result<T, Failure>) -> Result<T, Status> {
        match result {
            Ok(reply) => {
                self.succeed();
                Ok(reply)
            }
            Err(failure) => Err(self.fail(&failure)),
        }
    }

    fn succeed(self) {
        self.measure("OK");
        self.receipt.finish(None);
    }

    fn fail(self, failure: &Failure) -> Status {
        self.measure(status::code(failure));
        let status = self.services.status(failure);
        self.receipt.finish(Some(&status));
        status
    }

    fn measure(&self, code: &'static str) {
        let now = self.services.router().seams().clock.monotonic();
        let (method, took) = (self.operation, now.saturating_sub(self.admitted.at));
        metrics::counter!("engram_requests_total", "method" => method, "code" => code).increment(1);
        metrics::histogram!("engram_request_seconds", "method" => method).record(took);
    }
}

impl Base {
    /// Admits a call whose client waits so long, if it said so. Fails when too many calls are under way.
    fn admit_operation(
        &self,
        operation: &str,
        wait: Option<Duration>,
    ) -> Result<Admitted, Failure> {
        self.check_fitness(operation)?;
        let (wait, patience) = (wait_of(wait), patience_of(wait));
        let permit = std::sync::Arc::clone(&self.state.requests).try_acquire_owned();
        let permit = permit.map_err(|_| {
            metrics::counter!("engram_requests_refused_total").increment(1);
            Failure::Busy {
                what: "requests",
                limit: REQUESTS_IN_FLIGHT_MAX,
            }
        })?;
        let at = self.router().seams().clock.monotonic();
        Ok(Admitted {
            deadline: self.router().deadline(wait),
            client_waits: self.router().deadline(patience),
            at,
            _permit: permit,
        })
    }

    /// The places of calls, to be counted.
    pub fn call_places(&self) -> std::sync::Arc<Semaphore> {
        std::sync::Arc::clone(&self.state.requests)
    }

    /// A place among the calls under way, waited for.
    ///
    /// # Errors
    /// When the server is going away.
    pub(crate) async fn place(&self) -> Result<OwnedSemaphorePermit, Failure> {
        let places = std::sync::Arc::clone(&self.state.requests);
        places.acquire_owned().await.map_err(|_| Failure::Busy {
            what: "requests",
            limit: REQUESTS_IN_FLIGHT_MAX,
        })
    }

    /// Authorizes and admits a call. Boxed, so that each operation's future does not compile it again.
    pub fn begin<'s: 'a, 'a>(
        &'s self,
        head: &'a Request<()>,
        need: Need<'a>,
    ) -> BoxFuture<'a, Result<Call<'s>, Status>> {
        Box::pin(async move {
            let operation = (need.operation, need.scope);
            let receipt = self.authorize(&Principal::of(head), need).await?;
            self.begin_authorized(operation, receipt, given_wait(head))
        })
    }

    pub fn begin_authorized(
        &self,
        (operation, scope): (&'static str, Option<&str>),
        receipt: Receipt,
        wait: Option<Duration>,
    ) -> Result<Call<'_>, Status> {
        let admitted = self.admit_operation(operation, wait);
        Ok(Call {
            services: self,
            operation,
            receipt,
            scope: (scope.map(str::to_owned), None),
            admitted: admitted.map_err(|failure| self.status(&failure))?,
        })
    }

    pub fn status(&self, failure: &Failure) -> Status {
        telemetry::note_failure(status::code(failure));
        status::status(failure, &self.router().map())
    }

    /// The space of that name, narrowed to the scope that it may name. One that was created a moment ago is waited for.
    ///
    /// # Errors
    /// When there is none.
    pub(crate) async fn space(
        &self,
        name: &str,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        self.check_packed_name(name)?;
        let (name, scope) = scopes::parse(name)?;
        if let Some(space) = self.router().map().space(name) {
            telemetry::note_space(name);
            return Ok(space.clone().narrowed_to(scope.as_ref()));
        }
        if name.contains(POINT_SEPARATOR) {
            return Err(HistoryFailure::PastIsReadOnly(name.to_owned()).into());
        }
        // No space is on its way to a pack.
        if self.pack().is_none() {
            Box::pin(self.catch_up_for(name, deadline)).await;
        }
        let map = self.router().map();
        let space = map.space(name).ok_or_else(|| Failure::UnknownSpace {
            name: name.to_owned(),
        })?;
        // The call was authorized before this node knew the space.
        let mut restores = space.extensions.restores.iter();
        if let Some(restore) = restores.find(|it| it.scope.is_empty()) {
            return Err(Failure::unfinished(name, restore));
        }
        telemetry::note_space(name);
        Ok(space.clone().narrowed_to(scope.as_ref()))
    }

    /// Waits until this node's map shows the space or is confirmed as current, but at most [`SPACE_WAIT`].
    async fn catch_up_for(&self, name: &str, deadline: Deadline) {
        let router = self.router();
        let wait = deadline.left(router.seams()).min(SPACE_WAIT);
        let shown = self.wait_for_map(router.deadline(wait), |map| map.space(name).is_some());
        let confirmed = async {
            if !router.confirm_map(wait).await {
                pending::<()>().await;
            }
        };
        select(pin!(shown), pin!(confirmed)).await;
    }

    /// As [`Self::space`], for a read, which may name a point in the past. A session that has seen a partition which this node's map does
    /// not know yet is not shown what that map has under the name: it may have been dropped since.
    ///
    /// # Errors
    /// When there is none, or the map does not come to know the partition in time.
    pub async fn space_for(
        &self,
        name: &str,
        freshness: &Freshness,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        if let Some(partition) = freshness.newest_partition()
            && !self
                .wait_for_map(deadline, |map| {
                    let is_seen = |(_, child): (_, PartitionRecord)| freshness.names(child.id);
                    map.next_partition > partition.0 && !map.pending_children().any(is_seen)
                })
                .await
        {
            let cause = "the partition is not in this node's cluster map yet".into();
            return Err(Failure::Read(ReadError::Behind { partition, cause }));
        }
        self.check_packed_name(name)?;
        match split_space(name).0.contains(POINT_SEPARATOR) {
            true => Box::pin(self.revision(name, deadline)).await,
            false => self.space(name, deadline).await,
        }
    }

    /// Waits until this node's map is as wanted; false when the deadline came first.
    pub(crate) async fn wait_for_map(
        &self,
        deadline: Deadline,
        wanted: impl Fn(&ClusterMap) -> bool + Send,
    ) -> bool {
        let seams = self.router().seams();
        let mut map = self.router().watch_map();
        let reached = map.wait_for(|map| wanted(map));
        let waited = seams.timeout(deadline.left(seams), reached).await;
        matches!(waited, Ok(Ok(_)))
    }

    /// Who asks: the client, or this server in the name of one that cannot repeat its call.
    ///
    /// # Errors
    /// When the client's request id cannot be used.
    pub fn requester(&self, id: Option<&v1::RequestId>) -> Result<Requester, Failure> {
        let seams = self.router().seams();
        match id {
            Some(id) => Ok(Requester::from_client(id, seams.clock.wall_millis())?),
            None => Ok(self.state.own.next(seams)),
        }
    }
}

/// The `grpc-timeout` of a call.
fn given_wait<T>(request: &Request<T>) -> Option<Duration> {
    let header = request.metadata().get("grpc-timeout")?;
    parse_timeout(header.to_str().ok()?)
}

/// The time that a client gave its call, less what the answer needs to get back.
fn patience_of(given: Option<Duration>) -> Duration {
    given.map_or(WAIT_DEFAULT, |wait| {
        wait.saturating_sub(RETURN_TRIP.min(wait / 10))
    })
}

/// How long a call may take.
fn wait_of(given: Option<Duration>) -> Duration {
    patience_of(given).min(WAIT_MAX)
}

/// At most 8 digits and a unit (the gRPC protocol over HTTP/2).
pub fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if !(1..=8).contains(&digits.len()) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let count: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(count * 3_600)),
        "M" => Some(Duration::from_secs(count * 60)),
        "S" => Some(Duration::from_secs(count)),
        "m" => Some(Duration::from_millis(count)),
        "u" => Some(Duration::from_micros(count)),
        "n" => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

/// Request ids for calls that bring none. An identity is left after so few requests that its
/// oldest can never fall below what partitions remember of it, and so soon that none forgets it.
#[derive(Default)]
pub(crate) struct OwnRequests {
    /// And when it was new.
    current: Mutex<Option<(Requester, Duration)>>,
}

impl OwnRequests {
    fn next(&self, seams: &Seams) -> Requester {
        let now = seams.clock.monotonic();
        let mut current = self.current.lock();
        let usable = current.filter(|(last, since)| {
            last.counter < COUNTERS_PER_IDENTITY && now.saturating_sub(*since) < IDENTITY_KEPT
        });
        let (next, since) = match usable {
            Some((last, since)) => {
                let counter = last.counter + 1;
                (Requester { counter, ..last }, since)
            }
            None => {
                let first = Requester {
                    client: new_client(seams),
                    counter: 1,
                    retried: false,
                    checks_restores: false,
                };
                (first, now)
            }
        };
        *current = Some((next, since));
        next
    }
}

/// A fresh UUIDv7.
fn new_client(seams: &Seams) -> ClientId {
    let mut random = [0; 10];
    seams.entropy.fill(&mut random);
    let millis = seams.clock.wall_millis();
    ClientId(
        uuid::Builder::from_unix_timestamp_millis(millis, &random)
            .into_uuid()
            .into_bytes(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_grpc_writes_them() {
        assert_eq!(parse_timeout("250m"), Some(Duration::from_millis(250)));
        assert_eq!(parse_timeout("7S"), Some(Duration::from_secs(7)));
        assert_eq!(
            parse_timeout("99999999H"),
            Some(Duration::from_secs(99_999_999 * 3_600))
        );
        for bad in ["", "m", "1", "-1S", "123456789S", "1x", "1.5S", "é"] {
            assert_eq!(parse_timeout(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn a_call_has_a_deadline_whatever_it_says() {
        let mut request = Request::new(());
        assert_eq!(wait_of(given_wait(&request)), WAIT_DEFAULT);
        request
            .metadata_mut()
            .insert("grpc-timeout", "9H".parse().unwrap());
        assert_eq!(wait_of(given_wait(&request)), WAIT_MAX);
        request
            .metadata_mut()
            .insert("grpc-timeout", "1S".parse().unwrap());
        assert_eq!(wait_of(given_wait(&request)), Duration::from_millis(950));
    }
}
