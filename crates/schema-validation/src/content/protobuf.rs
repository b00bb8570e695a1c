//! Validates Protobuf binary data in one pass, without decoding it into values.
//!
//! As in every Protobuf parser, unknown fields and unknown enum numbers are valid, and the content
//! of an `Any` is opaque. Unlike the decoder in `ottla_registry`, but like the parsers for Java and
//! C++, the validator rejects a message that lacks a `required` field.

mod compile;
#[cfg(test)]
mod tests;

use ottla_registry::decoding::{Budget, VALUE_BYTES};
use ottla_registry::framing::read_number;
use prost_reflect::prost::encoding::{WireType, decode_key, decode_varint};

use super::{Checked, Mismatch, Steps, check_utf8, take};

/// The limit of Protobuf's parsers on the nesting of messages.
const DEPTH_MAX: usize = 100;

/// A schema as lists of messages and enums, which fields refer to by index.
pub(crate) struct ProtobufValidator {
    messages: Vec<Message>,
    /// For each enum, its numbers in ascending order, each with the length of its symbol.
    enums: Vec<Vec<(i32, usize)>>,
    /// The top-level messages of the schema's file.
    declarations: Vec<Declaration>,
}

/// A message that a record can select with its message indexes.
struct Declaration {
    message: usize,
    nested: Vec<Declaration>,
}

struct Message {
    name: String,
    /// Sorted by number.
    fields: Vec<Field>,
    /// The numbers of the required fields, in ascending order.
    required: Vec<u32>,
    /// The bytes that a decoder needs for the message if it has no data.
    empty_bytes: usize,
}

/// The type of a group that the schema does not define.
static UNKNOWN_GROUP: Message = Message {
    name: String::new(),
    fields: Vec::new(),
    required: Vec::new(),
    empty_bytes: VALUE_BYTES,
};

impl Message {
    #[inline]
    fn field(&self, number: u32) -> Option<&Field> {
        let index = self.fields.binary_search_by_key(&number, |field| field.number).ok()?;
        Some(&self.fields[index])
    }
}

struct Field {
    number: u32,
    name: Box<str>,
    is_repeated: bool,
    encoding: Encoding,
}

#[derive(Clone, Copy)]
enum Encoding {
    Varint,
    Enum(usize),
    Fixed32,
    Fixed64,
    String,
    Bytes,
    Message(usize),
    Group(usize),
}

impl Encoding {
    fn wire_type(self) -> WireType {
        match self {
            Self::Varint | Self::Enum(_) => WireType::Varint,
            Self::Fixed32 => WireType::ThirtyTwoBit,
            Self::Fixed64 => WireType::SixtyFourBit,
            Self::String | Self::Bytes | Self::Message(_) => WireType::LengthDelimited,
            Self::Group(_) => WireType::StartGroup,
        }
    }

    fn is_packable(self) -> bool {
        matches!(self, Self::Varint | Self::Enum(_) | Self::Fixed32 | Self::Fixed64)
    }
}

impl ProtobufValidator {
    /// Consumes a record's message indexes, and returns the message that they select.
    pub(crate) fn select_message(&self, bytes: &mut &[u8]) -> Option<usize> {
        let count = u64::try_from(read_number(bytes)?).ok()?;
        // An empty list stands for the first message.
        let mut selected = self.declarations.first()?;
        let mut candidates = &self.declarations;
        for _ in 0..count {
            selected = candidates.get(usize::try_from(read_number(bytes)?).ok()?)?;
            candidates = &selected.nested;
        }
        Some(selected.message)
    }

    /// Returns the full name of a message.
    pub(crate) fn message_name(&self, message: usize) -> &str {
        &self.messages[message].name
    }

    /// Checks that `data` is a message of the given type.
    pub(crate) fn validate(&self, message: usize, mut data: &[u8], steps: &mut Steps) -> Checked {
        let mut budget = Budget::for_input(data.len());
        let mut walk = Walk { schema: self, steps, decoded_bytes: 0 };
        walk.message(&self.messages[message], &mut data, None, 0)?;
        budget.spend(walk.decoded_bytes).map_err(Mismatch::new)
    }
}

struct Walk<'a> {
    schema: &'a ProtobufValidator,
    steps: &'a mut Steps,
    /// The memory that a decoder would need.
    decoded_bytes: usize,
}

