//! A device's open conflicts, and their resolution.

use engram_proto::convert::{edge_conflict_to_api, memory_to_api, policy_from_api};
use engram_proto::v1;
use engram_types::device_sync::{
    Conflict, ConflictsAfter, DeviceId, DeviceRead, MemoryState, SyncCommand, SyncOutcome,
};
use engram_types::history::Policy;

use super::DeviceSync;
use super::link::Linked;
use super::round::{CONTESTED_MAX, settle};
use crate::error::{Error, ErrorKind};

/// Two versions of a memory or an association that do not combine. Until it is resolved, each side keeps its own.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SyncConflict {
    /// Of the memory, or `FROM -RELATION-> TO` for an association.
    pub id: String,
    /// The fields in conflict, as rules name them; `*` if only a whole version can be chosen.
    pub fields: Vec<String>,
    /// The device's version.
    pub ours: ConflictSide,
    /// The hub's version.
    pub theirs: ConflictSide,
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ConflictSide {
    /// Without its embedding. `None` if it was forgotten.
    pub memory: Option<v1::Memory>,
    /// In a conflict over an association, instead of `memory`. `None` if it was removed.
    pub edge: Option<v1::Edge>,
    /// The device that wrote it, as [`crate::SpaceClient::devices`] lists it. `None`: it was written
    /// on the hub.
    pub device: Option<String>,
    /// When, in milliseconds since the Unix epoch.
    pub millis: u64,
}

fn side(state: MemoryState, edge: Option<v1::Edge>) -> ConflictSide {
    let device = Some(state.version.device).filter(|device| *device != DeviceId::HUB);
    ConflictSide {
        memory: (state.image).map(|image| memory_to_api(&image.into_memory().memory, None)),
        edge,
        device: device.map(|device| device.to_string()),
        millis: state.version.millis,
    }
}

fn shown(conflict: Conflict) -> SyncConflict {
    let edge = conflict
        .edge
        .as_ref()
        .map(edge_conflict_to_api)
        .unwrap_or_default();
    let ours = side(conflict.ours, edge.ours_edge);
    let theirs = side(conflict.theirs, edge.theirs_edge);
    let id = ours
        .memory
        .iter()
        .chain(&theirs.memory)
        .next()
        .map(|it| it.id.clone());
    SyncConflict {
        id: id.unwrap_or(edge.id),
        fields: conflict.fields,
        ours,
        theirs,
    }
}

pub(super) fn policy_of(
    rules: &[v1::MergeRule],
    resolutions: &[v1::MergeResolution],
) -> Result<Policy, Error> {
    policy_from_api(rules, resolutions)
        .map_err(|cause| Error::new(ErrorKind::Invalid, "INVALID_REQUEST", cause))
}

impl DeviceSync {
    /// Up to `limit` open conflicts. Needs no connection to the hub.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn conflicts(&self, limit: usize) -> Result<Vec<SyncConflict>, Error> {
        let mut conflicts = Vec::new();
        let note = |conflict| {
            conflicts.extend((conflicts.len() < limit).then(|| shown(conflict)));
            conflicts.len() < limit
        };
        self.visit_conflicts(note).await?;
        Ok(conflicts)
    }

    /// Goes on while `visit` returns true.
    async fn visit_conflicts(&self, mut visit: impl FnMut(Conflict) -> bool) -> Result<(), Error> {
        let mut after = None;
        loop {
            let (page, next): (Vec<Conflict>, ConflictsAfter) = self
                .space
                .read_device(&DeviceRead::Conflicts(after))
                .await?;
            after = next;
            if !page.into_iter().all(&mut visit) || after.is_none() {
                return Ok(());
            }
        }
    }

    /// Decides the open conflicts that a resolution or a rule covers, and returns their number. The
    /// device is "ours". Needs no connection to the hub: the next push sends the results.
    ///
    /// # Errors
    /// See [`Error`]; among them `NOT_REGISTERED`.
    pub async fn resolve(
        &self,
        rules: &[v1::MergeRule],
        resolutions: &[v1::MergeResolution],
    ) -> Result<u64, Error> {
        let policy = policy_of(rules, resolutions)?;
        let mut contested = Linked::read(&self.space).await?.link.contested;
        if contested.len() >= CONTESTED_MAX {
            let note = |it: Conflict| {
                let is_long = it.ours.begins_long_document() || it.theirs.begins_long_document();
                contested.extend(is_long.then_some(it.ours.hash));
                true
            };
            self.visit_conflicts(note).await?;
        }
        let command = SyncCommand::Resolve {
            policy,
            after: None,
        };
        match self.space.write_device(&command).await? {
            SyncOutcome::Resolved(resolved, _) => {
                // The next sync settles them again, with all that the hub has, and reports what is missing.
                Box::pin(settle(&self.space, &contested)).await?;
                Ok(resolved)
            }
            _ => Err(Error::unfit("a resolution")),
        }
    }
}
