//! `engram space alter --keywords`.

use std::time::Duration;

use engram_client::Client;
use engram_import_export::keywords::{build, unfinished};
use engram_seams::Seams;
use serde_json::json;

use crate::commands::cluster::watch::WaitArgs;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, count_memories};

pub(crate) async fn alter(
    client: &Client,
    name: &str,
    wait: &WaitArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let limit = wait.no_wait.then_some(Duration::ZERO).or(wait.wait_limit);
    let space = &client.space(name);
    let pending = build(space, limit, seams, Progress::Shown.bars()).await?;
    if pending > 0 && !wait.no_wait {
        return Err(unfinished(space, "--wait-limit has passed", pending).into());
    }
    let value = json!({ "space": name, "keywords": true, "pending": pending });
    client_args.output.print(&value, || match pending {
        0 => format!("space {name} has a keyword index"),
        _ => format!("indexing {} of space {name}", count_memories(pending)),
    })?;
    Ok(Exit::Ok)
}
