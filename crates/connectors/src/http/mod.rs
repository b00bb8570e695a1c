//! Records to an HTTP server, and from one.
//!
//! # Layout
//! - `sink`: a request for each record or batch, with Aiven's or Confluent's settings
//! - `source`: elements of a JSON list that is asked for again and again
//! - `text`: addresses, headers and status codes as settings write them

mod sink;
mod source;
mod text;

pub use sink::{AivenHttpSink, ConfluentHttpSink};
pub use source::HttpSource;
