//! An immutable array in memory or in a verified block, read at the cost of a slice.
#![allow(
    unsafe_code,
    reason = "keeps a slice beside its owner; the use is argued"
)]

use std::ops::Deref;
use std::ptr::NonNull;
use std::sync::Arc;

use bytemuck::Pod;

use super::Block;

/// A clone shares the items.
#[derive(Clone)]
pub(crate) struct Array<T: Pod> {
    items: NonNull<[T]>,
    /// One of the two holds the items.
    owner: (Option<Arc<Vec<T>>>, Option<Block>),
}

// SAFETY: the items are plain data that nobody changes, and both owners may be shared and sent.
unsafe impl<T: Pod + Send + Sync> Send for Array<T> {}
// SAFETY: as above.
unsafe impl<T: Pod + Send + Sync> Sync for Array<T> {}

impl<T: Pod> Array<T> {
    /// Its bytes, and their block if they are in one.
    pub fn raw(&self) -> (&[u8], Option<&Block>) {
        (bytemuck::cast_slice(self), self.owner.1.as_ref())
    }

    /// Verifies the whole block. `None` if it is damaged.
    pub fn of_block(block: &Block) -> Option<Self> {
        Some(Self {
            items: NonNull::from(block.checked()?),
            owner: (None, Some(block.clone())),
        })
    }
}

impl<T: Pod> From<Vec<T>> for Array<T> {
    fn from(mut items: Vec<T>) -> Self {
        items.shrink_to_fit();
        Self {
            items: NonNull::from(items.as_slice()),
            owner: (Some(Arc::new(items)), None),
        }
    }
}

impl<T: Pod> Deref for Array<T> {
    type Target = [T];

    #[inline]
    fn deref(&self) -> &[T] {
        // SAFETY: the owner lives as long as `self` and is never changed, and moving it does not move its items.
        unsafe { self.items.as_ref() }
    }
}
