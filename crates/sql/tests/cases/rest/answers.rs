//! Compares responses with the expected responses. Every expected field must be present and equal.

use ottla_sql::json::Json;

fn number(text: &str) -> Option<f64> {
    text.parse().ok()
}

pub fn matches(found: &Json, expected: &Json) -> bool {
    match (found, expected) {
        (Json::Number(one), Json::Number(two)) => number(one) == number(two),
        (Json::Array(one), Json::Array(two)) => {
            one.len() == two.len() && one.iter().zip(two).all(|(one, two)| matches(one, two))
        }
        (Json::Object(_), Json::Object(members)) => {
            members.iter().all(|(name, expected)| match name.split_once("|starts_with") {
                Some((name, _)) => {
                    let found = found.get(name).and_then(Json::as_str).unwrap_or_default();
                    found.starts_with(expected.as_str().unwrap_or_default())
                }
                None => matches(found.get(name).unwrap_or(&Json::Null), expected),
            })
        }
        _ => found == expected,
    }
}

/// Compares result rows. Unless `is_ordered` is set, the rows after the header may be in any order.
pub fn check_rows(found: &[Json], expected: &[Json], is_ordered: bool) -> Result<(), String> {
    let shown = || {
        let all: Vec<_> = found.iter().map(Json::to_string).collect();
        all.join("\n      ")
    };
    if found.len() != expected.len() {
        return Err(format!(
            "{} parts instead of {}:\n      {}",
            found.len(),
            expected.len(),
            shown()
        ));
    }
    if is_ordered {
        let wrong = found.iter().zip(expected).find(|(one, two)| !matches(one, two));
        return wrong.map_or(Ok(()), |(one, two)| Err(format!("{one} instead of {two}")));
    }
    let mut left: Vec<&Json> = found.iter().collect();
    for wanted in expected {
        match left.iter().position(|found| matches(found, wanted)) {
            Some(place) => drop(left.remove(place)),
            None => return Err(format!("no {wanted} in:\n      {}", shown())),
        }
    }
    Ok(())
}
