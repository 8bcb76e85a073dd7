//! Ids of memories that spreads have named lately. A hash has one id for ever, so nothing in here can
//! be out of date; whether a memory is there is not asked of it.

use parking_lot::RwLock;

use crate::by_hash::ByHash;
use crate::types::{MemoryHash, MemoryId};

/// Names of a generation: of so many, none is ever forgotten.
const GENERATION_MAX: usize = 65_536;

/// The names asked for last: two generations at most.
#[derive(Default)]
pub struct Names {
    kept: RwLock<Kept>,
}

/// When the younger ones are too many, they are the older ones from then on, and those before are
/// forgotten. An older one that is asked for is young again.
#[derive(Default)]
struct Kept {
    younger: Ids,
    older: Ids,
}

type Ids = ByHash<MemoryId>;

impl Names {
    pub fn get(&self, memory: MemoryHash) -> Option<MemoryId> {
        self.get_all(&[memory])?.pop()
    }

    /// The names of all of these, in their order, if all are kept.
    pub fn get_all(&self, memories: &[MemoryHash]) -> Option<Vec<MemoryId>> {
        let mut have_aged = false;
        let ids = {
            let kept = self.kept.read();
            let mut find = |memory| match kept.younger.get(memory) {
                Some(id) => Some(id),
                None => {
                    have_aged = true;
                    kept.older.get(memory)
                }
            };
            // Found first, read then: so the processor waits for several of them at a time.
            let found: Option<Vec<&MemoryId>> = memories.iter().map(&mut find).collect();
            found?.into_iter().cloned().collect()
        };
        if have_aged {
            self.kept.write().renew(memories);
        }
        Some(ids)
    }

    pub fn keep(&self, memory: MemoryHash, id: MemoryId) {
        let forgotten = self.kept.write().keep(memory, id);
        drop(forgotten);
    }

    /// Keeps a name that nobody has asked for, as long as none has to be forgotten for it; whether it did.
    pub fn offer(&self, memory: MemoryHash, id: &MemoryId) -> bool {
        let mut kept = self.kept.write();
        if kept.older.len() >= GENERATION_MAX {
            return false;
        }
        if !kept.younger.contains_key(&memory) {
            kept.older.entry(memory).or_insert_with(|| id.clone());
        }
        true
    }
}

impl Kept {
    /// What is forgotten for it, to be dropped when nobody waits.
    fn keep(&mut self, memory: MemoryHash, id: MemoryId) -> Option<Ids> {
        self.younger.insert(memory, id);
        let is_full = self.younger.len() >= GENERATION_MAX;
        is_full.then(|| std::mem::replace(&mut self.older, std::mem::take(&mut self.younger)))
    }

    fn renew(&mut self, memories: &[MemoryHash]) {
        for memory in memories {
            if let Some(id) = self.older.remove(memory) {
                self.keep(*memory, id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: usize) -> MemoryId {
        MemoryId::new(format!("memory-{number}")).expect("a valid id")
    }

    #[test]
    fn they_are_bounded() {
        let names = Names::default();
        let count = 5 * GENERATION_MAX + 7;
        for number in 0..count {
            names.keep(id(number).hash(), id(number));
        }
        let kept = names.kept.read();
        assert_eq!([kept.younger.len(), kept.older.len()], [7, GENERATION_MAX]);
        drop(kept);
        assert!(names.get(id(count - 1).hash()).is_some());
    }

    #[test]
    fn as_many_as_there_is_room_for_are_never_forgotten() {
        let names = Names::default();
        let few = || (0..GENERATION_MAX).map(id);
        assert!(few().all(|id| names.offer(id.hash(), &id)));
        for _ in 0..3 {
            assert!(few().all(|id| names.get(id.hash()) == Some(id)));
        }
        let [first, last] = [0, 7].map(|number| id(number).hash());
        assert_eq!(names.get_all(&[last, first]), Some(vec![id(7), id(0)]));
        assert_eq!(names.get_all(&[last, id(GENERATION_MAX).hash()]), None);
    }
}
