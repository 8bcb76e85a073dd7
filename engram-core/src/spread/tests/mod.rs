//! The rules by hand, the oracle against a naive model, and every layout against the oracle.

mod arrays;
mod asynchronous;
mod cluster;
mod dictionaries;
mod directed;
mod examples;
mod graph;
mod layouts;
mod naive;
mod partial;
mod protocol;
mod rounds;
mod truth;
