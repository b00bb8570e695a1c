//! Values that can be read from a vector without allocating.

use std::cmp::Ordering;

use ottla_java::decimal::Decimal;

use crate::datum::Datum;
use crate::types::SqlType;

/// A borrowed [`Datum`].
#[derive(Clone, Copy, Debug)]
pub enum ValueRef<'a> {
    Null,
    /// A number within the range of its kind. A boolean is 0 or 1.
    Integer(IntegerKind, i64),
    Double(f64),
    Decimal(SmallDecimal),
    String(&'a str),
    /// Bytes, a `REAL`, a `CHAR`, an interval, a large decimal, a JSON document or a nested value.
    Other(&'a Datum),
}

impl ValueRef<'_> {
    /// Creates a boolean.
    pub fn boolean(value: bool) -> Self {
        Self::Integer(IntegerKind::Boolean, value.into())
    }

    /// Copies the value.
    #[inline]
    pub fn to_datum(self) -> Datum {
        match self {
            Self::Null => Datum::Null,
            Self::Integer(IntegerKind::Boolean, number) => Datum::Boolean(number != 0),
            Self::Integer(IntegerKind::Integer, number) => Datum::Integer(number as i32),
            Self::Integer(IntegerKind::Bigint, number) => Datum::Bigint(number),
            Self::Integer(IntegerKind::Date, number) => Datum::Date(number as i32),
            Self::Integer(IntegerKind::Time, number) => Datum::Time(number as i32),
            Self::Integer(IntegerKind::Timestamp, number) => Datum::Timestamp(number),
            Self::Integer(IntegerKind::LocalTime, number) => Datum::LocalTime(number),
            Self::Integer(IntegerKind::LocalTimestamp, number) => Datum::LocalTimestamp(number),
            Self::Integer(IntegerKind::Timestamptz, number) => Datum::Timestamptz(number),
            Self::Double(number) => Datum::Double(number),
            Self::Decimal(number) => Datum::Decimal(number.into()),
            Self::String(text) => Datum::string(text),
            Self::Other(value) => value.clone(),
        }
    }
}

impl<'a> From<&'a Datum> for ValueRef<'a> {
    #[inline]
    fn from(value: &'a Datum) -> Self {
        match value {
            Datum::Null => Self::Null,
            Datum::Boolean(value) => Self::boolean(*value),
            Datum::Integer(number) => Self::Integer(IntegerKind::Integer, (*number).into()),
            Datum::Bigint(number) => Self::Integer(IntegerKind::Bigint, *number),
            Datum::Date(number) => Self::Integer(IntegerKind::Date, (*number).into()),
            Datum::Time(number) => Self::Integer(IntegerKind::Time, (*number).into()),
            Datum::Timestamp(number) => Self::Integer(IntegerKind::Timestamp, *number),
            Datum::LocalTime(number) => Self::Integer(IntegerKind::LocalTime, *number),
            Datum::LocalTimestamp(number) => Self::Integer(IntegerKind::LocalTimestamp, *number),
            Datum::Timestamptz(number) => Self::Integer(IntegerKind::Timestamptz, *number),
            Datum::Double(number) => Self::Double(*number),
            Datum::Decimal(number) => {
                SmallDecimal::from_decimal(number).map_or(Self::Other(value), Self::Decimal)
            }
            Datum::String(text) => Self::String(text),
            Datum::Bytes(_)
            | Datum::Real(_)
            | Datum::Char(_)
            | Datum::Interval(_)
            | Datum::Json(_)
            | Datum::Jsonb(_)
            | Datum::Array(_)
            | Datum::Map(_)
            | Datum::Struct(_) => Self::Other(value),
        }
    }
}

/// A type whose values are held as integers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntegerKind {
    Boolean,
    Integer,
    Bigint,
    Date,
    Time,
    Timestamp,
    LocalTime,
    LocalTimestamp,
    Timestamptz,
}

impl IntegerKind {
    /// Returns the number of a time's units in a millisecond.
    #[inline]
    pub(crate) fn units_per_ms(self) -> i64 {
        if self.has_microseconds() { 1000 } else { 1 }
    }

