//! Support for services that store their state in a topic, such as the registry's schemas, Kafka
//! Connect's configurations and the SQL server's statements.
//!
//! This crate does not interpret the records. Its functions return boxed futures, so that the
//! client code is compiled once here rather than in each service.
//!
//! A topic is identified by its ID. A topic that was deleted and recreated under the same name
//! lacks the records from which the service built its state, so the service neither writes to it
//! nor reads from it.
//!
//! # Layout
//! - `creation`: creates the topic, and asks the brokers to replicate and sync it
//! - `topic`: verifies and writes to the topic, and fetches its end offsets
//! - `follower`: consumes the topic continuously from the beginning
//! - `mirrors`: finds out whether a cluster mirror writes the topic
mod creation;
mod follower;
mod mirrors;
mod topic;

pub use creation::{
    REPLICAS, Replication, cap_replication_factor, create, create_synced, request_sync,
};
pub use follower::{ApplyFn, Follower, RewindFn};
pub use mirrors::{Mirrored, find_mirror, lineages, may_have_been_mirrored};
pub use topic::{Positions, StateTopic, configs, is_deleted};
