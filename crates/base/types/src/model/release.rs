//! Releases, as far as they matter to a cluster (ADR 0015).

use std::fmt;

use serde::{Deserialize, Serialize};

/// A release without its patches. Nodes that run patches of one release write and read the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Release(u32);

impl Release {
    /// 0.1
    pub const FIRST: Self = Self::new(0, 1);
    /// 0.2
    pub const SECOND: Self = Self::new(0, 2);
    /// 0.3
    pub const THIRD: Self = Self::new(0, 3);
    /// 0.4
    pub const FOURTH: Self = Self::new(0, 4);
    /// 0.5
    pub const FIFTH: Self = Self::new(0, 5);
    /// The release whose rules this program applies to new commands.
    pub const CURRENT: Self = Self::FIFTH;
    /// The nodes of earlier releases stop for the upgrade, so all entries and peers are of this one at least.
    pub const OLDEST_RUNNING: Self = Self::FIFTH;

    #[must_use]
    pub const fn new(major: u16, minor: u16) -> Self {
        Self((major as u32) << 16 | minor as u32)
    }

    /// Of a program's version, such as `1.4.2`.
    #[must_use]
    pub fn of(version: &str) -> Option<Self> {
        let mut parts = version.split('.');
        let mut number = || parts.next()?.parse().ok();
        Some(Self::new(number()?, number()?))
    }

    /// As it is stored: greater for later releases.
    #[must_use]
    pub fn number(self) -> u32 {
        self.0
    }

    #[must_use]
    pub fn from_number(number: u32) -> Self {
        Self(number)
    }
}

impl Default for Release {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0 >> 16, self.0 & 0xffff)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_in_order_and_know_no_patches() {
        let of = |version| Release::of(version).expect("a version");
        assert_eq!(of("0.1.0"), Release::FIRST);
        assert_eq!(of("1.4.2"), of("1.4.17-rc.1"));
        assert!(of("0.9.3") < of("0.10.0") && of("0.10.0") < of("1.0.0"));
        assert_eq!(of("1.4.2").to_string(), "1.4");
        for no_version in ["", "1", "next", "1.x.0", "70000.1.0"] {
            assert_eq!(Release::of(no_version), None, "{no_version:?}");
        }
    }
}
