//! The allocator asks for huge pages. They are faster, but add some hundreds of MiB that no budget counts.

/// Below this limit, in bytes, the process does without them.
const ROOMY_BYTES: u64 = 2 << 30;

pub(super) fn fit_to(memory_limit: Option<u64>) {
    if memory_limit.is_some_and(|limit| limit < ROOMY_BYTES) {
        #[cfg(target_os = "linux")]
        disable_huge_pages();
    }
}

#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "the standard library has no prctl")]
fn disable_huge_pages() {
    let (on, unused): (libc::c_ulong, libc::c_ulong) = (1, 0);
    // SAFETY: this option takes no pointer.
    unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, on, unused, unused, unused) };
}
