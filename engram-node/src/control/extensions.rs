//! The optional parts of a space in the cluster map. Field order is the format of the map.

use serde::{Deserialize, Serialize};

use super::splits::Splits;

/// What a space has beyond its text settings and its history. The default is that of a space of 0.1,
/// and is not written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SpaceExtensions {
    pub splits: Splits,
}
