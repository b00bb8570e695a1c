//! Tests the Rust share consumer, its tools and the queue examples against a real node.

mod examples;
mod library;
mod queue;
mod tools;
