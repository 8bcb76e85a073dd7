//! Tells the user what a command is waiting for. The wait itself belongs to the client library.
#![allow(
    clippy::disallowed_methods,
    reason = "the command line never runs in a simulation"
)]

use std::io::IsTerminal as _;
use std::sync::Once;
use std::time::Duration;

use engram_client::{Client, Contact};

use super::ClientArgs;
use crate::terminal::output::{Output, note};
use crate::terminal::text::escape;

/// How often the client's state is read.
const POLL: Duration = Duration::from_millis(100);
/// Consecutive polls without an answer before the notice.
const STALLED_POLLS: u32 = 4;
/// Time for a node to show that it responds, while the command's own request is still running.
const PROBE_LIMIT: Duration = Duration::from_millis(300);

/// Watches `client` for the rest of the process, and prints at most one notice.
pub fn watch(client: &Client, args: &ClientArgs) {
    static PRINTED: Once = Once::new();
    // A program that asks for JSON parses standard error as one document.
    if args.output == Output::Json && !std::io::stderr().is_terminal() {
        return;
    }
    let Ok(runtime) = tokio::runtime::Handle::try_current() else {
        return;
    };
    let (client, endpoints, deadline) = (client.clone(), args.endpoint.join(", "), args.deadline);
    runtime.spawn(async move {
        let notice = match stalled(&client).await {
            Contact::Retrying(error) => format!(
                "waiting up to {deadline:?} for the cluster: {}",
                escape(&error.message)
            ),
            _ => format!(
                "waiting up to {deadline:?} for a node at {}\n  \
                 to start one: engram start --data-dir DIR\n  \
                 to use another address: --endpoint HOST:PORT",
                escape(&endpoints)
            ),
        };
        PRINTED.call_once(|| note(&notice));
    });
}

/// Returns once the client has been without an answer for a while.
async fn stalled(client: &Client) -> Contact {
    let mut polls = 0;
    loop {
        tokio::time::sleep(POLL).await;
        polls = match client.contact() {
            Contact::Idle | Contact::Answered => 0,
            _ => polls + 1,
        };
        if polls < STALLED_POLLS {
            continue;
        }
        if client.contact() == Contact::Connecting {
            // Tells a long request from a silent node; the result shows in the client's state.
            drop(Box::pin(client.with_deadline(PROBE_LIMIT).list_spaces()).await);
        }
        match client.contact() {
            Contact::Answered => polls = 0,
            contact => return contact,
        }
    }
}
