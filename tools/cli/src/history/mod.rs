//! The commands on the history of a space (docs/guides/history.md).

pub(crate) mod apply;
pub(crate) mod change;
pub(crate) mod diff;
pub(crate) mod diff_file;
pub(crate) mod merge;
pub(crate) mod pins;
mod point;
pub(crate) mod retention;
pub(crate) mod rules;
pub(crate) mod versions;
pub(crate) mod watch;

pub use point::AsOfArgs;
pub(crate) use point::without_point;
