//! The functions of PostgreSQL's language whose meaning differs from that of ksqlDB's function with
//! the same name. Each replaces all of that function's overloads.

mod concatenation;

use super::FunctionRegistry;

pub(super) fn register(functions: &mut FunctionRegistry) {
    concatenation::register(functions);
}
