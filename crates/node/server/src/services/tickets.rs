//! Tickets, each of which admits one HTTP/JSON request (ADR 0021).
//!
//! A browser repeats a request whose connection breaks, and does not tell the page. Both copies have the same ticket.
//! Only the node that issued a ticket redeems it, so the copies may reach different nodes.
//!
//! What must hold: a ticket is redeemed at most once. A node that is not sure refuses it.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::peer_method::{PeerMethod, call_peer};
use engram_api::base::status::ticket_refused;
use engram_cluster::seams::BoxFuture;
use engram_core::types::NodeId;
use futures::future::ready;
use parking_lot::Mutex;
use tonic::Status;

use super::Services;

/// Used tickets that a node remembers. It refuses a ticket that was issued before all of them.
const USED_TICKETS_MAX: usize = 65_536;
/// How long another node may take to redeem its ticket.
const REDEEM_WAIT_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket {
    node: NodeId,
    /// Random for each start of the node, because a restart forgets the used tickets.
    run: u128,
    serial: u64,
    /// Random, so that nobody can use up the ticket of another caller.
    secret: u128,
}

impl Ticket {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, '-');
        Some(Self {
            node: NodeId(parts.next()?.parse().ok()?),
            run: u128::from_str_radix(parts.next()?, 16).ok()?,
            serial: parts.next()?.parse().ok()?,
            secret: u128::from_str_radix(parts.next()?, 16).ok()?,
        })
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (node, run, serial, secret) = (self.node.0, self.run, self.serial, self.secret);
        write!(formatter, "{node}-{run:x}-{serial}-{secret:x}")
    }
}

/// The tickets of this node. One that is never used takes no memory.
#[derive(Default)]
pub(super) struct Tickets(Mutex<State>);

#[derive(Default)]
struct State {
    run: Option<u128>,
    issued: u64,
    /// Serials and secrets.
    used: BTreeSet<(u64, u128)>,
}

impl Tickets {
    fn issue(&self, node: NodeId, random: impl Fn() -> u128) -> Ticket {
        let mut state = self.0.lock();
        state.issued += 1;
        Ticket {
            node,
            run: *state.run.get_or_insert_with(&random),
            serial: state.issued,
            secret: random(),
        }
    }

    /// Returns whether this is certainly the first use of the ticket.
    fn redeem(&self, ticket: Ticket) -> bool {
        let (mut state, entry) = (self.0.lock(), (ticket.serial, ticket.secret));
        let is_own = state.run == Some(ticket.run) && ticket.serial <= state.issued;
        if !is_own || !state.used.insert(entry) {
            return false;
        }
        // A forgotten ticket is older than all in the full set, so it is the one that leaves again.
        state.used.len() <= USED_TICKETS_MAX || state.used.pop_first() != Some(entry)
    }
}

impl Services {
    pub(crate) fn issue_ticket(&self) -> Ticket {
        let random = || u128::from_be_bytes(self.base.seams().random_id());
        self.for_peers
            .tickets
            .issue(self.base.router().local(), random)
    }

    /// Succeeds at most once for a ticket, on all nodes together.
    pub(crate) async fn redeem_ticket(&self, ticket: Ticket) -> Result<(), Status> {
        let is_first = match ticket.node == self.base.router().local() {
            true => Some(self.for_peers.tickets.redeem(ticket)),
            false => self.ask_issuer(ticket).await,
        };
        let cause = match is_first {
            Some(true) => return Ok(()),
            Some(false) => "its ticket has been used, or its node no longer knows the ticket",
            None => "the node that issued its ticket does not answer",
        };
        Err(ticket_refused(cause))
    }

    async fn ask_issuer(&self, ticket: Ticket) -> Option<bool> {
        let channel = self.base.inner.links.channel(ticket.node)?;
        let asked = Box::pin(call_peer::<RedeemTicket>(channel, ticket.to_string()));
        let answer = self.base.seams().timeout(REDEEM_WAIT_MAX, asked).await;
        answer.ok().flatten()
    }
}

/// It takes a `google.protobuf.StringValue`, and returns a `google.protobuf.BoolValue`.
#[derive(Clone)]
pub(super) struct RedeemTicket(pub Arc<Services>);

impl PeerMethod for RedeemTicket {
    const SERVICE: &'static str = "engram.peer.v1.Tickets";
    const PATH: &'static str = "/engram.peer.v1.Tickets/Redeem";
    type Request = String;
    type Response = bool;

    fn answer(self, ticket: String) -> BoxFuture<Result<bool, Status>> {
        let is_first = Ticket::parse(&ticket).is_some_and(|it| self.0.for_peers.tickets.redeem(it));
        Box::pin(ready(Ok(is_first)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_stays_used_after_it_is_forgotten() {
        let tickets = Tickets::default();
        let issue = || tickets.issue(NodeId(1), || 7);
        let (used, late) = (issue(), issue());
        assert!(tickets.redeem(used));
        for _ in 0..USED_TICKETS_MAX {
            assert!(!tickets.redeem(used));
            assert!(tickets.redeem(issue()));
        }
        assert!(!tickets.redeem(used));
        assert!(!tickets.redeem(late));
        assert_eq!(tickets.0.lock().used.len(), USED_TICKETS_MAX);
    }

    #[test]
    fn a_ticket_of_an_earlier_run_or_of_the_future_is_refused() {
        let earlier = Tickets::default().issue(NodeId(1), || 7);
        let restarted = Tickets::default();
        assert!(!restarted.redeem(earlier));
        let own = restarted.issue(NodeId(1), || 8);
        assert!(!restarted.redeem(earlier));
        assert!(!restarted.redeem(Ticket { serial: 2, ..own }));
        assert!(restarted.redeem(Ticket::parse(&own.to_string()).unwrap()));
    }
}
