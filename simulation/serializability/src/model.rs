//! Transactions, and what their clients were told.

use serde::{Deserialize, Serialize};

/// Accounts of one round. Each begins with 0, and may be overdrawn.
pub(crate) const ACCOUNTS: u8 = 4;

/// How a list is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Shape {
    /// A property of one node. Two appends to one version of it are a lost update.
    Property,
    /// A node for each value, created if a count finds fewer than the capacity. Two appends at one count are write skew.
    Nodes,
    /// Parallel relationships between two nodes.
    Parallel,
    /// Relationships into a hub. An append of an even value replaces the hub, with `DETACH DELETE`.
    Hub,
    /// The value of the first `MERGE` of a node.
    MergedNode,
    /// The value of the first `MERGE` of a relationship.
    MergedRelationship,
}

impl Shape {
    pub const ALL: [Self; 6] = [
        Self::Property,
        Self::Nodes,
        Self::Parallel,
        Self::Hub,
        Self::MergedNode,
        Self::MergedRelationship,
    ];

    /// An append to a list of this length changes nothing.
    pub(crate) fn capacity(self) -> Option<usize> {
        match self {
            Self::Property | Self::Parallel | Self::Hub => None,
            Self::Nodes => Some(5),
            Self::MergedNode | Self::MergedRelationship => Some(1),
        }
    }
}

/// Names a list within a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct List(pub Shape, pub u8);

/// One statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Step {
    /// Answers with the list.
    Read(List),
    /// Answers with the list after the append. No two appends of a history have the same value.
    Append(List, i64),
    /// Half of a transfer.
    Deposit {
        account: u8,
        amount: i64,
    },
    Transfer {
        from: u8,
        to: u8,
        amount: i64,
    },
    /// Answers with the balances of the accounts in `start..end` that have been used. A transaction reads all or none.
    Balances {
        start: u8,
        end: u8,
    },
}

/// The only column of a statement's result.
pub type Answer = Vec<i64>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Transaction {
    /// Each round has lists and accounts of its own, in one space or scope.
    pub round: u64,
    /// A single step is sent as a statement, and several in an explicit transaction.
    pub steps: Vec<Step>,
}

impl Transaction {
    /// `append`, `read`, `transfer` or `balances`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        let write = self.steps.iter().find_map(|step| match step {
            Step::Append(..) => Some("append"),
            Step::Deposit { .. } | Step::Transfer { .. } => Some("transfer"),
            Step::Read(_) | Step::Balances { .. } => None,
        });
        write.unwrap_or(match self.steps.first() {
            Some(Step::Balances { .. }) => "balances",
            _ => "read",
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// With the time of the reply, and an answer for each step.
    Committed(usize, Vec<Answer>),
    /// Not applied, with the error's code.
    Refused(String),
    /// It may be applied at any time after it began, or never.
    Unknown,
}

/// One transaction of a history. Times are places in the order of all calls and replies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub transaction: Transaction,
    pub began: usize,
    pub outcome: Outcome,
}

impl Record {
    /// The steps of a committed transaction, with their answers.
    pub(crate) fn answered(&self) -> impl Iterator<Item = (Step, &Answer)> {
        let answers = match &self.outcome {
            Outcome::Committed(_, answers) => &answers[..],
            Outcome::Refused(_) | Outcome::Unknown => &[],
        };
        self.transaction.steps.iter().copied().zip(answers)
    }
}
