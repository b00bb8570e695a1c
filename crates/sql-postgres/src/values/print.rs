//! Writes values in PostgreSQL's text format.

use std::borrow::Cow;

use ottla_sql::datetime::Zone;
use ottla_sql::datum::Datum;
use ottla_sql::json::Json;
use ottla_sql::{datetime, text_form};
use ottla_sql_server::connection::datum_json;

use crate::types::WireType;

/// Returns the text of a value that is not NULL.
pub(crate) fn text<'v>(value: &'v Datum, kind: WireType, zone: &Zone) -> Cow<'v, str> {
    match value {
        Datum::Array(elements) if kind.is_array => {
            text_form::array(elements, |element| text(element, kind, zone)).into()
        }
        Datum::Array(_) | Datum::Map(_) | Datum::Struct(_) => json(value, zone).to_string().into(),
        // A push query has ksqlDB's instants.
        Datum::Timestamp(time_ms) if let Some(time_us) = time_ms.checked_mul(1000) => {
            text_form::text_in(&Datum::Timestamptz(time_us), zone).into_owned().into()
        }
        scalar => text_form::text_in(scalar, zone),
    }
}

/// Converts a value as the REST API does, except that times have PostgreSQL's JSON form.
fn json(value: &Datum, zone: &Zone) -> Json {
    let json = |part| json(part, zone);
    match value {
        Datum::Array(elements) => Json::Array(elements.iter().map(json).collect()),
        Datum::Map(entries) => {
            Json::object(entries.iter().map(|(key, value)| (key.to_string(), json(value))))
        }
        Datum::Struct(fields) => {
            Json::object(fields.iter().map(|(name, value)| (name.to_string(), json(value))))
        }
        _ if value.is_floating() && value.as_f64().is_some_and(|number| !number.is_finite()) => {
            Json::String(text_form::text(value).into_owned())
        }
        _ if value.has_microseconds() => {
            datetime::json_text(value, zone).map_or(Json::Null, Json::String)
        }
        scalar => datum_json(scalar),
    }
}
