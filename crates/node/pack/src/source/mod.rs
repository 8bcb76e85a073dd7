//! Where the bytes of a pack come from.

#[cfg(not(target_family = "wasm"))]
mod file;
#[cfg(feature = "http")]
mod http;

use std::io;
use std::ops::Range;

use futures::future::BoxFuture;

#[cfg(not(target_family = "wasm"))]
pub use self::file::{FileSource, is_pack};
#[cfg(feature = "http")]
pub use self::http::HttpSource;

pub trait Source: Send + Sync {
    /// The bytes of each range; fewer where the file ends. The ranges ascend and do not touch.
    fn read<'a>(&'a self, ranges: &'a [Range<u64>]) -> BoxFuture<'a, io::Result<Vec<Vec<u8>>>>;

    /// The size of the file, if the first read has told it.
    fn size(&self) -> Option<u64>;

    /// Whether reads cause no traffic, so that reading ahead costs only time.
    fn is_local(&self) -> bool {
        false
    }

    /// Ranges with at most so many bytes between them are cheaper to read as one.
    fn gap_bytes(&self) -> u64 {
        0
    }
}
