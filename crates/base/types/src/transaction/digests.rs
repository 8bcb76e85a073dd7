//! Finds the numbers that repeat among any count of them, in bounded memory: each pass keeps one range.

use serde::{Deserialize, Serialize};

/// With less room, a range might keep all that it has when it is halved.
const ROOM_MIN: usize = 8;

/// The lowest digests behind `after`. Field order is its format between nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct DigestPage {
    after: Option<u64>,
    /// The last digest of the range, once some have found no room.
    end: Option<u64>,
    room: usize,
    digests: Vec<u64>,
}

impl DigestPage {
    /// A page that holds at most `room` digests.
    #[must_use]
    pub fn new(after: Option<u64>, room: usize) -> Self {
        let room = room.max(ROOM_MIN);
        Self {
            after,
            room,
            ..Self::default()
        }
    }

    /// What it takes in memory, with the copy that it makes when it is full.
    #[must_use]
    pub fn bytes(&self) -> usize {
        2 * self.digests.capacity() * size_of::<u64>()
    }

    pub fn push(&mut self, digest: u64) {
        if Some(digest) <= self.after || self.end.is_some_and(|end| digest > end) {
            return;
        }
        self.digests.push(digest);
        if self.digests.len() >= self.room {
            self.digests.sort_unstable();
            let end = *self.end.insert(self.digests[self.digests.len() / 2]);
            let runs = self.digests.chunk_by(|a, b| a == b);
            let kept = runs.flat_map(|run| run.iter().take(2).copied());
            self.digests = kept.take_while(|it| *it <= end).collect();
        }
    }

    /// The digests that occur twice as far as all pages reach, and the `after` of the next pass if one is needed.
    #[must_use]
    pub fn repeated(pages: impl IntoIterator<Item = Self>) -> (Vec<u64>, Option<u64>) {
        let mut pages = pages.into_iter();
        let mut all = pages.next().unwrap_or_default();
        for page in pages {
            all.end = all.end.into_iter().chain(page.end).min();
            all.digests.extend(page.digests);
        }
        let (mut digests, end) = (all.digests, all.end);
        digests.retain(|it| end.is_none_or(|end| *it <= end));
        digests.sort_unstable();
        let runs = digests.chunk_by(|a, b| a == b);
        (runs.filter_map(|run| run.get(1).copied()).collect(), end)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_passes_find_each_repeated_digest_once(
            lists in prop::collection::vec(prop::collection::vec(0..300_u64, 0..100), 1..4),
            room in 0..40_usize,
        ) {
            let (mut found, mut next) = (Vec::new(), Some(None));
            while let Some(after) = next {
                let pages = lists.iter().map(|list| {
                    let mut page = DigestPage::new(after, room);
                    list.iter().for_each(|it| page.push(*it));
                    assert!(page.digests.len() <= room.max(ROOM_MIN));
                    page
                });
                let (repeated, end) = DigestPage::repeated(pages);
                found.extend(repeated);
                next = end.map(Some);
            }
            let count = |digest: u64| lists.iter().flatten().filter(|it| **it == digest).count();
            prop_assert_eq!(found, Vec::from_iter((0..300).filter(|it| count(*it) > 1)));
        }
    }
}