    #[inline]
    pub(crate) fn has_microseconds(self) -> bool {
        matches!(self, Self::LocalTime | Self::LocalTimestamp | Self::Timestamptz)
    }

    /// Returns the millisecond that contains a time.
    #[inline]
    pub(crate) fn to_ms(self, time: i64) -> i64 {
        if self.has_microseconds() { time.div_euclid(1000) } else { time }
    }

    /// Returns the time at the start of a millisecond.
    #[inline]
    pub(crate) fn at_ms(self, time_ms: i64) -> ValueRef<'static> {
        ValueRef::Integer(self, time_ms.saturating_mul(self.units_per_ms()))
    }

    pub(crate) fn from_type(kind: &SqlType) -> Option<Self> {
        Some(match kind {
            SqlType::Boolean => Self::Boolean,
            SqlType::Smallint | SqlType::Integer => Self::Integer,
            SqlType::Bigint => Self::Bigint,
            SqlType::Date => Self::Date,
            SqlType::Time => Self::Time,
            SqlType::Timestamp => Self::Timestamp,
            SqlType::LocalTime => Self::LocalTime,
            SqlType::LocalTimestamp => Self::LocalTimestamp,
            SqlType::Timestamptz => Self::Timestamptz,
            _ => return None,
        })
    }
}

/// The number `unscaled * 10^-scale`, for decimals that fit in 64 bits.
#[derive(Clone, Copy, Debug, Default)]
pub struct SmallDecimal {
    pub unscaled: i64,
    pub scale: u8,
}

impl SmallDecimal {
    fn from_decimal(number: &Decimal) -> Option<Self> {
        let unscaled = i64::try_from(&number.unscaled).ok()?;
        Some(Self { unscaled, scale: number.scale.try_into().ok()? })
    }

    /// Converts the number to a decimal type. Returns `None` if that needs rounding or overflows.
    #[inline]
    pub(crate) fn fit(self, precision: u32, scale: u32) -> Option<Self> {
        let scale = u8::try_from(scale).ok()?;
        let unscaled = self.unscaled_at(scale)?;
        let digits = unscaled.unsigned_abs().checked_ilog10().map_or(0, |log| log + 1);
        (digits <= precision).then_some(Self { unscaled, scale })
    }

    /// Removes the trailing zeros after the decimal point.
    #[inline]
    pub(super) fn trimmed(mut self) -> Self {
        while self.scale > 0 && self.unscaled % 10 == 0 {
            self = Self { unscaled: self.unscaled / 10, scale: self.scale - 1 };
        }
        self
    }

    /// Returns the nearest double, or `None` if one division cannot compute it.
    #[inline]
    pub(crate) fn to_double(self) -> Option<f64> {
        // If both operands are exact, their quotient is rounded correctly.
        let is_exact = self.unscaled.unsigned_abs() < 1 << f64::MANTISSA_DIGITS;
        let divisor = 10_i64.checked_pow(self.scale.into())?;
        is_exact.then(|| self.unscaled as f64 / divisor as f64)
    }

    /// Compares two numbers. Returns `None` if one is too large for the other's scale.
    #[inline]
    pub(super) fn checked_cmp(self, other: Self) -> Option<Ordering> {
        let scale = self.scale.max(other.scale);
        Some(self.unscaled_at(scale)?.cmp(&other.unscaled_at(scale)?))
    }

    /// Returns the unscaled value at a scale that is at least the number's own.
    #[inline]
    pub(super) fn unscaled_at(self, scale: u8) -> Option<i64> {
        self.unscaled.checked_mul(10_i64.checked_pow(scale.checked_sub(self.scale)?.into())?)
    }
}

impl From<i64> for SmallDecimal {
    fn from(unscaled: i64) -> Self {
        Self { unscaled, scale: 0 }
    }
}

impl From<SmallDecimal> for Decimal {
    fn from(number: SmallDecimal) -> Self {
        Self::new(number.unscaled, number.scale.into())
    }
}
