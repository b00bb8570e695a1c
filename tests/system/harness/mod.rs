//! Clients, clusters and load generators for the system tests, on top of the `harness` crate.

pub mod apache_kafka;
pub mod client;
pub mod cluster;
pub mod differences;
pub mod disk;
pub mod load;
pub mod private_network;
pub mod probe;
pub mod records;
pub mod separate_roles;
pub mod suspended_thread;
pub mod timing;
pub mod tools;

pub use harness::{
    address, bucket, child, node, process, random, server, service, test_cluster, wait,
};
