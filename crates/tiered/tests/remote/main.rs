//! Tiered storage tests, using in-memory disks and object storage, and a paused clock.
//!
//! # Layout
//! - `node`: a broker with one replica
//! - `topic`: an in-memory `__remote_log_metadata`
//! - `formats`: compatibility with Kafka's events and with objects written by Aiven's plugin
//! - `scenarios`: one test per rule
//! - `simulation`: a seeded fault simulation with three replicas
#![cfg(test)]
mod formats;
mod node;
mod scenarios;
mod simulation;
mod topic;
