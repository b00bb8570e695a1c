//! The HTTP sink and source connectors.

mod sink;
mod source;
mod text;

pub use sink::{AivenHttpSink, ConfluentHttpSink};
pub use source::HttpSource;
