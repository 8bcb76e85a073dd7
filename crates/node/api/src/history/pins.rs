//! Tags and branches. Each reserves a pin in the map, pins the states of one cut, and then gives
//! the pin its name. A reservation that gets no name is released by the upkeep.

use engram_cluster::control::history::BRANCH_SEPARATOR;
use engram_cluster::control::{ClusterMap, HistoryChange, Pinned, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::history::{CURSOR_PREFIX, Cursor, HistoryCommand, HistoryOutcome, PinId};
use engram_core::limits::REVISION_NAME_BYTES_MAX;
use engram_proto::v1;
use futures::future::try_join_all;

use super::HistoryRoom;
use crate::base::failure::{Failure, HistoryFailure};
use crate::base::past::POINT_SEPARATOR;
use crate::base::reads::{linearizable, unfit};
use crate::base::token::Positions;

pub(super) fn api_tag(name: &str, cursor: &Cursor) -> v1::Tag {
    v1::Tag {
        name: name.to_owned(),
        cursor: cursor.to_string(),
        millis: cursor.millis as i64,
    }
}

fn branch_of(name: String, parent: &SpaceRecord, fork: &Cursor) -> v1::Branch {
    v1::Branch {
        name,
        parent: parent.config.name.clone(),
        cursor: fork.to_string(),
        millis: fork.millis as i64,
    }
}

fn branch_name(parent: &SpaceRecord, name: &str) -> String {
    format!("{}{BRANCH_SEPARATOR}{name}", parent.root_name())
}

fn check_name(name: &str) -> Result<(), HistoryFailure> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte);
    match (1..=REVISION_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        true => Ok(()),
        false => Err(HistoryFailure::Invalid(format!(
            "the name of a tag or branch must be 1 to {REVISION_NAME_BYTES_MAX} characters from a-z, A-Z, 0-9, '_', '-', '.' and '/'"
        ))),
    }
}

