//! Functions that only the test cases use.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_sql::datum::Datum;
use ottla_sql::functions::aggregate::{AggregateFunction, AggregateInstance, Fold};
use ottla_sql::functions::{CallResult, FunctionRegistry};
use ottla_sql::types::SqlType;

fn structure(text: &str) -> Datum {
    Datum::Struct([("A".into(), Datum::string(text))].into())
}

fn is_true(value: &Datum) -> bool {
    *value == Datum::Boolean(true)
}

pub fn register(functions: &mut FunctionRegistry) {
    let texts = [
        ("INTEGER, STRING", "doStuffIntString"),
        ("BIGINT, STRING", "doStuffLongString"),
        ("BIGINT, BIGINT, STRING", "doStuffLongLongString"),
        ("BIGINT...", "doStuffLongVarargs"),
    ];
    for (params, text) in texts {
        functions.add_lenient("TEST_UDF", params, "STRING", move |_| Ok(Datum::string(text)));
    }
    functions.add_lenient("TEST_UDF", "STRUCT<A STRING>", "STRING", |a| match &a[0] {
        Datum::Struct(fields) => Ok(fields[0].1.clone()),
        _ => Ok(Datum::Null),
    });
    functions.add_lenient("TEST_UDF", "", "STRUCT<A STRING>", |_| Ok(structure("foo")));
    functions.add_lenient("TOSTRUCT", "STRING", "STRUCT<A STRING>", |a| {
        Ok(Datum::Struct([("A".into(), a[0].clone())].into()))
    });
    functions.add_lenient("BAD_UDF", "INTEGER", "INTEGER", |_| Err("boom!".to_owned()));
    functions.add_lenient("BAD_UDF", "BOOLEAN", "INTEGER", |a| {
        if is_true(&a[0]) { Err("boom!".to_owned()) } else { Ok(Datum::Integer(0)) }
    });
    let gives = AtomicBool::new(true);
    functions.add_lenient("BAD_UDF", "STRING", "STRING", move |a| {
        Ok(if gives.fetch_xor(true, Ordering::Relaxed) { Datum::Null } else { a[0].clone() })
    });
    for (name, params, result) in [
        ("WHENCONDITION", "BOOLEAN, BOOLEAN", "BOOLEAN"),
        ("WHENRESULT", "INTEGER, BOOLEAN", "INTEGER"),
    ] {
        functions.add_lenient(name, params, result, |a| {
            if is_true(&a[1]) { Ok(a[0].clone()) } else { Err("evaluated too early".to_owned()) }
        });
    }
    rows(functions);
    aggregates(functions);
}

/// Returns the first element of an array or map, or else the value itself.
fn first(value: &Datum) -> Datum {
    match value {
        Datum::Array(elements) => elements.first().cloned().unwrap_or_default(),
        Datum::Map(entries) => entries.values().next().cloned().unwrap_or_default(),
        other => other.clone(),
    }
}

fn rows(functions: &mut FunctionRegistry) {
    let kinds = ["INTEGER", "BIGINT", "DOUBLE", "BOOLEAN", "STRING", "DECIMAL", "STRUCT<A STRING>"];
    let all = |wrap: &dyn Fn(&str) -> String| kinds.map(wrap).join(", ");
    let forms = [
        all(&str::to_owned),
        all(&|kind| format!("ARRAY<{kind}>")),
        all(&|kind| format!("MAP<STRING, {kind}>")),
    ];
    for params in forms {
        functions.add_table_function("TEST_UDTF", &params, "STRING", |a| {
            Ok(Datum::array(a.iter().map(|value| Datum::string(first(value).to_string()))))
        });
    }
    for kind in kinds {
        let row = if kind == "DECIMAL" { "DECIMAL(30, 10)" } else { kind };
        functions.add_table_function("TEST_UDTF", kind, row, |a| Ok(Datum::array([a[0].clone()])));
    }
    functions.add_table_function("THROWING_UDTF", "BOOLEAN", "BOOLEAN", |a| {
        if is_true(&a[0]) {
            Err("You asked me to throw...".to_owned())
        } else {
            Ok(Datum::array([a[0].clone()]))
        }
    });
}

/// Sums numbers and string lengths.
struct Lengths {
    start: i64,
    /// Added to the result once.
    added: i64,
}

fn length(value: &Datum) -> i64 {
    match value {
        Datum::String(text) => i64::try_from(text.len()).unwrap_or(0),
        other => other.as_i64().unwrap_or(0),
    }
}

