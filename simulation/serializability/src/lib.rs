//! A workload of Cypher transactions, and the checker of its histories. The simulation and the fault harness run both.
//!
//! [`Workload`] draws [`Transaction`]s that race each other, [`execute`] sends one, and [`check`] judges the
//! [`Record`]s. Transactions move money between accounts, or append to lists and read them. Each [`Shape`] stores a list
//! in another way, so that one checker covers each kind of read that a commit validates.
//!
//! What must hold: the checker accepts every strictly serializable history, whatever became of the transactions of
//! unknown outcome. It knows nothing but the history.

mod check;
mod cypher;
mod model;
mod workload;

pub use self::check::{Verdict, Violation, WRONG_ERRORS, check};
pub use self::cypher::{SCOPED_SPACE, SINGLE_SPACE, execute};
pub use self::model::{Answer, List, Outcome, Record, Shape, Step, Transaction};
pub use self::workload::{RACERS, Workload, audits};
