//! The layer in front of the client port's services: authenticates each call, and ends the replies of
//! keys that are no longer valid.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use engram_api::base::access::{AccessFailure, Principal};
use engram_cluster::seams::BoxFuture;
use engram_cluster::telemetry::Observed;
use http_body::Frame;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::server::TcpConnectInfo;
use tower::Service as _;

use crate::services::Services;

/// How often the key of an open stream is checked. With the lease on keys, it stays below 2 seconds.
const RECHECK_PERIOD: Duration = Duration::from_millis(250);

pub(crate) fn remote_address(extensions: &http::Extensions) -> Option<SocketAddr> {
    extensions.get::<TcpConnectInfo>()?.remote_addr()
}

/// Routes are always ready, so they are called at once.
pub(crate) fn call(
    mut routes: Observed<Routes>,
    services: Arc<Services>,
    request: http::Request<Body>,
) -> BoxFuture<http::Response<Body>> {
    Box::pin(async move {
        let (mut head, body) = request.into_parts();
        // The HTTP door authenticates before it parses the body.
        if head.extensions.get::<Principal>().is_none() {
            let address = remote_address(&head.extensions);
            let principal = services
                .base
                .authenticate(head.uri.path(), &head.headers, address)
                .await;
            match principal {
                Ok(principal) => drop(head.extensions.insert(principal)),
                Err(status) => return status.into_http(),
            }
        }
        let principal = head.extensions.get::<Principal>();
        let revocable = principal.filter(|it| it.is_revocable()).cloned();
        let Ok(response) = routes.call(http::Request::from_parts(head, body)).await;
        match revocable {
            Some(principal) => {
                response.map(|body| Body::new(Revocable::new(body, services, principal)))
            }
            None => response,
        }
    })
}

/// A reply that ends with an error once its key is no longer valid. One that is ready at once sets no timer.
struct Revocable {
    body: Body,
    services: Arc<Services>,
    principal: Principal,
    next_check: Duration,
    timer: Option<BoxFuture<()>>,
    checked: Option<Duration>,
    /// Checks keep the lease alive. After a time without them, the reply waits for one renewal.
    renewal: Option<BoxFuture<()>>,
}

impl Revocable {
    fn new(body: Body, services: Arc<Services>, principal: Principal) -> Self {
        let next_check = services.base.seams().clock.monotonic() + RECHECK_PERIOD;
        Self {
            body,
            services,
            principal,
            next_check,
            timer: None,
            checked: None,
            renewal: None,
        }
    }
}

impl http_body::Body for Revocable {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let clock = &this.services.base.seams().clock;
        loop {
            if let Some(renewal) = &mut this.renewal {
                ready!(renewal.as_mut().poll(context));
                (this.renewal, this.next_check) = (None, Duration::ZERO);
                this.checked = Some(clock.monotonic());
            }
            let now = clock.monotonic();
            if now >= this.next_check && !this.body.is_end_stream() {
                (this.next_check, this.timer) = (now + RECHECK_PERIOD, None);
                let before = this.checked.replace(now);
                let was_idle = before.is_none_or(|at| now > at + 2 * RECHECK_PERIOD);
                let checked = this.services.base.recheck(&this.principal);
                if was_idle && checked == Err(AccessFailure::Unconfirmed) {
                    let services = this.services.clone();
                    this.renewal = Some(Box::pin(
                        async move { services.base.wait_for_lease().await },
                    ));
                    continue;
                }
                if let Err(failure) = checked {
                    // Dropping the service's stream ends its work.
                    this.body = Body::empty();
                    let mut trailers = http::HeaderMap::new();
                    let status = this.services.base.end_stream(&this.principal, failure);
                    let added = status.add_header(&mut trailers);
                    return Poll::Ready(Some(added.map(|()| Frame::trailers(trailers))));
                }
            }
            if let Poll::Ready(frame) = Pin::new(&mut this.body).poll_frame(context) {
                return Poll::Ready(frame);
            }
            let wait = this.next_check.saturating_sub(now);
            let timer = this.timer.get_or_insert_with(|| {
                let clock = Arc::clone(clock);
                Box::pin(async move { clock.sleep(wait).await })
            });
            ready!(timer.as_mut().poll(context));
            (this.next_check, this.timer) = (Duration::ZERO, None);
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
