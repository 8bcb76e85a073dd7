//! The embedders of a node: a real one has those of its configuration, from `engram-embed`. The simulation and unit
//! tests install [`Hashed`].

#[cfg(feature = "rocksdb")]
mod configured;
mod hashed;

#[cfg(feature = "rocksdb")]
pub use configured::Configured;
pub use hashed::Hashed;
