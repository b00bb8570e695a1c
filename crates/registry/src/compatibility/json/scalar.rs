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
    differences: &mut Differences,
) {
    match (old, new) {
        (None, Some(_)) => differences.add(limit.added, path),
        (Some(_), None) => differences.add(limit.removed, path),
        (Some(old), Some(new)) if new > old => differences.add(limit.increased, path),
        (Some(old), Some(new)) if new < old => differences.add(limit.decreased, path),
        _ => {}
    }
}

pub(super) fn text(old: &TextRules, new: &TextRules, differences: &mut Differences) {
    limit(old.max_length, new.max_length, &changes::MAX_LENGTH, "/maxLength", differences);
    limit(old.min_length, new.min_length, &changes::MIN_LENGTH, "/minLength", differences);
    match (&old.pattern, &new.pattern) {
        (None, Some(_)) => differences.add(changes::PATTERN_ADDED, "/pattern"),
        (Some(_), None) => differences.add(changes::PATTERN_REMOVED, "/pattern"),
        (old, new) if old != new => differences.add(changes::PATTERN_CHANGED, "/pattern"),
        _ => {}
    }
}

pub(super) fn number(old: &NumberRules, new: &NumberRules, differences: &mut Differences) {
    limit(old.maximum, new.maximum, &changes::MAXIMUM, "/maximum", differences);
    limit(old.minimum, new.minimum, &changes::MINIMUM, "/minimum", differences);
    limit(
        old.exclusive_maximum,
        new.exclusive_maximum,
        &changes::EXCLUSIVE_MAXIMUM,
        "/exclusiveMaximum",
        differences,
    );
    limit(
        old.exclusive_minimum,
        new.exclusive_minimum,
        &changes::EXCLUSIVE_MINIMUM,
        "/exclusiveMinimum",
        differences,
    );
    match (old.multiple_of, new.multiple_of) {
        (None, Some(_)) => differences.add(changes::MULTIPLE_OF_ADDED, "/multipleOf"),
        (Some(_), None) => differences.add(changes::MULTIPLE_OF_REMOVED, "/multipleOf"),
        (Some(old), Some(new)) if old != new => {
            let change = if divides(new, old) {
                changes::MULTIPLE_OF_REDUCED
            } else if divides(old, new) {
                changes::MULTIPLE_OF_EXPANDED
            } else {
                changes::MULTIPLE_OF_CHANGED
            };
            differences.add(change, "/multipleOf");
        }
        _ => {}
    }
    match (old.integer, new.integer) {
        (false, true) => differences.add(changes::TYPE_NARROWED, ""),
        (true, false) => differences.add(changes::TYPE_EXTENDED, ""),
        _ => {}
    }
}

/// Returns true if `number` is a multiple of `divisor`, allowing for floating-point error in
/// fractions such as 0.1.
fn divides(divisor: f64, number: f64) -> bool {
    let quotient = number / divisor;
    (quotient - quotient.round()).abs() < 1e-9 * quotient.abs().max(1.0)
}

pub(super) fn constant(old: &[Value], new: &[Value], differences: &mut Differences) {
    if old != new {
        differences.add(changes::ENUM_ARRAY_CHANGED, "/const");
    }
}

pub(super) fn enumeration(old: &[Value], new: &[Value], differences: &mut Differences) {
    let kept = old.iter().all(|value| new.contains(value));
    let known = new.iter().all(|value| old.contains(value));
    match (kept, known) {
        (true, true) => {}
        (true, false) => differences.add(changes::ENUM_ARRAY_EXTENDED, "/enum"),
        (false, true) => differences.add(changes::ENUM_ARRAY_NARROWED, "/enum"),
        (false, false) => differences.add(changes::ENUM_ARRAY_CHANGED, "/enum"),
    }
}
