//! The roles of keys and tokens.

use serde::{Deserialize, Serialize};

/// What a caller may do. Each role includes those before it. The order is part of the cluster map's format.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    clap::ValueEnum,
    Serialize,
    Deserialize,
)]
pub enum Role {
    /// Read memories, associations, spaces and the cluster's state.
    Read,
    /// Also change memories and associations.
    Write,
    /// Also create and drop spaces and change the cluster.
    Admin,
}

impl Role {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "admin",
        }
    }

    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        [Self::Read, Self::Write, Self::Admin]
            .into_iter()
            .find(|role| role.name() == name)
    }
}
