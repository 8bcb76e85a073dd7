//! `engram space alter --read-replicas` and `--split-at`.

use std::time::Duration;

use engram_client::{Client, SpaceClient, types as v1};
use engram_seams::Seams;
use serde_json::{Value, json};

use crate::commands::cluster::watch::WaitArgs;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::thousands;
use crate::terminal::text::shell_word;

const POLL: Duration = Duration::from_millis(200);
const ALL: u32 = u32::MAX;

pub(super) fn parse_count(text: &str) -> Result<u32, &'static str> {
    match text {
        "all" => Ok(ALL),
        _ => text.parse().map_err(|_| "expected a whole number, or all"),
    }
}

/// The read replicas that the living nodes could have, and that do not serve yet.
fn missing(layout: &v1::Layout, usable: &[u64]) -> usize {
    let of = |partition: &v1::PartitionLayout| {
        let free = usable.iter().filter(|it| !partition.voters.contains(it));
        let wanted = free.count().min(layout.read_replicas as usize);
        wanted.saturating_sub(partition.read_replicas.len())
    };
    layout.partitions.iter().map(of).sum()
}

pub(super) async fn alter(
    (client, name): (&Client, &str),
    request: v1::SetScalingRequest,
    wait: &WaitArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let (space, began) = (client.space(name), seams.clock.monotonic());
    let waits = request.read_replicas.is_some() && !wait.no_wait;
    let mut layout = space.set_scaling(request).await?;
    while waits && let left @ 1.. = missing(&layout, &usable(client, &layout).await?) {
        if (wait.wait_limit).is_some_and(|limit| seams.clock.monotonic() - began >= limit) {
            let message =
                format!("--wait-limit has passed; {left} read replicas are still being filled");
            let next = format!("engram space describe {}", shell_word(name));
            return Err(Failure::new(Exit::Unavailable, message, next));
        }
        seams.clock.sleep(POLL).await;
        layout = space.layout().await?;
    }
    let value = json!({ "space": name, "scaling": to_json(&layout) });
    (client_args.output).print(&value, || {
        format!("altered space {name}\n{}", text(&layout))
    })?;
    Ok(Exit::Ok)
}

async fn usable(client: &Client, layout: &v1::Layout) -> Result<Vec<u64>, Failure> {
    let nodes = client.nodes().await?.into_iter();
    let active = nodes.filter(|it| it.state() == v1::NodeState::Active);
    Ok((active
        .map(|it| it.id)
        .filter(|id| layout.addresses.contains_key(id)))
    .collect())
}

/// `None` unless the space has one of the settings.
pub(super) async fn describe(space: &SpaceClient) -> Result<Option<v1::Layout>, Failure> {
    let layout = space.layout().await?;
    Ok((layout.read_replicas > 0 || layout.split_bytes > 0).then_some(layout))
}

pub(super) fn to_json(layout: &v1::Layout) -> Value {
    let partition = |it: &v1::PartitionLayout| json!({ "id": it.id, "read_replicas": it.read_replicas, "joining": it.joining });
    json!({
        "read_replicas": layout.read_replicas,
        "split_bytes": layout.split_bytes,
        "partitions": Value::from_iter(layout.partitions.iter().map(partition)),
    })
}

pub(super) fn text(layout: &v1::Layout) -> String {
    let partitions = layout.partitions.iter();
    let serving: usize = partitions.clone().map(|it| it.read_replicas.len()).sum();
    let joining: usize = partitions.map(|it| it.joining.len()).sum();
    let wanted = match layout.read_replicas {
        ALL => "on every node".to_owned(),
        count => format!("{count} for each partition"),
    };
    let splits = match layout.split_bytes {
        0 => "off".to_owned(),
        bytes => format!("above {} bytes", thousands(bytes)),
    };
    format!(
        "read replicas: {wanted}; {serving} serve, {joining} are being filled\nautomatic splits: {splits}"
    )
}
