//! Compares responses with the expected responses. Every expected field must be present and equal.

use ottla_sql::json::Json;

fn number(text: &str) -> Option<f64> {
    text.parse().ok()
}

pub fn matches(actual: &Json, expected: &Json) -> bool {
    match (actual, expected) {
        (Json::Number(left), Json::Number(right)) => number(left) == number(right),
        (Json::Array(left), Json::Array(right)) => {
            left.len() == right.len()
                && left.iter().zip(right).all(|(left, right)| matches(left, right))
        }
        (Json::Object(_), Json::Object(members)) => {
            members.iter().all(|(name, expected)| match name.split_once("|starts_with") {
                Some((name, _)) => {
                    let actual = actual.get(name).and_then(Json::as_str).unwrap_or_default();
                    actual.starts_with(expected.as_str().unwrap_or_default())
                }
                None => matches(actual.get(name).unwrap_or(&Json::Null), expected),
            })
        }
        _ => actual == expected,
    }
}

/// Compares result rows. Unless `is_ordered` is set, the rows after the header may be in any order.
pub fn check_rows(actual: &[Json], expected: &[Json], is_ordered: bool) -> Result<(), String> {
    let shown = || {
        let all: Vec<_> = actual.iter().map(Json::to_string).collect();
        all.join("\n      ")
    };
    if actual.len() != expected.len() {
        return Err(format!(
            "{} parts instead of {}:\n      {}",
            actual.len(),
            expected.len(),
            shown()
        ));
    }
    if is_ordered {
        let invalid = actual.iter().zip(expected).find(|(first, second)| !matches(first, second));
        return invalid
            .map_or(Ok(()), |(first, second)| Err(format!("{first} instead of {second}")));
    }
    let mut left: Vec<&Json> = actual.iter().collect();
    for target in expected {
        match left.iter().position(|actual| matches(actual, target)) {
            Some(index) => drop(left.remove(index)),
            None => return Err(format!("no {target} in:\n      {}", shown())),
        }
    }
    Ok(())
}
