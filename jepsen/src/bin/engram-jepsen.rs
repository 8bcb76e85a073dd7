//! The fault-injection harness; see README.md.

fn main() -> std::process::ExitCode {
    engram_jepsen::cli::main()
}
