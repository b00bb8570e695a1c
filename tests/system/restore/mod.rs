//! `ottla storage restore`: restoring lost clusters from object storage.
//!
//! # Layout
//! - `fixture`: runs the command and waits for uploads
//! - `single`: one node with every kind of topic, restored twice; `shop`: registry, Connect,
//!   Streams and SQL
//! - `cluster`: three nodes, with MinIO if it is installed
//! - `consistency`: snapshots from different times; `errors`: corruption, and nodes that would damage
//!   a bucket
//! - `identity`: wrong, emptied and shared buckets, and recovery from a lost bucket

mod cluster;
pub mod identity;
mod moments;
mod refusals;
mod shop;
mod single;
pub mod stage;
