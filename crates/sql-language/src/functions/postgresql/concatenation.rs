//! The operator `||`, which is NULL if an operand is.

use crate::datum::Datum;
use crate::functions::{FunctionRegistry, string_arg};
use crate::parser::syntax::CONCATENATION;

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict(CONCATENATION, "STRING, STRING", "STRING", |a| {
        Ok(Datum::string([string_arg(a, 0), string_arg(a, 1)].concat()))
    });
    functions.add_strict(CONCATENATION, "BYTES, BYTES", "BYTES", |a| match a {
        [Datum::Bytes(first), Datum::Bytes(second)] => {
            Ok(Datum::Bytes([&first[..], second].concat().into()))
        }
        _ => Ok(Datum::Null),
    });
}
