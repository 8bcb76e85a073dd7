//! Incremental backups under load.

use anyhow::Result;

use super::{Context, Layer, Nemesis, Proof, counted};
use crate::{process, shim};

pub const BACKUP: Nemesis = Nemesis {
    name: "backup",
    summary: "all spaces are backed up, and the backup is verified",
    layer: Layer::Administration,
    needs: &[],
    inject: |context| Box::pin(back_up(context)),
};

async fn back_up(context: &Context<'_>) -> Result<Proof> {
    let cluster = context.cluster;
    let directory = cluster.scratch.join("backups");
    let files = || shim::files(&directory).map_or(0, |files| files.len());
    let backup = async |action: &str| {
        let mut command = cluster.command();
        command.args(["backup", action]).arg(&directory);
        process::output(command).await
    };
    context.begin("backup");
    let before = files();
    let create = async || backup("create").await;
    cluster.wait_for("a backup", create).await?;
    backup("verify").await?;
    let written = files().saturating_sub(before);
    Ok(counted(&written, "files written and verified"))
}
