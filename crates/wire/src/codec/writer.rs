//! Message output, with one buffer for small values and separate chunks for large values.
//!
//! Byte fields of 4 KiB or more are never copied, and record slots become placeholders. The buffer
//! is not split until the end, so a frame's length can be filled in after its content has been
//! written.

use super::{EncodeError, Records};
use crate::Uuid;
use bytes::Bytes;

/// Byte fields of at least this length become separate chunks.
const CHUNK_BYTES_MIN: usize = 4096;

/// Initial capacity of a chunked writer, which is enough for most responses without records.
const CHUNKED_BYTES: usize = 256;

/// Maximum length of a protocol string in bytes.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// A piece of the output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Chunk {
    /// Bytes to send.
    Bytes(Bytes),
    /// A placeholder that the sender fills with records stored elsewhere.
    Slot {
        /// An index, defined by the sender, that identifies the data.
        index: u32,
        /// The length of the data in bytes.
        len: u32,
    },
}

/// The start of a frame whose length is not known yet.
#[derive(Debug)]
#[must_use = "a frame that is not ended has no length"]
pub struct Frame {
    position: usize,
    len_before: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Counting,
    Contiguous,
    Chunked,
}

/// The destination for encoded messages.
#[derive(Debug)]
pub struct Writer {
    mode: Mode,
    /// A `Vec` rather than a `BytesMut`, because small writes to a `Vec` are inlined.
    buffer: Vec<u8>,
    /// Separate chunks, each with the position in `buffer` at which it is inserted.
    cuts: Vec<(usize, Chunk)>,
    /// Number of bytes that are not in `buffer`, because they were only counted or are in `cuts`.
    outside: usize,
}

macro_rules! fixed_width {
    ($($name:ident)*) => {$(
        #[doc = concat!("Writes a big-endian `", stringify!($name), "`.")]
        pub fn $name(&mut self, value: $name) {
            self.raw(&value.to_be_bytes());
        }
    )*};
}

impl Writer {
    /// Creates a writer that produces a list of chunks.
    pub fn chunked() -> Self {
        Writer::new(Mode::Chunked, Vec::with_capacity(CHUNKED_BYTES))
    }

    /// Creates a writer that produces one contiguous buffer, with an initial capacity in bytes.
    pub fn contiguous(capacity: usize) -> Self {
        Writer::new(Mode::Contiguous, Vec::with_capacity(capacity))
    }

    /// Creates a writer that only counts bytes.
    pub fn counting() -> Self {
        Writer::new(Mode::Counting, Vec::new())
    }

    fn new(mode: Mode, buffer: Vec<u8>) -> Self {
        Writer { mode, buffer, cuts: Vec::new(), outside: 0 }
    }

    /// Returns the number of bytes written, including slots.
    pub fn len(&self) -> usize {
        self.buffer.len() + self.outside
    }

    /// Returns true if nothing has been written.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the output chunks in order.
    pub fn into_chunks(self) -> Vec<Chunk> {
        let mut chunks = Vec::with_capacity(self.cuts.len() * 2 + 1);
        let mut buffer = Bytes::from(self.buffer);
        let mut start = 0;
        for (position, chunk) in self.cuts {
            if position > start {
                chunks.push(Chunk::Bytes(buffer.split_to(position - start)));
                start = position;
            }
            chunks.push(chunk);
        }
        if !buffer.is_empty() {
            chunks.push(Chunk::Bytes(buffer));
        }
        chunks
    }

    /// Returns the output of a contiguous writer.
    ///
    /// # Panics
    /// Panics if the writer is chunked or counting.
    pub fn into_bytes(self) -> Bytes {
        assert_eq!(
            self.mode,
            Mode::Contiguous,
            "only a contiguous writer produces a single buffer"
        );
        Bytes::from(self.buffer)
    }

    /// Starts a frame by reserving space for its 32-bit length.
    pub fn start_frame(&mut self) -> Frame {
        let position = self.buffer.len();
        self.i32(0);
        Frame { position, len_before: self.len() }
    }

    /// Ends a frame by setting its length to the number of bytes written since it was started.
    pub fn end_frame(&mut self, frame: Frame) -> Result<(), EncodeError> {
        let length = signed_length(self.len() - frame.len_before)?;
        if self.mode != Mode::Counting {
            let length_prefix = &mut self.buffer[frame.position..frame.position + 4];
            length_prefix.copy_from_slice(&length.to_be_bytes());
        }
        Ok(())
    }

    /// Discards everything written since `frame` was started, including its length prefix.
    pub fn abandon_frame(&mut self, frame: Frame) {
        if self.mode == Mode::Counting {
            self.outside = frame.len_before - 4;
            return;
        }
        self.buffer.truncate(frame.position);
        // A cut at exactly this position precedes the frame's length prefix, so keep it.
        self.cuts.retain(|(position, _)| *position <= frame.position);
        self.outside = frame.len_before - 4 - frame.position;
    }

    fixed_width! { i8 i16 u16 i32 u32 i64 f64 }

    /// Writes a boolean as a byte, 0 or 1.
    pub fn bool(&mut self, value: bool) {
        self.i8(i8::from(value));
    }

    /// Writes a 16-byte UUID.
    pub fn uuid(&mut self, value: Uuid) {
        self.raw(value.as_bytes());
    }

    /// Writes an unsigned variable-length integer.
    pub fn unsigned_varint(&mut self, value: u32) {
        self.base_128(u64::from(value));
    }

    /// Writes a zigzag variable-length integer.
    pub fn varint(&mut self, value: i32) {
        self.base_128(u64::from((value << 1 ^ value >> 31) as u32));
    }

    /// Writes a zigzag variable-length integer.
    pub fn varlong(&mut self, value: i64) {
        self.base_128((value << 1 ^ value >> 63) as u64);
    }

