//! Registers with read, write and compare-and-set must be linearizable. `porcupine-rs` decides.
//!
//! Values are `[key, value]` and `[key, [expected, new]]`, as in Jepsen's independent registers.
//! No value is written twice. Keys change every few seconds, which keeps each search small.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, bail};
use async_trait::async_trait;
use engram_client::types as v1;
use futures::future::join_all;
use porcupine_rs::{CheckResult, Model};
use rand::RngExt as _;
use serde_json::{Value, json};

use super::{Client, Context, Workload, memory, number};
use crate::events::{History, Kind, Operation};
use crate::judge::Checked;

/// Keys in use at a time, and for how long.
const KEYS: u64 = 3;
const KEY_SECONDS: u64 = 10;
/// Longest search for one key; after it the run is invalid.
const SEARCH_LIMIT: Duration = Duration::from_secs(60);
/// Operations shown with a violation.
const SHOWN: usize = 10;
const MISMATCH: &str = "VERSION_MISMATCH";

pub struct Register;

#[async_trait(?Send)]
impl Workload for Register {
    fn name(&self) -> &'static str {
        "register"
    }

    fn summary(&self) -> &'static str {
        "reads, writes and compare-and-set are linearizable (porcupine-rs)"
    }

    fn required(&self) -> &'static [&'static str] {
        &["read", "write", "cas"]
    }

    /// On five nodes, these are the groups with five voters.
    async fn setup(&self, context: &Context<'_>) -> Result<()> {
        let replicas = if context.cluster.settings.nodes < 5 {
            3
        } else {
            5
        };
        context.create_space(3, replicas).await
    }

    async fn run(&self, context: &Context<'_>) {
        let values = Cell::new(0);
        // A node without a majority blocks its writer, so each node also has a client that only reads.
        let clients = context.clients(2).into_iter().enumerate();
        let run = |(place, client)| operate(context, client, place % 2 == 0, &values);
        join_all(clients.map(run)).await;
    }

    async fn finish(&self, context: &Context<'_>) -> Result<()> {
        for key in 0..first_key(context) + KEYS {
            let read = async || {
                let found = context.space().get(&key.to_string()).await?;
                Ok(read_value(key, found.as_ref()))
            };
            context.insist("read", json!([key, null]), read).await?;
        }
        Ok(())
    }

    fn check(&self, history: &History) -> Result<Checked> {
        let mut keys: BTreeMap<u64, Vec<Entry<'_>>> = BTreeMap::new();
        let operations = history.of(self.name());
        for operation in &operations {
            let (key, _): (u64, Value) = operation.call.parse()?;
            keys.entry(key).or_default().extend(Entry::of(*operation)?);
        }
        let mut checked = Checked::default();
        for (key, entries) in &keys {
            if !is_linearizable(entries, usize::MAX)? {
                let message =
                    format!("register {key} is not linearizable at the last completion shown");
                checked.report(message, &first_violation(entries)?);
            }
        }
        let (count, keys) = (operations.len(), keys.len());
        checked.summary = format!("{count} operations on {keys} registers are linearizable");
        Ok(checked)
    }
}

fn first_key(context: &Context<'_>) -> u64 {
    context.cluster.recorder.elapsed().as_secs() / KEY_SECONDS * KEYS
}

fn read_value(key: u64, found: Option<&v1::Memory>) -> Value {
    json!([key, found.map(|memory| number(&memory.content))])
}

async fn operate(context: &Context<'_>, mut client: Client<'_>, writes: bool, values: &Cell<u64>) {
    while client.next().await {
        let key = first_key(context) + client.rng.random_range(0..KEYS);
        if writes && client.rng.random_bool(0.4) {
            write(&client, key, values, None).await;
            continue;
        }
        let (space, id) = (client.space(), key.to_string());
        let output = |found: &Option<v1::Memory>| read_value(key, found.as_ref());
        let read = client.call("read", json!([key, null]), space.get(&id), output);
        let Some(found) = read.await.filter(|_| writes) else {
            continue;
        };
        // Half of the time, others get a chance to write in between.
        if client.rng.random_bool(0.5) || client.next().await {
            let expected = found.map_or((None, 0), |it| (Some(number(&it.content)), it.version));
            write(&client, key, values, Some(expected)).await;
        }
    }
}

