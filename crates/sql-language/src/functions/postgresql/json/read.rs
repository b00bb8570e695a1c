//! The operators and functions that read the parts of a document, in the same way for both types.

use std::sync::Arc;

use super::{json_arg, jsonb_arg, keys_arg};
use crate::datum::Datum;
use crate::functions::strings::count;
use crate::functions::{CallResult, FunctionRegistry, integer_arg, string_arg};
use crate::jsonb::Jsonb;
use crate::jsonb::text::JsonText;

/// The set-returning functions without their prefix, and the name and the part of each column.
const SETS: [(&str, &[(&str, Part)]); 5] = [
    ("ARRAY_ELEMENTS", &[("VALUE", Part::Elements)]),
    ("ARRAY_ELEMENTS_TEXT", &[("VALUE", Part::ElementTexts)]),
    ("OBJECT_KEYS", &[("", Part::Keys)]),
    ("EACH", &[("KEY", Part::Keys), ("VALUE", Part::Values)]),
    ("EACH_TEXT", &[("KEY", Part::Keys), ("VALUE", Part::ValueTexts)]),
];

/// A column of a set-returning function.
#[derive(Clone, Copy, Debug)]
enum Part {
    Elements,
    ElementTexts,
    Keys,
    Values,
    ValueTexts,
}

impl Part {
    /// Returns the name of the function that gives the column as an array. No statement can name it.
    fn function(self, kind: &str) -> String {
        format!("{kind} {self:?}").to_lowercase()
    }

    fn read<D: Document>(self, arguments: &[Datum]) -> CallResult {
        let document = D::argument(arguments);
        let refusal = |expected| {
            format!(
                "Expected a JSON {expected}, but the value is a JSON {}",
                D::type_name(document)
            )
        };
        let elements = || D::elements(document).ok_or_else(|| refusal("array"));
        let members = || D::members(document).ok_or_else(|| refusal("object"));
        let values = || members().map(|members| members.into_iter().map(|(_, value)| value));
        Ok(match self {
            Self::Elements => Datum::array(elements()?.into_iter().map(D::to_datum)),
            Self::ElementTexts => Datum::array(elements()?.into_iter().map(D::to_text)),
            Self::Keys => Datum::array(members()?.into_iter().map(|(key, _)| Datum::String(key))),
            Self::Values => Datum::array(values()?.map(D::to_datum)),
            Self::ValueTexts => Datum::array(values()?.map(D::to_text)),
        })
    }
}

/// Returns the columns of a set-returning function: the name, which is empty if the function has
/// none for it, and the function that gives the column's values as an array.
pub fn set_columns(function: &str) -> Option<Vec<(&'static str, String)>> {
    let (kind, name) =
        function.split_once('_').filter(|(kind, _)| ["JSON", "JSONB"].contains(kind))?;
    let (_, columns) = SETS.iter().find(|(other, _)| *other == name)?;
    Some(columns.iter().map(|(column, part)| (*column, part.function(kind))).collect())
}

/// One of the two types. `Value` is a document or a part of one.
trait Document: 'static {
    const TYPE: &str;
    type Value<'a>: Copy;

    fn argument(arguments: &[Datum]) -> Self::Value<'_>;
    fn type_name(value: Self::Value<'_>) -> &'static str;
    fn member<'a>(value: Self::Value<'a>, key: &str) -> Option<Self::Value<'a>>;
    fn element(value: Self::Value<'_>, index: i64) -> Option<Self::Value<'_>>;
    fn child<'a>(value: Self::Value<'a>, step: &str) -> Option<Self::Value<'a>>;
    fn elements(value: Self::Value<'_>) -> Option<Vec<Self::Value<'_>>>;
    fn members(value: Self::Value<'_>) -> Option<Vec<(Arc<str>, Self::Value<'_>)>>;
    fn to_datum(value: Self::Value<'_>) -> Datum;
    fn to_text(value: Self::Value<'_>) -> Datum;
}

struct Parsed;

impl Document for Parsed {
    const TYPE: &str = "JSONB";
    type Value<'a> = &'a Jsonb;

    fn argument(arguments: &[Datum]) -> &Jsonb {
        jsonb_arg(arguments, 0)
    }

    fn type_name(value: &Jsonb) -> &'static str {
        value.type_name()
    }

    fn member<'a>(value: Self::Value<'a>, key: &str) -> Option<Self::Value<'a>> {
        value.member(key)
    }

    /// PostgreSQL stores a scalar as an array of one element, which `->` finds.
    fn element(value: Self::Value<'_>, index: i64) -> Option<Self::Value<'_>> {
        value.element(index).or((value.is_scalar() && matches!(index, -1 | 0)).then_some(value))
    }

    fn child<'a>(value: Self::Value<'a>, step: &str) -> Option<Self::Value<'a>> {
        value.child(step)
    }

    fn elements(value: Self::Value<'_>) -> Option<Vec<Self::Value<'_>>> {
        let Jsonb::Array(elements) = value else { return None };
        Some(elements.iter().collect())
    }

    fn members(value: Self::Value<'_>) -> Option<Vec<(Arc<str>, Self::Value<'_>)>> {
        let Jsonb::Object(members) = value else { return None };
        Some(members.iter().map(|(key, value)| (Arc::clone(key), value)).collect())
    }

    fn to_datum(value: &Jsonb) -> Datum {
        Datum::jsonb(value.clone())
    }

    fn to_text(value: &Jsonb) -> Datum {
        value.unquoted().map_or(Datum::Null, Datum::String)
    }
}