impl Walk<'_> {
    /// Skips a message up to the end of `rest`, or the group with the given field number up to its
    /// end tag.
    fn message(
        &mut self,
        message: &Message,
        rest: &mut &[u8],
        group: Option<u32>,
        depth: usize,
    ) -> Checked {
        if depth > DEPTH_MAX {
            return Err(Mismatch::new("the data is nested too deeply"));
        }
        self.steps.spend(message.required.len())?;
        self.decoded_bytes += message.empty_bytes;
        let mut is_present: smallvec::SmallVec<bool, 32> =
            std::iter::repeat_n(false, message.required.len()).collect();
        while !rest.is_empty() || group.is_some() {
            let key = decode_key(rest);
            let (number, wire_type) =
                key.map_err(|_| Mismatch::new("a field has an invalid tag"))?;
            if wire_type == WireType::EndGroup && group == Some(number) {
                break;
            }
            let Some(field) = message.field(number) else {
                self.unknown_field(number, wire_type, rest, depth)?;
                continue;
            };
            self.field(field, wire_type, rest, depth).map_err(|error| error.within(&field.name))?;
            if let Ok(index) = message.required.binary_search(&number) {
                is_present[index] = true;
            }
        }
        let missing = is_present.iter().position(|is_present| !is_present);
        match missing.and_then(|index| message.field(message.required[index])) {
            Some(field) => Err(Mismatch::new("a required field is missing").within(&field.name)),
            None => Ok(()),
        }
    }

    fn field(
        &mut self,
        field: &Field,
        wire_type: WireType,
        rest: &mut &[u8],
        depth: usize,
    ) -> Checked {
        if field.is_repeated {
            self.decoded_bytes += VALUE_BYTES;
        }
        if wire_type == field.encoding.wire_type() {
            return self.value(field, rest, depth);
        }
        let is_packed = wire_type == WireType::LengthDelimited
            && field.is_repeated
            && field.encoding.is_packable();
        if !is_packed {
            return Err(Mismatch::new("the field has the wrong wire type"));
        }
        let mut items = delimited(rest)?;
        while !items.is_empty() {
            self.decoded_bytes += VALUE_BYTES;
            self.value(field, &mut items, depth)?;
        }
        Ok(())
    }

    fn value(&mut self, field: &Field, rest: &mut &[u8], depth: usize) -> Checked {
        let schema = self.schema;
        match field.encoding {
            Encoding::Varint => varint(rest).map(drop),
            Encoding::Enum(index) => {
                // Parsers truncate enum numbers in the same way.
                let number = varint(rest)? as i32;
                let symbols = &schema.enums[index];
                let found = symbols.binary_search_by_key(&number, |(number, _)| *number);
                self.decoded_bytes += found.map_or(0, |index| symbols[index].1);
                Ok(())
            }
            Encoding::Fixed32 => take(rest, 4).map(drop),
            Encoding::Fixed64 => take(rest, 8).map(drop),
            Encoding::String => check_utf8(self.bytes(rest)?),
            Encoding::Bytes => self.bytes(rest).map(drop),
            Encoding::Message(index) => {
                self.message(&schema.messages[index], &mut delimited(rest)?, None, depth + 1)
            }
            Encoding::Group(index) => {
                self.message(&schema.messages[index], rest, Some(field.number), depth + 1)
            }
        }
    }

    fn unknown_field(
        &mut self,
        number: u32,
        wire_type: WireType,
        rest: &mut &[u8],
        depth: usize,
    ) -> Checked {
        self.decoded_bytes += VALUE_BYTES;
        match wire_type {
            WireType::Varint => varint(rest).map(drop),
            WireType::ThirtyTwoBit => take(rest, 4).map(drop),
            WireType::SixtyFourBit => take(rest, 8).map(drop),
            WireType::LengthDelimited => self.bytes(rest).map(drop),
            WireType::StartGroup => self.message(&UNKNOWN_GROUP, rest, Some(number), depth + 1),
            WireType::EndGroup => Err(Mismatch::new("a group ends that has not started")),
        }
    }

    fn bytes<'d>(&mut self, rest: &mut &'d [u8]) -> Checked<&'d [u8]> {
        let bytes = delimited(rest)?;
        self.decoded_bytes += bytes.len();
        Ok(bytes)
    }
}

#[inline]
fn varint(rest: &mut &[u8]) -> Checked<u64> {
    decode_varint(rest).map_err(|_| Mismatch::new("a number is truncated or too long"))
}

#[inline]
fn delimited<'a>(rest: &mut &'a [u8]) -> Checked<&'a [u8]> {
    let length = varint(rest)?;
    take(rest, length)
}
