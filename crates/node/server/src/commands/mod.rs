//! The commands that write the files of `security`. They return what to print, and need no running node.

pub mod cert;
pub mod pack;
pub mod token;
