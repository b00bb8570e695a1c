//! Numbers and strings in a packet or event. Pure.

use super::MySqlError;

/// Bytes that end too early, or hold what cannot be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

impl From<Malformed> for MySqlError {
    #[cold]
    fn from(_: Malformed) -> MySqlError {
        MySqlError::protocol("the server has sent bytes that do not follow MySQL's protocol")
    }
}

/// Bytes that are not yet read. Numbers are little-endian unless a name says otherwise.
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

    /// A number of up to eight bytes.
    #[inline]
    pub fn number(&mut self, size: usize) -> Result<u64, Malformed> {
        Ok(self.take(size)?.iter().rev().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
    }

    /// A number of up to eight bytes, the highest first.
    #[inline]
    pub fn big_endian(&mut self, size: usize) -> Result<u64, Malformed> {
        Ok(self.take(size)?.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
    }

    /// A length-encoded integer.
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

    /// A length-encoded integer that has to fit a smaller type.
    #[inline]
    pub fn packed_as<T: TryFrom<u64>>(&mut self) -> Result<T, Malformed> {
        T::try_from(self.packed()?).map_err(|_| Malformed)
    }

    /// Bytes behind their length-encoded length.
    #[inline]
    pub fn string(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.packed_as()?;
        self.take(length)
    }

    /// Bytes behind a length of up to four bytes.
    #[inline]
    pub fn counted(&mut self, size: usize) -> Result<&'a [u8], Malformed> {
        let length = self.number(size)?;
        self.take(length as usize)
    }

    /// Bytes up to a zero, which is passed, or up to the end.
    pub fn terminated(&mut self) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(memchr::memchr(0, self.0).unwrap_or(self.0.len()));
        self.0 = rest.get(1..).unwrap_or_default();
        taken
    }
}

/// Text of a name or message.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
