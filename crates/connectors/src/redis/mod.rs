//! `RedisSink`: records as keys of Redis, with the settings of Redis's own sink.
//!
//! The `redis` crate speaks the protocol and hashes keys, over sockets that this module opens. The crate's own clients for Cluster and
//! Sentinel always open their own sockets, which cannot use the certificates and encrypted keys that `ottla_tls` accepts. They also
//! retry commands one by one, which can reorder the writes to a key and separate a `WAIT` from the writes that it confirms.
//!
//! # Layout
//! - `sink`: the connector and its task
//! - `config`, `server`: settings, including addresses, credentials and TLS
//! - `commands`: pure: the commands for a record
//! - `deployment`: finds the servers to write to; `cluster`: routes keys to the primaries of a cluster
//! - `batch`: writes records to one server, as a pipeline or transaction
//! - `connection`: one authenticated connection; `stream`: its socket, with a limit on replies
//! - `errors`: pure: the meaning of the server's errors

mod batch;
mod cluster;
mod commands;
mod config;
mod connection;
mod deployment;
mod errors;
mod server;
mod sink;
mod stream;

pub use sink::RedisSink;
