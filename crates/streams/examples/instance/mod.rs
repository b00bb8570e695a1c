//! Input records and topologies for the `streams-instance` example.

pub mod feed;
pub mod topologies;
