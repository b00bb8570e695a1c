//! The Protobuf wire format. Parsing is in place and one level at a time, so no input can cause
//! allocation or recursion. Performs no I/O.

use ottla_wire::Writer;

/// The input is not a valid Protobuf message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProtobufError;

/// A field value, by wire type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Value<'a> {
    Varint(u64),
    Fixed64([u8; 8]),
    /// A string or an embedded message.
    Bytes(&'a [u8]),
    Fixed32,
}

/// Iterates over a message's field numbers and values, stopping after the first error.
pub(super) fn fields(
    mut rest: &[u8],
) -> impl Iterator<Item = Result<(u64, Value<'_>), ProtobufError>> {
    std::iter::from_fn(move || {
        let field = (!rest.is_empty()).then(|| field(&mut rest))?;
        if field.is_err() {
            rest = &[];
        }
        Some(field)
    })
}

/// Iterates over the values of a repeated string or message field.
pub(super) fn repeated(
    message: &[u8],
    number: u64,
) -> impl Iterator<Item = Result<&[u8], ProtobufError>> {
    fields(message).filter_map(move |field| match field {
        Ok((found, Value::Bytes(bytes))) if found == number => Some(Ok(bytes)),
        Ok(_) => None,
        Err(error) => Some(Err(error)),
    })
}

/// Returns a singular string or message field. The last occurrence wins, and a missing field is
/// empty.
pub(super) fn single(message: &[u8], number: u64) -> Result<&[u8], ProtobufError> {
    repeated(message, number).try_fold(&[][..], |_, bytes| bytes)
}

/// Validates bytes as UTF-8.
pub(super) fn text(bytes: &[u8]) -> Result<&str, ProtobufError> {
    std::str::from_utf8(bytes).map_err(|_| ProtobufError)
}

/// Appends a string or message field.
pub(super) fn write(message: &mut Vec<u8>, number: u64, bytes: &[u8]) {
    let mut head = Writer::contiguous(10);
    for varint in [(number << 3) | 2, bytes.len() as u64] {
        head.unsigned_varint(u32::try_from(varint).expect("a push is smaller than 4 GiB"));
    }
    message.extend_from_slice(&head.into_bytes());
    message.extend_from_slice(bytes);
}

fn field<'a>(rest: &mut &'a [u8]) -> Result<(u64, Value<'a>), ProtobufError> {
    let tag = varint(rest)?;
    let value = match tag & 7 {
        0 => Value::Varint(varint(rest)?),
        1 => Value::Fixed64(take(rest, 8)?.try_into().map_err(|_| ProtobufError)?),
        2 => {
            let length = varint(rest)?;
            Value::Bytes(take(rest, length)?)
        }
        5 => take(rest, 4).map(|_| Value::Fixed32)?,
        // Groups, which OpenTelemetry does not use, and invalid wire types.
        _ => return Err(ProtobufError),
    };
    match tag >> 3 {
        0 => Err(ProtobufError),
        number => Ok((number, value)),
    }
}

fn varint(rest: &mut &[u8]) -> Result<u64, ProtobufError> {
    let mut value = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *rest.split_off_first().ok_or(ProtobufError)?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(value);
        }
    }
    Err(ProtobufError)
}

fn take<'a>(rest: &mut &'a [u8], length: u64) -> Result<&'a [u8], ProtobufError> {
    let length = usize::try_from(length).map_err(|_| ProtobufError)?;
    rest.split_off(..length).ok_or(ProtobufError)
}
