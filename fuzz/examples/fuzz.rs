//! The libFuzzer binary. `ENGRAM_FUZZ_TARGET` names the target. If `ENGRAM_FUZZ_CORPUS` names a
//! directory, the target's seeds are written there first.

#![no_main]
#![allow(unsafe_code, reason = "libFuzzer calls unmangled entry points")]

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs, process};

use engram_fuzz::{TARGETS, Target};

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let name = env::var("ENGRAM_FUZZ_TARGET").unwrap_or_default();
    Target::named(&name).unwrap_or_else(|| {
        let names = TARGETS.map(|target| target.name).join(", ");
        eprintln!("unknown target {name:?}: set ENGRAM_FUZZ_TARGET to one of {names}");
        process::exit(2)
    })
});

fn write_seeds() {
    let seeds = (TARGET.seeds)();
    if let Some(corpus) = env::var_os("ENGRAM_FUZZ_CORPUS") {
        for (number, seed) in seeds.iter().enumerate() {
            let path = Path::new(&corpus).join(format!("seed-{number}"));
            fs::write(path, seed).expect("a writable corpus directory");
        }
    }
}

libfuzzer_sys::fuzz_target!(init: write_seeds(), |input: &[u8]| {
    let _accepted = TARGET.run(input);
});
