//! Applies the limit of a cast's type that the type itself does not have here, as in `VARCHAR(3)`.

use crate::datum::Datum;
use crate::functions::{FunctionRegistry, integer_arg, string_arg};
use crate::parser::syntax::TYPE_LIMIT;

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict(TYPE_LIMIT, "STRING, INTEGER", "STRING", |a| {
        let length = integer_arg(a, 1) as usize;
        Ok(Datum::string(string_arg(a, 0).chars().take(length).collect::<String>()))
    });
    functions.add_strict(TYPE_LIMIT, "INTEGER, INTEGER", "INTEGER", |a| {
        let [number, max] = [0, 1].map(|index| integer_arg(a, index));
        if !(-max - 1..=max).contains(&number) {
            return Err(format!("Numeric field overflow: {number} does not fit into SMALLINT"));
        }
        Ok(a[0].clone())
    });
    functions.add_strict(TYPE_LIMIT, "TIMESTAMP, INTEGER", "TIMESTAMP", |a| {
        // PostgreSQL rounds a half away from its epoch, 2000-01-01.
        const EPOCH_MS: i64 = 946_684_800_000;
        let unit = 10_i64.pow(3 - integer_arg(a, 1).min(3) as u32);
        let distance = integer_arg(a, 0).saturating_sub(EPOCH_MS);
        let rounded = distance.saturating_add(distance.signum() * unit / 2) / unit * unit;
        Ok(Datum::Timestamp(rounded.saturating_add(EPOCH_MS)))
    });
}