impl HistoryRoom {
    /// `None` unless the space is a branch.
    pub(super) async fn api_branch(
        &self,
        map: &ClusterMap,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<Option<v1::Branch>, Failure> {
        let parent = space.parent();
        let Some((parent, fork)) = parent.and_then(|(id, fork)| Some((map.spaces.get(id)?, fork)))
        else {
            return Ok(None);
        };
        let fork = self
            .base
            .anchored(parent, fork.cursor.clone(), deadline)
            .await?;
        Ok(Some(branch_of(space.config.name.clone(), parent, &fork)))
    }

    pub(crate) async fn create_tag(
        &self,
        request: v1::CreateTagRequest,
        deadline: Deadline,
    ) -> Result<v1::Tag, Failure> {
        let name = request.name;
        check_name(&name)?;
        if name.starts_with(CURSOR_PREFIX)
            || !name.starts_with(|first: char| first.is_ascii_alphabetic())
        {
            let why = format!(
                "a tag must begin with a letter, and not with {CURSOR_PREFIX:?}, to tell it from a time or a cursor"
            );
            return Err(HistoryFailure::Invalid(why).into());
        }
        let named = |pinned| HistoryChange::CreateTag(name.clone(), pinned);
        let (_, tag) = self
            .pin_and_name(&request.revision, named, deadline)
            .await?;
        Ok(api_tag(&name, &tag))
    }

    pub(crate) async fn create_branch(
        &self,
        request: v1::CreateBranchRequest,
        deadline: Deadline,
    ) -> Result<v1::Branch, Failure> {
        check_name(&request.name)?;
        let named = |pinned| HistoryChange::CreateBranch(request.name.clone(), pinned);
        let (parent, fork) = self
            .pin_and_name(&request.revision, named, deadline)
            .await?;
        let name = branch_name(&parent, &request.name);
        if let Some(branch) = self.base.router().map().space(&name) {
            self.base.wait_ready(branch, deadline).await;
        }
        Ok(branch_of(name, &parent, &fork))
    }

    pub(crate) async fn drop_tag(
        &self,
        request: v1::DropTagRequest,
        deadline: Deadline,
    ) -> Result<v1::DropTagResponse, Failure> {
        let space = self
            .base
            .space_with_history(&request.space, deadline)
            .await?;
        let space = self.base.confirmed_space(&space, deadline).await?;
        let pin = self
            .base
            .tagged(&space, &request.name, deadline)
            .await?
            .pin
            .unwrap_or_default();
        self.change_history(&space, HistoryChange::DropTag(pin), deadline)
            .await?;
        // From then on no node answers with the old tag, however old its map is.
        let places = space.partitions.iter();
        let told = places
            .map(|place| self.command_history(*place, HistoryCommand::Unpin { pin }, deadline));
        try_join_all(told)
            .await
            .map_err(|cause| Failure::Incomplete {
                what: "the tag is dropped, but not every partition has released it yet",
                cause: cause.to_string(),
            })?;
        Ok(v1::DropTagResponse {})
    }

    async fn pin_and_name(
        &self,
        revision: &str,
        named: impl FnOnce(Pinned) -> HistoryChange,
        deadline: Deadline,
    ) -> Result<(SpaceRecord, Cursor), Failure> {
        let (space, at) = match revision.contains(POINT_SEPARATOR) {
            true => self
                .base
                .resolved(revision, deadline)
                .await
                .map(|(space, at)| (space, Some(at)))?,
            false => (
                self.base.space_with_history(revision, deadline).await?,
                None,
            ),
        };
        self.check_indexed(&space, deadline).await?;
        let now_millis = self.base.seams().clock.wall_millis();
        let pin = self
            .change_history(&space, HistoryChange::Reserve { now_millis }, deadline)
            .await?;
        let naming = async {
            let pinned = self.pin(&space, pin, at.as_ref(), deadline).await?;
            let cursor = self
                .base
                .anchored(&space, pinned.cursor.clone(), deadline)
                .await?;
            let change = named(pinned);
            // The control plane refuses a name that is taken, which tells a repeated call more than the quota would.
            let is_taken = |name: &str| {
                self.base
                    .router()
                    .map()
                    .space(&branch_name(&space, name))
                    .is_some()
            };
            let _room = match &change {
                HistoryChange::CreateBranch(name, pinned) if !is_taken(name) => {
                    Box::pin(self.reserve_branch(&space, &pinned.cursor, deadline)).await?
                }
                _ => None,
            };
            self.change_history(&space, change, deadline).await?;
            Ok(cursor)
        };
        match naming.await {
            Ok(cursor) => Ok((space, cursor)),
            Err(failure) => {
                drop(
                    self.change_history(&space, HistoryChange::Abandon(pin), deadline)
                        .await,
                );
                Err(failure)
            }
        }
    }

    async fn pin(
        &self,
        space: &SpaceRecord,
        pin: PinId,
        at: Option<&Cursor>,
        deadline: Deadline,
    ) -> Result<Pinned, Failure> {
        let mut cut = None;
        if at.is_none() && self.base.takes_cuts(space) {
            let sequences = Box::pin(self.base.cut_sequences(space, deadline)).await?;
            cut = Some(self.base.cursor_of(space, None, sequences.into_iter()));
        }
        let at = at.or(cut.as_ref());
        let told = space.partitions.iter().map(async |place| {
            let at = at.map(|cursor| cursor.sequence(place.id));
            match self
                .command_history(*place, HistoryCommand::Pin { pin, at }, deadline)
                .await?
            {
                (HistoryOutcome::Pinned(sequence), _) => Ok(sequence),
                _ => Err(unfit("a pin")),
            }
        });
        let sequences = try_join_all(told).await?.into_iter();
        let cursor = self
            .base
            .cursor_of(space, at.map(|cursor| cursor.millis), sequences);
        Ok(Pinned { pin, cursor })
    }

    /// A state that is pinned during the keyword backfill could never be searched.
    async fn check_indexed(&self, space: &SpaceRecord, deadline: Deadline) -> Result<(), Failure> {
        if space.text.is_none() || space.parent().is_some() {
            return Ok(());
        }
        let reading = linearizable(space, deadline);
        match self
            .memories
            .term_statistics(&reading, &[], &mut Positions::default())
            .await?
            .pending
        {
            0 => Ok(()),
            pending => Err(Failure::IndexBuilding { pending }),
        }
    }
}
