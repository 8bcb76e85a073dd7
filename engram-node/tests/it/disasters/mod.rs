//! The loss of a majority or of all nodes, and the repositories that follow a cluster.

mod bank;
mod following;
mod recovery;
mod scopes;
mod unfinished;
