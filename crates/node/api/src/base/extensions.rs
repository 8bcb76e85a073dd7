//! Changing the optional settings of a space.

use engram_cluster::control::extensions::ExtensionChange;
use engram_cluster::control::{ControlCommand, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::types::SpaceId;

use super::Base;
use super::failure::{Failure, InputError};

impl Base {
    /// Returns the space once this node's map may show the change.
    pub(crate) async fn change_extensions(
        &self,
        space: SpaceId,
        change: ExtensionChange,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let command = ControlCommand::ChangeExtensions(space, change);
        let index = self.change_map(command, deadline).await?;
        match self.router().map().index >= index {
            true => self.space_with_id(space),
            false => Err(Failure::Incomplete {
                what: "the setting is stored",
                cause: "this node's cluster map does not show it yet".into(),
            }),
        }
    }

    /// The space in this node's newest map.
    pub(crate) fn space_with_id(&self, id: SpaceId) -> Result<SpaceRecord, Failure> {
        let found = self.router().map().spaces.get(&id).cloned();
        found.ok_or_else(|| Failure::UnknownSpace {
            name: id.to_string(),
        })
    }
}

pub(crate) fn within(
    what: &'static str,
    actual: f64,
    (min, max): (f64, f64),
) -> Result<(), InputError> {
    match (min..=max).contains(&actual) {
        true => Ok(()),
        false => Err(InputError::OutOfRange {
            what,
            actual,
            min,
            max,
        }),
    }
}
