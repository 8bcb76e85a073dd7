//! The binary `engram`.

/// Small pieces that come and go with each call are what a node allocates most.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    #[cfg(feature = "planted")]
    if let Ok(name) = std::env::var("ENGRAM_PLANTED_BUG") {
        if let Err(error) = engram_core::planted::activate_in_process(&name) {
            eprintln!("{error}; engram-core/src/planted.rs lists the names");
            return std::process::ExitCode::from(2);
        }
        // The fault harness looks for this line (jepsen/README.md).
        eprintln!("planted bug: {name}");
    }
    engram_node::cli::main()
}
