//! Applies the limit of a cast's type that the type itself does not have here, as in `VARCHAR(3)`
//! or `TIMESTAMP(0)`.

use crate::datetime;
use crate::datum::Datum;
use crate::functions::{FunctionRegistry, integer_arg, string_arg};
use crate::parser::syntax::TYPE_LIMIT;

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict(TYPE_LIMIT, "STRING, INTEGER", "STRING", |a| {
        let length = integer_arg(a, 1) as usize;
        Ok(Datum::string(string_arg(a, 0).chars().take(length).collect::<String>()))
    });
    for kind in ["TIMESTAMPTZ", "LOCAL_TIMESTAMP", "LOCAL_TIME", "INTERVAL"] {
        functions.add_strict(TYPE_LIMIT, &format!("{kind}, INTEGER"), kind, |a| {
            Ok(datetime::round(&a[0], integer_arg(a, 1) as u32))
        });
    }
}
