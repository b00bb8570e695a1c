//! The functions of PostgreSQL's language that ksqlDB's statements lack, or that have another
//! meaning there. Each replaces all overloads of ksqlDB's function with the same name.

mod age;
mod case;
mod checks;
mod concatenation;
mod format;
mod number_template;
mod numbers;
mod regex;
mod rounding;
mod strings;
mod to_char;

use super::FunctionRegistry;
pub use checks::{check_constant, growth};
pub use rounding::rounded_type;

/// Each alias and the function that it names.
const ALIASES: [(&str, &str); 4] =
    [("CEILING", "CEIL"), ("POW", "POWER"), ("SUBSTRING", "SUBSTR"), ("TRIM", "BTRIM")];

/// Adds the functions. An alias can also name one of the `shared` functions.
pub(super) fn register(functions: &mut FunctionRegistry, shared: &FunctionRegistry) {
    age::register(functions);
    case::register(functions);
    concatenation::register(functions);
    format::register(functions);
    numbers::register(functions);
    rounding::register(functions);
    strings::register(functions);
    regex::register(functions);
    to_char::register(functions);
    for (alias, name) in ALIASES {
        let overloads = functions.scalar.get(name).unwrap_or_else(|| &shared.scalar[name]).clone();
        functions.scalar.insert(alias.to_owned(), overloads);
    }
}
