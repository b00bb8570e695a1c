//! Simulates transactions across several partitions and groups, alongside idempotent producers.
//!
//! The transaction coordinator, group coordinators and partitions all change leaders. Batches and
//! markers are delayed, duplicated and reordered. Producers stall, retry and fence each other, and
//! forged requests arrive. The partitions use the real log implementation on an in-memory disk.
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
