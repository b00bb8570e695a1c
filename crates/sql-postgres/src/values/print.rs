//! Writes values in PostgreSQL's text format.

use std::borrow::Cow;

use ottla_sql::datum::Datum;
use ottla_sql::json::Json;
use ottla_sql::text_form;
use ottla_sql_server::connection::datum_json;

use crate::statement::shown_name;
use crate::types::WireType;

/// Returns the text of a value that is not NULL.
pub(crate) fn text(value: &Datum, kind: WireType) -> Cow<'_, str> {
    match value {
        Datum::Array(elements) if kind.is_array => {
            text_form::array(elements, |element| text(element, kind.element())).into()
        }
        Datum::Array(_) | Datum::Map(_) | Datum::Struct(_) => json(value).to_string().into(),
        scalar => text_form::text(scalar),
    }
}

/// Converts a value as the REST API does, except that fields are named like columns.
fn json(value: &Datum) -> Json {
    match value {
        Datum::Array(elements) => Json::Array(elements.iter().map(json).collect()),
        Datum::Map(entries) => {
            Json::object(entries.iter().map(|(key, value)| (key.to_string(), json(value))))
        }
        Datum::Struct(fields) => {
            Json::object(fields.iter().map(|(name, value)| (shown_name(name), json(value))))
        }
        Datum::Double(number) if !number.is_finite() => {
            Json::String(text_form::text(value).into_owned())
        }
        scalar => datum_json(scalar),
    }
}
