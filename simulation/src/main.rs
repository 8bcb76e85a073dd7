//! `simulate`: runs seeds, replays one, checks that runs are repeatable, and proves with planted bugs
//! that the invariants can fail.

mod cli;

use std::process::ExitCode;

/// As in the node's own binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    engram_core::planted::enable();
    if !engram_core::planted::is_enabled() {
        eprintln!(
            "a release build has neither shrunken limits nor planted bugs: use `make simulate`"
        );
        return ExitCode::from(2);
    }
    cli::main()
}
