//! Configuration file entries, as parsed by `ottla_text_files`.

pub use ottla_text_files::properties::Property;

/// Parses a properties string that is embedded in source code, such as in a test. For user files,
/// which may be malformed, use [`ottla_text_files::properties::parse`].
///
/// # Panics
/// Panics if the string is malformed.
#[must_use]
pub fn parse(text: &str) -> Vec<Property> {
    ottla_text_files::properties::parse(text).expect("embedded properties are well-formed")
}
