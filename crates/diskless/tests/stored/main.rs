//! Tests for snapshots and journals, using in-memory disks, an in-memory object store, and a paused
//! clock.
//!
//! # Layout
//! - `node`: a broker process and its replicas
//! - `link`: its connection to the object store
//! - `topic`: `__remote_log_metadata`
//! - `history`: the model of acknowledged batches
//! - `scenarios`: tests of individual rules
//! - `simulation`: a seeded simulation of three brokers with fault injection
#![cfg(test)]
mod history;
mod link;
mod node;
mod scenarios;
mod simulation;
#[path = "../../../tiered/tests/remote/topic.rs"]
mod topic;
