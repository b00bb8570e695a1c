//! The error for a row that cannot be computed, and the choice to skip such rows.
//!
//! An operation fails with only a message, which is also all that a view stores and that servers
//! exchange. This module finds the message's SQLSTATE.

use crate::error::{Error, Result, SqlState};

/// The session setting that says what a query does with a failed row.
pub const ON_ERROR_SETTING: &str = "ottla.on_error";
/// The property that says the same for a materialized view.
pub const ON_ERROR_PROPERTY: &str = "ON_ERROR";
/// Starts the message for a record that cannot be deserialized.
pub const UNREADABLE: &str = "Cannot read the record";
/// Starts the message for a view's row that its topic rejects.
pub const UNWRITABLE: &str = "Cannot write the row";

/// Lowercase phrases with their causes. Of two that start at the same position, the first applies.
const PHRASES: &[(&str, SqlState)] = &[
    ("cannot read the record", SqlState::InvalidTextRepresentation),
    ("cannot write the row", SqlState::DataException),
    ("division by zero", SqlState::DivisionByZero),
    ("/ by zero", SqlState::DivisionByZero),
    ("cannot convert", SqlState::InvalidTextRepresentation),
    ("invalid input syntax", SqlState::InvalidTextRepresentation),
    ("failed to parse", SqlState::InvalidDatetimeFormat),
    ("time is out of range", SqlState::DatetimeFieldOverflow),
    ("timestamp out of range", SqlState::DatetimeFieldOverflow),
    ("interval out of range", SqlState::DatetimeFieldOverflow),
    ("date out of range", SqlState::DatetimeFieldOverflow),
    ("time out of range", SqlState::DatetimeFieldOverflow),
    ("field value out of range", SqlState::DatetimeFieldOverflow),
    ("time zone displacement out of range", SqlState::InvalidTimeZoneDisplacementValue),
    ("interval field value out of range", SqlState::IntervalFieldOverflow),
    ("cannot subtract infinite", SqlState::DatetimeFieldOverflow),
    ("stride must be greater", SqlState::DatetimeFieldOverflow),
    ("invalid format specification", SqlState::InvalidDatetimeFormat),
    ("not supported for type", SqlState::FeatureNotSupported),
    ("not supported in this conversion", SqlState::FeatureNotSupported),
    ("not supported outside to_char", SqlState::FeatureNotSupported),
    ("infinite numeric is not supported", SqlState::FeatureNotSupported),
    ("stride with months", SqlState::FeatureNotSupported),
    ("time zone \"", SqlState::InvalidParameterValue),
    ("out of range", SqlState::NumericValueOutOfRange),
    ("overflow", SqlState::NumericValueOutOfRange),
    ("cannot accumulate arrays", SqlState::ArraySubscriptError),
    ("matching dimensions", SqlState::ArraySubscriptError),
    ("dimensions is not supported", SqlState::FeatureNotSupported),
    ("bucket is not supported", SqlState::FeatureNotSupported),
    ("invalid template for a number", SqlState::SyntaxError),
    ("logarithm", SqlState::InvalidArgumentForLogarithm),
    ("square root", SqlState::InvalidArgumentForPowerFunction),
    ("raised to", SqlState::InvalidArgumentForPowerFunction),
    ("number of buckets", SqlState::InvalidArgumentForWidthBucketFunction),
    ("bounds must be finite", SqlState::InvalidArgumentForWidthBucketFunction),
    ("subquery that is used as a value", SqlState::CardinalityViolation),
    ("null cannot be formatted", SqlState::NullValueNotAllowed),
    ("length of a substring", SqlState::SubstringError),
    ("its escape character", SqlState::InvalidEscapeSequence),
    ("regular expression", SqlState::InvalidRegularExpression),
    ("is not between 0 and 1", SqlState::NumericValueOutOfRange),
    ("larger than the limit", SqlState::ProgramLimitExceeded),
    ("too large", SqlState::ProgramLimitExceeded),
    ("too many", SqlState::ProgramLimitExceeded),
    ("valid character", SqlState::ProgramLimitExceeded),
];

/// A query's response to a row that cannot be computed or read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnError {
    #[default]
    Fail,
    /// Leave the row out, and count it.
    Skip,
}

impl OnError {
    /// Returns the value of the setting or the property that selects this choice.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fail => "fail",
            Self::Skip => "skip",
        }
    }

    pub fn parse(name: &str) -> Result<Self> {
        let mut all = [Self::Fail, Self::Skip].into_iter();
        all.find(|choice| choice.name().eq_ignore_ascii_case(name)).ok_or_else(|| {
            Error::new(format!(
                "Invalid value {name} for {ON_ERROR_PROPERTY}: expected fail or skip"
            ))
            .with_state(SqlState::InvalidParameterValue)
        })
    }
}

/// Returns the error of a query that has a failed row.
pub fn row_error(message: &str) -> Error {
    let hint = format!("To skip the rows that fail, run SET {ON_ERROR_SETTING} = 'skip';");
    operation_error(message).with_hint(hint)
}

/// Returns the error for an operation that has failed with `message`.
pub fn operation_error(message: impl Into<String>) -> Error {
    let message = message.into();
    let state = state_of(&message);
    Error::new(message).with_state(state)
}

/// Returns the cause of the earliest phrase, because the rest of a message can quote data.
fn state_of(message: &str) -> SqlState {
    let message = message.to_lowercase();
    let found = PHRASES.iter().filter_map(|(phrase, state)| Some((message.find(phrase)?, *state)));
    let Some((position, state)) = found.min_by_key(|(position, _)| *position) else {
        return SqlState::InvalidParameterValue;
    };
    let target = match &message[position..] {
        rest if rest.starts_with("cannot convert") => rest.rsplit_once(" to ").map(|(_, to)| to),
        rest => rest.strip_prefix("invalid input syntax for type "),
    };
    let is_temporal =
        |to: &str| ["date", "time", "interval"].iter().any(|kind| to.starts_with(kind));
    if target.is_some_and(is_temporal) { SqlState::InvalidDatetimeFormat } else { state }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_data_does_not_change_the_state() {
        for (message, code) in [
            ("Cannot convert 'division by zero' to INTEGER", "22P02"),
            ("Cannot convert 'a to date' to INTEGER", "22P02"),
            ("Cannot convert 'overflow' to TIMESTAMP", "22007"),
            (&format!("{UNREADABLE} of overflow"), "22P02"),
            (&format!("{UNWRITABLE} to overflow"), "22000"),
        ] {
            assert_eq!(state_of(message).code(), code, "{message}");
        }
    }
}
