//! Helpers for building JSON responses.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_sql::datetime::{self, Zone, client_text};
use ottla_sql::datum::{Datum, widened};
use ottla_sql::json::Json;
pub(crate) use ottla_sql::json::{map, number, object, text};
use ottla_sql::types::{Column, ColumnRole, SqlType};

/// Creates an array of strings.
pub(crate) fn strings(items: impl IntoIterator<Item = impl Into<String>>) -> Json {
    Json::Array(items.into_iter().map(text).collect())
}

/// Converts a value for a result row. Decimals become numbers, and dates and times become strings.
#[must_use]
pub fn datum(value: &Datum) -> Json {
    convert(value, false, None)
}

/// Like [`datum`], but a JSON document is a string, because ksqlDB's clients know no such type.
/// With a `zone`, an instant has PostgreSQL's text form.
pub(crate) fn rest_datum(value: &Datum, zone: Option<&Zone>) -> Json {
    convert(value, true, zone)
}

fn convert(value: &Datum, quotes_documents: bool, zone: Option<&Zone>) -> Json {
    let datum = |part: &Datum| convert(part, quotes_documents, zone);
    match value {
        Datum::Timestamptz(_) if let Some(zone) = zone => {
            datetime::text(value, zone).map_or(Json::Null, text)
        }
        Datum::Timestamp(instant_ms) if zone.is_some() => {
            datum(&Datum::Timestamptz(instant_ms.saturating_mul(1000)))
        }
        Datum::Null => Json::Null,
        Datum::Boolean(value) => Json::Boolean(*value),
        Datum::Integer(_) | Datum::Bigint(_) | Datum::Decimal(_) => number(value),
        Datum::Double(value) => Json::Double(*value),
        Datum::Real(value) => Json::Double(widened(*value)),
        Datum::LocalTime(_) | Datum::LocalTimestamp(_) | Datum::Timestamptz(_) => {
            client_text(value).map_or(Json::Null, text)
        }
        Datum::String(_)
        | Datum::Char(_)
        | Datum::Date(_)
        | Datum::Time(_)
        | Datum::Timestamp(_)
        | Datum::Interval(_) => text(value.to_string()),
        Datum::Json(_) | Datum::Jsonb(_) if quotes_documents => text(value.to_string()),
        Datum::Json(document) => Json::parse_exact(&**document).unwrap_or(Json::Null),
        Datum::Jsonb(document) => document.to_json(),
        Datum::Bytes(bytes) => text(STANDARD.encode(bytes)),
        Datum::Array(elements) => Json::Array(elements.iter().map(datum).collect()),
        Datum::Map(entries) => {
            let member = |(key, value): (&Datum, &Datum)| (key.to_string(), datum(value));
            Json::Object(entries.iter().map(member).collect())
        }
        Datum::Struct(fields) => {
            let member =
                |(name, value): &(std::sync::Arc<str>, Datum)| (name.to_string(), datum(value));
            Json::Object(fields.iter().map(member).collect())
        }
    }
}

/// Describes a type. If ksqlDB's clients do not know it, they see the type of its values in a
/// result, and `sqlType` has its name.
pub(crate) fn schema(kind: &SqlType) -> Json {
    let sent = kind.for_ksqldb_clients();
    let (fields, member) = match kind {
        SqlType::Struct(fields) => {
            let field = |(name, kind): &(String, SqlType)| {
                object([("name", text(name)), ("schema", schema(kind))])
            };
            (Json::Array(fields.iter().map(field).collect()), Json::Null)
        }
        SqlType::Array(element) => (Json::Null, schema(element)),
        SqlType::Map(_, value) => (Json::Null, schema(value)),
        _ => (Json::Null, Json::Null),
    };
    let mut description =
        vec![("type".to_owned(), text(sent.base_type_name())), ("fields".to_owned(), fields)];
    description.push(("memberSchema".to_owned(), member));
    if !kind.is_nested() && sent != *kind {
        description.push(("sqlType".to_owned(), text(kind.to_string())));
    }
    if let SqlType::Decimal(precision, scale) = kind {
        let parameters = object([("precision", number(precision)), ("scale", number(scale))]);
        description.push(("parameters".to_owned(), parameters));
    }
    Json::Object(description)
}

/// Describes a column.
pub(crate) fn field(column: &Column) -> Json {
    let mut members =
        vec![("name".to_owned(), text(&column.name)), ("schema".to_owned(), schema(&column.kind))];
    match &column.role {
        ColumnRole::Key => members.push(("type".to_owned(), text("KEY"))),
        ColumnRole::Header(key) => {
            members.push(("type".to_owned(), text("HEADER")));
            if let Some(key) = key {
                members.push(("headerKey".to_owned(), text(key)));
            }
        }
        ColumnRole::Value => {}
    }
    Json::Object(members)
}
