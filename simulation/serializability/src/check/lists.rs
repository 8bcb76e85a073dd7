//! The dependencies between transactions that their lists reveal, by the method of Elle (Kingsbury and Alvaro, 2020).
//!
//! Values are unique and lists only grow. So the longest answer for a list is the order of its appends, and any other
//! answer says which of them came before it.

use std::collections::{BTreeMap, BTreeSet};

use super::Verdict;
use super::graph::{Dependency, Graph};
use crate::model::{List, Outcome, Record, Step};

/// A round, and a list in it.
type Key = (u64, List);

/// What the history says about one list. Transactions are named by their places in the history.
#[derive(Default)]
struct Accesses<'a> {
    /// The transaction that tried to append each value.
    writers: BTreeMap<i64, usize>,
    /// What each committed transaction found before its own appends.
    reads: Vec<(usize, &'a [i64])>,
    /// And what it left.
    results: Vec<(usize, &'a [i64])>,
}

/// The appends to one list that were seen, in order, each with its transaction.
type Order = Vec<(i64, usize)>;

/// Leaves out the lists whose answers are violations by themselves.
pub fn dependencies<'a>(history: &'a [Record], verdict: &mut Verdict) -> Graph<'a> {
    let mut lists = BTreeMap::new();
    for (at, record) in history.iter().enumerate() {
        note_accesses(at, record, &mut lists, verdict);
    }
    let orders = Vec::from_iter(lists.iter().filter_map(|(key, accesses)| {
        let order = order_of(history, *key, accesses);
        let order = order.map_err(|(message, records)| verdict.report(message, &records));
        Some((key.1, accesses, order.ok()?))
    }));
    let seen = orders.iter().flat_map(|(_, _, order)| order).map(|it| it.1);
    let recovered = BTreeSet::from_iter(seen.filter(|at| history[*at].outcome == Outcome::Unknown));
    verdict.recovered = recovered.len();
    let mut graph = Graph::in_real_time(history);
    for (List(shape, _), accesses, order) in &orders {
        *verdict.appended.entry(*shape).or_default() += order.len();
        // A recovered transaction has made its other appends too, if their lists cannot be full.
        let is_certain = |at| shape.capacity().is_none() && recovered.contains(at);
        let seen = BTreeSet::from_iter(order.iter().map(|it| it.0));
        let unseen =
            (accesses.writers.iter()).filter(|it| is_certain(it.1) && !seen.contains(it.0));
        let unseen = Vec::from_iter(unseen.map(|it| *it.1));
        add_edges(&mut graph, &accesses.reads, order, &unseen);
    }
    graph
}

/// Also checks that a transaction sees its own appends, and no other change.
fn note_accesses<'a>(
    at: usize,
    record: &'a Record,
    lists: &mut BTreeMap<Key, Accesses<'a>>,
    verdict: &mut Verdict,
) {
    let (round, began) = (record.transaction.round, record.began);
    for step in &record.transaction.steps {
        if let Step::Append(list, value) = *step {
            let accesses = lists.entry((round, list)).or_default();
            accesses.writers.insert(value, at);
        }
    }
    let mut latest = BTreeMap::<List, &[i64]>::new();
    for (step, after) in record.answered() {
        let (Step::Read(list) | Step::Append(list, _)) = step else {
            continue;
        };
        let (accesses, earlier) = (lists.entry((round, list)).or_default(), latest.get(&list));
        match before(step, after) {
            Some(before) if earlier.is_none() => accesses.reads.push((at, before)),
            Some(before) if earlier == Some(&before) => {}
            _ => {
                let message = format!(
                    "inconsistent transaction: T{began} got {after:?} for {step:?}, after {earlier:?}"
                );
                verdict.report(message, &[at]);
            }
        }
        latest.insert(list, after);
    }
    for (list, after) in latest {
        let accesses = lists.entry((round, list)).or_default();
        accesses.results.push((at, after));
    }
}

/// The list before a step. `None` if an append is missing from a list that had room.
fn before(step: Step, after: &[i64]) -> Option<&[i64]> {
    match step {
        Step::Append(List(shape, _), value) => after.strip_suffix(&[value]).or_else(|| {
            let is_full = shape.capacity().is_some_and(|it| after.len() >= it);
            is_full.then_some(after)
        }),
        _ => Some(after),
    }
}

/// An error is a violation, with the transactions that show it.
fn order_of(
    history: &[Record],
    (round, list): Key,
    accesses: &Accesses<'_>,
) -> Result<Order, (String, Vec<usize>)> {
    let Some(&(reader, longest)) = accesses.results.iter().max_by_key(|it| it.1.len()) else {
        return Ok(Order::new());
    };
    let saw = |at: usize, values: &[i64]| format!("T{} saw {values:?}", history[at].began);
    let violation = |name: &str, detail: &str, others: &[usize]| {
        let seen = saw(reader, longest);
        let message = format!("{name}: in {list:?} of round {round}, {seen}{detail}");
        Err((message, [&[reader], others].concat()))
    };
    if let Some(capacity) = list.0.capacity().filter(|it| longest.len() > *it) {
        return violation("write skew", &format!(", but {capacity} may exist"), &[]);
    }
    if let Some(&(other, values)) = (accesses.results.iter()).find(|it| !longest.starts_with(it.1))
    {
        let name = match list.0.capacity() {
            None => "lost update",
            Some(_) => "write skew",
        };
        return violation(name, &format!(", and {}", saw(other, values)), &[other]);
    }
    let (mut order, mut seen) = (Order::new(), BTreeSet::new());
    for value in longest {
        let Some(&writer) = accesses.writers.get(value) else {
            return violation("foreign value", &format!("; nobody appended {value}"), &[]);
        };
        if let Outcome::Refused(code) = &history[writer].outcome {
            let detail = format!("; the append of {value} failed with {code}");
            return violation("aborted read", &detail, &[writer]);
        }
        if !seen.insert(value) {
            return violation("duplicate append", "", &[writer]);
        }
        order.push((*value, writer));
    }
    Ok(order)
}

/// The appends of `unseen` follow all of `order`.
fn add_edges(graph: &mut Graph<'_>, reads: &[(usize, &[i64])], order: &Order, unseen: &[usize]) {
    let writer = |position: usize| order.get(position).map(|it| it.1);
    let followers = |length| writer(length).map_or_else(|| unseen.to_vec(), |it| vec![it]);
    for (position, (_, earlier)) in order.iter().enumerate() {
        for later in followers(position + 1) {
            graph.add(*earlier, Dependency::WriteWrite, later);
        }
    }
    for (reader, values) in reads {
        if let Some(last) = values.len().checked_sub(1).and_then(writer) {
            graph.add(last, Dependency::WriteRead, *reader);
        }
        for later in followers(values.len()) {
            graph.add(*reader, Dependency::ReadWrite, later);
        }
    }
}
