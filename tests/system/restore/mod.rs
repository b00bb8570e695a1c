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
mod consistency;
mod errors;
pub mod fixture;
pub mod identity;
mod shop;
mod single;
