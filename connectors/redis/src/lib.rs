//! `RedisSink`, which writes records to Redis and accepts the settings of Redis's official
//! connector.
//!
//! The `redis` crate implements the protocol and key hashing, over sockets that this crate opens.
//! Its Cluster and Sentinel clients are not used, because they open their own sockets,
//! which cannot use the certificates and encrypted keys that `ottla_tls` accepts. They also retry
//! commands individually, which can reorder the writes to a key and separate a `WAIT` from the
//! writes that it confirms.
//!
//! # Layout
//! - `sink`: the connector and its task
//! - `config`, `server`: settings, including addresses, credentials and TLS
//! - `commands`, `values`: build the commands for a record; no I/O
//! - `collisions`: detects different keys with the same text; no I/O
//! - `deployment`: finds the servers to write to
//! - `cluster`: routes keys to the primaries of a cluster
//! - `batch`: writes records to one server, as a pipeline or transaction
//! - `replicas`: waits until replicas have a batch
//! - `connection`: one authenticated connection
//! - `stream`: a socket that limits the size of replies
//! - `errors`: classifies server errors; no I/O

mod batch;
mod cluster;
mod collisions;
mod commands;
mod config;
mod connection;
mod deployment;
mod errors;
mod replicas;
mod server;
mod sink;
mod stream;
mod values;

pub use sink::RedisSink;
