//! The items that the files of a project publish under one key.

use std::sync::Arc;

use super::File;
use super::file::Item;

/// The items of one file are in source order; files are in no order.
#[derive(Clone, Debug, Default)]
pub(super) enum Items {
    #[default]
    Empty,
    /// Nearly every key has one item, which needs no allocation.
    One((Arc<File>, Item)),
    Many(Vec<(Arc<File>, Item)>),
}

impl Items {
    pub fn as_slice(&self) -> &[(Arc<File>, Item)] {
        match self {
            Self::Empty => &[],
            Self::One(item) => std::slice::from_ref(item),
            Self::Many(items) => items,
        }
    }

    pub fn push(&mut self, item: (Arc<File>, Item)) {
        *self = match std::mem::take(self) {
            Self::Empty => Self::One(item),
            Self::One(first) => Self::Many(vec![first, item]),
            Self::Many(mut items) => {
                items.push(item);
                Self::Many(items)
            }
        };
    }

    pub fn remove(&mut self, file: &Arc<File>) {
        match self {
            Self::One((owner, _)) if Arc::ptr_eq(owner, file) => *self = Self::Empty,
            Self::Many(items) => items.retain(|(owner, _)| !Arc::ptr_eq(owner, file)),
            Self::Empty | Self::One(_) => {}
        }
    }
}
