//! Topic name validation.

use ottla_re2::Alphabet;

/// Maximum name length in characters: the file name limit minus the partition suffix.
pub const LENGTH_MAX: usize = 249;

/// The characters that a name can contain.
pub const ALPHABET: &Alphabet = &['a'..='z', 'A'..='Z', '0'..='9', '.'..='.', '_'..='_', '-'..='-'];

/// Validates a topic name.
///
/// # Errors
/// Returns Kafka's error message if the name is invalid.
pub fn check(name: &str) -> Result<(), String> {
    let reason = if name.is_empty() {
        "the empty string is not allowed".to_owned()
    } else if name == "." || name == ".." {
        format!("'{name}' is not allowed")
    } else if name.encode_utf16().count() > LENGTH_MAX {
        format!("the length of '{name}' is longer than the max allowed length {LENGTH_MAX}")
    } else if !name.chars().all(is_legal_character) {
        format!(
            "'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
        )
    } else {
        return Ok(());
    };
    Err(format!("Topic name is invalid: {reason}"))
}

pub(crate) fn is_legal_character(character: char) -> bool {
    ALPHABET.iter().any(|range| range.contains(&character))
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn invalid_names_are_rejected_with_kafkas_messages() {
        let long = "a".repeat(250);
        let cases = [
            ("a", None),
            ("A.b_c-9", None),
            ("...", None),
            ("", Some("the empty string is not allowed")),
            (".", Some("'.' is not allowed")),
            ("..", Some("'..' is not allowed")),
            (
                "a b",
                Some(
                    "'a b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
                ),
            ),
            (
                "a/b",
                Some(
                    "'a/b' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
                ),
            ),
            (
                "é",
                Some(
                    "'é' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'",
                ),
            ),
        ];
        for (name, reason) in cases {
            let expected =
                reason.map_or(Ok(()), |reason| Err(format!("Topic name is invalid: {reason}")));
            assert_eq!(check(name), expected, "{name}");
        }
        assert!(check(&long).is_err());
        assert_eq!(check(&long[..249]), Ok(()));
    }
}
