//! Topics whose records are acknowledged by an object store.
//!
//! # Layout
//! - `stage`: nodes and topics for all of them; `writer`: a producer that goes on through everything
//! - `single`: one node, with a folder or MinIO; `cluster`: three nodes, which take partitions over
//! - `combinations`: diskless with tiering, reassignment and backups, in seeded and in fixed orders; `scenario`: their
//!   steps and checks; `deployment`: their nodes

mod cluster;
mod combinations;
mod deployment;
mod scenario;
mod single;
mod stage;
mod writer;
