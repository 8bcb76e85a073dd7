//! What the user sees: answers, errors, exit codes and progress.

pub mod failure;
pub mod output;
pub mod progress;
pub mod text;
