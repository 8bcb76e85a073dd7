//! What the user sees: answers, errors, help, exit codes and progress.

pub mod failure;
pub mod help;
pub mod output;
pub mod progress;
pub mod text;
