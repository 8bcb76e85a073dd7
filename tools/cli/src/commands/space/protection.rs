//! `engram space alter --protect` and `--unprotect`.

use engram_client::SpaceClient;
use serde_json::json;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};

pub(super) async fn alter(
    (space, name): (&SpaceClient, &str),
    wanted: bool,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let is_protected = space.set_protected(wanted).await?.is_protected;
    let value = json!({ "space": name, "protected": is_protected });
    client_args.output.print(&value, || match is_protected {
        true => format!("space {name} is protected against a drop"),
        false => format!("space {name} can be dropped"),
    })?;
    Ok(Exit::Ok)
}
