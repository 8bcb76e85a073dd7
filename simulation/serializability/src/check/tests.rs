//! Histories written by hand, and those of a serial execution.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;
use crate::model::Step::{Append, Balances, Read};
use crate::model::{Answer, List, Transaction};
use crate::workload::{RACERS, Workload, audits};

const X: List = List(Shape::Property, 0);
const Y: List = List(Shape::Parallel, 0);
const NODES: List = List(Shape::Nodes, 0);
const MERGED: List = List(Shape::MergedNode, 0);
/// A reply at this time is concurrent with every call.
const LATE: usize = 99;

fn record(began: usize, steps: &[Step], outcome: Outcome) -> Record {
    let steps = steps.to_vec();
    Record {
        transaction: Transaction { round: 0, steps },
        began,
        outcome,
    }
}

fn ok(began: usize, ended: usize, answered: &[(Step, &[i64])]) -> Record {
    let (steps, answers): (Vec<_>, _) = answered.iter().map(|it| (it.0, it.1.to_vec())).unzip();
    record(began, &steps, Outcome::Committed(ended, answers))
}

fn unknown(began: usize, steps: &[Step]) -> Record {
    record(began, steps, Outcome::Unknown)
}

fn refused(code: &str, steps: &[Step]) -> Record {
    record(0, steps, Outcome::Refused(code.to_owned()))
}

/// The names of the violations.
fn anomalies(history: &[Record]) -> String {
    let violations = check(history).violations;
    let names = violations
        .iter()
        .flat_map(|it| it.message.split(':').next());
    Vec::from_iter(names).join(", ")
}

#[test]
fn two_appends_to_one_state_are_rejected() {
    let race = |list| [1, 2].map(|value| ok(0, LATE, &[(Append(list, value), &[value])]));
    assert_eq!(anomalies(&race(X)), "lost update");
    assert_eq!(anomalies(&race(NODES)), "write skew");
    assert_eq!(anomalies(&race(MERGED)), "write skew");
}

#[test]
fn a_merge_creates_once_and_only_a_full_list_ignores_an_append() {
    let merges = [1, 2].map(|value| ok(0, LATE, &[(Append(MERGED, value), &[1])]));
    assert_eq!(anomalies(&merges), "");
    let [first, second] = [1, 2].map(|value| unknown(0, &[Append(MERGED, value)]));
    let both = ok(1, 2, &[(Read(MERGED), &[1, 2])]);
    assert_eq!(anomalies(&[first, second, both]), "write skew");
    let ignored = ok(0, 1, &[(Append(NODES, 1), &[])]);
    assert_eq!(anomalies(&[ignored]), "inconsistent transaction");
}

#[test]
fn write_skew_is_reported_with_its_cycle() {
    let history = [
        ok(0, 1, &[(Read(X), &[])]),
        ok(2, LATE, &[(Read(X), &[]), (Append(Y, 1), &[1])]),
        ok(3, LATE, &[(Read(Y), &[]), (Append(X, 2), &[2])]),
    ];
    let expected = Violation {
        message: "write skew: T2 -ReadWrite-> T3 -ReadWrite-> T2".to_owned(),
        records: vec![1, 2],
    };
    assert_eq!(check(&history).violations, [expected]);
}

#[test]
fn part_of_a_transaction_is_never_seen() {
    let both = ok(0, LATE, &[(Append(X, 1), &[1]), (Append(Y, 2), &[2])]);
    let half = ok(1, LATE, &[(Read(X), &[1]), (Read(Y), &[])]);
    assert_eq!(anomalies(&[both, half]), "read skew");
    let twice = ok(0, LATE, &[(Append(X, 1), &[1]), (Append(X, 2), &[1, 2])]);
    let between = ok(1, LATE, &[(Read(X), &[1])]);
    assert_eq!(anomalies(&[twice, between]), "read skew");
}

#[test]
fn transactions_cannot_each_precede_the_other() {
    let first = ok(0, LATE, &[(Append(X, 1), &[1]), (Read(Y), &[2])]);
    let second = ok(1, LATE, &[(Append(Y, 2), &[2]), (Read(X), &[1])]);
    assert_eq!(anomalies(&[first, second]), "circular dependency");
    // Only the orders of the appends relate these two.
    let history = [
        unknown(0, &[Append(X, 1), Append(Y, 2)]),
        unknown(1, &[Append(X, 3), Append(Y, 4)]),
        ok(2, 3, &[(Read(X), &[1, 3]), (Read(Y), &[4, 2])]),
    ];
    assert_eq!(anomalies(&history), "circular dependency");
}

#[test]
fn a_read_has_what_was_acknowledged_before_it_and_nothing_from_after_it() {
    let append = |began, ended| ok(began, ended, &[(Append(X, 1), &[1])]);
    let read = |values| ok(4, 5, &[(Read(X), values)]);
    let unrelated = ok(2, 3, &[(Read(Y), &[])]);
    assert_eq!(anomalies(&[append(0, LATE), read(&[])]), "");
    let stale = [append(0, 1), unrelated, read(&[])];
    assert_eq!(anomalies(&stale), "stale read or lost append");
    assert_eq!(check(&stale).violations[0].records, [0, 2]);
    assert_eq!(
        anomalies(&[read(&[1]), append(6, 7)]),
        "circular dependency"
    );
}

