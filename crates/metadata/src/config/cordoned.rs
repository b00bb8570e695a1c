//! `cordoned.log.dirs` (KIP-1066), which lists the log directories that do not accept new logs.

/// The value that matches every directory.
const ALL: &str = "*";

/// Validates a list of cordoned directories. Returns Kafka's error message, or `None` if the list
/// is valid.
#[must_use]
pub fn validation_error(cordoned: &[String], log_dirs: &[String]) -> Option<String> {
    if cordoned.iter().any(|item| item == ALL) {
        let message = "When cordoned.log.dirs is set to *, it must not contain other values";
        return (cordoned.len() > 1).then(|| message.to_owned());
    }
    let missing: Vec<&str> =
        cordoned.iter().filter(|item| !log_dirs.contains(item)).map(String::as_str).collect();
    (!missing.is_empty()).then(|| {
        format!(
            "All entries in cordoned.log.dirs must be present in log.dirs or log.dir. Missing entries : {}",
            missing.join(", ")
        )
    })
}

/// Returns true if the list cordons `log_dir`, which must be spelled as in `log.dirs`.
#[must_use]
pub fn cordons(cordoned: &[String], log_dir: &str) -> bool {
    cordoned.iter().any(|item| item == ALL || item == log_dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(items: &[&str]) -> Vec<String> {
        items.iter().map(|item| (*item).to_owned()).collect()
    }

    #[test]
    fn lists_are_validated_as_in_kafka() {
        let log_dirs = list(&["/a", "/b"]);
        for (cordoned, expected_error) in [
            (list(&[]), None),
            (list(&["/a"]), None),
            (list(&["/b", "/b"]), None),
            (list(&["*"]), None),
            (list(&["*", "/a"]), Some("must not contain other values")),
            (list(&["/a", "/x", "/y"]), Some("Missing entries : /x, /y")),
        ] {
            let error = validation_error(&cordoned, &log_dirs);
            assert_eq!(error.is_some(), expected_error.is_some(), "{cordoned:?}");
            let message = error.unwrap_or_default();
            assert!(message.contains(expected_error.unwrap_or_default()), "{message}");
        }
        assert!(cordons(&list(&["*"]), "/a"));
        assert!(cordons(&list(&["/a"]), "/a"));
        assert!(!cordons(&list(&["/b"]), "/a"));
    }
}