/// `expected` is a value and the version that it was read with.
async fn write(
    client: &Client<'_>,
    key: u64,
    values: &Cell<u64>,
    expected: Option<(Option<u64>, u64)>,
) {
    let value = values.replace(values.get() + 1);
    let (f, input) = match expected {
        Some((old, _)) => ("cas", json!([key, [old, value]])),
        None => ("write", json!([key, value])),
    };
    let request = v1::RememberRequest {
        memory: Some(memory(key.to_string(), value.to_string())),
        expected_version: expected.map(|(_, version)| version),
        ..Default::default()
    };
    let space = client.space();
    let operation = space.remember_with(request);
    client.call(f, input.clone(), operation, |_| input).await;
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Read(Option<u64>),
    Write(u64),
    Swap(Option<u64>, u64),
    /// A compare-and-set that found another value.
    Mismatch(Option<u64>),
}

#[derive(Clone, Debug)]
struct RegisterModel;

impl Model for RegisterModel {
    type State = Option<u64>;
    /// A step, and whether its outcome is known.
    type Op = (Step, bool);
    type Metadata = ();

    fn init() -> Self::State {
        None
    }

    fn step(state: &Self::State, (step, is_known): &Self::Op) -> (bool, Self::State) {
        match *step {
            Step::Read(value) => (value == *state, *state),
            Step::Write(value) => (true, Some(value)),
            Step::Swap(expected, value) if expected == *state => (true, Some(value)),
            Step::Swap(..) => (!is_known, *state),
            Step::Mismatch(expected) => (expected != *state, *state),
        }
    }
}

struct Entry<'a> {
    operation: Operation<'a>,
    step: Step,
    /// Index of the completion, if the outcome is known.
    end: Option<usize>,
}

impl<'a> Entry<'a> {
    /// `None` for an operation that neither changed nor observed anything.
    fn of(operation: Operation<'a>) -> Result<Option<Self>> {
        let reply = operation.reply.filter(|it| it.kind != Kind::Info);
        let swap = || operation.call.parse::<(u64, (Option<u64>, u64))>();
        let step = match (operation.f(), reply) {
            ("read", Some(reply)) if reply.kind == Kind::Ok => {
                Step::Read(reply.parse::<(u64, _)>()?.1)
            }
            ("cas", Some(reply)) if reply.error.starts_with(MISMATCH) => {
                Step::Mismatch(swap()?.1.0)
            }
            ("read", _) => return Ok(None),
            _ if operation.outcome() == Kind::Fail => return Ok(None),
            ("write", _) => Step::Write(operation.call.parse::<(u64, _)>()?.1),
            ("cas", _) => swap().map(|(_, (expected, value))| Step::Swap(expected, value))?,
            (other, _) => bail!("event {}: unknown operation {other}", operation.call.index),
        };
        Ok(Some(Self {
            operation,
            step,
            end: reply.map(|it| it.index),
        }))
    }
}

