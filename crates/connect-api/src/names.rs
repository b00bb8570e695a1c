//! Plugin names: Java class names and their aliases.

/// Suffixes that an alias may omit.
const KINDS: [&str; 4] = ["Connector", "Converter", "Transformation", "Predicate"];

/// Returns whether `name` is the fully qualified class name, the simple name, or the simple name
/// without a suffix such as `Connector`.
pub fn matches(class: &str, name: &str) -> bool {
    let simple = class.rsplit('.').next().unwrap_or(class);
    let is_short = |kind: &str| {
        simple.strip_suffix(kind).is_some_and(|short| short == name && !short.is_empty())
    };
    name == class || name == simple || KINDS.into_iter().any(is_short)
}
