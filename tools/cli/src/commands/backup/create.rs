//! `engram backup create`.

use std::time::Duration;

use clap::Args;
use engram_backup::{Host, Inventory, SpaceEntry, create, follow};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::encryption::RecipientArgs;
use super::report::{add_inventory, history_note, inventory_text, manifest_json};
use super::{RepositoryArgs, backup_id, with_credentials};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{count_associations, count_memories, counted, rate, thousands};

/// A shorter retention would have the follower pull all spaces without a pause.
const RETENTION_MIN: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Args)]
pub struct CreateArgs {
    #[command(flatten)]
    pub repository: RepositoryArgs,
    /// Space to back up with its tags and branches, or one SPACE@BRANCH or SPACE:TAG; may be repeated [default: all spaces]
    #[arg(long = "space", value_name = "NAME")]
    pub spaces: Vec<String>,
    /// Name of the backup [default: the current UTC time]
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// Number of partitions to fetch in parallel
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub parallel: u8,
    #[command(flatten)]
    pub encryption: RecipientArgs,
    /// Keep running, and append the cluster's changes every few seconds, for `restore --as-of`
    #[arg(long, conflicts_with = "id")]
    pub follow: bool,
    /// How far back a following backup can be restored; it deletes what is older
    #[arg(long, value_name = "TIME", default_value = "7d", requires = "follow", value_parser = humantime::parse_duration)]
    pub retention: Duration,
}

impl CreateArgs {
    fn check_following(&self) -> Result<(), Failure> {
        if let Some(name) = self.spaces.iter().find(|it| it.contains(['@', ':'])) {
            let message =
                format!("--follow takes whole spaces, and {name:?} is a branch or a past state");
            return Err(Failure::usage(
                message,
                "--space with the name of its space",
            ));
        }
        if self.retention < RETENTION_MIN {
            let message = format!("--retention must be at least {} s", RETENTION_MIN.as_secs());
            return Err(Failure::usage(message, "--retention 7d"));
        }
        Ok(())
    }
}

pub async fn run(
    args: &CreateArgs,
    client_args: &ClientArgs,
    host: &Host,
    interrupt: &CancellationToken,
) -> Result<Exit, Failure> {
    let (place, began) = (&args.repository.place, host.seams.clock.monotonic());
    let id = args.id.as_deref().map(backup_id).transpose()?;
    let options = create::Options {
        spaces: args.spaces.clone(),
        parallel: args.parallel.into(),
        recipients: args.encryption.read()?,
    };
    let client = client_args.connect()?;
    if args.follow {
        args.check_following()?;
        let Err(error) = Box::pin(follow::run(
            place,
            &options,
            args.retention,
            &client,
            host,
            interrupt,
        ))
        .await;
        return Err(error.into());
    }
    let repository = place.open_or_create(&host.seams, interrupt)?;
    let (contents, brought) =
        Box::pin(create::run(&repository, id, &options, client, host)).await?;
    let (time, is_encrypted) = (
        host.seams.clock.monotonic() - began,
        !options.recipients.is_empty(),
    );
    let manifest = &contents.manifest;
    let mut value = with_credentials(manifest_json(manifest), &*repository);
    let bytes: u64 = contents.chunks().map(|chunk| chunk.bytes).sum();
    let inventory = Inventory::of(manifest.spaces.iter(), &contents.system);
    add_inventory(&mut value, &inventory);
    value["encrypted"] = json!(is_encrypted);
    value["bytes"] = json!(bytes);
    value["new_chunks"] = json!(brought.chunks);
    value["new_bytes"] = json!(brought.bytes);
    value["seconds"] = json!(time.as_secs_f64());
    client_args.output.print(&value, || {
        let memories = manifest
            .spaces
            .iter()
            .map(SpaceEntry::memories)
            .sum::<u64>();
        let edges = manifest.spaces.iter().map(SpaceEntry::edges).sum::<u64>();
        let (saved, identity) = match is_encrypted {
            true => (inventory_text(&inventory, "saved and encrypted"), " --identity FILE"),
            false => (inventory_text(&inventory, "saved"), ""),
        };
        format!(
            "backup {}: {}{}, {}, {}, {} bytes, {} of them new, in \
             {:.1} s ({})\n{saved}\n\nto check it, and to restore it:\n  engram backup verify {place} \
             {}{identity}\n  engram restore {place} --id {}{identity}",
            manifest.id,
            counted(manifest.spaces.len() as u64, "space", "spaces"),
            history_note(&manifest.spaces),
            count_memories(memories),
            count_associations(edges),
            thousands(bytes),
            thousands(brought.bytes),
            time.as_secs_f64(),
            rate(memories + edges, time),
            manifest.id,
            manifest.id,
        )
    })?;
    Ok(Exit::Ok)
}
