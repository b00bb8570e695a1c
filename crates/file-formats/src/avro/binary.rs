//! Avro's binary encoding of integers and byte strings. An `int`, a count and a union index are all
//! encoded like a `long`.

use crate::Error;

pub fn put_long(out: &mut Vec<u8>, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)) as u64;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Writes `bytes` or a `string`.
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_long(out, bytes.len() as i64);
    out.extend_from_slice(bytes);
}

pub fn read_long(rest: &mut &[u8]) -> Result<i64, Error> {
    let mut zigzag = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = read_fixed(rest, 1)?[0];
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
    }
    Err(Error::unreadable("a number has more than ten bytes"))
}

/// Reads `bytes` or a `string`.
pub fn read_bytes<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Error> {
    let length = usize::try_from(read_long(rest)?);
    read_fixed(rest, length.map_err(|_| Error::unreadable("a length is negative"))?)
}

pub fn read_fixed<'a>(rest: &mut &'a [u8], length: usize) -> Result<&'a [u8], Error> {
    rest.split_off(..length).ok_or_else(|| Error::unreadable("it ends in the middle of a value"))
}

/// Reads the item count of the next array or map block. Zero marks the end.
pub fn read_count(rest: &mut &[u8]) -> Result<u64, Error> {
    let count = read_long(rest)?;
    if count < 0 {
        // The block's size in bytes follows, for readers that skip it.
        read_long(rest)?;
    }
    Ok(count.unsigned_abs())
}
