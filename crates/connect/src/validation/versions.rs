//! Plugin version requirements (KIP-891) in Maven syntax: `4.4.0`, `[4.0,5.0)` or `latest`.

use std::cmp::Ordering;

/// Returns Kafka's error message if `version` does not satisfy the requirement.
pub fn mismatch_error(class: &str, version: &str, requested: &str) -> Option<String> {
    let requested = requested.trim();
    if requested.is_empty() || requested == "latest" {
        return None;
    }
    let range = if requested.starts_with(['[', '(']) {
        requested.to_owned()
    } else {
        format!("[{requested},{requested}]")
    };
    (!contains(&range, version)).then(|| {
        format!(
            "Plugin {class} not found that matches the version range {range}, available versions: [{version}]"
        )
    })
}

fn contains(range: &str, version: &str) -> bool {
    let inner = range.trim_matches(['[', '(', ']', ')']);
    let (min, max) = inner.split_once(',').unwrap_or((inner, inner));
    let is_above = match (min.trim(), compare(version, min)) {
        ("", _) | (_, Ordering::Greater) => true,
        (_, order) => order == Ordering::Equal && range.starts_with('['),
    };
    let is_below = match (max.trim(), compare(version, max)) {
        ("", _) | (_, Ordering::Less) => true,
        (_, order) => order == Ordering::Equal && range.ends_with(']'),
    };
    is_above && is_below
}

fn compare(left: &str, right: &str) -> Ordering {
    let numbers = |version: &str| -> Vec<u64> {
        let parts = version.trim().split(['.', '-']);
        let mut numbers: Vec<u64> = parts.map(|part| part.parse().unwrap_or(0)).collect();
        // 4.4 is 4.4.0.
        while numbers.last() == Some(&0) {
            numbers.pop();
        }
        numbers
    };
    numbers(left).cmp(&numbers(right))
}

#[cfg(test)]
mod tests {
    use super::mismatch_error;

    #[test]
    fn ranges_match_maven() {
        for requested in
            ["", "latest", "4.4.0", "4.4", "[4.4.0]", "[4,5)", "(,5)", "[4.4,)", "(4.3.9,4.4]"]
        {
            assert_eq!(mismatch_error("C", "4.4.0", requested), None, "{requested}");
        }
        for requested in ["9", "[5,)", "(4.4.0,5)", "[4,4.4.0)", "4.4.1"] {
            assert!(mismatch_error("C", "4.4.0", requested).is_some(), "{requested}");
        }
        assert_eq!(
            mismatch_error("C", "4.4.0", "9").as_deref(),
            Some(
                "Plugin C not found that matches the version range [9,9], available versions: [4.4.0]"
            )
        );
    }
}
