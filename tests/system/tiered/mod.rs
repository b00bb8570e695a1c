//! Topics whose old segments are in an object store.
//!
//! # Layout
//! - `stage`: nodes, topics and records for all of them
//! - `single`: one node with a folder; `bucket`: with MinIO, where it is installed; `cluster`: three nodes
//! - `reading`: transactions, share groups and slow reads
//! - `outage`: the clients of Java and C, while nodes are killed and the bucket is away

mod bucket;
mod cluster;
mod outage;
mod reading;
mod single;
pub mod stage;
