//! The input records and the topologies of the `streams-instance` example.

pub mod feed;
pub mod topologies;
