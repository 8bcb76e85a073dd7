//! Registers a device, and ends its registration.

use std::collections::BTreeMap;

use engram_proto::v1;
use engram_types::device_sync::{CheckIn, SyncCommand, SyncOutcome};
use engram_types::limits::DEVICE_NAME_BYTES_MAX;

use super::calls::Method;
use super::conflicts::policy_of;
use super::link::{Link, Linked};
use super::rejoin::{Comparison, other_hub};
use super::round::Round;
use super::{DeviceSync, SyncStatus};
use crate::client::Client;
use crate::error::{Error, ErrorKind};

/// How a device syncs.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Registration {
    /// What people call the device.
    pub name: String,
    /// The space or branch of the hub. Empty: the one with the name of the device's.
    pub remote_space: String,
    /// Only memories that pass it are pulled, with their out-edges. Empty: all.
    pub filter: String,
    /// They decide conflicts as these arise. Without a rule, a conflict stays open.
    pub rules: Vec<v1::MergeRule>,
    /// Notes on how to reach the hub, which [`SyncStatus`] returns. They are stored as they are, so
    /// they must hold no secret.
    pub connection: BTreeMap<String, String>,
}

impl Registration {
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            ..Self::default()
        }
    }
}

fn refused(code: &str, message: String, hint: &str) -> Error {
    Error::new(ErrorKind::Conflict, code, message).with_hint(hint)
}

impl DeviceSync {
    /// Registers the space as a device of a space of `hub`, and creates it with that space's settings
    /// if it is missing. What it already holds becomes pending. Nothing is transferred yet.
    ///
    /// On a registered space it changes the name, the connection and, if any are given, the rules. It gives a retired
    /// device a new identity, and joins a restored hub that does not know the device.
    ///
    /// # Errors
    /// See [`Error`]; among them `SYNC_MODEL_MISMATCH`, and `ALREADY_REGISTERED` for another remote
    /// space or filter.
    pub async fn register(
        &self,
        hub: &Client,
        mut asked: Registration,
    ) -> Result<SyncStatus, Error> {
        if asked.name.trim().is_empty() || asked.name.len() > DEVICE_NAME_BYTES_MAX {
            let message = format!("a device's name must have 1 to {DEVICE_NAME_BYTES_MAX} bytes");
            return Err(Error::new(ErrorKind::Invalid, "INVALID_REQUEST", message));
        }
        if asked.remote_space.is_empty() {
            asked.remote_space.clone_from(&self.space.name);
        }
        let policy = policy_of(&asked.rules, &[])?;
        let remote = hub
            .describe_space(&asked.remote_space)
            .await?
            .space
            .unwrap_or_default();
        self.create_like(remote).await?;
        let mut linked = Linked::read_any(&self.space).await?;
        let mut link = linked.link.clone();
        if link.lineage == 0 {
            link.lineage = self.space.client.inner.source.random();
            (link.remote_space, link.filter) = (asked.remote_space, asked.filter);
        } else if (&link.remote_space, &link.filter) != (&asked.remote_space, &asked.filter) {
            let (space, filter) = (&link.remote_space, &link.filter);
            let message =
                format!("the space already syncs with {space:?}, under the filter {filter:?}");
            return Err(refused(
                "ALREADY_REGISTERED",
                message,
                "engram sync unregister, or a new directory",
            ));
        }
        (link.name, link.connection) = (asked.name, asked.connection);
        if !asked.rules.is_empty() {
            link.policy = policy;
        }
        self.enrol(hub, &linked, &mut link).await?;
        linked
            .change(&self.space, |stored| stored.clone_from(&link))
            .await?;
        Round::begin(self, hub).await?.finish().await?;
        self.status().await
    }

    /// Asks the hub before anything is stored, so that a refusal leaves the space as it was.
    async fn enrol(&self, hub: &Client, linked: &Linked, link: &mut Link) -> Result<(), Error> {
        let remote = hub.space(link.remote_space.clone());
        if linked.link.lineage != 0 {
            let (devices, id) = (remote.devices().await?, link.device.to_string());
            match devices.iter().find(|device| device.id == id) {
                Some(device) if device.retired_millis > 0 => {}
                // Also if an earlier attempt was admitted and then refused.
                found
                    if link.token != 0
                        && found.is_none_or(|it| it.seen_millis == it.registered_millis) =>
                {
                    let (space, hub) = (&self.space, &remote);
                    let comparison = Comparison { space, hub, linked };
                    if found.is_none() {
                        comparison.readmit().await?;
                    }
                    let is_same = link.connection == linked.link.connection;
                    return match Box::pin(comparison.is_related()).await? || is_same {
                        true => Ok(()),
                        false => Err(other_hub()),
                    };
                }
                _ => return Ok(()),
            }
        }
        link.take_new_identity(&self.space.client.inner.source);
        let call = (&linked.model, link.check_in());
        remote
            .exchange::<SyncOutcome>(Method::CheckIn, &call)
            .await
            .map(drop)
    }

    async fn create_like(&self, remote: v1::Space) -> Result<(), Error> {
        let (client, name) = (&self.space.client, &self.space.name);
        let described = async |name: &str| match client.describe_space(name).await {
            Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
            described => described.map(Some),
        };
        if described(name).await?.is_some() {
            return Ok(());
        }
        let (root, branch) = name.split_once('@').unwrap_or((name, ""));
        match described(root).await? {
            // The branch would inherit these, and push them.
            Some(root) if root.memories + root.edges > 0 => {
                let message =
                    format!("the branch {name:?} does not exist here, and its parent is not empty");
                let hint = format!(
                    "sync it under another name: engram sync register NAME --remote {name}"
                );
                return Err(refused("UNKNOWN_SPACE", message, &hint));
            }
            Some(_) => {}
            None => drop(client.create_space(settings_of(root, remote)).await?),
        }
        if !branch.is_empty() {
            client.space(root).create_branch(branch).await?;
        }
        Ok(())
    }

    /// Makes the space an ordinary one again. Its memories and associations stay; its pending
    /// changes are no longer pushed, and the hub's side of its conflicts is dropped. Needs no
    /// connection to the hub, which lists the device until it is retired.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn unregister(&self) -> Result<(), Error> {
        let mut linked = Linked::read_any(&self.space).await?;
        linked
            .change(&self.space, |link| *link = Link::default())
            .await?;
        self.space
            .write_device(&SyncCommand::Unregister)
            .await
            .map(drop)
    }
}

impl Link {
    pub(super) fn check_in(&self) -> CheckIn {
        let mut call = CheckIn::default();
        (call.device, call.token, call.next_token) = (self.device, self.token, self.next_token);
        (call.name, call.filter) = (self.name.clone(), self.filter.clone());
        call
    }
}

/// Creates a space that holds what another one does.
pub fn settings_of(name: &str, remote: v1::Space) -> v1::CreateSpaceRequest {
    v1::CreateSpaceRequest {
        name: name.to_owned(),
        dimension: remote.dimension,
        metric: remote.metric,
        m: remote.m,
        ef_construction: remote.ef_construction,
        embedding_model: remote.embedding_model,
        decay: remote.decay,
        quantization: remote.quantization,
        embedder: remote.embedder,
        keywords: remote.keywords,
        if_not_exists: true,
        ..v1::CreateSpaceRequest::default()
    }
}
