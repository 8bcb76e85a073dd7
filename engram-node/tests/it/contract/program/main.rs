//! A program written against release 0.1: `released_program ENDPOINT DIRECTORY`.
//!
//! `scripts/test-compat.sh` links this directory with the crates of each release. The `contract` tests
//! link `client.rs` and `embedded.rs` with the current crates. If a change stops either file from
//! compiling, it breaks users' programs too: change the library, not these files.

mod client;
mod embedded;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [endpoint, directory] = arguments.as_slice() else {
        return Err("usage: released_program ENDPOINT DIRECTORY".into());
    };
    embedded::write(directory.as_ref())?;
    embedded::read(directory.as_ref())?;
    client::run(endpoint, "released-program").await
}
