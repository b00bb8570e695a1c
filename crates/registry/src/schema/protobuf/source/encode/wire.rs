//! Encodes option values in Protobuf's wire format. The output is deterministic, and keeps the
//! order of map entries.

use protox::prost_reflect::prost::encoding::{WireType, encode_key, encode_varint};
use protox::prost_reflect::{Kind, MessageDescriptor};

use crate::schema::protobuf::source::Value;

type Member = (String, Value);

/// Encodes `members` as a message of type `message`. Members that the type does not declare are
/// skipped, as are values of the wrong type.
pub(super) fn encode(message: &MessageDescriptor, members: &[&Member]) -> Vec<u8> {
    let fields = message.fields().map(|field| {
        (field.name().to_owned(), field.number(), field.kind(), field.is_list() || field.is_map())
    });
    let extensions = message.extensions().map(|field| {
        (format!("[{}]", field.full_name()), field.number(), field.kind(), field.is_list())
    });
    let mut out = Vec::new();
    for (name, number, kind, is_repeated) in fields.chain(extensions) {
        let values = members.iter().filter(|(member, _)| *member == name);
        let values = values.flat_map(|(_, value)| match value {
            Value::List(items) => items.as_slice(),
            one => std::slice::from_ref(one),
        });
        let Kind::Message(inner) = &kind else {
            values.for_each(|value| write_scalar(number, &kind, &value.written(), &mut out));
            continue;
        };
        let maps = values.filter_map(|value| match value {
            Value::Map(members) => Some(members.iter().collect::<Vec<_>>()),
            _ => None,
        });
        let mut maps: Vec<Vec<&Member>> = maps.collect();
        // Several assignments to one message are merged.
        if !is_repeated && maps.len() > 1 {
            maps = vec![maps.concat()];
        }
        maps.iter().for_each(|members| write_bytes(number, &encode(inner, members), &mut out));
    }
    out
}

fn write_scalar(number: u32, kind: &Kind, text: &str, out: &mut Vec<u8>) {
    let integer = match kind {
        Kind::String => return write_bytes(number, text.as_bytes(), out),
        Kind::Bool => text.parse::<bool>().ok().map(i32::from),
        Kind::Int32 => text.parse().ok(),
        // A constant from a newer `descriptor.proto` is printed as its number.
        Kind::Enum(kind) => {
            kind.get_value_by_name(text).map(|value| value.number()).or_else(|| text.parse().ok())
        }
        // Declarations and the standard options have no other types.
        _ => None,
    };
    if let Some(integer) = integer {
        encode_key(number, WireType::Varint, out);
        encode_varint(i64::from(integer).cast_unsigned(), out);
    }
}

fn write_bytes(number: u32, bytes: &[u8], out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}
