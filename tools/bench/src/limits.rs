//! Bounds on the options of `engram bench`. The parser of the command line checks them.

pub const BENCH_MEMORIES_MAX: u64 = 1_000_000_000;
/// Outgoing associations of each memory.
pub const BENCH_ASSOCIATIONS_MAX: u64 = 1_024;
/// Every client may hold one content at a time.
pub const BENCH_CONTENT_BYTES_MAX: u64 = 64 << 10;
pub const BENCH_CLIENTS_MAX: u64 = 4_096;
pub const BENCH_CONNECTIONS_MAX: u64 = 256;
/// Operations per second.
pub const BENCH_RATE_MAX: u64 = 10_000_000;
/// Weight of one operation in the mix.
pub(crate) const BENCH_WEIGHT_MAX: u32 = 1_000_000;
/// Error codes that are counted separately for each operation.
pub(crate) const BENCH_ERROR_CODES_MAX: usize = 64;
