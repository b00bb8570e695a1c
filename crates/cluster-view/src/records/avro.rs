//! Converts between Avro and human-friendly JSON, in which union values are untagged and decimals
//! are numbers. Performs no I/O.

use ottla_java::decimal::Decimal;
use ottla_java::json::Json;
use ottla_registry::json::Json as AvroJson;
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, TypeId};
use ottla_serializers::avro::{self, Form};

/// Maximum scale for which a decimal is represented as a number.
const SCALE_MAX: i32 = 100;

/// Decodes binary Avro. Bytes other than decimals become a string with one character per byte, as
/// in Avro's JSON encoding.
pub(super) fn read(schema: &AvroSchema, bytes: &[u8]) -> Result<Json, String> {
    let tagged = avro::decode(schema, bytes, Form::Tagged).map_err(|error| error.to_string())?;
    Ok(readable(schema, schema.root(), tagged))
}

/// Appends the binary encoding of a value in the form that [`read`] returns.
pub(super) fn write(schema: &AvroSchema, value: Json, out: &mut Vec<u8>) -> Result<(), String> {
    let plain = writable(schema, schema.root(), value)?.to_string();
    let plain = AvroJson::parse(&plain).map_err(|error| error.to_string())?;
    avro::encode(schema, &plain, Form::Plain, out).map_err(|error| error.to_string())
}

fn readable(schema: &AvroSchema, id: TypeId, value: AvroJson) -> Json {
    match (schema.kind(id), value) {
        (Kind::Union(branches), AvroJson::Object(tagged)) => {
            let value = tagged.into_iter().next().and_then(|(name, value)| {
                let branch = branches.iter().find(|branch| tag(schema.kind(**branch)) == name)?;
                Some(readable(schema, *branch, value))
            });
            value.unwrap_or(Json::Null)
        }
        (Kind::Record(_, record), AvroJson::Object(members)) => {
            let fields = record.fields.iter().zip(members);
            Json::object(
                fields.map(|(field, (name, value))| (name, readable(schema, field.schema, value))),
            )
        }
        (Kind::Map(item), AvroJson::Object(members)) => Json::object(
            members.into_iter().map(|(name, value)| (name, readable(schema, *item, value))),
        ),
        (Kind::Array(item), AvroJson::Array(items)) => {
            Json::Array(items.into_iter().map(|value| readable(schema, *item, value)).collect())
        }
        (_, AvroJson::Text(text)) => {
            let number = scale(schema, id).and_then(|scale| decimal_text(&text, scale));
            number.map_or(Json::String(text), Json::Number)
        }
        (_, AvroJson::Number(number)) => Json::Number(number.to_string()),
        (_, AvroJson::Bool(flag)) => Json::Boolean(flag),
        _ => Json::Null,
    }
}

/// Converts decimals to bytes. Rejects fields that are not in the schema, which the encoder would
/// silently drop.
fn writable(schema: &AvroSchema, id: TypeId, value: Json) -> Result<Json, String> {
    Ok(match (schema.kind(id), value) {
        (Kind::Union(branches), value) => {
            let is_null = |branch: &&TypeId| {
                matches!(schema.kind(**branch), Kind::Primitive(Primitive::Null))
            };
            match branches.iter().filter(|branch| !is_null(branch)).collect::<Vec<_>>()[..] {
                [only] if !is_tagged(schema.kind(*only), &value) => writable(schema, *only, value)?,
                _ => value,
            }
        }
        (Kind::Record(_, record), Json::Object(members)) => {
            let member = |(name, value): (String, Json)| {
                let field = record
                    .fields
                    .iter()
                    .find(|field| field.name == name)
                    .ok_or_else(|| format!("it has no field {name}"))?;
                Ok((name, writable(schema, field.schema, value)?))
            };
            Json::Object(members.into_iter().map(member).collect::<Result<_, String>>()?)
        }
        (Kind::Map(item), Json::Object(members)) => {
            let member = |(name, value)| Ok((name, writable(schema, *item, value)?));
            Json::Object(members.into_iter().map(member).collect::<Result<_, String>>()?)
        }
        (Kind::Array(item), Json::Array(items)) => {
            let items = items.into_iter().map(|value| writable(schema, *item, value));
            Json::Array(items.collect::<Result<_, _>>()?)
        }
        (kind, Json::Number(digits)) => match scale(schema, id) {
            Some(scale) => {
                let invalid = || format!("{digits} is not a valid decimal with scale {scale}");
                let bytes = decimal_bytes(kind, &digits, scale).ok_or_else(invalid)?;
                Json::Array(bytes.into_iter().map(|byte| Json::Integer(byte.into())).collect())
            }
            None => Json::Number(digits),
        },
        (Kind::Primitive(Primitive::Bytes) | Kind::Fixed(..), Json::String(text)) => {
            Json::Array(text.chars().map(|byte| Json::Integer(u32::from(byte).into())).collect())
        }
        (_, value) => value,
    })
}

