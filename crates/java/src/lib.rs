//! Pure. What Kafka's users see of Java, once for all parts: the same input has the same text and the same order everywhere.
//!
//! # Layout
//! - [`order`]: `hashCode`, and the order in which a `HashMap` or `HashSet` gives its entries
//! - [`heap`]: the order in which a `PriorityQueue` gives equal elements
//! - [`number`]: texts of `double` and `float`
//! - [`decimal`]: `BigDecimal`: its texts, its rounding and its arithmetic
//! - [`json`]: JSON in Jackson's order and texts
//! - [`calendar`]: days, months and years
//! - [`date_pattern`]: patterns of `DateTimeFormatter` and `SimpleDateFormat`
//! - [`duration`]: texts of `Duration`
//! - [`file_url`]: the path in a `file:` URL
//! - [`similar`]: the known name that a misspelt one most likely stands for

#![warn(missing_docs)]

pub mod calendar;
pub mod date_pattern;
pub mod decimal;
pub mod duration;
pub mod file_url;
pub mod heap;
pub mod json;
pub mod number;
pub mod order;
pub mod similar;
