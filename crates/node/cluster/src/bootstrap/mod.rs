//! The first start with `--initial-members`: nodes with one configuration found exactly one cluster (ADR 0035).
//!
//! [`protocol`] decides, `service` answers the founder, and this file asks and waits. Every node keeps
//! trying to join; only the first on the list may found a cluster instead.

pub mod protocol;
pub mod service;

use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;

use self::protocol::{Answer, Founder, Step};
use crate::control::NodeDescription;
use crate::control::join::{JoinError, Joined, ROUND_PAUSE, Round, join_once};
use crate::seams::Seams;
use crate::transport::Peers;

/// Time before the first warning of a waiting node, and between two.
const WARNING_PERIOD: Duration = Duration::from_secs(10);

/// Joins the cluster of `targets`, or returns `None` once `founder` may found it. `status` says what the
/// node is waiting for.
///
/// # Errors
/// When a member refuses this node.
pub async fn join_or_found(
    seams: &Seams,
    peers: &Peers,
    targets: &[String],
    node: &NodeDescription,
    mut founder: Option<Founder>,
    status: &watch::Sender<String>,
) -> Result<Option<Joined>, JoinError> {
    let mut warned = seams.clock.monotonic();
    loop {
        let failures = match join_once(seams, peers, targets, node).await? {
            Round::Joined(joined) => return Ok(Some(*joined)),
            Round::Failed(failures) => failures,
        };
        let waiting = match &mut founder {
            Some(founder) => match canvass(seams, peers, founder).await {
                Ok(()) => return Ok(None),
                Err(obstacles) => {
                    format!("cannot join or found a cluster yet: {}", list(&obstacles))
                }
            },
            None => format!(
                "cannot join a cluster yet: {}; this node advertises {}, and only the node that \
                 advertises exactly the first of --initial-members founds one",
                list(&failures),
                node.peer_address
            ),
        };
        let now = seams.clock.monotonic();
        if now.saturating_sub(warned) >= WARNING_PERIOD {
            warned = now;
            tracing::warn!("{waiting}");
        }
        status.send_replace(waiting);
        seams.clock.sleep(ROUND_PAUSE).await;
    }
}

/// Runs both rounds. The error names each member that stands in the way.
async fn canvass(
    seams: &Seams,
    peers: &Peers,
    founder: &mut Founder,
) -> Result<(), Vec<(String, Answer)>> {
    loop {
        let requests = founder.requests();
        let asked = requests.iter().map(|it| service::ask(seams, peers, it));
        let answers = join_all(asked).await;
        match founder.step(answers) {
            Step::Found => return Ok(()),
            Step::AskForPledges => {}
            Step::Wait(obstacles) => return Err(obstacles),
        }
    }
}

fn list(reasons: &[(String, impl std::fmt::Display)]) -> String {
    let lines: Vec<String> = reasons
        .iter()
        .map(|(peer, reason)| format!("{peer}: {reason}"))
        .collect();
    lines.join("; ")
}
