//! Runs statements and shows their results as text.

pub mod datasets;
mod observed;

use std::cell::Cell;

use engram_cypher::{
    Error, MemoryStore, Options, Outcome, Output, Result, Store, Transaction, prepare,
};
pub use observed::Observed;

/// SplitMix64.
pub struct Random(Cell<u64>);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(Cell::new(seed))
    }

    pub fn next(&self) -> u64 {
        self.0.set(self.0.get().wrapping_add(0x9e37_79b9_7f4a_7c15));
        let bits = self.0.get();
        let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }

    pub fn below(&self, count: usize) -> usize {
        (self.next() % count as u64) as usize
    }

    pub fn pick<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

pub fn options() -> Options<'static> {
    thread_local!(static RANDOM: Random = Random::new(1));
    Options::new(0, &|| RANDOM.with(Random::next))
}

/// A store after one statement.
pub fn graph(text: &str) -> MemoryStore {
    let store = MemoryStore::new();
    write(&store, text);
    store
}

/// Runs a statement and commits it.
#[track_caller]
pub fn write(store: &MemoryStore, text: &str) -> Outcome {
    let outcome = prepare(text, &[]).and_then(|it| store.run(&it, &options()));
    outcome.unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// Runs a statement and commits nothing.
pub fn attempt(store: &dyn Store, text: &str, options: &Options<'_>) -> Result<Outcome> {
    Transaction::new().execute(store, &prepare(text, &[])?, options)
}

#[track_caller]
pub fn read(store: &dyn Store, text: &str) -> Outcome {
    attempt(store, text, &options()).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// The rows of a statement, as in `1, 'a'; 2, 'b'`.
#[track_caller]
pub fn rows(store: &dyn Store, text: &str) -> String {
    lines(&read(store, text)).join("; ")
}

#[track_caller]
pub fn failure(store: &dyn Store, text: &str) -> Error {
    attempt(store, text, &options()).expect_err(text)
}

pub fn lines(outcome: &Outcome) -> Vec<String> {
    outcome.rows.iter().map(|row| show_all(row)).collect()
}

fn show_all(outputs: &[Output]) -> String {
    Vec::from_iter(outputs.iter().map(show)).join(", ")
}

fn show(output: &Output) -> String {
    match output {
        Output::Value(value) => value.to_string(),
        Output::List(items) => format!("[{}]", show_all(items)),
        Output::Map(map) => {
            let entries = map.iter().map(|(key, it)| format!("{key}: {}", show(it)));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        Output::Node(node) => format!("({})", node.labels.join(":")),
        Output::Relationship(relationship) => format!("[{}]", relationship.kind),
        Output::Path(path) => format!("<{} steps>", path.relationships.len()),
    }
}