    /// Writes a string with a compact length if `flexible`, and a 16-bit length otherwise. Fails if
    /// it exceeds 32767 bytes.
    pub fn string(&mut self, flexible: bool, value: &str) -> Result<(), EncodeError> {
        let length = value.len();
        if length > STRING_BYTES_MAX {
            return Err(EncodeError::StringTooLong { length });
        }
        if flexible {
            self.unsigned_varint(length as u32 + 1)
        } else {
            self.i16(length as i16)
        }
        self.raw(value.as_bytes());
        Ok(())
    }

    /// Writes a nullable string.
    pub fn nullable_string(
        &mut self,
        flexible: bool,
        value: Option<&str>,
    ) -> Result<(), EncodeError> {
        match (value, flexible) {
            (Some(value), _) => return self.string(flexible, value),
            (None, true) => self.unsigned_varint(0),
            (None, false) => self.i16(-1),
        }
        Ok(())
    }

    /// Writes a byte field.
    pub fn bytes(&mut self, flexible: bool, value: &Bytes) -> Result<(), EncodeError> {
        self.length(flexible, value.len())?;
        self.raw_bytes(value);
        Ok(())
    }

    /// Writes a nullable byte field.
    pub fn nullable_bytes(
        &mut self,
        flexible: bool,
        value: Option<&Bytes>,
    ) -> Result<(), EncodeError> {
        match value {
            Some(value) => self.bytes(flexible, value),
            None => {
                self.null_length(flexible);
                Ok(())
            }
        }
    }

    /// Writes record data.
    pub fn records(&mut self, flexible: bool, value: &Records) -> Result<(), EncodeError> {
        let (index, len) = match value {
            Records::Bytes(bytes) => return self.bytes(flexible, bytes),
            Records::Slot { index, len } => (*index, *len),
        };
        self.length(flexible, len as usize)?;
        match self.mode {
            Mode::Counting => {}
            Mode::Contiguous => return Err(EncodeError::SlotNotAllowed),
            Mode::Chunked => self.cuts.push((self.buffer.len(), Chunk::Slot { index, len })),
        }
        self.outside += len as usize;
        Ok(())
    }

    /// Writes nullable record data.
    pub fn nullable_records(
        &mut self,
        flexible: bool,
        value: Option<&Records>,
    ) -> Result<(), EncodeError> {
        match value {
            Some(value) => self.records(flexible, value),
            None => {
                self.null_length(flexible);
                Ok(())
            }
        }
    }

    /// Writes an array.
    pub fn array<T>(
        &mut self,
        flexible: bool,
        elements: &[T],
        mut element: impl FnMut(&mut Writer, &T) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        self.length(flexible, elements.len())?;
        for value in elements {
            element(self, value)?;
        }
        Ok(())
    }

    /// Writes a nullable array.
    pub fn nullable_array<T>(
        &mut self,
        flexible: bool,
        elements: Option<&[T]>,
        element: impl FnMut(&mut Writer, &T) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        match elements {
            Some(elements) => self.array(flexible, elements, element),
            None => {
                self.null_length(flexible);
                Ok(())
            }
        }
    }

    /// Writes a nullable struct, preceded by a marker byte that is -1 for null.
    pub fn nullable_struct<T>(
        &mut self,
        value: Option<&T>,
        write: impl FnOnce(&mut Writer, &T) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let Some(value) = value else {
            self.i8(-1);
            return Ok(());
        };
        self.i8(1);
        write(self, value)
    }

    /// Writes a nullable struct in a tagged field, where the marker is 0 for null.
    pub fn nullable_tagged_struct<T>(
        &mut self,
        value: Option<&T>,
        write: impl FnOnce(&mut Writer, &T) -> Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let Some(value) = value else {
            self.unsigned_varint(0);
            return Ok(());
        };
        self.unsigned_varint(1);
        write(self, value)
    }

    /// Returns the value of a field that is not nullable in `version`. Fails if it is `None`.
    pub fn required<T>(
        value: Option<T>,
        field: &'static str,
        version: i16,
    ) -> Result<T, EncodeError> {
        value.ok_or(EncodeError::Null { field, version })
    }

    /// Appends raw bytes.
    pub fn raw(&mut self, bytes: &[u8]) {
        match self.mode {
            Mode::Counting => self.outside += bytes.len(),
            _ => self.buffer.extend_from_slice(bytes),
        }
    }

    /// Appends raw bytes. A chunked writer does not copy large values.
    pub fn raw_bytes(&mut self, bytes: &Bytes) {
        if self.mode == Mode::Chunked && bytes.len() >= CHUNK_BYTES_MIN {
            self.cuts.push((self.buffer.len(), Chunk::Bytes(bytes.clone())));
            self.outside += bytes.len();
        } else {
            self.raw(bytes);
        }
    }

    fn base_128(&mut self, mut value: u64) {
        let mut bytes = [0; 10];
        let mut length = 0;
        while value >= 0x80 {
            bytes[length] = value as u8 | 0x80;
            value >>= 7;
            length += 1;
        }
        bytes[length] = value as u8;
        self.raw(&bytes[..=length]);
    }

    fn length(&mut self, flexible: bool, length: usize) -> Result<(), EncodeError> {
        let signed = signed_length(length)?;
        if flexible {
            self.unsigned_varint(signed as u32 + 1)
        } else {
            self.i32(signed)
        }
        Ok(())
    }

    fn null_length(&mut self, flexible: bool) {
        if flexible { self.unsigned_varint(0) } else { self.i32(-1) }
    }
}

fn signed_length(length: usize) -> Result<i32, EncodeError> {
    i32::try_from(length).map_err(|_| EncodeError::TooLarge { length })
}
