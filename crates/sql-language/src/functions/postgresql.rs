//! The functions of PostgreSQL's language that ksqlDB's statements lack, or that have another
//! meaning there. Each replaces all overloads of ksqlDB's function with the same name.

mod arrays;
mod bytes;
mod case;
mod checks;
mod concatenation;
mod format;
mod json;
mod number_template;
mod numbers;
mod regex;
mod rounding;
mod statistics;
mod strings;
mod time;

use super::{FunctionContext, FunctionRegistry};
use crate::datum::Datum;
use crate::rules::{Collation, Rules};
pub use checks::{check_constant, fixed_type, growth};
pub use json::{set_columns, to_jsonb};
pub use statistics::Statistic;
pub(super) use statistics::register as register_statistics;

/// Each alias and the function that it names.
const ALIASES: [(&str, &str); 9] = [
    ("CEILING", "CEIL"),
    // A driver such as JDBC's takes `?` for a parameter.
    ("JSONB_EXISTS", "?"),
    ("JSONB_EXISTS_ALL", "?&"),
    ("JSONB_EXISTS_ANY", "?|"),
    ("JSONB_DELETE", "-"),
    ("JSONB_DELETE_PATH", "#-"),
    ("POW", "POWER"),
    ("SUBSTRING", "SUBSTR"),
    ("TRIM", "BTRIM"),
];

/// Adds the functions. An alias can also name one of the `shared` functions.
pub(super) fn register(
    functions: &mut FunctionRegistry,
    shared: &FunctionRegistry,
    function_context: &FunctionContext,
) {
    case::register(functions);
    concatenation::register(functions);
    arrays::register(functions);
    json::register(functions);
    format::register(functions);
    numbers::register(functions, shared);
    rounding::register(functions);
    strings::register(functions);
    bytes::register(functions, shared);
    regex::register(functions);
    time::register(functions, function_context);
    functions.add_lenient("NULLIF", "T, T", "T", |a| {
        Ok(if are_equal(&a[0], &a[1]) { Datum::Null } else { a[0].clone() })
    });
    let random_uuid = shared.resolve("UUID", &[], Rules::Ksqldb).expect("ksqlDB has UUID()").body;
    functions.add_strict("GEN_RANDOM_UUID", "", "UUID", move |arguments| random_uuid(arguments));
    for (alias, name) in ALIASES {
        let overloads = functions.scalar.get(name).unwrap_or_else(|| &shared.scalar[name]).clone();
        functions.scalar.insert(alias.to_owned(), overloads);
    }
}

/// Unlike `==`, this ignores the sign of zero and of NaN.
fn are_equal(left: &Datum, right: &Datum) -> bool {
    Collation::Postgresql.compare(left, right).is_eq()
}
