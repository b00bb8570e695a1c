//! Tiered storage on disks and a store in memory, under a paused clock.
//!
//! # Layout
//! - `node`, `topic`: a broker with one replica, and `__remote_log_metadata`
//! - `formats`: events and objects as Kafka and Aiven's plugin have them; `scenarios`: one rule each
//! - `simulation`: three replicas under all faults, from a seed
#![cfg(test)]
mod formats;
mod node;
mod scenarios;
mod simulation;
mod topic;
