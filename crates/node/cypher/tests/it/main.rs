//! Tests of the planner, the executor and transactions, through the crate's API on the in-memory store.

#![allow(clippy::unwrap_used)]

mod apoc;
mod batches;
mod clauses;
mod executor;
mod libraries;
mod limits;
mod patterns;
mod plans;
mod requirements;
mod rules;
mod schema;
mod selectors;
mod sinks;
mod support;
mod transactions;
mod workloads;
