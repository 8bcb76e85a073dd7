//! The commands on the history of a space (docs/guides/history.md).

pub(crate) mod change;
pub(crate) mod diff;
pub(crate) mod merge;
pub(crate) mod pins;
pub(crate) mod retention;
pub(crate) mod rules;
pub(crate) mod versions;
pub(crate) mod watch;
