//! What one call costs three nodes, in counts that do not depend on the machine. `costs.txt` records them.

#[cfg(test)]
mod keys;
mod operations;
#[cfg(test)]
mod streams;

use std::collections::BTreeMap;
use std::time::Duration;

use engram_client::SpaceClient;

use self::operations::Operation;
use super::{PAUSE, finish, plan, prepare, wait};
use crate::world::World;

const RECORDED: &str = include_str!("../../../costs.txt");
const NODES: usize = 3;
const SIZES: [u64; 2] = [100, 1_000];
/// Calls for each row. Heartbeats and background work fall into some, so the lowest of each count is kept.
const CALLS: usize = 4;
/// In this time the followers apply a write.
const DRAIN: Duration = Duration::from_millis(30);
pub(super) const HEARTBEAT: Duration = Duration::from_millis(500);

/// The name of each count, and by how many percent it may differ. Bytes and messages vary with ids and timing.
const COLUMNS: [(&str, u64); 4] = [
    ("store reads", 0),
    ("bytes written", 3),
    ("log entries", 0),
    ("peer messages", 20),
];

type Counts = [u64; COLUMNS.len()];

struct Row {
    /// The partitions, the operation, the memories and what came before the call, with spaces between them.
    case: String,
    counts: Counts,
}

fn log_entries(world: &World) -> u64 {
    let mut ends = BTreeMap::new();
    for replica in world.observe().iter().flat_map(|node| &node.groups) {
        let end = ends.entry(replica.group).or_default();
        *end = replica.last_log_index.max(*end);
    }
    ends.values().sum()
}

struct Bench {
    world: World,
    space: SpaceClient,
    partitions: u32,
    /// Calls so far. Each write takes a new memory.
    calls: u64,
}

impl Bench {
    fn perform(&mut self, operation: Operation) -> Result<(), String> {
        self.calls += 1;
        let call = Box::pin(operation.perform(self.space.clone(), self.calls));
        finish(&mut self.world, call).map_err(|error| format!("{operation:?}: {error}"))?;
        wait(&mut self.world, DRAIN);
        Ok(())
    }

    fn count(&mut self, operation: Operation) -> Result<Counts, String> {
        // Observing the nodes reads their stores, so it stays outside.
        let (entries, before) = (log_entries(&self.world), self.world.coverage());
        self.perform(operation)?;
        let after = self.world.coverage();
        let growth = |name| after.get(name) - before.get(name);
        Ok([
            growth("store reads"),
            growth("store bytes written"),
            log_entries(&self.world) - entries,
            growth("messages between nodes"),
        ])
    }

    fn lowest(&mut self, operation: Operation, after_write: bool) -> Result<Counts, String> {
        let mut lowest = [u64::MAX; COLUMNS.len()];
        for _ in 0..CALLS {
            if after_write {
                self.perform(Operation::UnrelatedWrite(self.partitions))?;
            }
            let counts = self.count(operation)?;
            lowest = std::array::from_fn(|column| lowest[column].min(counts[column]));
        }
        Ok(lowest)
    }
}

fn measure(partitions: u32, size: u64, operations: &[Operation]) -> Result<Vec<Row>, String> {
    let mut plan = plan(NODES);
    plan.options.heartbeat = HEARTBEAT;
    let mut world = World::new(&plan);
    world.start().map_err(|error| error.to_string())?;
    let create = move |client| Box::pin(operations::create(client, partitions, size));
    let space = prepare(&mut world, NODES, create)?;
    wait(&mut world, PAUSE);
    let (mut bench, mut rows) = (
        Bench {
            world,
            space,
            partitions,
            calls: 0,
        },
        Vec::new(),
    );
    // What most statements cost on several partitions depends on where their nodes fall.
    for operation in operations
        .iter()
        .filter(|it| partitions == 1 || !it.needs_one_partition())
    {
        for (after_write, before) in [(false, "itself"), (true, "write")] {
            rows.push(Row {
                case: format!("{partitions} {operation:?} {size} {before}"),
                counts: bench.lowest(*operation, after_write)?,
            });
        }
    }
    Ok(rows)
}

/// How the first `columns` counts of a row differ from the recorded ones.
fn changes(Row { case, counts }: &Row, columns: usize) -> Vec<String> {
    let recorded = RECORDED.lines().find_map(|line| {
        let line = Vec::from_iter(line.split_whitespace()).join(" ");
        let numbers = line.strip_prefix(case)?.split_whitespace();
        Counts::try_from(Vec::from_iter(numbers.filter_map(|it| it.parse().ok()))).ok()
    });
    let Some(recorded) = recorded else {
        return vec![format!("{case}: not recorded")];
    };
    let change = |column: usize| {
        let ((name, percent), old, new) = (COLUMNS[column], recorded[column], counts[column]);
        (old.abs_diff(new) > (old * percent).div_ceil(100))
            .then(|| format!("{case}: {new} {name} instead of {old}"))
    };
    (0..columns).filter_map(change).collect()
}

/// Compares only the store reads of a get, which the shrunken limits of a build with planted bugs leave as they are.
pub fn changes_of_get() -> Vec<String> {
    match measure(1, SIZES[0], &[Operation::Get]) {
        Ok(rows) => rows.iter().flat_map(|row| changes(row, 1)).collect(),
        Err(error) => vec![error],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread::on_own_thread;

    fn line(words: &str) -> String {
        let cells = words.split(' ').map(|it| format!("{it:>15}"));
        cells.chain(["\n".to_owned()]).collect()
    }

    #[test]
    fn the_costs_of_calls_are_as_recorded() {
        if engram_core::planted::COMPILED_IN {
            return assert_eq!(
                crate::scenario::violations(|_| changes_of_get(), 1),
                [""; 0]
            );
        }
        crate::run::warm_up();
        let mut rows = Vec::new();
        for (partitions, size) in [1, 3]
            .into_iter()
            .flat_map(|it| SIZES.map(|size| (it, size)))
        {
            let measured = on_own_thread(1, move || measure(partitions, size, &Operation::ALL));
            rows.extend(measured.expect("all calls succeed"));
        }
        rows.sort_by(|one, other| one.case.cmp(&other.case));
        if std::env::var_os("ENGRAM_WRITE_COSTS").is_some() {
            let names = COLUMNS.map(|it| it.0.replace(' ', "-")).join(" ");
            let mut table = line(&format!("partitions operation memories after {names}"));
            for Row { case, counts } in &rows {
                table += &line(&format!(
                    "{case} {}",
                    counts.map(|it| it.to_string()).join(" ")
                ));
            }
            let file = concat!(env!("CARGO_MANIFEST_DIR"), "/costs.txt");
            return std::fs::write(file, table).expect("written");
        }
        let changes = Vec::from_iter(rows.iter().flat_map(|row| changes(row, COLUMNS.len())));
        assert!(
            changes.is_empty(),
            "if these changes are intended, run `make costs`: {changes:#?}"
        );
    }
}
