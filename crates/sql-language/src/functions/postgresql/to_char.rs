//! `TO_CHAR`, which formats times and numbers.

use super::number_template::NumberTemplate;
use crate::datum::Datum;
use crate::functions::template::Template;
use crate::functions::{FunctionRegistry, integer_arg, string_arg};
use crate::time::DAY;
use crate::types::SqlType;

/// A template with one of these fields shows that a `BIGINT` is a time, such as `ROWTIME`.
const TIME_FIELDS: [&str; 11] = ["YY", "Q", "MM", "MON", "WW", "IW", "DD", "ID", "DAY", "DY", "HH"];

pub(super) fn register(functions: &mut FunctionRegistry) {
    use SqlType::{Bigint, Date, Decimal, Double, Integer, Timestamp};
    for kind in [Timestamp, Date, Integer, Bigint, Double, Decimal(1, 0)] {
        let params = format!("{}, STRING", kind.base_type_name());
        let unit_ms = if kind == Date { DAY } else { 1 };
        functions.add_strict("TO_CHAR", &params, "STRING", move |a| {
            let template = string_arg(a, 1);
            Ok(Datum::string(if is_time(&kind, template) {
                Template::new(template)?.format(integer_arg(a, 0) * unit_ms)
            } else {
                NumberTemplate::new(template)?.format(&a[0])?
            }))
        });
    }
}

pub(super) fn check_template(kind: &SqlType, template: &str) -> Result<(), String> {
    if is_time(kind, template) {
        Template::new(template).map(drop)
    } else {
        NumberTemplate::new(template).map(drop)
    }
}

fn is_time(kind: &SqlType, template: &str) -> bool {
    if *kind != SqlType::Bigint {
        return !kind.is_numeric();
    }
    let template = template.to_ascii_uppercase();
    !template.contains('9') && TIME_FIELDS.iter().any(|field| template.contains(field))
}
