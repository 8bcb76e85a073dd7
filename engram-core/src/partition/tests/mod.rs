//! Tests of the partition as a whole; `support` drives it, each other file holds one concern.

mod arrays;
mod backup;
mod basics;
mod cache;
mod checkpoints;
mod codes;
mod columns;
mod converge;
mod declared;
mod device_sync;
mod filters;
mod history;
mod loads;
mod model;
mod overlay;
mod purges;
mod recall;
mod reembed;
mod replacements;
mod runs;
mod snapshots;
mod support;
mod text;
mod transactions;
mod updates;
mod usage;
