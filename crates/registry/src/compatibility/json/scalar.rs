//! Compares strings, numbers and enums, and the limits that are common to all kinds of schemas.

use serde_json::Value;

use super::changes::{self, Limit};
use crate::compatibility::change::Differences;
use crate::schema::json_schema::{NumberRules, TextRules};

pub(super) fn limit(
    old: Option<f64>,
    new: Option<f64>,
    limit: &Limit,
    path: &str,
    found: &mut Differences,
) {
    match (old, new) {
        (None, Some(_)) => found.add(limit.added, path),
        (Some(_), None) => found.add(limit.removed, path),
        (Some(old), Some(new)) if new > old => found.add(limit.increased, path),
        (Some(old), Some(new)) if new < old => found.add(limit.decreased, path),
        _ => {}
    }
}

pub(super) fn text(old: &TextRules, new: &TextRules, found: &mut Differences) {
    limit(old.max_length, new.max_length, &changes::MAX_LENGTH, "/maxLength", found);
    limit(old.min_length, new.min_length, &changes::MIN_LENGTH, "/minLength", found);
    match (&old.pattern, &new.pattern) {
        (None, Some(_)) => found.add(changes::PATTERN_ADDED, "/pattern"),
        (Some(_), None) => found.add(changes::PATTERN_REMOVED, "/pattern"),
        (old, new) if old != new => found.add(changes::PATTERN_CHANGED, "/pattern"),
        _ => {}
    }
}

pub(super) fn number(old: &NumberRules, new: &NumberRules, found: &mut Differences) {
    limit(old.maximum, new.maximum, &changes::MAXIMUM, "/maximum", found);
    limit(old.minimum, new.minimum, &changes::MINIMUM, "/minimum", found);
    limit(
        old.exclusive_maximum,
        new.exclusive_maximum,
        &changes::EXCLUSIVE_MAXIMUM,
        "/exclusiveMaximum",
        found,
    );
    limit(
        old.exclusive_minimum,
        new.exclusive_minimum,
        &changes::EXCLUSIVE_MINIMUM,
        "/exclusiveMinimum",
        found,
    );
    match (old.multiple_of, new.multiple_of) {
        (None, Some(_)) => found.add(changes::MULTIPLE_OF_ADDED, "/multipleOf"),
        (Some(_), None) => found.add(changes::MULTIPLE_OF_REMOVED, "/multipleOf"),
        (Some(old), Some(new)) if old != new => {
            let change = if divides(new, old) {
                changes::MULTIPLE_OF_REDUCED
            } else if divides(old, new) {
                changes::MULTIPLE_OF_EXPANDED
            } else {
                changes::MULTIPLE_OF_CHANGED
            };
            found.add(change, "/multipleOf");
        }
        _ => {}
    }
    match (old.integer, new.integer) {
        (false, true) => found.add(changes::TYPE_NARROWED, ""),
        (true, false) => found.add(changes::TYPE_EXTENDED, ""),
        _ => {}
    }
}

/// Returns true if `number` is a multiple of `divisor`, allowing for floating-point error in
/// fractions such as 0.1.
fn divides(divisor: f64, number: f64) -> bool {
    let quotient = number / divisor;
    (quotient - quotient.round()).abs() < 1e-9 * quotient.abs().max(1.0)
}

pub(super) fn constant(old: &[Value], new: &[Value], found: &mut Differences) {
    if old != new {
        found.add(changes::ENUM_ARRAY_CHANGED, "/const");
    }
}

pub(super) fn enumeration(old: &[Value], new: &[Value], found: &mut Differences) {
    let kept = old.iter().all(|value| new.contains(value));
    let known = new.iter().all(|value| old.contains(value));
    match (kept, known) {
        (true, true) => {}
        (true, false) => found.add(changes::ENUM_ARRAY_EXTENDED, "/enum"),
        (false, true) => found.add(changes::ENUM_ARRAY_NARROWED, "/enum"),
        (false, false) => found.add(changes::ENUM_ARRAY_CHANGED, "/enum"),
    }
}
