//! `RedisSink`: records as keys of Redis, with the settings of Redis's own sink.
//!
//! # Layout
//! - `sink`: the connector, and its task, which writes a batch as one pipeline
//! - `config`, `server`: settings; address, login and TLS among them
//! - `commands`: pure: the commands for a record
//! - `protocol`: pure: bytes of commands and replies, and the meaning of errors
//! - `connection`: the socket and the login

mod commands;
mod config;
mod connection;
mod protocol;
mod server;
mod sink;

pub use sink::RedisSink;
