//! The UTC calendar and Java's `SimpleDateFormat` patterns. Performs no I/O.

pub use ottla_java::calendar::{DAY_MS, DateTime};
pub use ottla_java::date_pattern::{format, parse};
