//! Pure. Java behavior that is visible to Kafka users, implemented once so that every component
//! formats and orders values in the same way.
//!
//! # Layout
//! - [`order`]: `hashCode`, and the iteration order of `HashMap` and `HashSet`
//! - [`heap`]: how `PriorityQueue` breaks ties
//! - [`number`]: formatting and parsing of `double` and `float`
//! - [`decimal`]: `BigDecimal` formatting, rounding and arithmetic
//! - [`hex`]: hexadecimal strings
//! - [`json`]: JSON with Jackson's ordering and formatting
//! - [`calendar`]: date arithmetic
//! - [`date_pattern`]: `DateTimeFormatter` and `SimpleDateFormat` patterns
//! - [`duration`]: parsing of `Duration`
//! - [`regex`]: the syntax of patterns and replacements
//! - [`file_url`]: the path in a `file:` URL
//! - [`similar`]: suggestions for misspelled names

#![warn(missing_docs)]

pub mod calendar;
pub mod date_pattern;
pub mod decimal;
pub mod duration;
pub mod file_url;
pub mod heap;
pub mod hex;
pub mod json;
pub mod number;
pub mod order;
pub mod regex;
pub mod similar;
