//! The functions and aggregates that build a document from SQL values.

use std::borrow::Cow;
use std::sync::Arc;

use super::built;
use crate::datetime::{self, Zone};
use crate::datum::Datum;
use crate::functions::whole_group::add_whole_group;
use crate::functions::{CallResult, FunctionRegistry};
use crate::json::Json;
use crate::jsonb::{Jsonb, Member, quoted};
use crate::types::SqlType;
use crate::{numeric, text_form};

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict("TO_JSONB", "ANY", "JSONB", |a| built(to_jsonb(&a[0])?));
    functions.add_lenient("JSONB_BUILD_ARRAY", "ANY...", "JSONB", |a| built(array(a)?));
    functions.add_lenient("JSONB_BUILD_OBJECT", "ANY...", "JSONB", |a| built(object(pairs(a)?)?));
    functions.add_strict("TO_JSON", "ANY", "JSON", |a| json(text(&a[0])));
    functions.add_strict("ARRAY_TO_JSON", "ARRAY<T>", "JSON", |a| json(text(&a[0])));
    functions.add_lenient("JSON_BUILD_ARRAY", "ANY...", "JSON", |a| json(array_text(a, ", ")));
    functions.add_lenient("JSON_BUILD_OBJECT", "ANY...", "JSON", |a| {
        json(format!("{{{}}}", members_text(pairs(a)?)?))
    });
    register_aggregates(functions);
}

fn register_aggregates(functions: &mut FunctionRegistry) {
    type Build = fn(&[Datum]) -> CallResult;
    let aggregates: [(&str, &str, SqlType, Build); 4] = [
        ("JSONB_AGG", "ANY", SqlType::Jsonb, |values| built(array(values)?)),
        ("JSONB_OBJECT_AGG", "ANY, ANY", SqlType::Jsonb, |values| built(object(pairs(values)?)?)),
        ("JSON_AGG", "ANY", SqlType::Json, |values| {
            let mut elements = String::new();
            for (index, value) in values.iter().enumerate() {
                let is_nested = matches!(value, Datum::Array(_) | Datum::Struct(_));
                let separator = if is_nested { ", \n " } else { ", " };
                elements += if index > 0 { separator } else { "" };
                elements += &text(value);
            }
            json(format!("[{elements}]"))
        }),
        ("JSON_OBJECT_AGG", "ANY, ANY", SqlType::Json, |values| {
            json(format!("{{ {} }}", members_text(pairs(values)?)?))
        }),
    ];
    for (name, params, result, build) in aggregates {
        add_whole_group(functions, name, params, move |inputs| {
            let has_zone = inputs.arguments.iter().any(SqlType::has_zone);
            let zone = has_zone.then(|| datetime::session_zone(inputs.settings)).transpose()?;
            let function = move |values: &[Datum]| match &zone {
                _ if values.is_empty() => Ok(Datum::Null),
                None => build(values),
                Some(zone) => {
                    let text = |instant: &Datum| datetime::json_text(instant, zone);
                    let local = |value| text_form::with_instants_as_text(value, &text);
                    build(&values.iter().map(local).collect::<Vec<_>>())
                }
            };
            Ok((result.clone(), Arc::new(function)))
        });
    }
}

/// Returns text as a `json` value. Only its depth can make it invalid.
fn json(text: String) -> CallResult {
    Json::parse_exact(&text)?;
    Ok(Datum::Json(text.into()))
}

fn pairs(values: &[Datum]) -> Result<&[[Datum; 2]], String> {
    match values.as_chunks() {
        (pairs, []) => Ok(pairs),
        _ => Err("A JSON object needs alternating keys and values".to_owned()),
    }
}

/// Returns the text of a value that becomes a string.
fn string(value: &Datum) -> Cow<'_, str> {
    match value {
        Datum::Boolean(value) => value.to_string().into(),
        Datum::Timestamp(ms) => {
            string(&Datum::Timestamptz(ms.saturating_mul(1000))).into_owned().into()
        }
        _ if let Some(text) = datetime::json_text(value, &Zone::UTC) => text.into(),
        _ => text_form::text(value),
    }
}

