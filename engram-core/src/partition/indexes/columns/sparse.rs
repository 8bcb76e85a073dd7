//! A map by small numbers whose clones share all that they do not change.

use std::sync::Arc;

const FANOUT: usize = 32;
const MARK_WORDS: usize = 16;

type Node<T> = Option<Arc<[T; FANOUT]>>;

/// A radix tree. Scans ask it for every row, and the marks rule most keys out with a branch that is easy to predict.
#[derive(Clone)]
pub struct Sparse<T> {
    tree: Vec<Node<Node<Node<Option<T>>>>>,
    /// A bit for each run of 64 keys that has had an entry. Many runs share one.
    marks: [u64; MARK_WORDS],
}

impl<T> Default for Sparse<T> {
    fn default() -> Self {
        Self {
            tree: Vec::new(),
            marks: [0; MARK_WORDS],
        }
    }
}

/// The word and the bit of a key's mark.
#[inline(always)]
fn mark(key: u32) -> (usize, u64) {
    let run = key / u64::BITS;
    (
        (run / u64::BITS) as usize % MARK_WORDS,
        1 << (run % u64::BITS),
    )
}

#[inline(always)]
fn path(key: u32) -> [usize; 4] {
    let key = key as usize;
    [
        key / (FANOUT * FANOUT * FANOUT),
        key / (FANOUT * FANOUT) % FANOUT,
        key / FANOUT % FANOUT,
        key % FANOUT,
    ]
}

fn child<T: Clone + Default>(node: &mut Node<T>, at: usize) -> &mut T {
    &mut Arc::make_mut(node.get_or_insert_default())[at]
}

/// The children of the node with this start of a key, each with its own.
fn present<T>(key: usize, children: &[Option<T>]) -> impl Iterator<Item = (usize, &T)> {
    (key * FANOUT..)
        .zip(children)
        .filter_map(|(key, it)| Some((key, it.as_ref()?)))
}

impl<T: Clone> Sparse<T> {
    #[inline(always)]
    pub fn get(&self, key: u32) -> Option<&T> {
        let [a, b, c, d] = self.is_marked(key).then(|| path(key))?;
        self.tree.get(a)?.as_ref()?[b].as_ref()?[c].as_ref()?[d].as_ref()
    }

    /// Whether it may have one of the 64 keys that differ from this one only in their last bits.
    #[inline(always)]
    pub(crate) fn has_any_near(&self, key: u32) -> bool {
        let [a, b, c, _] = path(key);
        let leaves = || self.tree.get(a)?.as_ref()?[b].as_ref();
        self.is_marked(key) && leaves().is_some_and(|it| it[c].is_some() || it[c ^ 1].is_some())
    }

    #[inline(always)]
    fn is_marked(&self, key: u32) -> bool {
        let (word, bit) = mark(key);
        self.marks[word] & bit != 0
    }

    /// Ascending.
    pub fn keys(&self) -> impl Iterator<Item = u32> {
        let level = present(0, &self.tree[..]).flat_map(|(key, it)| present(key, &it[..]));
        let level = level.flat_map(|(key, it)| present(key, &it[..]));
        level
            .flat_map(|(key, it)| present(key, &it[..]))
            .map(|it| it.0 as u32)
    }

    pub fn entry(&mut self, key: u32) -> &mut Option<T> {
        let [a, b, c, d] = path(key);
        let (word, bit) = mark(key);
        self.marks[word] |= bit;
        if a >= self.tree.len() {
            self.tree.resize(a + 1, None);
        }
        child(child(child(&mut self.tree[a], b), c), d)
    }
}

impl<T: Clone + Default> Sparse<Arc<T>> {
    pub fn edit(&mut self, key: u32) -> &mut T {
        Arc::make_mut(self.entry(key).get_or_insert_default())
    }
}