#[test]
fn a_value_is_seen_once_and_only_where_it_may_have_been_appended() {
    let read = |values| ok(1, 2, &[(Read(X), values)]);
    let append = [Append(X, 1)];
    let conflict = refused("TRANSACTION_CONFLICT", &append);
    assert_eq!(anomalies(&[conflict.clone(), read(&[])]), "");
    assert_eq!(anomalies(&[conflict, read(&[1])]), "aborted read");
    let twice = [unknown(0, &append), read(&[1, 1])];
    assert_eq!(anomalies(&twice), "duplicate append");
    let mut elsewhere = unknown(0, &append);
    elsewhere.transaction.round = 1;
    assert_eq!(anomalies(&[elsewhere, read(&[1])]), "foreign value");
}

#[test]
fn an_unknown_transaction_applies_wholly_at_any_later_time_or_never() {
    let after = |reads: [(&[i64], &[i64]); 2]| {
        let read = |at: usize| {
            let (x, y) = reads[at];
            ok(2 * at + 1, 2 * at + 2, &[(Read(X), x), (Read(Y), y)])
        };
        anomalies(&[unknown(0, &[Append(X, 1), Append(Y, 2)]), read(0), read(1)])
    };
    assert_eq!(after([(&[], &[]), (&[], &[])]), "");
    assert_eq!(after([(&[], &[]), (&[1], &[2])]), "");
    assert_eq!(after([(&[], &[]), (&[1], &[])]), "read skew");
    let undone = after([(&[1], &[2]), (&[], &[])]);
    assert_eq!(undone, "stale read or lost append");
}

#[test]
fn a_transaction_sees_no_change_but_its_own() {
    let other = ok(0, LATE, &[(Append(X, 1), &[1])]);
    let changed = ok(1, LATE, &[(Read(X), &[]), (Read(X), &[1])]);
    assert_eq!(anomalies(&[other, changed]), "inconsistent transaction");
    let forgotten = ok(0, 1, &[(Append(X, 1), &[1]), (Read(X), &[])]);
    assert_eq!(anomalies(&[forgotten]), "inconsistent transaction");
}

#[test]
fn balances_add_up_over_a_whole_transaction() {
    let [first, second] = [0, 1].map(|start| Balances {
        start,
        end: start + 1,
    });
    let read = |a, b| anomalies(&[ok(0, 1, &[(first, a), (second, b)])]);
    assert_eq!(read(&[-5], &[5]), "");
    assert_eq!(read(&[-5], &[]), "wrong total");
    assert_eq!(read(&[-2, -3], &[5]), "duplicate account");
}

#[test]
fn an_error_that_no_fault_explains_is_rejected() {
    assert_eq!(
        anomalies(&[refused("TYPE_ERROR", &[Read(X)])]),
        "wrong error"
    );
}

/// A database that runs one transaction at a time.
#[derive(Default)]
struct Serial {
    lists: BTreeMap<(u64, List), Vec<i64>>,
    balances: BTreeMap<(u64, u8), i64>,
}

impl Serial {
    fn run(&mut self, Transaction { round, steps }: &Transaction) -> Vec<Answer> {
        steps.iter().map(|step| self.step(*round, *step)).collect()
    }

    fn step(&mut self, round: u64, step: Step) -> Answer {
        let mut deposit = |account, amount| {
            *self.balances.entry((round, account)).or_default() += amount;
            Answer::new()
        };
        match step {
            Step::Deposit { account, amount } => deposit(account, amount),
            Step::Transfer { from, to, amount } => {
                deposit(from, -amount);
                deposit(to, amount)
            }
            Balances { start, end } => {
                let accounts = self.balances.range((round, start)..(round, end));
                accounts.map(|it| *it.1).collect()
            }
            Read(list) => self.lists.entry((round, list)).or_default().clone(),
            Append(list, value) => {
                let values = self.lists.entry((round, list)).or_default();
                if Some(values.len()) != list.0.capacity() {
                    values.push(value);
                }
                values.clone()
            }
        }
    }
}

#[test]
fn a_long_serial_history_with_unknown_outcomes_is_accepted() {
    let (mut workload, mut database) = (Workload::default(), Serial::default());
    let (rng, mut history) = (&mut StdRng::seed_from_u64(1), Vec::new());
    let mut delayed = None;
    for began in (0..2_000).map(|race| race * 2 * RACERS) {
        for transaction in workload.race(rng) {
            let outcome = match rng.random_range(0..10) {
                0 => Outcome::Refused("TRANSACTION_CONFLICT".to_owned()),
                1 => Outcome::Unknown,
                2 => {
                    if let Some(earlier) = delayed.replace(transaction.clone()) {
                        database.run(&earlier);
                    }
                    Outcome::Unknown
                }
                _ => Outcome::Committed(began + RACERS, database.run(&transaction)),
            };
            history.push(Record {
                transaction,
                began,
                outcome,
            });
        }
    }
    history.extend(audits(&history).into_iter().map(|transaction| Record {
        outcome: Outcome::Committed(usize::MAX, database.run(&transaction)),
        transaction,
        began: usize::MAX - 1,
    }));
    let verdict = check(&history);
    assert_eq!(verdict.violations, []);
    assert!(verdict.recovered > 100 && verdict.totals > 100);
    let stored: usize = database.lists.values().map(Vec::len).sum();
    assert_eq!(verdict.appended.values().sum::<usize>(), stored);
}
