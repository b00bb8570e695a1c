//! Splits a byte stream into frames, each prefixed with a 32-bit length. Performs no I/O.

use bytes::{Buf, Bytes, BytesMut};

/// Maximum capacity to reserve up front for a frame whose body has not arrived yet.
const RESERVE_BYTES_MAX: usize = 1 << 20;

/// Minimum buffer space for a read.
const READ_BYTES_MIN: usize = 16 << 10;

/// Removes the next complete frame from the front of `buffer`. Fails if its length is negative or
/// exceeds `bytes_max`.
///
/// The buffer grows in proportion to the bytes received so far, so a bogus length cannot force a
/// large allocation.
pub(crate) fn next_frame(buffer: &mut BytesMut, bytes_max: usize) -> Result<Option<Bytes>, String> {
    let Some(prefix) = buffer.first_chunk::<4>() else {
        buffer.reserve(READ_BYTES_MIN);
        return Ok(None);
    };
    let length = i32::from_be_bytes(*prefix);
    let length = usize::try_from(length)
        .ok()
        .filter(|length| *length <= bytes_max)
        .ok_or_else(|| format!("received a frame with an invalid length of {length} bytes"))?;
    let missing = (length + 4).saturating_sub(buffer.len());
    if missing > 0 {
        let room = missing.min(RESERVE_BYTES_MAX.max(buffer.len()));
        buffer.reserve(room.max(READ_BYTES_MIN));
        return Ok(None);
    }
    buffer.advance(4);
    Ok(Some(buffer.split_to(length).freeze()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_arriving_byte_by_byte_come_out_whole_and_in_order() {
        let bytes = [0, 0, 0, 2, b'a', b'b', 0, 0, 0, 0, 0, 0, 0, 1, b'c'];
        let mut buffer = BytesMut::new();
        let mut frames = Vec::new();
        for byte in bytes {
            buffer.extend_from_slice(&[byte]);
            while let Some(frame) = next_frame(&mut buffer, 2).expect("well formed") {
                frames.push(frame);
            }
        }
        assert_eq!(frames, vec!["ab".as_bytes(), b"", b"c"]);
    }

    #[test]
    fn large_lengths_reserve_little_and_invalid_ones_are_rejected() {
        let mut buffer = BytesMut::from(&i32::MAX.to_be_bytes()[..]);
        assert_eq!(next_frame(&mut buffer, usize::MAX), Ok(None));
        assert!(buffer.capacity() <= 2 * RESERVE_BYTES_MAX, "{}", buffer.capacity());
        for (length, bytes_max) in [(-1, usize::MAX), (101, 100)] {
            let mut buffer = BytesMut::from(&i32::to_be_bytes(length)[..]);
            assert!(next_frame(&mut buffer, bytes_max).is_err(), "{length}");
        }
    }
}
