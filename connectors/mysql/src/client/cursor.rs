//! Reads numbers and strings from a packet or event. Performs no I/O.

use super::MySqlError;

/// The input is truncated or invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

impl From<Malformed> for MySqlError {
    #[cold]
    fn from(_: Malformed) -> MySqlError {
        MySqlError::protocol("the server has sent bytes that do not follow MySQL's protocol")
    }
}

/// The unread part of the input. Numbers are little-endian unless the method name says otherwise.
#[derive(Clone, Copy, Debug)]
pub struct Cursor<'a>(pub &'a [u8]);

impl<'a> Cursor<'a> {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self.0.split_at_checked(count).ok_or(Malformed)?;
        self.0 = rest;
        Ok(taken)
    }

    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let (taken, rest) = self.0.split_first_chunk::<N>().ok_or(Malformed)?;
        self.0 = rest;
        Ok(*taken)
    }

    #[inline]
    pub fn u8(&mut self) -> Result<u8, Malformed> {
        self.array().map(u8::from_le_bytes)
    }

    #[inline]
    pub fn u16(&mut self) -> Result<u16, Malformed> {
        self.array().map(u16::from_le_bytes)
    }

    #[inline]
    pub fn u32(&mut self) -> Result<u32, Malformed> {
        self.array().map(u32::from_le_bytes)
    }

    #[inline]
    pub fn u64(&mut self) -> Result<u64, Malformed> {
        self.array().map(u64::from_le_bytes)
    }

    /// Reads an integer of up to eight bytes.
    #[inline]
    pub fn number(&mut self, size: usize) -> Result<u64, Malformed> {
        Ok(self.take(size)?.iter().rev().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
    }

    /// Reads a big-endian integer of up to eight bytes.
    #[inline]
    pub fn big_endian(&mut self, size: usize) -> Result<u64, Malformed> {
        Ok(self.take(size)?.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
    }

    /// Reads a length-encoded integer.
    #[inline]
    pub fn packed(&mut self) -> Result<u64, Malformed> {
        match self.u8()? {
            small @ ..=0xfa => Ok(u64::from(small)),
            0xfc => self.number(2),
            0xfd => self.number(3),
            0xfe => self.u64(),
            _ => Err(Malformed),
        }
    }

    /// Reads a length-encoded integer that must fit in `T`.
    #[inline]
    pub fn packed_as<T: TryFrom<u64>>(&mut self) -> Result<T, Malformed> {
        T::try_from(self.packed()?).map_err(|_| Malformed)
    }

    /// Reads a length-encoded string.
    #[inline]
    pub fn string(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.packed_as()?;
        self.take(length)
    }

    /// Reads bytes prefixed with a length field of `size` bytes (at most four).
    #[inline]
    pub fn length_prefixed(&mut self, size: usize) -> Result<&'a [u8], Malformed> {
        let length = self.number(size)?;
        self.take(length as usize)
    }

    /// Reads up to a NUL byte, which is consumed, or to the end of the input.
    pub fn terminated(&mut self) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(memchr::memchr(0, self.0).unwrap_or(self.0.len()));
        self.0 = rest.get(1..).unwrap_or_default();
        taken
    }
}

/// Decodes a name or message as UTF-8, replacing invalid sequences.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
