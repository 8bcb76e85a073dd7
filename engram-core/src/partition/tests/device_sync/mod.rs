//! Sync between partitions: random histories against an oracle, and the cases of the design.

mod cases;
mod model;
mod side;
