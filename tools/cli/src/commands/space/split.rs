//! `engram space alter --partitions`.

use std::time::Duration;

use engram_client::Client;
use engram_proto::v1;
use engram_seams::Seams;
use serde_json::json;

use crate::commands::cluster::watch::WaitArgs;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::Progress;
use crate::terminal::text::shell_word;

const POLL: Duration = Duration::from_millis(200);

pub(crate) async fn alter(
    client: &Client,
    request: v1::SplitSpaceRequest,
    wait: &WaitArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let (name, wanted, dry_run) = (request.name.clone(), request.partitions, request.dry_run);
    let mut have = client.split_space(request).await?.partitions;
    if !dry_run && !wait.no_wait {
        let bar = Progress::Shown.bar("partitions", Some(wanted.into()));
        let began = seams.clock.monotonic();
        while have < wanted {
            if wait
                .wait_limit
                .is_some_and(|limit| seams.clock.monotonic() - began >= limit)
            {
                let message = format!(
                    "--wait-limit has passed; the split goes on, and the space has {have} of {wanted} partitions"
                );
                let next = format!(
                    "engram space alter {} --partitions {wanted}",
                    shell_word(&name)
                );
                return Err(Failure::new(Exit::Unavailable, message, next));
            }
            bar.set_position(have.into());
            seams.clock.sleep(POLL).await;
            have = client.split_progress(&name).await?.partitions;
        }
        bar.finish_and_clear();
    }
    let value = json!({ "space": name, "partitions": have, "target_partitions": wanted });
    client_args
        .output
        .print(&value, || match (have >= wanted, dry_run) {
            (true, _) => format!("partitions of space {name}: {have}"),
            (false, true) => {
                format!("space {name} would be split from {have} into {wanted} partitions")
            }
            (false, false) => {
                format!("splitting space {name} from {have} into {wanted} partitions")
            }
        })?;
    Ok(Exit::Ok)
}
