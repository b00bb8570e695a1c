//! Pure. Reads hand-edited text files, which are UTF-8 unless a byte order mark says otherwise.
//!
//! The caller reads the bytes, and [`decode`] converts them to a string with `\n` line endings,
//! whatever the file format.
//!
//! # Layout
//! - `encoding`: decodes bytes to text
//! - `json`: JSON in HTTP bodies
//! - [`properties`]: Java's `.properties` format
//! - `error`: parse errors with their position

mod encoding;
mod error;
mod json;
pub mod properties;

pub use encoding::{decode, decode_properties};
pub use error::SyntaxError;
pub use json::{JsonPieces, json_as_utf8};
