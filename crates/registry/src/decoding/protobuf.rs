//! Decodes Protobuf messages within the memory limit. A first pass over the wire format measures
//! the decoded size.

use std::collections::HashMap;

use protox::prost_reflect::prost::encoding::{WireType, decode_key, decode_varint};
use protox::prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use super::{Budget, TooLarge, VALUE_BYTES};

/// Maximum nesting depth of messages. It is higher than the decoder's limit, because the decoder
/// does not descend into `google.protobuf.Any`.
const DEPTH_MAX: usize = 128;

const ANY: &str = "google.protobuf.Any";

/// Decodes a message, unless its fields, including their names and default values, would exceed the
/// [`Budget`] for `bytes`.
///
/// # Errors
/// Fails if the bytes are not a valid message of this type, or exceed the budget.
pub fn decode_message(message: MessageDescriptor, bytes: &[u8]) -> Result<DynamicMessage, String> {
    let mut meter = Meter { budget: Budget::for_input(bytes.len()), sizes: HashMap::new() };
    match meter.message(Some(&message), &mut &*bytes, 0) {
        Err(MeasureError::TooLarge(error)) => Err(error.into()),
        Err(MeasureError::TooDeep) => Err("the Protobuf data is nested too deeply".to_owned()),
        // The decoder also stops at malformed data, and gives a better error message.
        Ok(()) | Err(MeasureError::Malformed) => {
            DynamicMessage::decode(message, bytes).map_err(|error| error.to_string())
        }
    }
}

enum MeasureError {
    TooLarge(TooLarge),
    TooDeep,
    Malformed,
}

impl From<TooLarge> for MeasureError {
    fn from(error: TooLarge) -> Self {
        Self::TooLarge(error)
    }
}

struct Meter {
    budget: Budget,
    /// The size of each nested message type when empty, keyed by full name.
    sizes: HashMap<String, usize>,
}

impl Meter {
    /// Measures a message or group up to its end. `message` is `None` for an unknown group.
    fn message(
        &mut self,
        message: Option<&MessageDescriptor>,
        bytes: &mut &[u8],
        depth: usize,
    ) -> Result<(), MeasureError> {
        if depth > DEPTH_MAX {
            return Err(MeasureError::TooDeep);
        }
        let size = message.map_or(VALUE_BYTES, |message| self.empty_size(message, depth));
        self.budget.spend(size)?;
        let mut any = [&[][..]; 2];
        while !bytes.is_empty() {
            let (number, wire_type) = decode_key(bytes).map_err(|_| MeasureError::Malformed)?;
            let field = message.and_then(|message| message.get_field(number));
            let kind = field.as_ref().map(FieldDescriptor::kind);
            if field.as_ref().is_none_or(|field| field.is_list() || field.is_map()) {
                self.budget.spend_values(1)?;
            }
            match wire_type {
                WireType::Varint => self.varint(kind.as_ref(), bytes)?,
                WireType::ThirtyTwoBit => {
                    take(bytes, 4)?;
                }
                WireType::SixtyFourBit => {
                    take(bytes, 8)?;
                }
                WireType::StartGroup => {
                    self.message(kind.as_ref().and_then(Kind::as_message), bytes, depth + 1)?;
                }
                WireType::EndGroup => break,
                WireType::LengthDelimited => {
                    let length = decode_varint(bytes).map_err(|_| MeasureError::Malformed)?;
                    let content = take(bytes, length)?;
                    self.delimited(kind.as_ref(), content, depth)?;
                    if let 1 | 2 = number {
                        any[number as usize - 1] = content;
                    }
                }
            }
        }
        match message.filter(|message| message.full_name() == ANY) {
            Some(message) => self.any(message, any, depth),
            None => Ok(()),
        }
    }

    fn varint(&mut self, kind: Option<&Kind>, bytes: &mut &[u8]) -> Result<(), MeasureError> {
        let number = decode_varint(bytes).map_err(|_| MeasureError::Malformed)?;
        // The decoder truncates enum numbers in the same way.
        let symbol =
            kind.and_then(Kind::as_enum).and_then(|descriptor| descriptor.get_value(number as i32));
        Ok(self.budget.spend(symbol.map_or(0, |symbol| symbol.name().len()))?)
    }

    fn delimited(
        &mut self,
        kind: Option<&Kind>,
        mut content: &[u8],
        depth: usize,
    ) -> Result<(), MeasureError> {
        match kind {
            Some(Kind::Message(message)) => self.message(Some(message), &mut content, depth + 1)?,
            None | Some(Kind::String | Kind::Bytes) => self.budget.spend(content.len())?,
            Some(Kind::Float | Kind::Fixed32 | Kind::Sfixed32) => {
                self.budget.spend_values(content.len() / 4)?;
            }
            Some(Kind::Double | Kind::Fixed64 | Kind::Sfixed64) => {
                self.budget.spend_values(content.len() / 8)?;
            }
            Some(_) => {
                while !content.is_empty() {
                    self.budget.spend_values(1)?;
                    self.varint(kind, &mut content)?;
                }
            }
        }
        Ok(())
    }

    /// Measures the message inside an `Any`, which is decoded when it is printed as JSON.
    fn any(
        &mut self,
        any: &MessageDescriptor,
        [url, mut value]: [&[u8]; 2],
        depth: usize,
    ) -> Result<(), MeasureError> {
        let name = str::from_utf8(url).ok().and_then(|url| url.rsplit('/').next());
        let Some(inner) = name.and_then(|name| any.parent_pool().get_message_by_name(name)) else {
            return Ok(());
        };
        match self.message(Some(&inner), &mut value, depth + 1) {
            Err(MeasureError::Malformed) => Ok(()),
            measured => measured,
        }
    }

    fn empty_size(&mut self, message: &MessageDescriptor, depth: usize) -> usize {
        if let Some(size) = self.sizes.get(message.full_name()) {
            return *size;
        }
        let fields = message.fields();
        let size =
            fields.map(|field| VALUE_BYTES + field.name().len() + default_size(&field)).sum();
        // A message without nested messages is measured without an allocation.
        if depth > 0 {
            self.sizes.insert(message.full_name().to_owned(), size);
        }
        size
    }
}

/// Returns the length of the string that readers produce for a field that has no data.
fn default_size(field: &FieldDescriptor) -> usize {
    match field.kind() {
        Kind::Enum(symbols) if !field.is_list() && !field.supports_presence() => {
            symbols.default_value().name().len()
        }
        _ => 0,
    }
}

fn take<'a>(bytes: &mut &'a [u8], length: u64) -> Result<&'a [u8], MeasureError> {
    let split = usize::try_from(length).ok().and_then(|length| bytes.split_at_checked(length));
    let (taken, rest) = split.ok_or(MeasureError::Malformed)?;
    *bytes = rest;
    Ok(taken)
}
