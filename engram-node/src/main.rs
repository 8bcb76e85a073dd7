//! The binary `engram`.

/// Small pieces that come and go with each call are what a node allocates most.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    #[cfg(feature = "planted")]
    if let Ok(name) = std::env::var("ENGRAM_PLANTED_BUG") {
        if let Err(error) = engram_core::planted::activate_in_process(&name) {
            eprintln!("{error}; crates/types/src/planted.rs lists the names");
            return std::process::ExitCode::from(2);
        }
        // The fault harness looks for this line (jepsen/README.md).
        eprintln!("planted bug: {name}");
    }
    exit_at_once(engram_node::cli::exit_status())
}

/// Ends the process without the destructors of C++ statics. A thread may still be inside RocksDB, for example when a
/// signal has interrupted a slow start, and would crash once they are gone.
#[allow(unsafe_code, reason = "the standard library has no _exit")]
fn exit_at_once(status: u8) -> ! {
    drop(std::io::Write::flush(&mut std::io::stdout()));
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(status.into()) }
}
