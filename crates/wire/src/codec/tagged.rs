//! Tagged fields (KIP-482): optional fields at the end of a structure, in ascending tag order.

use super::{DecodeError, EncodeError, Reader, Writer};
use bytes::Bytes;

/// An unrecognized tagged field, which is preserved when the message is re-encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawTaggedField {
    /// The tag.
    pub tag: u32,
    /// The content, without its size.
    pub data: Bytes,
}

/// A tagged field defined by the schema, ready to be written.
pub struct KnownTaggedField<'a> {
    /// The tag.
    pub tag: u32,
    /// Whether the field has a non-default value.
    pub present: bool,
    /// Writes the content.
    pub encode: &'a dyn Fn(&mut Writer) -> Result<(), EncodeError>,
}

/// Reads the content of a known tag. Returns `Ok(false)` if the tag is unknown.
type ReadKnown<'f, 'a> = dyn FnMut(u32, &mut Reader<'a>) -> Result<bool, DecodeError> + 'f;

/// Minimum encoded size of a tagged field: a tag and a size.
const TAGGED_FIELD_BYTES_MIN: usize = 2;

impl<'a> Reader<'a> {
    /// Reads a tagged field section and returns the fields that `read_known` does not recognize.
    pub fn tagged_fields(
        &mut self,
        read_known: &mut ReadKnown<'_, 'a>,
    ) -> Result<Vec<RawTaggedField>, DecodeError> {
        let count_offset = self.offset();
        let count = self.unsigned_varint()? as usize;
        self.check_count(count_offset, count, TAGGED_FIELD_BYTES_MIN)?;
        let mut unknown = Vec::new();
        let mut previous: Option<u32> = None;
        for _ in 0..count {
            let offset = self.offset();
            let tag = self.unsigned_varint()?;
            if let Some(previous) = previous.filter(|previous| *previous >= tag) {
                return Err(DecodeError::TagOrder { offset, tag, previous });
            }
            previous = Some(tag);
            let size = self.unsigned_varint()? as usize;
            let mut content = self.split_to(size)?;
            let is_known = read_known(tag, &mut content)?;
            self.element_bytes_left = content.element_bytes_left;
            if !is_known {
                let data = content.rest();
                self.charge(offset, 1, size_of::<RawTaggedField>())?;
                unknown.push(RawTaggedField { tag, data });
            } else if content.remaining() > 0 {
                let unread = content.remaining();
                return Err(DecodeError::TaggedFieldSize { offset: content.offset(), tag, unread });
            }
        }
        Ok(unknown)
    }

    /// Reads the tagged field section of a struct whose schema defines no tagged fields.
    pub fn unknown_tagged_fields(&mut self) -> Result<Vec<RawTaggedField>, DecodeError> {
        self.tagged_fields(&mut |_, _| Ok(false))
    }

    /// Returns the error for a known tag that is not valid in `version`.
    pub fn tag_not_valid(&self, tag: u32, version: i16) -> DecodeError {
        DecodeError::TagNotValid { offset: self.offset(), tag, version }
    }
}

impl Writer {
    /// Writes a tagged field section, merging `known` and `unknown`. Fails unless both are sorted
    /// by tag and all tags are distinct.
    pub fn tagged_fields(
        &mut self,
        unknown: &[RawTaggedField],
        known: &[KnownTaggedField<'_>],
    ) -> Result<(), EncodeError> {
        let present = known.iter().filter(|field| field.present);
        self.unsigned_varint((present.clone().count() + unknown.len()) as u32);
        let mut previous = None;
        let mut unknown = unknown.iter().peekable();
        for field in present {
            while let Some(raw) = unknown.next_if(|raw| raw.tag <= field.tag) {
                self.raw_tagged_field(raw, &mut previous)?;
            }
            check_ascending(&mut previous, field.tag)?;
            self.unsigned_varint(field.tag);
            // Compute the size first, so that the content can be written in place without being
            // moved.
            let mut counter = Writer::counting();
            (field.encode)(&mut counter)?;
            self.unsigned_varint(counter.len() as u32);
            (field.encode)(self)?;
        }
        for raw in unknown {
            self.raw_tagged_field(raw, &mut previous)?;
        }
        Ok(())
    }

    /// Rejects unknown tagged fields in a version that does not support tagged fields.
    pub fn no_tagged_fields(
        &self,
        unknown: &[RawTaggedField],
        version: i16,
    ) -> Result<(), EncodeError> {
        if unknown.is_empty() {
            Ok(())
        } else {
            Err(EncodeError::TaggedFieldsNotSupported { version })
        }
    }

    fn raw_tagged_field(
        &mut self,
        raw: &RawTaggedField,
        previous: &mut Option<u32>,
    ) -> Result<(), EncodeError> {
        check_ascending(previous, raw.tag)?;
        self.unsigned_varint(raw.tag);
        self.unsigned_varint(raw.data.len() as u32);
        self.raw(&raw.data);
        Ok(())
    }
}

fn check_ascending(previous: &mut Option<u32>, tag: u32) -> Result<(), EncodeError> {
    if previous.is_some_and(|previous| previous >= tag) {
        return Err(EncodeError::TagOrder { tag });
    }
    *previous = Some(tag);
    Ok(())
}
