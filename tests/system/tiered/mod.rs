//! Topics whose old segments are in object storage.
//!
//! # Layout
//! - `fixture`: shared nodes, topics and records
//! - `single`: one node with a directory; `bucket`: with MinIO, if it is installed; `cluster`:
//!   three nodes
//! - `reading`: transactions, share groups and slow reads
//! - `outage`: Java and C clients, while nodes are killed and the bucket is unavailable

mod bucket;
mod cluster;
pub mod fixture;
mod outage;
mod reading;
mod single;
