//! Formats times, and reuses the text for times that the pattern cannot tell apart.

use std::cell::RefCell;
use std::sync::Arc;

use jiff::tz::TimeZone;

use crate::time::{self, DAY, Pattern};

/// The pattern letters for fields shorter than a day, with their units in ascending order.
const UNITS_MS: [(&str, i64); 4] = [("SnA", 1), ("s", 1000), ("m", 60_000), ("HhKka", 3_600_000)];

/// A compiled date pattern.
pub(super) struct DateFormatter {
    pub pattern: Pattern,
    /// In UTC, all times in an aligned period of this length have the same text.
    period_ms: i64,
    /// The number of the period that was last formatted in UTC, and its text.
    last: RefCell<Option<(i64, Arc<str>)>>,
}

impl DateFormatter {
    /// Compiles a pattern with [`Pattern::unchecked`].
    pub fn new(text: &str) -> Result<Self, String> {
        // A letter in a quoted literal can only make the period shorter than necessary.
        let unit = UNITS_MS.iter().find(|(letters, _)| text.contains(|c| letters.contains(c)));
        let period_ms = unit.map_or(DAY, |(_, unit_ms)| *unit_ms);
        Ok(Self { pattern: Pattern::unchecked(text)?, period_ms, last: RefCell::default() })
    }

    /// Formats an instant in a time zone.
    pub fn format(&self, instant: i64, zone: &TimeZone) -> Arc<str> {
        let format = || time::format(&self.pattern, instant, zone).into();
        if *zone != TimeZone::UTC {
            return format();
        }
        let period = instant.div_euclid(self.period_ms);
        let mut last = self.last.borrow_mut();
        last.take_if(|(last_period, _)| *last_period != period);
        Arc::clone(&last.get_or_insert_with(|| (period, format())).1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reused_text_is_correct_for_every_pattern_letter() {
        let instants = [-1, 0, 1, 100, 1000, 60_000, 3_600_000, DAY / 2, DAY - 1, DAY];
        let zones = [TimeZone::UTC, time::parse_zone("+05:30").expect("a zone")];
        for letter in ('A'..='Z').chain('a'..='z') {
            let Ok(formatter) = DateFormatter::new(&letter.to_string()) else { continue };
            for instant in instants {
                for zone in &zones {
                    let expected = time::format(&formatter.pattern, instant, zone);
                    assert_eq!(*formatter.format(instant, zone), expected, "{letter} {instant}");
                }
            }
        }
    }
}
