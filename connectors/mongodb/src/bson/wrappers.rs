//! Parses the wrapper objects (Extended JSON v1 and v2) and shell calls that represent the types
//! that JSON lacks.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_connectors_common::instants::parse_instant;

use super::{Bson, Decimal128, Document};

/// Converts a wrapper object to its value, and returns any other object unchanged. Returns `None`
/// for a wrapper with invalid contents.
pub fn unwrap_extended_json(object: Document) -> Option<Bson> {
    Some(match object.0.as_slice() {
        [(name, content)] if name.starts_with('$') => match name.as_str() {
            "$oid" => from_constructor("ObjectId", content.as_str()?)?,
            "$uuid" => from_constructor("UUID", content.as_str()?)?,
            "$numberInt" => from_constructor("NumberInt", content.as_str()?)?,
            "$numberLong" => from_constructor("NumberLong", content.as_str()?)?,
            "$numberDecimal" => from_constructor("NumberDecimal", content.as_str()?)?,
            "$numberDouble" => Bson::Double(content.as_str()?.parse().ok()?),
            "$date" => Bson::Date(content.as_i64().or_else(|| parse_instant(content.as_str()?))?),
            "$symbol" => Bson::Symbol(content.as_str()?.to_owned()),
            "$code" => Bson::Code(content.as_str()?.to_owned()),
            "$undefined" => Bson::Undefined,
            "$minKey" => Bson::MinKey,
            "$maxKey" => Bson::MaxKey,
            "$binary" | "$regularExpression" | "$timestamp" | "$dbPointer" => {
                from_parts(name, content.as_document()?)?
            }
            _ => Bson::Document(object),
        },
        [(name, _), _] if name.starts_with('$') => {
            from_pair(&object).unwrap_or(Bson::Document(object))
        }
        _ => Bson::Document(object),
    })
}

impl Bson {
    /// Returns whether the value contains a document, such as `{"$oid": "…"}`, that a reader of
    /// Extended JSON would take for a value of another type.
    pub fn resembles_wrapper(&self) -> bool {
        match self {
            Bson::Array(items) => items.iter().any(Bson::resembles_wrapper),
            Bson::Document(document) => {
                let may_be_wrapper = matches!(&document.0[..], [(name, _)] | [(name, _), _] if name.starts_with('$'));
                (may_be_wrapper
                    && !matches!(unwrap_extended_json(document.clone()), Some(Bson::Document(_))))
                    || document.0.iter().any(|(_, value)| value.resembles_wrapper())
            }
            _ => false,
        }
    }
}

/// Evaluates a shell constructor such as `ObjectId`.
pub fn from_constructor(function: &str, argument: &str) -> Option<Bson> {
    Some(match function {
        "ObjectId" => {
            let bytes = u128::from_str_radix(argument, 16).ok()?.to_be_bytes();
            Bson::ObjectId(bytes[4..].try_into().ok().filter(|_| argument.len() == 24)?)
        }
        "UUID" => Bson::uuid(argument)?,
        "NumberInt" => Bson::Int32(argument.parse().ok()?),
        "NumberLong" => Bson::Int64(argument.parse().ok()?),
        "NumberDecimal" => Bson::Decimal(Decimal128::parse(argument)?),
        "ISODate" => Bson::Date(parse_instant(argument)?),
        _ => return None,
    })
}

/// Builds a regular expression, with its options sorted as BSON requires.
pub fn regex(pattern: &str, options: &str) -> Bson {
    let mut options: Vec<char> = options.chars().collect();
    options.sort_unstable();
    Bson::Regex(pattern.to_owned(), options.into_iter().collect())
}

fn from_parts(name: &str, parts: &Document) -> Option<Bson> {
    let unsigned = |name: &str| u32::try_from(parts.number(name)?).ok();
    match (name, parts.get("$id")) {
        ("$binary", _) => binary(parts.text("base64")?, parts.text("subType")?),
        ("$regularExpression", _) => Some(regex(parts.text("pattern")?, parts.text("options")?)),
        ("$timestamp", _) => Some(Bson::Timestamp(unsigned("t")?, unsigned("i")?)),
        (_, Some(Bson::ObjectId(id))) => Some(Bson::Pointer(parts.text("$ref")?.to_owned(), *id)),
        _ => None,
    }
}

/// Parses a wrapper with two members. Query operators with the same names remain objects.
fn from_pair(pair: &Document) -> Option<Bson> {
    if let Some(bytes) = pair.text("$binary") {
        binary(bytes, pair.text("$type")?)
    } else if let Some(pattern) = pair.text("$regex") {
        Some(regex(pattern, pair.text("$options")?))
    } else {
        Some(Bson::CodeWithScope(pair.text("$code")?.to_owned(), pair.document("$scope")?.clone()))
    }
}

fn binary(base64: &str, subtype: &str) -> Option<Bson> {
    Some(Bson::Binary(u8::from_str_radix(subtype, 16).ok()?, STANDARD.decode(base64).ok()?))
}
