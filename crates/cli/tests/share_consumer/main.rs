//! Tests the Rust share consumer, its tools and the queue examples against a real node.
//!
//! # Layout
//! - `queue`: a node with share groups, a topic and a group
//! - `library`, `tools`, `examples`: the tests

mod examples;
mod library;
#[expect(dead_code, reason = "the tests of other clients use the rest")]
#[path = "../clients/node.rs"]
mod node;
mod queue;
mod tools;
