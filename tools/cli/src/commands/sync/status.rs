//! `engram sync status`.

use engram_client::SyncStatus;
use engram_seams::time::timestamp;
use serde_json::{Value, json};

use super::connection::{ENDPOINT, device};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::counted;
use crate::terminal::text::escape;

pub(super) fn pending(status: &SyncStatus) -> String {
    let mut text = match status.pending_memories + status.pending_edges {
        0 => "nothing to push".to_owned(),
        _ => format!(
            "{} and {} to push",
            counted(status.pending_memories, "memory", "memories"),
            counted(
                status.pending_edges,
                "change of an association",
                "changes of associations"
            )
        ),
    };
    if status.conflicts > 0 {
        text += &format!(
            ", {}",
            counted(status.conflicts, "open conflict", "open conflicts")
        );
    }
    text
}

pub(super) fn status_json(status: &SyncStatus) -> Value {
    json!({
        "device": status.device,
        "name": status.name,
        "remote_space": status.remote_space,
        "endpoint": status.connection.get(ENDPOINT),
        "filter": Some(&status.filter).filter(|it| !it.is_empty()),
        "pending_memories": status.pending_memories,
        "pending_edges": status.pending_edges,
        "conflicts": status.conflicts,
        "pushed_millis": status.pushed_millis,
        "pulled_millis": status.pulled_millis,
    })
}

pub(super) async fn run(space: &str, client: &ClientArgs) -> Result<Exit, Failure> {
    let status = device(space, client)?.status().await?;
    client.output.print(&status_json(&status), || {
        let when = |millis: Option<u64>| millis.map_or("never".to_owned(), timestamp);
        let endpoint = status
            .connection
            .get(ENDPOINT)
            .map(|it| format!(" at {it}"));
        let rows = [
            ("device", format!("{} ({})", status.name, status.device)),
            (
                "syncs with",
                status.remote_space.clone() + &endpoint.unwrap_or_default(),
            ),
            ("filter", status.filter.clone()),
            ("last push", when(status.pushed_millis)),
            ("last pull", when(status.pulled_millis)),
            ("pending", pending(&status)),
        ];
        let rows = rows.iter().filter(|(_, value)| !value.is_empty());
        Vec::from_iter(rows.map(|(name, value)| format!("{name:<11}{}", escape(value)))).join("\n")
    })?;
    Ok(Exit::Ok)
}