impl Fold for Lengths {
    fn initial(&self) -> Datum {
        Datum::Bigint(self.start)
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        Ok(Datum::Bigint(length(&state) + arguments.iter().map(length).sum::<i64>()))
    }

    fn undo(&self, state: Datum, arguments: &[Datum]) -> CallResult {
        Ok(Datum::Bigint(length(&state) - arguments.iter().map(length).sum::<i64>()))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        Ok(Datum::Bigint(length(&left) + length(&right)))
    }

    fn result(&self, state: &Datum) -> Datum {
        Datum::Bigint(length(state) + self.added)
    }
}

/// Sum of doubles.
struct Doubles;

impl Fold for Doubles {
    fn initial(&self) -> Datum {
        Datum::Double(0.0)
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        self.merge(state, arguments[0].clone())
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        Ok(Datum::Double(left.as_f64().unwrap_or(0.0) + right.as_f64().unwrap_or(0.0)))
    }
}

/// Sums of the fields A and B.
struct Fields;

impl Fold for Fields {
    fn initial(&self) -> Datum {
        Datum::Struct([("A".into(), Datum::Integer(0)), ("B".into(), Datum::Integer(0))].into())
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        self.merge(state, arguments[0].clone())
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        let (Datum::Struct(a), Datum::Struct(b)) = (&left, &right) else { return Ok(left) };
        let sum = |((name, left), (_, right)): (&(Arc<str>, Datum), &(Arc<str>, Datum))| {
            let sum = length(left) + length(right);
            (name.clone(), Datum::Integer(i32::try_from(sum).unwrap_or(0)))
        };
        Ok(Datum::Struct(a.iter().zip(b.iter()).map(sum).collect()))
    }
}

/// Collects the first argument of each row that has no null argument.
struct Firsts;

impl Fold for Firsts {
    fn initial(&self) -> Datum {
        Datum::array([])
    }

    fn add(&self, state: Datum, arguments: &[Datum], _: i64) -> CallResult {
        if arguments.iter().any(Datum::is_null) {
            return Ok(state);
        }
        self.merge(state, Datum::array([arguments[0].clone()]))
    }

    fn merge(&self, left: Datum, right: Datum) -> CallResult {
        match (&left, &right) {
            (Datum::Array(a), Datum::Array(b)) => {
                Ok(Datum::array(a.iter().chain(b.iter()).cloned()))
            }
            _ => Ok(left),
        }
    }
}

fn instance(result: SqlType, fold: impl Fold + 'static) -> Result<AggregateInstance, String> {
    Ok(AggregateInstance { result, has_nested_state: false, fold: Arc::new(fold) })
}

fn aggregates(functions: &mut FunctionRegistry) {
    let mut lengths = |name: &str, params: &str, is_start: bool| {
        let form = AggregateFunction::new(params, true, move |inputs| {
            let constants = inputs.constants.iter().map(length).sum();
            let (start, added) = if is_start { (constants, 0) } else { (0, constants) };
            instance(SqlType::Bigint, Lengths { start, added })
        });
        functions.add_aggregate(name, form);
    };
    for params in ["BIGINT", "INTEGER", "STRING, !STRING"] {
        lengths("TEST_UDAF", params, true);
    }
    lengths("VAR_ARG", "BIGINT, STRING...", true);
    lengths("MID_VAR_ARG", "BIGINT, STRING..., !INTEGER, !INTEGER", false);
    lengths("MULTI_ARG", "BIGINT, STRING, !INTEGER, !STRING...", true);
    lengths("FOUR_ARG", "BIGINT, STRING, STRING, STRING, !INTEGER, !STRING...", true);
    lengths("FIVE_ARG", "BIGINT, STRING, STRING, STRING, INTEGER, !INTEGER, !STRING...", true);
    let doubles = AggregateFunction::new("DOUBLE", false, |_| instance(SqlType::Double, Doubles));
    functions.add_aggregate("TEST_UDAF", doubles);
    let fields = AggregateFunction::new("STRUCT<A INTEGER, B INTEGER>", false, |inputs| {
        instance(inputs.arguments[0].clone(), Fields)
    });
    functions.add_aggregate("TEST_UDAF", fields);
    for (name, params) in [("GENERIC_VAR_ARG", "A, B, C..."), ("OBJ_COL_ARG", "INTEGER, ANY...")] {
        let form = AggregateFunction::new(params, false, |inputs| {
            instance(SqlType::array(inputs.arguments[0].clone()), Firsts)
        });
        functions.add_aggregate(name, form);
    }
}
