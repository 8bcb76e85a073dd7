//! The first bytes of a connection: the client offers four ranges of versions, and the server names one.

/// What every Bolt connection begins with.
pub const MAGIC: [u8; 4] = [0x60, 0x60, 0xB0, 0x17];
/// The answer to a client that offers no version of ours.
pub const NO_VERSION: [u8; 4] = [0; 4];

/// Of both major versions.
const NEWEST_MINOR: u8 = 4;

/// A version from 4.1 to 4.4, or from 5.0 to 5.4. Version 4.0 lacks the empty chunks that keep a connection alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    major: u8,
    minor: u8,
}

impl Version {
    #[cfg(test)]
    pub(crate) const NEWEST: Self = Self {
        major: 5,
        minor: NEWEST_MINOR,
    };

    /// The newest version in the first offer that has one of ours. An offer is a reserved byte, the number of older
    /// minor versions that it includes, the minor version and the major one.
    pub fn negotiate(offers: &[u8; 16]) -> Option<Self> {
        let (offers, _) = offers.as_chunks::<4>();
        offers.iter().find_map(|&[_, older, newest, major]| {
            let minor = newest.min(NEWEST_MINOR);
            let is_known = matches!((major, minor), (4, 1..) | (5, _));
            (is_known && minor >= newest.saturating_sub(older)).then_some(Self { major, minor })
        })
    }

    pub fn to_bytes(self) -> [u8; 4] {
        [0, 0, self.minor, self.major]
    }

    /// Before 5.1, `HELLO` carries the credentials.
    pub(crate) fn has_logon(self) -> bool {
        (self.major, self.minor) >= (5, 1)
    }

    pub(crate) fn is_fourth(self) -> bool {
        self.major == 4
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(offers: [[u8; 4]; 4]) -> Option<[u8; 4]> {
        Version::negotiate(offers.as_flattened().try_into().unwrap()).map(Version::to_bytes)
    }

    #[test]
    fn the_newest_common_version_is_chosen() {
        let python = [[0, 0, 1, 0xFF], [0, 8, 8, 5], [0, 2, 4, 4], [0, 0, 0, 3]];
        assert_eq!(answer(python), Some([0, 0, 4, 5]));
        let older = [[0, 0, 0, 6], [0, 9, 2, 5], [0; 4], [0; 4]];
        assert_eq!(answer(older), Some([0, 0, 2, 5]));
        let fourth = [[0, 3, 8, 5], [0, 2, 4, 4], [0; 4], [0; 4]];
        assert_eq!(answer(fourth), Some([0, 0, 4, 4]));
        let none = [[0, 3, 8, 5], [0, 0, 0, 4], [0, 0, 0, 3], [0; 4]];
        assert_eq!(answer(none), None);
    }
}
