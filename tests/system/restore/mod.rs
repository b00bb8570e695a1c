//! `ottla storage restore`: lost clusters come back from their object stores.
//!
//! # Layout
//! - `stage`: the command, and waits for the store
//! - `single`: one node with topics of each kind, twice; `shop`: registry, Connect, Streams and SQL
//! - `cluster`: three nodes and MinIO, where it is installed
//! - `moments`: snapshots of different moments; `refusals`: damage, and nodes that would harm a store
//! - `identity`: wrong, emptied and shared buckets, and the way out when a bucket is lost

mod cluster;
pub mod identity;
mod moments;
mod refusals;
mod shop;
mod single;
pub mod stage;
