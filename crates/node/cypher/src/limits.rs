//! The limits of a statement and of a transaction. Passing one is an error, never a shorter answer.

/// The default of [`Limits::memory_bytes_max`].
pub const MEMORY_BYTES_MAX: usize = 1 << 30;

/// The default of [`Limits::entities_written_max`].
pub const ENTITIES_WRITTEN_MAX: usize = 2_000_000;

/// Indexes and constraints in one graph.
pub(crate) const DEFINITIONS_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Limits {
    /// The estimated bytes that a statement holds at one time: its buffers, its result and the transaction's writes.
    pub memory_bytes_max: usize,
    /// The nodes and relationships that a transaction creates, changes or deletes.
    pub entities_written_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            memory_bytes_max: MEMORY_BYTES_MAX,
            entities_written_max: ENTITIES_WRITTEN_MAX,
        }
    }
}
