//! Pure. Reads hand-edited text files in the encodings that editors, shells and spreadsheets
//! produce.
//!
//! The caller reads the bytes, and [`decode`] converts them to a string with `\n` line endings,
//! whatever the file format.
//!
//! # Layout
//! - `encoding`: decodes bytes to text
//! - `json`: JSON in any Unicode encoding
//! - [`properties`]: Java's `.properties` format
//! - `error`: parse errors with their position

mod encoding;
mod error;
mod json;
pub mod properties;

pub use encoding::decode;
pub use error::SyntaxError;
pub use json::{JsonPieces, json_as_utf8};
