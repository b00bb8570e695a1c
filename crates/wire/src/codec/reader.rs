//! Bounds-checked reads from a received buffer.
//!
//! No input can cause a panic or an allocation out of proportion to its size. Each element count is
//! checked against the remaining bytes before memory is allocated.

use bytes::Bytes;

use super::{DecodeError, Records};
use crate::Uuid;

/// Maximum length of a protocol string in bytes.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// Maximum number of array elements to preallocate.
const ELEMENTS_RESERVED_MAX: usize = 1024;

/// A cursor over a received buffer. Byte fields are returned as slices of that buffer.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    source: &'a Bytes,
    rest: &'a [u8],
    /// The remaining memory budget for array elements, in bytes.
    pub(super) element_bytes_left: usize,
}

macro_rules! fixed_width {
    ($($name:ident)*) => {$(
        #[doc = concat!("Reads a big-endian `", stringify!($name), "`.")]
        pub fn $name(&mut self) -> Result<$name, DecodeError> {
            Ok($name::from_be_bytes(self.array_of_bytes()?))
        }
    )*};
}

impl<'a> Reader<'a> {
    /// Creates a reader at the start of `source`.
    pub fn new(source: &'a Bytes) -> Self {
        Self::bounded(source, usize::MAX)
    }

    /// Creates a reader for untrusted input that limits the total memory of all array elements to
    /// `element_bytes_max` bytes. A small request can decode into a much larger structure, so
    /// limiting the request size is not enough.
    pub fn bounded(source: &'a Bytes, element_bytes_max: usize) -> Self {
        Reader { source, rest: source, element_bytes_left: element_bytes_max }
    }

    /// Returns the number of unread bytes.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Returns the position relative to the start of the whole buffer.
    pub fn offset(&self) -> usize {
        self.rest.as_ptr().addr() - self.source.as_ptr().addr()
    }

    fixed_width! { i8 i16 u16 i32 u32 i64 f64 }

    /// Reads a boolean. Any nonzero byte is true.
    pub fn bool(&mut self) -> Result<bool, DecodeError> {
        Ok(self.i8()? != 0)
    }

    /// Reads a 16-byte UUID.
    pub fn uuid(&mut self) -> Result<Uuid, DecodeError> {
        Ok(Uuid::from_bytes(self.array_of_bytes()?))
    }

    /// Reads an unsigned variable-length integer of at most five bytes.
    pub fn unsigned_varint(&mut self) -> Result<u32, DecodeError> {
        let offset = self.offset();
        let value = self.base_128(5, offset)?;
        u32::try_from(value).map_err(|_| DecodeError::VarintTooLong { offset })
    }

    /// Reads a zigzag variable-length integer of at most five bytes.
    pub fn varint(&mut self) -> Result<i32, DecodeError> {
        let value = self.unsigned_varint()?;
        Ok((value >> 1) as i32 ^ -((value & 1) as i32))
    }

