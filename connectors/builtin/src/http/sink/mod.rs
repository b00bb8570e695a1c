//! The HTTP sink: one task implementation that accepts either Aiven's or Confluent's settings.

mod aiven;
mod api;
mod config;
mod confluent;
mod reporter;
mod requests;
mod task;

pub use aiven::AivenHttpSink;
pub use confluent::ConfluentHttpSink;
