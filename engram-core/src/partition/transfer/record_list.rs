//! Keys and values in one buffer, which are sorted once and then searched. A record needs no allocation of its own.

#[derive(Default)]
pub struct RecordList {
    bytes: Vec<u8>,
    places: Vec<Place>,
}

struct Place {
    /// The first bytes of the key. They decide most comparisons without a read of the buffer.
    prefix: u128,
    start: usize,
    key_bytes: u32,
    value_bytes: u32,
}

impl Place {
    fn record<'a>(&self, bytes: &'a [u8]) -> (&'a [u8], &'a [u8]) {
        let (key, rest) = bytes[self.start..].split_at(self.key_bytes as usize);
        (key, &rest[..self.value_bytes as usize])
    }
}

impl RecordList {
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        let mut prefix = [0; size_of::<u128>()];
        let length = key.len().min(prefix.len());
        prefix[..length].copy_from_slice(&key[..length]);
        self.places.push(Place {
            prefix: u128::from_be_bytes(prefix),
            start: self.bytes.len(),
            key_bytes: key.len() as u32,
            value_bytes: value.len() as u32,
        });
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
    }

    /// The memory that the records take.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len() + size_of_val(&self.places[..])
    }

    /// Sorts by key.
    pub fn sort(&mut self) {
        let rest = |it: &Place| it.record(&self.bytes).0;
        (self.places)
            .sort_unstable_by(|a, b| a.prefix.cmp(&b.prefix).then_with(|| rest(a).cmp(rest(b))));
    }

    /// The records of a sorted list from `start` on, and before `end` if there is one.
    pub fn range<'a>(
        &'a self,
        start: &[u8],
        end: Option<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a [u8])> + use<'a> {
        let before = |key: &[u8]| {
            self.places
                .partition_point(|it| it.record(&self.bytes).0 < key)
        };
        let (start, end) = (before(start), end.map_or(self.places.len(), before));
        self.places[start..end.max(start)]
            .iter()
            .map(|it| it.record(&self.bytes))
    }
}
