//! The HTTP sink: one task implementation that accepts either Aiven's or Confluent's settings.
//!
//! # Layout
//! - `aiven`, `confluent`: the connectors, which map their settings to `config`
//! - `requests`: builds URLs and bodies from records; no I/O
//! - `task`: sends requests in order, retries, and isolates rejected records
//! - `api`: the HTTP client, with static credentials or OAuth 2 tokens
//! - `reporter`: writes responses to Confluent's result and error topics

mod aiven;
mod api;
mod config;
mod confluent;
mod reporter;
mod requests;
mod task;

pub use aiven::AivenHttpSink;
pub use confluent::ConfluentHttpSink;
