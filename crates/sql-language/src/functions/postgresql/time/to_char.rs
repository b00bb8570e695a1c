//! `TO_CHAR`, which formats times and numbers.

use super::template::{Subject, Template};
use super::{TIMESTAMPS, interval_arg, is_finite};
use crate::datum::Datum;
use crate::functions::postgresql::number_template::NumberTemplate;
use crate::functions::{CallResult, FunctionRegistry, double_arg, integer_arg, string_arg};
use crate::types::SqlType;

pub(super) fn register(functions: &mut FunctionRegistry) {
    for kind in TIMESTAMPS {
        functions.add_zoned("TO_CHAR", &format!("{kind}, STRING"), "STRING", |a, zone| {
            let subject = match a[0] {
                _ if !is_finite(&a[0]) => return Ok(Datum::Null),
                Datum::Timestamptz(instant_us) => Subject::from_instant(instant_us, zone)?,
                _ => Subject::from_local(integer_arg(a, 0)),
            };
            format(&subject, string_arg(a, 1))
        });
    }
    for params in ["INTERVAL, STRING", "LOCAL_TIME, STRING"] {
        functions.add_strict("TO_CHAR", params, "STRING", |a| {
            format(&Subject::from_interval(interval_arg(a, 0)), string_arg(a, 1))
        });
    }
    for kind in ["INTEGER", "BIGINT", "REAL", "DOUBLE", "DECIMAL"] {
        functions.add_strict("TO_CHAR", &format!("{kind}, STRING"), "STRING", |a| {
            Ok(Datum::string(NumberTemplate::new(string_arg(a, 1))?.format(&a[0])?))
        });
    }
    functions.add_strict("TO_CHAR", "SMALLINT, STRING", "STRING", |a| {
        // PostgreSQL has no overload for this type, and converts it to a double.
        let number = Datum::Double(double_arg(a, 0));
        Ok(Datum::string(NumberTemplate::new(string_arg(a, 1))?.format(&number)?))
    });
}

/// Checks the template for a number. Any text is a template for a time.
pub(super) fn check_template(kind: Option<&SqlType>, template: &str) -> Result<(), String> {
    if kind.is_some_and(SqlType::is_numeric) {
        NumberTemplate::new(template)?;
    }
    Ok(())
}

fn format(subject: &Subject<'_>, template: &str) -> CallResult {
    if template.is_empty() {
        return Ok(Datum::Null);
    }
    Template::new(template).format(subject).map(Datum::string)
}
