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
    #[cfg(target_os = "linux")]
    explain_bus_errors();
    exit_at_once(engram_node::cli::exit_status())
}

/// A mapped checkpoint file is checked before each part of it is first used. If the disk fails or somebody truncates
/// the file after that, the kernel raises SIGBUS. The process then stops as for any other failure of its disk.
#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "the standard library has no signal handlers")]
fn explain_bus_errors() {
    extern "C" fn stop(_signal: libc::c_int) {
        const MESSAGE: &str = "error: a mapped file can no longer be read, probably an index in the data directory's \
            cache/. No data is lost. Check the disk and start again. If this repeats, delete cache/: it is rebuilt.\n";
        // SAFETY: both calls are allowed in a signal handler, and the message is as long as it is said to be.
        unsafe {
            libc::write(libc::STDERR_FILENO, MESSAGE.as_ptr().cast(), MESSAGE.len());
            libc::_exit(1)
        }
    }
    // SAFETY: the handler has the signature that `signal` expects.
    unsafe {
        libc::signal(
            libc::SIGBUS,
            stop as extern "C" fn(libc::c_int) as libc::sighandler_t,
        )
    };
}

/// Ends the process without the destructors of C++ statics. A thread may still be inside RocksDB, for example when a
/// signal has interrupted a slow start, and would crash once they are gone.
#[allow(unsafe_code, reason = "the standard library has no _exit")]
fn exit_at_once(status: u8) -> ! {
    drop(std::io::Write::flush(&mut std::io::stdout()));
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(status.into()) }
}