fn key(value: &Datum) -> Result<Cow<'_, str>, String> {
    match value {
        Datum::Null => Err("The key of a JSON object must not be null".to_owned()),
        Datum::Array(_) | Datum::Map(_) | Datum::Struct(_) | Datum::Json(_) | Datum::Jsonb(_) => {
            Err("The key of a JSON object must be a scalar".to_owned())
        }
        _ => Ok(string(value)),
    }
}

/// Converts a value as `TO_JSONB` does, except that NULL becomes JSON's null.
pub fn to_jsonb(value: &Datum) -> Result<Jsonb, String> {
    Ok(match value {
        Datum::Null => Jsonb::Null,
        Datum::Boolean(value) => Jsonb::Boolean(*value),
        Datum::Real(_) | Datum::Double(_)
            if let Some(number) = numeric::parse(&text_form::text(value)) =>
        {
            Jsonb::Number(number)
        }
        Datum::Integer(_) | Datum::Bigint(_) | Datum::Decimal(_) => {
            Jsonb::Number(numeric::checked(value.as_decimal().expect("a number is a decimal"))?)
        }
        Datum::String(text) => Jsonb::String(Arc::clone(text)),
        Datum::Json(text) => Jsonb::parse(text)?,
        Datum::Jsonb(document) => Jsonb::clone(document),
        Datum::Array(elements) => array(elements)?,
        Datum::Map(entries) => Jsonb::object(entries.iter().map(member).collect::<Result<_, _>>()?),
        Datum::Struct(fields) => {
            let field = |(name, value): &(Arc<str>, Datum)| {
                Ok::<_, String>((Arc::clone(name), to_jsonb(value)?))
            };
            Jsonb::object(fields.iter().map(field).collect::<Result<_, _>>()?)
        }
        other => Jsonb::String(string(other).into()),
    })
}

fn array(elements: &[Datum]) -> Result<Jsonb, String> {
    elements.iter().map(to_jsonb).collect::<Result<_, _>>().map(Jsonb::Array)
}

fn member((name, value): (&Datum, &Datum)) -> Result<Member, String> {
    Ok((key(name)?.into(), to_jsonb(value)?))
}

fn object(pairs: &[[Datum; 2]]) -> Result<Jsonb, String> {
    let members = pairs.iter().map(|[name, value]| member((name, value)));
    members.collect::<Result<_, _>>().map(Jsonb::object)
}

/// Returns the text that `TO_JSON` gives.
fn text(value: &Datum) -> String {
    let object = |members: Vec<String>| format!("{{{}}}", members.join(","));
    let member = |key: &str, value: &Datum| format!("{}:{}", quoted(key), text(value));
    match value {
        Datum::Null => "null".to_owned(),
        Datum::Real(_) | Datum::Double(_) if value.as_f64().is_some_and(f64::is_finite) => {
            text_form::text(value).into_owned()
        }
        Datum::Boolean(_)
        | Datum::Integer(_)
        | Datum::Bigint(_)
        | Datum::Decimal(_)
        | Datum::Json(_)
        | Datum::Jsonb(_) => value.to_string(),
        Datum::Array(elements) => array_text(elements, ","),
        Datum::Map(entries) => {
            object(entries.iter().map(|(key, value)| member(&string(key), value)).collect())
        }
        Datum::Struct(fields) => {
            object(fields.iter().map(|(name, value)| member(name, value)).collect())
        }
        other => quoted(&string(other)).to_string(),
    }
}

fn array_text(elements: &[Datum], separator: &str) -> String {
    format!("[{}]", elements.iter().map(text).collect::<Vec<_>>().join(separator))
}

fn members_text(pairs: &[[Datum; 2]]) -> Result<String, String> {
    let member =
        |[name, value]: &[Datum; 2]| Ok(format!("{} : {}", quoted(&key(name)?), text(value)));
    Ok(pairs.iter().map(member).collect::<Result<Vec<_>, String>>()?.join(", "))
}
