//! Plugin version requirements (KIP-891) in Maven syntax: `4.4.0`, `[4.0,5.0)` or `latest`.

use std::cmp::Ordering;

/// Returns Kafka's error message if `version` does not satisfy the requirement.
pub fn refusal(class: &str, version: &str, wanted: &str) -> Option<String> {
    let wanted = wanted.trim();
    if wanted.is_empty() || wanted == "latest" {
        return None;
    }
    let range = if wanted.starts_with(['[', '(']) {
        wanted.to_owned()
    } else {
        format!("[{wanted},{wanted}]")
    };
    (!holds(&range, version)).then(|| {
        format!(
            "Plugin {class} not found that matches the version range {range}, available versions: [{version}]"
        )
    })
}

fn holds(range: &str, version: &str) -> bool {
    let inner = range.trim_matches(['[', '(', ']', ')']);
    let (least, most) = inner.split_once(',').unwrap_or((inner, inner));
    let is_above = match (least.trim(), compare(version, least)) {
        ("", _) | (_, Ordering::Greater) => true,
        (_, order) => order == Ordering::Equal && range.starts_with('['),
    };
    let is_below = match (most.trim(), compare(version, most)) {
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
    use super::refusal;

    #[test]
    fn ranges_are_those_of_maven() {
        for wanted in
            ["", "latest", "4.4.0", "4.4", "[4.4.0]", "[4,5)", "(,5)", "[4.4,)", "(4.3.9,4.4]"]
        {
            assert_eq!(refusal("C", "4.4.0", wanted), None, "{wanted}");
        }
        for wanted in ["9", "[5,)", "(4.4.0,5)", "[4,4.4.0)", "4.4.1"] {
            assert!(refusal("C", "4.4.0", wanted).is_some(), "{wanted}");
        }
        assert_eq!(
            refusal("C", "4.4.0", "9").as_deref(),
            Some(
                "Plugin C not found that matches the version range [9,9], available versions: [4.4.0]"
            )
        );
    }
}
