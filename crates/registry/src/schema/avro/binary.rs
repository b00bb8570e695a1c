//! Avro's binary encoding.

mod layout;
mod reader;

pub use self::layout::Layout;
pub use self::reader::{
    Branch, EMPTY_VALUES_MAX, Entries, Fields, Items, Node, Reader, Text, Value,
};
use super::AvroSchema;
use crate::framing::write_number;

/// How a record's key or value is encoded if its whole schema is `bytes`, with or without a logical
/// type such as `decimal`. Inside any other type, including a union, `bytes` always has a length.
///
/// The data does not show which encoding it has, so a reader must be configured like the writer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TopLevelBytes {
    /// Only the bytes, as in Confluent's serializers.
    #[default]
    Raw,
    /// A length and the bytes, as in Avro's specification, in Avro files, and in the records that
    /// Ottla wrote before version 0.3.0.
    LengthPrefixed,
}

impl TopLevelBytes {
    /// Returns the encoding that a `legacy.bytes` setting selects.
    #[must_use]
    pub fn from_legacy(is_legacy: bool) -> Self {
        if is_legacy { Self::LengthPrefixed } else { Self::Raw }
    }

    /// Converts `out[start..]` to this encoding. It must hold one value of `schema`, encoded as in
    /// Avro's specification.
    pub fn apply(self, schema: &AvroSchema, out: &mut Vec<u8>, start: usize) {
        if self == Self::Raw && schema.is_bytes() {
            let continued = out[start..].iter().take_while(|byte| **byte >= 0x80).count();
            out.drain(start..=start + continued);
        }
    }
}

/// Appends `bytes` or a `string`.
pub fn write_sized(bytes: &[u8], out: &mut Vec<u8>) {
    write_count(bytes.len(), out);
    out.extend_from_slice(bytes);
}

/// Appends a length, an index, or the number of items in a block.
pub fn write_count(count: usize, out: &mut Vec<u8>) {
    write_number(i64::try_from(count).expect("an in-memory count fits in an i64"), out);
}

/// Begins an array or map that has a single block. The caller appends the terminating zero, which
/// is the whole encoding if there are no items.
pub fn begin_block(items: usize, out: &mut Vec<u8>) {
    if items > 0 {
        write_count(items, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decoding::Checked;

    fn parse(text: &str) -> AvroSchema {
        AvroSchema::parse(text, &[], true).unwrap()
    }

    fn bytes(node: Node<'_, '_>) -> Checked<Vec<u8>> {
        match node.read()? {
            Value::Bytes(bytes) => Ok(bytes.to_vec()),
            Value::Union(branch) => bytes(branch.node),
            _ => panic!("expected bytes"),
        }
    }

    #[test]
    fn top_level_bytes_of_any_size_and_logical_type_have_no_length() {
        let decimal = r#"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}"#;
        for schema in [r#""bytes""#, r#"{"type":"bytes"}"#, decimal].map(parse) {
            for size in [0, 1, 63, 64, 10_000] {
                let content = vec![0x80; size];
                let mut out = vec![0xff];
                write_sized(&content, &mut out);
                let read = |data: &[u8], encoding| {
                    Reader::new(schema.layout(), data, encoding).read_all(bytes).unwrap()
                };
                TopLevelBytes::LengthPrefixed.apply(&schema, &mut out, 1);
                assert_eq!(read(&out[1..], TopLevelBytes::LengthPrefixed), content);
                TopLevelBytes::Raw.apply(&schema, &mut out, 1);
                assert_eq!(out, [&[0xff], &content[..]].concat());
                assert_eq!(read(&out[1..], TopLevelBytes::Raw), content);
            }
        }
    }

    #[test]
    fn bytes_in_a_union_keep_their_length() {
        let schema = parse(r#"["null","bytes"]"#);
        let mut out = vec![2, 2, 7];
        TopLevelBytes::Raw.apply(&schema, &mut out, 0);
        assert_eq!(out, [2, 2, 7]);
        assert_eq!(
            Reader::new(schema.layout(), &out, TopLevelBytes::Raw).read_all(bytes).unwrap(),
            [7]
        );
    }
}
