//! Applies the limit of a cast's type that the type itself does not have here, as in `VARCHAR(3)`
//! or `TIMESTAMP(0)`.

use crate::datetime;
use crate::datum::Datum;
use crate::functions::{FunctionRegistry, integer_arg};
use crate::parser::syntax::TYPE_LIMIT;

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict(TYPE_LIMIT, "T, INTEGER", "T", |a| {
        Ok(limited(&a[0], integer_arg(a, 1) as u32))
    });
}

fn limited(value: &Datum, limit: u32) -> Datum {
    match value {
        Datum::Null => Datum::Null,
        Datum::String(text) => Datum::string(text.chars().take(limit as usize).collect::<String>()),
        Datum::Array(elements) => {
            Datum::array(elements.iter().map(|element| limited(element, limit)))
        }
        time => datetime::round(time, limit),
    }
}
