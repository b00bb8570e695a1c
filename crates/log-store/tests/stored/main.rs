//! Snapshots and journals on disks and a store in memory, under a paused clock.
//!
//! # Layout
//! - `node`: a broker's process with its replicas; `link`: its way to the store; `topic`: `__remote_log_metadata`
//! - `history`: the acknowledged batches, and logs against them
//! - `scenarios`: one rule each; `simulation`: three brokers under all faults, from a seed
#![cfg(test)]
mod history;
mod link;
mod node;
mod scenarios;
mod simulation;
#[path = "../../../remote-log/tests/remote/topic.rs"]
mod topic;
