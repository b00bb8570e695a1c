//! The operators and functions of `json` and `jsonb`.

mod build;
mod read;

use crate::datum::Datum;
use crate::functions::{CallResult, FunctionRegistry, array_arg, integer_arg, string_arg};
use crate::jsonb::edit::Edit;
use crate::jsonb::text::JsonText;
use crate::jsonb::{DEPTH_MAX, Jsonb};
use crate::parser::syntax::CONCATENATION;
pub use build::to_jsonb;
pub use read::set_columns;

pub(super) fn register(functions: &mut FunctionRegistry) {
    read::register(functions);
    build::register(functions);
    register_tests(functions);
    register_edits(functions);
    functions.add_strict("JSONB_PRETTY", "JSONB", "STRING", |a| {
        Ok(Datum::string(format!("{:#}", jsonb_arg(a, 0))))
    });
    functions.add_strict("JSON_STRIP_NULLS", "JSON", "JSON", |a| {
        Ok(Datum::Json(json_arg(a, 0).without_nulls().into()))
    });
}

fn jsonb_arg(arguments: &[Datum], index: usize) -> &Jsonb {
    match &arguments[index] {
        Datum::Jsonb(document) => document,
        _ => unreachable!("the signature has a JSONB"),
    }
}

fn json_arg(arguments: &[Datum], index: usize) -> JsonText<'_> {
    match &arguments[index] {
        Datum::Json(text) => JsonText::new(text),
        _ => unreachable!("the signature has a JSON"),
    }
}

/// Returns the strings of an array argument.
fn keys_arg(arguments: &[Datum], index: usize) -> impl Iterator<Item = Option<&str>> {
    array_arg(arguments, index).iter().map(Datum::as_str)
}

/// Returns a document that a function has built. A deeper one could not be read again.
fn built(document: Jsonb) -> CallResult {
    if document.depth() > DEPTH_MAX {
        return Err(format!("A JSON value may have at most {DEPTH_MAX} levels"));
    }
    Ok(Datum::jsonb(document))
}

fn register_tests(functions: &mut FunctionRegistry) {
    type Test = fn(&Jsonb, &[Datum]) -> bool;
    let tests: [(&str, &str, Test); 5] = [
        ("@>", "JSONB", |document, a| document.contains(jsonb_arg(a, 1))),
        ("<@", "JSONB", |document, a| jsonb_arg(a, 1).contains(document)),
        ("?", "STRING", |document, a| document.has_key(string_arg(a, 1))),
        ("?|", "ARRAY<STRING>", |document, a| {
            keys_arg(a, 1).flatten().any(|key| document.has_key(key))
        }),
        ("?&", "ARRAY<STRING>", |document, a| {
            keys_arg(a, 1).flatten().all(|key| document.has_key(key))
        }),
    ];
    for (name, operand, test) in tests {
        functions.add_strict(name, &format!("JSONB, {operand}"), "BOOLEAN", move |a| {
            Ok(Datum::Boolean(test(jsonb_arg(a, 0), a)))
        });
    }
}

fn register_edits(functions: &mut FunctionRegistry) {
    type Body = fn(&Jsonb, &[Datum]) -> Result<Jsonb, String>;
    fn edit(document: &Jsonb, arguments: &[Datum], edit: Edit<'_>) -> Result<Jsonb, String> {
        document.edited(&keys_arg(arguments, 1).collect::<Vec<_>>(), edit)
    }
    let set: Body = |document, a| {
        let creates = a.get(3) != Some(&Datum::Boolean(false));
        edit(document, a, Edit::Set { value: jsonb_arg(a, 2), creates })
    };
    let insert: Body = |document, a| {
        let is_after = a.get(3) == Some(&Datum::Boolean(true));
        edit(document, a, Edit::Insert { value: jsonb_arg(a, 2), is_after })
    };
    let edits: [(&str, &str, Body); 10] = [
        (CONCATENATION, ", JSONB", |document, a| Ok(document.concatenated(jsonb_arg(a, 1)))),
        ("-", ", STRING", |document, a| document.without_keys(&[string_arg(a, 1)])),
        ("-", ", INTEGER", |document, a| document.without_element(integer_arg(a, 1))),
        ("-", ", ARRAY<STRING>", |document, a| {
            document.without_keys(&keys_arg(a, 1).flatten().collect::<Vec<_>>())
        }),
        ("#-", ", ARRAY<STRING>", |document, a| edit(document, a, Edit::Delete)),
        ("JSONB_SET", ", ARRAY<STRING>, JSONB", set),
        ("JSONB_SET", ", ARRAY<STRING>, JSONB, BOOLEAN", set),
        ("JSONB_INSERT", ", ARRAY<STRING>, JSONB", insert),
        ("JSONB_INSERT", ", ARRAY<STRING>, JSONB, BOOLEAN", insert),
        ("JSONB_STRIP_NULLS", "", |document, _| Ok(document.without_nulls())),
    ];
    for (name, others, body) in edits {
        functions.add_strict(name, &format!("JSONB{others}"), "JSONB", move |a| {
            built(body(jsonb_arg(a, 0), a)?)
        });
    }
}
