//! The turns of conversations as they are stored (ADR 0049).

mod traces;
pub(in crate::api) mod turn;
