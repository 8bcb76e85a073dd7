//! The in-memory store of `engram-cypher` as a database under test.

use std::cell::Cell;

use engram_cypher::{Map, MemoryStore, Options, prepare};

use crate::{Database, Failure, MockProcedures, Procedure, Table};

/// A fixed time in 2023, in nanoseconds since 1970. No scenario depends on which.
const NOW: i128 = 1_700_000_000_000_000_000;

/// Runs the parser, the planner and the executor without an engine below them.
#[derive(Default)]
pub struct MemoryDatabase {
    store: MemoryStore,
    procedures: MockProcedures,
    random_state: Cell<u64>,
}

impl Database for MemoryDatabase {
    fn reset(&mut self) {
        *self = Self::default();
    }

    fn run(&mut self, statement: &str, parameters: &Map) -> Result<Table, Failure> {
        let prepared = prepare(statement, &self.procedures.signatures())?;
        let random = || next_random(&self.random_state);
        let mut options = Options::new(NOW, &random);
        options.parameters = parameters.clone();
        options.procedures = Some(&self.procedures);
        Ok(self.store.run(&prepared, &options)?.into())
    }

    fn install(&mut self, procedure: Procedure) {
        self.procedures.install(procedure);
    }
}

/// SplitMix64, so that every run draws the same numbers.
fn next_random(state: &Cell<u64>) -> u64 {
    state.set(state.get().wrapping_add(0x9e37_79b9_7f4a_7c15));
    let mix = |bits: u64, shift: u32| bits ^ (bits >> shift);
    let bits = mix(state.get(), 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mix(mix(bits, 27).wrapping_mul(0x94d0_49bb_1331_11eb), 31)
}
