//! Diskless topics, whose records are acknowledged once they are in object storage.
//!
//! # Layout
//! - `fixture`: shared node and topic setup
//! - `writer`: a producer that keeps writing through all faults
//! - `single`: one node, with a directory or MinIO as its bucket
//! - `cluster`: failover among three nodes
//! - `combinations`: diskless topics with tiering, reassignment and backups, in seeded and fixed
//!   orders
//! - `scenario`, `deployment`: the steps, checks and nodes of those combinations

mod cluster;
mod combinations;
mod deployment;
mod fixture;
mod scenario;
mod single;
mod writer;