/// Returns the name of a union branch in Avro's JSON encoding.
fn tag(kind: &Kind) -> String {
    kind.named().map_or_else(|| kind.word().to_owned(), |named| named.name.full())
}

fn is_tagged(kind: &Kind, value: &Json) -> bool {
    matches!(value.members(), [(name, _)] if *name == tag(kind))
}

/// Returns the scale if the type is a decimal.
fn scale(schema: &AvroSchema, id: TypeId) -> Option<i32> {
    let attributes = schema.attributes(id);
    let is_bytes = matches!(schema.kind(id), Kind::Primitive(Primitive::Bytes) | Kind::Fixed(..));
    attributes.get("logicalType")?.as_text().filter(|name| is_bytes && *name == "decimal")?;
    let scale = attributes.get("scale").map_or(Some(0), |scale| scale.to_string().parse().ok())?;
    (0..=SCALE_MAX).contains(&scale).then_some(scale)
}

fn decimal_text(bytes: &str, scale: i32) -> Option<String> {
    let mut bytes = bytes.chars().map(|byte| u32::from(byte) as u8);
    let first = i128::from(bytes.next()?.cast_signed());
    let unscaled =
        bytes.try_fold(first, |sum, byte| sum.checked_mul(256)?.checked_add(byte.into()))?;
    Some(Decimal::new(unscaled, scale).plain())
}

fn decimal_bytes(kind: &Kind, digits: &str, scale: i32) -> Option<Vec<u8>> {
    let shortest = Decimal::parse(digits)?.with_exact_scale(scale)?.unscaled.to_signed_bytes_be();
    let Kind::Fixed(_, size) = kind else { return Some(shortest) };
    let padding = usize::from(u8::try_from(*size).ok()?).checked_sub(shortest.len())?;
    let character = if *shortest.first()? < 0x80 { 0 } else { 0xff };
    Some([vec![character; padding], shortest].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"type":"record","name":"Order","fields":[
        {"name":"id","type":"long"},
        {"name":"total","type":["null",{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}]},
        {"name":"tax","type":{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":9,"scale":1}},
        {"name":"notes","type":{"type":"array","items":["null","string","int"]},"default":[]}]}"#;

    fn round_trip(text: &str) -> Result<String, String> {
        let schema = AvroSchema::parse(ORDER, &[], true).expect("a schema");
        let mut bytes = Vec::new();
        write(&schema, Json::parse_exact(text)?, &mut bytes)?;
        Ok(read(&schema, &bytes)?.to_string())
    }

    #[test]
    fn unions_have_no_tags_and_decimals_are_numbers() {
        let order = r#"{"id":88213441870912315,"total":230.10,"tax":-0.5,"notes":["a",1,null]}"#;
        assert_eq!(round_trip(order).as_deref(), Ok(order));
    }

    #[test]
    fn nothing_is_dropped_or_rounded() {
        let error = |text| round_trip(text).expect_err(text);
        assert!(error(r#"{"id":1,"total":null,"tax":0,"note":[]}"#).contains("no field note"));
        assert!(error(r#"{"id":1,"total":0.125,"tax":0}"#).contains("with scale 2"));
    }
}
