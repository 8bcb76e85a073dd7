//! `engram import --create`.

use engram_backup::restore::Restoring;
use engram_backup::settings;
use engram_client::{Client, types as v1};
use engram_import_export::import::inputs::Inputs;

use super::ImportArgs;
use super::summary::Warnings;
use crate::terminal::failure::Failure;

/// With `--create`, the mark under which the copy of `source` fills its space, and whether an earlier run began that.
/// `None` for a space that is in use.
pub(super) async fn restoring(
    args: &ImportArgs,
    client: &Client,
    (origin, source): (&str, &impl std::fmt::Debug),
) -> Result<Option<(Restoring, bool)>, Failure> {
    if !args.create {
        return Ok(None);
    }
    let restoring = Restoring::new(client, origin, source);
    match settings::existing(client, &args.space).await? {
        None => Ok(Some((restoring, false))),
        Some(space) if restoring.continues_in(&space)? => {
            restoring.take_over(&args.space).await?;
            Ok(Some((restoring, true)))
        }
        Some(_) => Ok(None),
    }
}

/// Returns whether the space exists afterwards. Without any record it is not created, since a space
/// cannot change the dimension that it would have to guess.
pub(super) async fn space(
    args: &ImportArgs,
    (client, restoring): (&Client, Option<&(Restoring, bool)>),
    inputs: &mut Inputs,
    warnings: &mut Warnings,
) -> Result<bool, Failure> {
    let restore = restoring.map(|it| it.0.mark());
    if let Some(request) = inputs.exported.take() {
        let request = v1::CreateSpaceRequest { restore, ..request };
        let replicas = request.replicas;
        if let Err(error) = settings::with_settings(client, request).await {
            let mut failure = Failure::from(error);
            if failure.code == "TOO_FEW_NODES" {
                failure.next = format!("--replicas N, with fewer than the {replicas} requested");
            }
            return Err(failure);
        }
        return Ok(true);
    }
    let dimension = match args.dimension {
        Some(dimension) => Some(dimension),
        None => inputs.dimension()?,
    };
    let request = v1::CreateSpaceRequest {
        if_not_exists: true,
        restore,
        ..args.shape.request(&args.space, dimension.unwrap_or(0))
    };
    let name = &args.space;
    match settings::existing(client, name).await? {
        Some(space) => {
            let differences = settings::differences_in(client, &space, request.clone()).await?;
            if let Some(chosen) = differences.iter().find(|it| !it.is_default) {
                return Err(chosen.refusal(name).into());
            }
            let kept = |it: &settings::Difference| {
                format!("space {name} exists and stays as it is: {}", it.text)
            };
            warnings.add(differences.iter().map(kept));
        }
        None if dimension.is_none() => {
            warnings.add([format!(
                "space {name} was not created, because there are no records; engram space create makes an empty one"
            )]);
            return Ok(false);
        }
        None => drop(client.create_space(request).await?),
    }
    Ok(true)
}
