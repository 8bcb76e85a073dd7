//! Adjacent pairs of a [`Sorted`](super::sorted::Sorted). They are packed until one of them changes.

use std::sync::Arc;

use super::key::{Key, search};
use super::key_list::KeyList;
use super::packed::{Bytes, RowLayout, Run};
use super::rows::Row;
use crate::checkpoint::scaled;
use crate::planted::Limit;

/// A chunk with more pairs is split.
pub const CHUNK_PAIRS_MAX: Limit = scaled(512, 8);

#[derive(Clone)]
pub struct Pairs<K: Key> {
    pub keys: K::List,
    pub rows: Vec<Row>,
}

impl<K: Key> Default for Pairs<K> {
    fn default() -> Self {
        Self {
            keys: K::List::default(),
            rows: Vec::new(),
        }
    }
}

impl<K: Key> Pairs<K> {
    pub fn shrink(&mut self) {
        self.keys.shrink_to_fit();
        self.rows.shrink_to_fit();
    }

    /// The rows, then the keys unless they are all equal.
    pub fn pack(&self) -> (RowLayout, Bytes) {
        let mut bytes = Vec::with_capacity(self.keys.bytes());
        let layout = RowLayout::pack(&self.rows, &mut bytes);
        if self.keys.order(0, &self.keys, self.rows.len() - 1).is_ne() {
            K::encode(&self.keys, &mut bytes);
        }
        (layout, Bytes::Memory(bytes.into()))
    }
}

#[derive(Clone)]
pub enum Form<K: Key> {
    Plain(Arc<Pairs<K>>),
    Packed(RowLayout, Bytes),
}

/// It has a copy of its last pair, so that a search enters one chunk only.
#[derive(Clone)]
pub struct Chunk<K: Key> {
    pub last_key: K,
    pub last_row: Row,
    pub form: Form<K>,
}

impl<K: Key> Chunk<K> {
    pub fn new(pairs: Pairs<K>) -> Self {
        let last = pairs.rows.len() - 1;
        Self {
            last_key: pairs.keys.key(last),
            last_row: pairs.rows[last],
            form: Form::Plain(Arc::new(pairs)),
        }
    }

    pub fn packed(&self) -> (RowLayout, Bytes) {
        match &self.form {
            Form::Plain(pairs) => pairs.pack(),
            Form::Packed(layout, bytes) => (*layout, bytes.clone()),
        }
    }

    /// None if the chunk is damaged.
    #[inline]
    pub fn rows(&self) -> Run<'_> {
        match &self.form {
            Form::Plain(pairs) => Run::of(&pairs.rows),
            Form::Packed(layout, bytes) => {
                bytes
                    .get()
                    .and_then(|it| layout.split(it))
                    .unwrap_or_default()
                    .0
            }
        }
    }

    /// As [`search`], with the row if it has the key. `None` if the chunk is damaged.
    #[inline]
    pub fn seek(
        &self,
        key: &K::Query,
        skips: impl Fn(Row) -> bool,
    ) -> Option<(usize, Option<Row>)> {
        match &self.form {
            Form::Plain(pairs) => {
                let Pairs { keys, rows } = &**pairs;
                let (at, is_equal) =
                    search(rows.len(), |at| keys.compare(at, key), |at| skips(rows[at]));
                Some((at, is_equal.then(|| rows[at])))
            }
            Form::Packed(layout, bytes) => {
                let (rows, keys) = layout.split(bytes.get()?)?;
                let skips = |at| skips(rows.row(at));
                let (at, is_equal) = if keys.is_empty() {
                    let order = self.last_key.query().cmp(key);
                    search(rows.len(), |_| order, skips)
                } else {
                    K::search(keys, rows.len(), key, skips)?
                };
                Some((at, is_equal.then(|| rows.row(at))))
            }
        }
    }

    /// Of a damaged chunk only the last pair is left.
    pub fn pairs(&self) -> Arc<Pairs<K>> {
        let (rows, keys) = match &self.form {
            Form::Plain(pairs) => return Arc::clone(pairs),
            Form::Packed(layout, bytes) => match bytes.get().and_then(|it| layout.split(it)) {
                Some((rows, keys)) => (rows.collect(), K::decode(keys, layout.len())),
                None => (vec![self.last_row], None),
            },
        };
        let keys = keys.unwrap_or_else(|| K::List::of(rows.iter().map(|_| &self.last_key)));
        Arc::new(Pairs { keys, rows })
    }

    pub(crate) fn pairs_mut(&mut self) -> &mut Pairs<K> {
        if let Form::Packed(..) = self.form {
            self.form = Form::Plain(self.pairs());
        }
        match &mut self.form {
            Form::Plain(pairs) => Arc::make_mut(pairs),
            Form::Packed(..) => unreachable!("it was just unpacked"),
        }
    }

    pub(crate) fn update_fence(&mut self) {
        if let Form::Plain(pairs) = &self.form {
            let last = pairs.rows.len() - 1;
            self.last_row = pairs.rows[last];
            if pairs.keys.compare(last, self.last_key.query()).is_ne() {
                self.last_key = pairs.keys.key(last);
            }
        }
    }
}