    /// Reads a zigzag variable-length integer of at most ten bytes.
    pub fn varlong(&mut self) -> Result<i64, DecodeError> {
        let offset = self.offset();
        let value = self.base_128(10, offset)?;
        Ok((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    /// Reads a string with a compact length if `flexible`, and a 16-bit length otherwise. As in
    /// Java, invalid UTF-8 is replaced with U+FFFD.
    pub fn string(&mut self, flexible: bool) -> Result<String, DecodeError> {
        let offset = self.offset();
        self.nullable_string(flexible)?.ok_or(DecodeError::Null { offset })
    }

    /// Reads a nullable string.
    pub fn nullable_string(&mut self, flexible: bool) -> Result<Option<String>, DecodeError> {
        let length = if flexible { self.compact_length()? } else { self.string_length()? };
        let Some(length) = length else { return Ok(None) };
        let offset = self.offset();
        if length > STRING_BYTES_MAX {
            return Err(DecodeError::StringTooLong { offset, length });
        }
        let bytes = self.take(length)?;
        // Validation is several times faster than lossy conversion, so try it first.
        Ok(Some(match str::from_utf8(bytes) {
            Ok(text) => text.to_owned(),
            Err(_) => String::from_utf8_lossy(bytes).into_owned(),
        }))
    }

    /// Reads a byte field as a slice of the buffer.
    pub fn bytes(&mut self, flexible: bool) -> Result<Bytes, DecodeError> {
        let offset = self.offset();
        self.nullable_bytes(flexible)?.ok_or(DecodeError::Null { offset })
    }

    /// Reads a nullable byte field.
    pub fn nullable_bytes(&mut self, flexible: bool) -> Result<Option<Bytes>, DecodeError> {
        let Some(length) = self.length(flexible)? else { return Ok(None) };
        let bytes = self.take(length)?;
        Ok(Some(self.source.slice_ref(bytes)))
    }

    /// Reads record data as a slice of the buffer.
    pub fn records(&mut self, flexible: bool) -> Result<Records, DecodeError> {
        Ok(Records::Bytes(self.bytes(flexible)?))
    }

    /// Reads nullable record data.
    pub fn nullable_records(&mut self, flexible: bool) -> Result<Option<Records>, DecodeError> {
        Ok(self.nullable_bytes(flexible)?.map(Records::Bytes))
    }

    /// Reads an array whose elements take at least `element_bytes_min` bytes each.
    pub fn array<T>(
        &mut self,
        flexible: bool,
        element_bytes_min: usize,
        element: impl FnMut(&mut Reader<'a>) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let offset = self.offset();
        match self.start_array(flexible, element_bytes_min, size_of::<T>())? {
            Some(count) => self.elements(count, element),
            None => Err(DecodeError::Null { offset }),
        }
    }

    /// Reads a nullable array.
    pub fn nullable_array<T>(
        &mut self,
        flexible: bool,
        element_bytes_min: usize,
        element: impl FnMut(&mut Reader<'a>) -> Result<T, DecodeError>,
    ) -> Result<Option<Vec<T>>, DecodeError> {
        match self.start_array(flexible, element_bytes_min, size_of::<T>())? {
            Some(count) => self.elements(count, element).map(Some),
            None => Ok(None),
        }
    }

    /// Reads and validates an array's element count. This is separate from reading the elements,
    /// which is monomorphized for every array in the schemas.
    fn start_array(
        &mut self,
        flexible: bool,
        element_bytes_min: usize,
        element_size: usize,
    ) -> Result<Option<usize>, DecodeError> {
        let offset = self.offset();
        let Some(count) = self.length(flexible)? else { return Ok(None) };
        self.check_count(offset, count, element_bytes_min)?;
        self.charge(offset, count, element_size)?;
        Ok(Some(count))
    }

    fn elements<T>(
        &mut self,
        count: usize,
        mut element: impl FnMut(&mut Reader<'a>) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let mut elements = Vec::with_capacity(count.min(ELEMENTS_RESERVED_MAX));
        for _ in 0..count {
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    /// Reads a nullable struct, which is preceded by a marker byte that is -1 for null.
    pub fn nullable_struct<T>(
        &mut self,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        match self.i8()? {
            ..0 => Ok(None),
            _ => read(self).map(Some),
        }
    }

    /// Reads a nullable struct in a tagged field, where the marker is 0 for null.
    pub fn nullable_tagged_struct<T>(
        &mut self,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        match self.unsigned_varint()? {
            0 => Ok(None),
            _ => read(self).map(Some),
        }
    }

    /// Consumes the remaining bytes and returns them as a slice of the buffer.
    pub fn rest(&mut self) -> Bytes {
        let rest = self.rest;
        self.rest = &rest[rest.len()..];
        self.source.slice_ref(rest)
    }

    pub(super) fn check_count(
        &self,
        offset: usize,
        count: usize,
        element_bytes_min: usize,
    ) -> Result<(), DecodeError> {
        let remaining = self.remaining();
        if count > remaining / element_bytes_min {
            return Err(DecodeError::CountTooLarge { offset, count, remaining });
        }
        Ok(())
    }

    /// Charges `count` elements against the memory budget.
    pub(super) fn charge(
        &mut self,
        offset: usize,
        count: usize,
        element_size: usize,
    ) -> Result<(), DecodeError> {
        let bytes = count.saturating_mul(element_size);
        match self.element_bytes_left.checked_sub(bytes) {
            Some(left) => {
                self.element_bytes_left = left;
                Ok(())
            }
            None => Err(DecodeError::TooMuchMemory { offset, count }),
        }
    }

    /// Returns a reader for the next `length` bytes and advances this reader past them.
    pub(super) fn split_to(&mut self, length: usize) -> Result<Reader<'a>, DecodeError> {
        let rest = self.take(length)?;
        Ok(Reader { source: self.source, rest, element_bytes_left: self.element_bytes_left })
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let Some((taken, rest)) = self.rest.split_at_checked(length) else {
            return Err(self.truncated(length));
        };
        self.rest = rest;
        Ok(taken)
    }

    fn array_of_bytes<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let Some((taken, rest)) = self.rest.split_first_chunk::<N>() else {
            return Err(self.truncated(N));
        };
        self.rest = rest;
        Ok(*taken)
    }

    #[cold]
    fn truncated(&self, needed: usize) -> DecodeError {
        DecodeError::Truncated { offset: self.offset(), needed, remaining: self.remaining() }
    }

    fn base_128(&mut self, bytes_max: u32, offset: usize) -> Result<u64, DecodeError> {
        let mut value: u64 = 0;
        for index in 0..bytes_max {
            let byte = self.array_of_bytes::<1>()?[0];
            // The tenth byte of a 64-bit integer has room for one bit.
            if index == 9 && byte > 1 {
                break;
            }
            value |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(DecodeError::VarintTooLong { offset })
    }

    fn length(&mut self, flexible: bool) -> Result<Option<usize>, DecodeError> {
        if flexible {
            self.compact_length()
        } else {
            // As in Java, any negative length means null.
            Ok(usize::try_from(self.i32()?).ok())
        }
    }

    fn string_length(&mut self) -> Result<Option<usize>, DecodeError> {
        Ok(usize::try_from(self.i16()?).ok())
    }

    fn compact_length(&mut self) -> Result<Option<usize>, DecodeError> {
        Ok((self.unsigned_varint()? as usize).checked_sub(1))
    }
}
