//! Topics whose records are acknowledged by an object store.
//!
//! # Layout
//! - `stage`: nodes and topics for all of them; `writer`: a producer that goes on through everything
//! - `single`: one node, with a folder or MinIO; `cluster`: three nodes, which take partitions over

mod cluster;
mod single;
mod stage;
mod writer;