/// Whether the history up to the event `last` is linearizable.
fn is_linearizable(entries: &[Entry<'_>], last: usize) -> Result<bool> {
    let begun = entries.iter().filter(|it| it.operation.call.index <= last);
    let begun: Vec<_> = begun
        .map(|it| (it, it.end.filter(|end| *end <= last)))
        .collect();
    let observed = begun.iter().filter_map(|(entry, _)| match entry.step {
        Step::Read(value) | Step::Swap(value, _) => value,
        Step::Write(_) | Step::Mismatch(_) => None,
    });
    let observed: BTreeSet<u64> = observed.collect();
    // Each open write doubles the search. One whose value nobody saw can be left out, together with
    // the mismatches that it might explain.
    let mut first_left_out = usize::MAX;
    let mut operations = Vec::new();
    for (entry, end) in begun {
        let call = entry.operation.call.index;
        match (entry.step, end) {
            (Step::Read(_) | Step::Mismatch(_), None) => {}
            (Step::Write(value) | Step::Swap(_, value), None) if !observed.contains(&value) => {
                first_left_out = first_left_out.min(call);
            }
            (step, _) => operations.push(porcupine_rs::Operation::<RegisterModel> {
                client_id: None,
                call_time: call as i64,
                return_time: end.map_or(i64::MAX, |end| end as i64),
                op: (step, end.is_some()),
                metadata: None,
            }),
        }
    }
    operations.retain(|it| {
        !matches!(it.op.0, Step::Mismatch(_)) || (it.return_time as usize) < first_left_out
    });
    if operations.is_empty() {
        return Ok(true);
    }
    match porcupine_rs::check_operations_timeout(&operations, SEARCH_LIMIT) {
        CheckResult::Ok => Ok(true),
        CheckResult::Illegal => Ok(false),
        CheckResult::Unknown => bail!("the search did not end in {SEARCH_LIMIT:?}; lower --rate"),
    }
}

/// The last operations of the shortest prefix that is not linearizable.
fn first_violation<'a>(entries: &[Entry<'a>]) -> Result<Vec<Operation<'a>>> {
    let ended = entries
        .iter()
        .filter_map(|it| Some((it.end?, it.operation)));
    let mut ended: Vec<_> = ended.collect();
    ended.sort_by_key(|(end, _)| *end);
    let (mut low, mut high) = (0, ended.len().saturating_sub(1));
    while low < high {
        let middle = low.midpoint(high);
        match is_linearizable(entries, ended[middle].0)? {
            true => low = middle + 1,
            false => high = middle,
        }
    }
    let prefix = ended.iter().take(high + 1);
    Ok(prefix.rev().take(SHOWN).map(|it| it.1).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    fn written() -> Script {
        Script::new("register").ends(Kind::Ok, "write", json!([0, 1]))
    }

    fn read(script: Script, value: Option<u64>) -> Script {
        script.ok("read", json!([0, null]), json!([0, value]))
    }

    fn mismatch(script: Script) -> Script {
        let failed = script.ends(Kind::Fail, "cas", json!([0, [1, 9]]));
        failed.with_error(MISMATCH)
    }

    #[test]
    fn an_unknown_write_may_happen_late_or_never() {
        let unknown = || written().ends(Kind::Info, "write", json!([0, 2]));
        assert_eq!(read(read(unknown(), Some(1)), Some(2)).findings(), "");
        assert_eq!(read(unknown(), Some(1)).findings(), "");
        assert_eq!(mismatch(unknown()).findings(), "");
        assert_ne!(read(read(unknown(), Some(2)), Some(1)).findings(), "");
    }

    #[test]
    fn wrong_histories_are_rejected() {
        let swap = |script: Script, new| script.ends(Kind::Ok, "cas", json!([0, [1, new]]));
        let refused = written().ends(Kind::Fail, "write", json!([0, 2]));
        for (name, script) in [
            ("lost", read(written(), None)),
            ("stale", read(swap(written(), 2), Some(1))),
            ("two winners", swap(swap(written(), 2), 3)),
            ("refused but applied", read(refused, Some(2))),
            ("false mismatch", mismatch(written())),
        ] {
            assert!(script.findings().contains("not linearizable"), "{name}");
        }
    }

    #[test]
    fn the_finding_ends_with_the_offending_read() {
        let script = read(read(read(written(), Some(1)), None), Some(1));
        let checked = Register.check(&script.history()).unwrap();
        assert_eq!(checked.findings[0].events, [1, 2, 3, 4, 5, 6]);
    }
}
