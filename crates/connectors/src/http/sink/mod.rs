//! The HTTP sink: one task, and two tables of keys for it.
//!
//! # Layout
//! - `aiven`, `confluent`: the connectors, whose keys become a `config`
//! - `requests`: pure: address and body for records
//! - `task`: sends in order, repeats, and finds the records that the server refuses
//! - `api`: the server, with a fixed login or tokens of OAuth 2
//! - `reporter`: Confluent's topics with the server's answers

mod aiven;
mod api;
mod config;
mod confluent;
mod reporter;
mod requests;
mod task;

pub use aiven::AivenHttpSink;
pub use confluent::ConfluentHttpSink;
