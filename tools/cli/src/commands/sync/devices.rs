//! `engram sync devices`.

use clap::Args;
use engram_client::types as v1;
use engram_seams::time::timestamp;
use serde_json::json;

use super::connection::{cluster, device};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::table;
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub(super) struct DevicesArgs {
    /// Name of the cluster's space or branch; with --local, of the device's
    space: String,
    /// Refuse all further syncs of the device with this id or name
    #[arg(long, value_name = "DEVICE")]
    retire: Option<String>,
}

pub(super) async fn run(args: &DevicesArgs, client: &ClientArgs) -> Result<Exit, Failure> {
    let space = match client.local {
        None => client.connect()?.space(&args.space),
        Some(_) => {
            let status = device(&args.space, client)?.status().await?;
            cluster(client, &status)?.space(status.remote_space)
        }
    };
    if let Some(named) = &args.retire {
        space
            .retire_device(&id_of(named, &space.devices().await?)?)
            .await?;
    }
    let devices = space.devices().await?;
    let value = json!({ "devices": devices });
    client.output.print(&value, || match devices.is_empty() {
        true => format!("{} has no devices", escape(space.name())),
        false => table(
            &["ID", "NAME", "LAST SYNC", "STATE", "FILTER"],
            devices.iter().map(row),
        ),
    })?;
    Ok(Exit::Ok)
}

fn id_of(named: &str, devices: &[v1::Device]) -> Result<String, Failure> {
    let is_meant = |it: &&v1::Device| it.id == named || it.name == named && it.retired_millis == 0;
    let message = match Vec::from_iter(devices.iter().filter(is_meant))[..] {
        [device] => return Ok(device.id.clone()),
        [] => format!("no active device has the id or the name {named:?}"),
        _ => format!("several devices are named {named:?}"),
    };
    Err(Failure {
        code: "UNKNOWN_DEVICE".to_owned(),
        ..Failure::new(
            Exit::Refused,
            message,
            "the same command without --retire lists their ids",
        )
    })
}

fn row(device: &v1::Device) -> Vec<String> {
    let state = if device.retired_millis > 0 {
        "retired"
    } else {
        "active"
    };
    let seen = timestamp(device.seen_millis.unsigned_abs());
    vec![
        device.id.clone(),
        device.name.clone(),
        seen,
        state.to_owned(),
        device.filter.clone(),
    ]
}
