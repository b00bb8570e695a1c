//! The HTTP sink and source connectors.
//!
//! # Layout
//! - `sink`: sends a request per record or batch, with Aiven's or Confluent's settings
//! - `source`: polls an endpoint for the elements of a JSON array
//! - `text`: parses URLs, headers and status codes in settings

mod sink;
mod source;
mod text;

pub use sink::{AivenHttpSink, ConfluentHttpSink};
pub use source::HttpSource;
