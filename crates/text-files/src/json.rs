//! Converts the JSON in HTTP bodies to UTF-8. It may come from a file with a byte order mark.
//!
//! Conversion never fails. Invalid input stays invalid, so the JSON parser rejects it.

use std::borrow::Cow;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// A byte that UTF-8 never contains. A replacement character would silently change a value.
const INVALID_BYTE: u8 = 0xff;

/// Converts JSON to UTF-8 without a byte order mark.
#[must_use]
pub fn json_as_utf8(json: &[u8]) -> Cow<'_, [u8]> {
    match Encoding::for_bom(json) {
        Some(_) => Cow::Owned(JsonPieces::default().convert(json, true)),
        None => Cow::Borrowed(json),
    }
}

/// The streaming form of [`json_as_utf8`], for JSON that arrives in chunks.
pub struct JsonPieces(Decoder);

impl Default for JsonPieces {
    fn default() -> Self {
        Self(UTF_8.new_decoder())
    }
}

impl JsonPieces {
    /// Converts the next chunk, buffering an incomplete character at its end.
    pub fn add(&mut self, chunk: &[u8]) -> Vec<u8> {
        self.convert(chunk, false)
    }

    /// Converts the bytes that are still buffered after the last chunk.
    pub fn end(&mut self) -> Vec<u8> {
        std::mem::take(self).convert(&[], true)
    }

    fn convert(&mut self, mut chunk: &[u8], is_last: bool) -> Vec<u8> {
        let mut text = Vec::with_capacity(chunk.len());
        let mut buffer = [0; 4096];
        loop {
            let (result, read, written) =
                self.0.decode_to_utf8_without_replacement(chunk, &mut buffer, is_last);
            chunk = &chunk[read..];
            text.extend_from_slice(&buffer[..written]);
            match result {
                DecoderResult::InputEmpty => return text,
                DecoderResult::OutputFull => {}
                DecoderResult::Malformed(..) => text.push(INVALID_BYTE),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the conversion of `bytes` as a whole, and in chunks that end within characters.
    fn assert_converted(bytes: &[u8], expected: &[u8]) {
        assert_eq!(json_as_utf8(bytes), expected);
        for length in [1, 2, 3, 5, 7, usize::MAX] {
            let mut pieces = JsonPieces::default();
            let mut text: Vec<u8> =
                bytes.chunks(length).flat_map(|chunk| pieces.add(chunk)).collect();
            text.extend(pieces.end());
            assert_eq!(text, expected, "chunks of {length} bytes");
        }
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        for json in [&"{\"city\": \"Zürich 😀\"}\n".repeat(500), "1", ""] {
            let marked = format!("\u{feff}{json}");
            for bytes in [
                json.as_bytes().to_vec(),
                marked.as_bytes().to_vec(),
                marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            ] {
                assert_converted(&bytes, json.as_bytes());
            }
        }
        assert!(matches!(json_as_utf8(b"{}"), Cow::Borrowed(_)), "nothing is copied");
    }

    #[test]
    fn damaged_characters_stay_invalid() {
        assert_converted(b"\xef\xbb\xbf1\xfc2", b"1\xff2");
        assert_converted(b"\xff\xfe1\0\x00\xd82\0", b"1\xff2");
        assert_converted(b"\xff\xfe1\0\x00", b"1\xff");
    }
}
