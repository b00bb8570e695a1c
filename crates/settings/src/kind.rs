//! Setting types and typed values.

use std::fmt;

use ottla_java::number::{double_text, parse_double};

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Boolean,
    String,
    Int,
    Short,
    Long,
    Double,
    List,
    /// The name of a Java class or of its Ottla equivalent.
    Class,
    /// A secret, which is never shown.
    Password,
}

/// A typed value.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Boolean(bool),
    Number(i64),
    Double(f64),
    Text(String),
    List(Vec<String>),
}

impl Kind {
    /// Returns the type's code in a DescribeConfigs response.
    #[must_use]
    pub const fn code(self) -> i8 {
        match self {
            Self::Boolean => 1,
            Self::String => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
            Self::Class => 8,
            Self::Password => 9,
        }
    }

    /// Returns the type's name for messages and documentation.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Boolean => "BOOLEAN",
            Self::String => "STRING",
            Self::Int => "INT",
            Self::Short => "SHORT",
            Self::Long => "LONG",
            Self::Double => "DOUBLE",
            Self::List => "LIST",
            Self::Class => "CLASS",
            Self::Password => "PASSWORD",
        }
    }

    /// Parses a value. Surrounding whitespace is ignored, except in a password.
    ///
    /// # Errors
    /// Returns Kafka's error message if the string is not a valid value of this type.
    pub fn read(self, text: &str) -> Result<Value, String> {
        let trimmed = text.trim();
        match self {
            Self::Boolean if trimmed.eq_ignore_ascii_case("true") => Ok(Value::Boolean(true)),
            Self::Boolean if trimmed.eq_ignore_ascii_case("false") => Ok(Value::Boolean(false)),
            Self::Boolean => Err("Expected value to be either true or false".to_owned()),
            Self::Int | Self::Short | Self::Long => {
                let number = trimmed.parse().ok().filter(|number| self.is_in_range(*number));
                number.map(Value::Number).ok_or_else(|| self.not_a_number_error())
            }
            Self::Double => {
                parse_double(trimmed).map(Value::Double).ok_or_else(|| self.not_a_number_error())
            }
            Self::List => Ok(Value::List(list_items(trimmed).map(str::to_owned).collect())),
            Self::String | Self::Class => Ok(Value::Text(trimmed.to_owned())),
            Self::Password => Ok(Value::Text(text.to_owned())),
        }
    }

    fn not_a_number_error(self) -> String {
        format!("Not a number of type {}", self.name())
    }

    /// Returns true if the integer is within the type's range.
    fn is_in_range(self, number: i64) -> bool {
        match self {
            Self::Int => i32::try_from(number).is_ok(),
            Self::Short => i16::try_from(number).is_ok(),
            _ => true,
        }
    }
}

/// Splits a list value on commas and trims each item. An empty value has no items.
pub fn list_items(value: &str) -> impl Iterator<Item = &str> {
    let value = value.trim();
    value.split(',').map(str::trim).filter(move |_| !value.is_empty())
}

/// Formats the value as Java does in messages.
impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => out.write_str("null"),
            Self::Boolean(flag) => write!(out, "{flag}"),
            Self::Number(number) => write!(out, "{number}"),
            Self::Double(number) => out.write_str(&double_text(*number)),
            Self::Text(text) => out.write_str(text),
            Self::List(items) => write!(out, "[{}]", items.join(", ")),
        }
    }
}