struct Text;

impl Document for Text {
    const TYPE: &str = "JSON";
    type Value<'a> = JsonText<'a>;

    fn argument(arguments: &[Datum]) -> JsonText<'_> {
        json_arg(arguments, 0)
    }

    fn type_name(value: JsonText<'_>) -> &'static str {
        value.type_name()
    }

    fn member<'a>(value: Self::Value<'a>, key: &str) -> Option<Self::Value<'a>> {
        value.member(key)
    }

    fn element(value: Self::Value<'_>, index: i64) -> Option<Self::Value<'_>> {
        value.element(index)
    }

    fn child<'a>(value: Self::Value<'a>, step: &str) -> Option<Self::Value<'a>> {
        value.child(step)
    }

    fn elements(value: Self::Value<'_>) -> Option<Vec<Self::Value<'_>>> {
        value.elements()
    }

    fn members(value: Self::Value<'_>) -> Option<Vec<(Arc<str>, Self::Value<'_>)>> {
        value.members()
    }

    fn to_datum(value: JsonText<'_>) -> Datum {
        Datum::Json(value.as_str().into())
    }

    fn to_text(value: JsonText<'_>) -> Datum {
        value.unquoted().map_or(Datum::Null, Datum::String)
    }
}

/// Where both overloads accept an argument, as they do a string, the first one is chosen.
pub(super) fn register(functions: &mut FunctionRegistry) {
    register_type::<Parsed>(functions);
    register_type::<Text>(functions);
}

fn register_type<D: Document>(functions: &mut FunctionRegistry) {
    register_parts::<D>(functions, ["->", "#>", "EXTRACT_PATH"], D::TYPE, D::to_datum);
    register_parts::<D>(functions, ["->>", "#>>", "EXTRACT_PATH_TEXT"], "STRING", D::to_text);
    let kind = D::TYPE;
    functions.add_strict(&format!("{kind}_TYPEOF"), kind, "STRING", |a| {
        Ok(Datum::string(D::type_name(D::argument(a))))
    });
    functions.add_strict(&format!("{kind}_ARRAY_LENGTH"), kind, "INTEGER", |a| {
        let elements = D::elements(D::argument(a)).ok_or("Expected a JSON array")?;
        Ok(count(elements.len()))
    });
    for (name, columns) in SETS {
        for &(_, part) in columns {
            let element =
                if matches!(part, Part::Elements | Part::Values) { kind } else { "STRING" };
            let read = move |arguments: &[Datum]| part.read::<D>(arguments);
            if columns.len() == 1 {
                functions.add_table_function(&format!("{kind}_{name}"), kind, element, read);
            }
            if !functions.scalar.contains_key(&part.function(kind)) {
                functions.add_strict(
                    &part.function(kind),
                    kind,
                    &format!("ARRAY<{element}>"),
                    read,
                );
            }
        }
    }
}

/// Adds the operators for one step and for a path, and the function for a path.
fn register_parts<D: Document>(
    functions: &mut FunctionRegistry,
    [step, path, function]: [&str; 3],
    result: &str,
    convert: for<'a> fn(D::Value<'a>) -> Datum,
) {
    fn follow<'a, 's, D: Document>(
        arguments: &'a [Datum],
        mut steps: impl Iterator<Item = Option<&'s str>>,
    ) -> Option<D::Value<'a>> {
        steps.try_fold(D::argument(arguments), |value, step| D::child(value, step?))
    }
    let kind = D::TYPE;
    functions.add_strict(step, &format!("{kind}, STRING"), result, move |a| {
        Ok(D::member(D::argument(a), string_arg(a, 1)).map(convert).unwrap_or_default())
    });
    functions.add_strict(step, &format!("{kind}, INTEGER"), result, move |a| {
        Ok(D::element(D::argument(a), integer_arg(a, 1)).map(convert).unwrap_or_default())
    });
    functions.add_strict(path, &format!("{kind}, ARRAY<STRING>"), result, move |a| {
        Ok(indented(&a[0], follow::<D>(a, keys_arg(a, 1)).map(convert).unwrap_or_default()))
    });
    let name = format!("{kind}_{function}");
    functions.add_strict(&name, &format!("{kind}, STRING, STRING..."), result, move |a| {
        Ok(follow::<D>(a, a[1..].iter().map(Datum::as_str)).map(convert).unwrap_or_default())
    });
}

/// PostgreSQL keeps the whitespace before a `json` scalar that an empty path has found, unless it
/// removes the scalar's quotes.
fn indented(document: &Datum, found: Datum) -> Datum {
    let Datum::Json(text) = document else { return found };
    match (JsonText::new(text).type_name(), found) {
        ("object" | "array", found) | ("string", found @ Datum::String(_)) => found,
        (_, Datum::Json(_)) => Datum::Json(text.trim_ascii_end().into()),
        (_, Datum::String(_)) => Datum::string(text.trim_ascii_end()),
        (_, found) => found,
    }
}
