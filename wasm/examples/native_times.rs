//! The baseline of `make bench-pack`: the module's own code, compiled for this machine.
//!
//! Usage: native_times PACK CACHE_BYTES. It answers each line of its input, and prints the nanoseconds that took.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use std::sync::Arc;
use std::time::Instant;

use engram_pack::Pack;
use engram_pack::source::FileSource;
use futures::FutureExt as _;

/// The reads of a file never wait, but a query with many of them yields now and then.
fn finish<T>(query: impl Future<Output = T>) -> T {
    let mut query = Box::pin(query);
    loop {
        if let Some(answer) = query.as_mut().now_or_never() {
            return answer;
        }
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, path, cache_bytes] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: native_times PACK CACHE_BYTES".into());
    };
    let source = Box::new(FileSource::open(path.as_ref())?);
    let pack = Arc::new(finish(Pack::open(source, cache_bytes.parse()?))?);
    for line in std::io::stdin().lines() {
        let (line, began) = (line?, Instant::now());
        std::hint::black_box(finish(engram_wasm::answer(
            Arc::clone(&pack),
            line.as_bytes(),
            0,
        )));
        println!("{}", began.elapsed().as_nanos());
    }
    Ok(())
}
