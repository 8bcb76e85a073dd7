//! Engram's side of `make bench-embed`. Its argument is an embedder's name; the default is `builtin`.
//!
//! Each line of standard input is a JSON list of texts. For each, one line of standard output has
//! the seconds that the model took, its loading included, and the vectors.

use std::error::Error;
use std::time::Duration;

use engram_embed::{AllowedModels, BUILTIN, Embedders, Options, Purpose};
use tokio::time::Instant;

/// As in the `engram` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let embedders = Embedders::new(Options::from_environment(), AllowedModels::Any);
    let embedder = embedders.embedder(std::env::args().nth(1).as_deref().unwrap_or(BUILTIN))?;
    for line in std::io::stdin().lines() {
        let texts = serde_json::from_str(&line?)?;
        let begun = Instant::now();
        let embedded = embedder.embed(texts, Purpose::Document, Duration::MAX);
        let vectors: Vec<_> = embedded.await?.into_iter().map(|it| it.vector).collect();
        let seconds = begun.elapsed().as_secs_f64();
        println!("{}", serde_json::to_string(&(seconds, vectors))?);
    }
    Ok(())
}
