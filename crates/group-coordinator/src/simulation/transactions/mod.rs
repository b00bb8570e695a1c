//! Simulates transactions across several partitions and groups, alongside idempotent producers.
//!
//! The transaction coordinator, group coordinators and partitions all change leaders. Batches and
//! markers are delayed, duplicated and reordered. Producers stall, retry and fence each other, and
//! forged requests arrive. The partitions use the real log implementation on an in-memory disk.
//!
//! # Layout
//! - `coordinator`, `group_offsets`, `partition_log`: the transaction coordinator, group
//!   coordinators and partitions
//! - `producer`, `producer_steps`: producer state and actions
//! - `in_flight`, `markers`: in-flight batches and markers
//! - `forged_requests`: requests that must be rejected
//! - `invariants`: the checks
//! - `cluster`: the whole simulated cluster and its faults
mod cluster;
mod coordinator;
mod forged_requests;
mod group_offsets;
mod in_flight;
mod invariants;
mod markers;
mod partition_log;
mod producer;
mod producer_steps;

pub(super) use cluster::Cluster;
