//! A set of rows as one bit each.

/// A memory's number in the attribute index. The rows of removed memories are used again.
pub type Row = u32;

#[derive(Clone, Debug, Default)]
pub struct RowSet(pub(super) Vec<u64>);

fn place(row: Row) -> (usize, u64) {
    (row as usize / 64, 1 << (row % 64))
}

impl RowSet {
    /// An empty set that can hold the rows that this one can.
    pub fn emptied(&self) -> Self {
        Self(vec![0; self.0.len()])
    }

    /// Rows that it can hold.
    pub fn room(&self) -> usize {
        self.0.len() * 64
    }

    /// Makes room for a row. All sets that are combined have the same room.
    pub fn reserve(&mut self, row: Row) {
        let words = self.0.len().max(place(row).0 + 1);
        self.0.resize(words, 0);
    }

    #[inline]
    pub fn insert(&mut self, row: Row) {
        let (word, bit) = place(row);
        self.0[word] |= bit;
    }

    #[inline]
    pub fn remove(&mut self, row: Row) {
        let (word, bit) = place(row);
        self.0[word] &= !bit;
    }

    #[inline]
    pub fn contains(&self, row: Row) -> bool {
        let (word, bit) = place(row);
        self.0[word] & bit != 0
    }

    pub fn count(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    pub(crate) fn intersect(&mut self, other: &Self) {
        self.combine(other, |own, other| own & other);
    }

    pub fn unite(&mut self, other: &Self) {
        self.combine(other, |own, other| own | other);
    }

    /// Becomes the rows of `all` that it does not hold.
    pub(crate) fn complement(&mut self, all: &Self) {
        self.combine(all, |own, all| all & !own);
    }

    fn combine(&mut self, other: &Self, combine: impl Fn(u64, u64) -> u64) {
        assert_eq!(self.0.len(), other.0.len(), "sets of one index version");
        for (own, other) in self.0.iter_mut().zip(&other.0) {
            *own = combine(*own, *other);
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = Row> + '_ {
        (0..).zip(&self.0).flat_map(|(word, bits): (Row, _)| {
            let mut left = *bits;
            std::iter::from_fn(move || {
                let bit = (left != 0).then(|| left.trailing_zeros())?;
                left &= left - 1;
                Some(word * 64 + bit)
            })
        })
    }
}
