//! Which types the values of a column fit, in constant memory. Performs no I/O.

use std::collections::BTreeSet;

use super::dates::{self, DateFormat};
use super::numbers::{self, DecimalMark, Number};
use crate::load::error::quoted;

/// The words that exports write for a missing value. They are null unless the column is a string.
const MISSING: [&str; 7] = ["NA", "N/A", "#N/A", "NaN", "NULL", "None", "\\N"];

/// The largest relative error of a sum of rounded numbers.
const SUM_ERROR_MAX: f64 = 0.001;

/// A value to show in a message.
#[derive(Clone, Debug)]
pub(super) struct Example {
    pub(super) line: u64,
    /// The start of the value, in quotes.
    pub(super) text: String,
}

/// A column's values, read as numbers with one decimal mark.
#[derive(Debug, Default)]
pub(super) struct NumberProfile {
    pub(super) count: u64,
    nonzero_count: u64,
    sum: f64,
    pub(super) has_fractions: bool,
    pub(super) first_with_mark: Option<Example>,
    pub(super) first_invalid: Option<Example>,
}

/// A summary of a column's values. The counts exclude the words for a missing value.
#[derive(Debug)]
pub(super) struct ColumnProfile {
    pub(super) count: u64,
    pub(super) first: Option<Example>,
    pub(super) first_missing: Option<Example>,
    pub(super) first_with_point: Option<Example>,
    pub(super) first_with_comma: Option<Example>,
    pub(super) has_identifiers: bool,
    pub(super) has_only_booleans: bool,
    /// Whether all values are numbers with a unit.
    pub(super) has_only_units: bool,
    pub(super) currencies: BTreeSet<char>,
    /// The notations that all values have.
    pub(super) date_formats: Vec<DateFormat>,
    numbers: [NumberProfile; 2],
}

impl Default for ColumnProfile {
    fn default() -> Self {
        Self {
            count: 0,
            first: None,
            first_missing: None,
            first_with_point: None,
            first_with_comma: None,
            has_identifiers: false,
            has_only_booleans: true,
            has_only_units: true,
            currencies: BTreeSet::new(),
            date_formats: dates::FORMATS.to_vec(),
            numbers: Default::default(),
        }
    }
}

impl ColumnProfile {
    pub(super) fn add(&mut self, line: u64, text: &str) {
        let text = text.trim();
        let keep_first = |first: &mut Option<Example>, is_example: bool| {
            if is_example && first.is_none() {
                *first = Some(Example { line, text: quoted(text) });
            }
        };
        if is_missing(text) {
            keep_first(&mut self.first_missing, !text.is_empty());
            return;
        }
        self.count += 1;
        keep_first(&mut self.first, true);
        keep_first(&mut self.first_with_point, text.contains('.'));
        keep_first(&mut self.first_with_comma, text.contains(','));
        self.has_identifiers |= numbers::is_identifier(text);
        self.has_only_booleans &= boolean(text).is_some();
        self.has_only_units = self.has_only_units && numbers::has_unit(text);
        self.date_formats.retain(|format| format.to_iso(text).is_some());
        for (mark, profile) in DecimalMark::ALL.into_iter().zip(&mut self.numbers) {
            match Number::parse(text, mark) {
                Some(number) => {
                    profile.count += 1;
                    let value = number.approximate();
                    profile.nonzero_count += u64::from(value != 0.0);
                    profile.sum += value;
                    self.currencies.extend(number.currency);
                    profile.has_fractions |= !number.is_integer();
                    keep_first(&mut profile.first_with_mark, number.has_decimal_mark());
                }
                None => keep_first(&mut profile.first_invalid, true),
            }
        }
    }

    pub(super) fn numbers(&self, mark: DecimalMark) -> &NumberProfile {
        &self.numbers[mark as usize]
    }

    /// Returns whether the text is the sum of the column's numbers, of which there are several.
    pub(super) fn has_sum(&self, text: &str) -> bool {
        DecimalMark::ALL.into_iter().any(|mark| {
            let NumberProfile { nonzero_count, sum, has_fractions, .. } = *self.numbers(mark);
            // A spreadsheet adds the exact values, and exports them rounded to cents.
            let rounding = if has_fractions { 0.005 * nonzero_count as f64 } else { 0.0 };
            let tolerance = rounding.min(sum.abs() * SUM_ERROR_MAX);
            let is_close = |number: Number<'_>| (number.approximate() - sum).abs() <= tolerance;
            nonzero_count > 1 && Number::parse(text.trim(), mark).is_some_and(is_close)
        })
    }

    /// Returns whether all values are numbers with this decimal mark.
    pub(super) fn fits(&self, mark: DecimalMark) -> bool {
        self.count > 0 && self.numbers(mark).count == self.count
    }
}

pub(super) fn is_missing(text: &str) -> bool {
    text.is_empty() || MISSING.iter().any(|word| word.eq_ignore_ascii_case(text))
}

pub(super) fn boolean(text: &str) -> Option<bool> {
    [("true", true), ("false", false)]
        .into_iter()
        .find_map(|(word, value)| word.eq_ignore_ascii_case(text).then_some(value))
}
