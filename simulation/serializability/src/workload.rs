//! Draws transactions that contend for a few lists or accounts.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt as _;
use rand::rngs::StdRng;

use crate::model::{ACCOUNTS, List, Record, Shape, Step, Transaction};

/// Transactions that begin together.
pub const RACERS: usize = 3;
/// New rounds keep lists short, and give `MERGE` something to create.
const RACES_PER_ROUND: u64 = 12;
/// Lists of each shape in a round. Write skew needs two.
const LISTS: u8 = 2;
const STEPS_MAX: usize = 3;
const AMOUNT_MAX: i64 = 100;
/// Share of the races for accounts, and of the others, those over two shapes.
const TRANSFERS: f64 = 0.2;
const MIXED: f64 = 0.3;
/// Share of the steps on lists that append.
const APPENDS: f64 = 0.6;

/// What all clients of a run draw from.
#[derive(Debug, Default)]
pub struct Workload {
    races: u64,
    values: i64,
}

impl Workload {
    /// Transactions to be sent at the same time.
    pub fn race(&mut self, rng: &mut StdRng) -> [Transaction; RACERS] {
        let round = self.races / RACES_PER_ROUND;
        self.races += 1;
        let is_for_accounts = rng.random_bool(TRANSFERS);
        let mut shapes = [(); 2].map(|()| Shape::ALL[rng.random_range(0..Shape::ALL.len())]);
        if !rng.random_bool(MIXED) {
            shapes[1] = shapes[0];
        }
        std::array::from_fn(|_| Transaction {
            round,
            steps: match is_for_accounts {
                true => on_accounts(rng),
                false => self.on_lists(shapes, rng),
            },
        })
    }

    fn on_lists(&mut self, shapes: [Shape; 2], rng: &mut StdRng) -> Vec<Step> {
        let steps = (0..rng.random_range(1..=STEPS_MAX)).map(|_| {
            let list = List(shapes[rng.random_range(0..2)], rng.random_range(0..LISTS));
            if !rng.random_bool(APPENDS) {
                return Step::Read(list);
            }
            self.values += 1;
            Step::Append(list, self.values)
        });
        steps.collect()
    }
}

/// The final reads: for each round of a history, one of all its lists and accounts.
#[must_use]
pub fn audits(history: &[Record]) -> Vec<Transaction> {
    let mut rounds = BTreeMap::<u64, BTreeSet<List>>::new();
    for Record { transaction, .. } in history {
        let lists = rounds.entry(transaction.round).or_default();
        lists.extend(transaction.steps.iter().filter_map(|step| match step {
            Step::Read(list) | Step::Append(list, _) => Some(*list),
            _ => None,
        }));
    }
    let audit = |(round, lists): (u64, BTreeSet<List>)| Transaction {
        round,
        steps: lists
            .into_iter()
            .map(Step::Read)
            .chain([balances(0, ACCOUNTS)])
            .collect(),
    };
    rounds.into_iter().map(audit).collect()
}

fn balances(start: u8, end: u8) -> Step {
    Step::Balances { start, end }
}

fn on_accounts(rng: &mut StdRng) -> Vec<Step> {
    let from = rng.random_range(0..ACCOUNTS);
    let to = (from + rng.random_range(1..ACCOUNTS)) % ACCOUNTS;
    let amount = rng.random_range(1..=AMOUNT_MAX);
    let deposit = |account, amount| Step::Deposit { account, amount };
    match rng.random_range(0..6) {
        0 | 1 => vec![Step::Transfer { from, to, amount }],
        2 | 3 => vec![deposit(from, -amount), deposit(to, amount)],
        4 => vec![balances(0, ACCOUNTS)],
        _ => (0..ACCOUNTS).map(|it| balances(it, it + 1)).collect(),
    }
}
