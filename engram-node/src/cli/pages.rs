//! The allocator asks for huge pages. They are faster, but add some hundreds of MiB that no budget counts.

/// Below this limit, in bytes, the process does without them.
const ROOMY_BYTES: u64 = 2 << 30;

pub(super) fn fit_to(memory_limit: Option<u64>) {
    if memory_limit.is_some_and(|limit| limit < ROOMY_BYTES) {
        engram_platform::process::disable_huge_pages();
    }
}
