//! Converts JSON files and request bodies to UTF-8 from UTF-8, UTF-16 or UTF-32, with or without a
//! byte order mark.

use std::borrow::Cow;

/// Number of bytes needed to detect the encoding.
const DETECTION_BYTES: usize = 4;

#[derive(Clone, Copy)]
enum Encoding {
    Utf8,
    Utf16(fn([u8; 2]) -> u16),
    Utf32(fn([u8; 4]) -> u32),
}

impl Encoding {
    /// Detects the encoding from the first bytes and returns it with the length of the byte order
    /// mark.
    ///
    /// JSON starts with an ASCII character, so the pattern of zero bytes identifies the encoding if
    /// there is no mark.
    fn detect(text: &[u8]) -> (Self, usize) {
        match text {
            [0, 0, 0xfe, 0xff, ..] => (Self::Utf32(u32::from_be_bytes), 4),
            [0xff, 0xfe, 0, 0, ..] => (Self::Utf32(u32::from_le_bytes), 4),
            [0xfe, 0xff, ..] => (Self::Utf16(u16::from_be_bytes), 2),
            [0xff, 0xfe, ..] => (Self::Utf16(u16::from_le_bytes), 2),
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0, 0, 0, 1..=255, ..] => (Self::Utf32(u32::from_be_bytes), 0),
            [1..=255, 0, 0, 0, ..] => (Self::Utf32(u32::from_le_bytes), 0),
            [0, 1..=255, ..] => (Self::Utf16(u16::from_be_bytes), 0),
            [1..=255, 0, ..] => (Self::Utf16(u16::from_le_bytes), 0),
            _ => (Self::Utf8, 0),
        }
    }

    /// Converts to UTF-8, replacing invalid UTF-16 and UTF-32 with U+FFFD.
    fn to_utf8(self, text: &[u8]) -> Cow<'_, [u8]> {
        let decoded: String = match self {
            Self::Utf8 => return Cow::Borrowed(text),
            Self::Utf16(unit) => {
                let (units, rest) = text.as_chunks::<2>();
                let characters = char::decode_utf16(units.iter().map(|bytes| unit(*bytes)))
                    .map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER));
                characters.chain(damaged(rest)).collect()
            }
            Self::Utf32(unit) => {
                let (units, rest) = text.as_chunks::<4>();
                let characters = units
                    .iter()
                    .map(|bytes| char::from_u32(unit(*bytes)))
                    .map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER));
                characters.chain(damaged(rest)).collect()
            }
        };
        Cow::Owned(decoded.into_bytes())
    }

    /// Returns the length of the prefix that can be converted without splitting a character.
    fn complete_prefix_len(self, text: &[u8]) -> usize {
        match self {
            Self::Utf8 => text.len(),
            Self::Utf16(unit) => {
                let (units, _) = text.as_chunks::<2>();
                // Hold back a trailing high surrogate until its low surrogate arrives.
                let is_half =
                    units.last().is_some_and(|last| matches!(unit(*last), 0xd800..=0xdbff));
                2 * (units.len() - usize::from(is_half))
            }
            Self::Utf32(_) => text.len() - text.len() % 4,
        }
    }
}

/// Returns U+FFFD if there are leftover bytes.
fn damaged(rest: &[u8]) -> Option<char> {
    (!rest.is_empty()).then_some(char::REPLACEMENT_CHARACTER)
}

/// Converts JSON in any Unicode encoding to UTF-8 without a byte order mark.
///
/// This never fails. Invalid input is left for the JSON parser to reject.
#[must_use]
pub fn json_as_utf8(json: &[u8]) -> Cow<'_, [u8]> {
    let (encoding, mark) = Encoding::detect(json);
    encoding.to_utf8(&json[mark..])
}

/// The streaming form of [`json_as_utf8`], for JSON that arrives in chunks.
#[derive(Default)]
pub struct JsonPieces {
    /// `None` until there are enough bytes to detect the encoding.
    encoding: Option<Encoding>,
    /// Buffered bytes: an incomplete character, or the start of the input.
    rest: Vec<u8>,
}

impl JsonPieces {
    /// Converts the next chunk, buffering any bytes that cannot be converted yet.
    pub fn add<'p>(&mut self, chunk: &'p [u8]) -> Cow<'p, [u8]> {
        if let Some(Encoding::Utf8) = self.encoding {
            return Cow::Borrowed(chunk);
        }
        self.rest.extend_from_slice(chunk);
        let encoding = match self.encoding {
            Some(encoding) => encoding,
            None if self.rest.len() < DETECTION_BYTES => return Cow::Borrowed(&[]),
            None => {
                let (encoding, mark) = Encoding::detect(&self.rest);
                self.rest.drain(..mark);
                *self.encoding.insert(encoding)
            }
        };
        let whole = encoding.complete_prefix_len(&self.rest);
        let text = encoding.to_utf8(&self.rest[..whole]).into_owned();
        self.rest.drain(..whole);
        Cow::Owned(text)
    }

    /// Converts the bytes that are still buffered after the last chunk.
    pub fn end(&mut self) -> Vec<u8> {
        let rest = std::mem::take(&mut self.rest);
        match self.encoding {
            Some(encoding) => encoding.to_utf8(&rest).into_owned(),
            None => json_as_utf8(&rest).into_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str = "{\"city\": \"Zürich 😀\"}\n{}\n";

    /// Returns `json` in every supported encoding.
    fn saved(json: &str) -> Vec<Vec<u8>> {
        let marked = format!("\u{feff}{json}");
        let encoded = |text: &str| {
            let units = || text.encode_utf16();
            let characters = || text.chars().map(u32::from);
            [
                text.as_bytes().to_vec(),
                units().flat_map(u16::to_le_bytes).collect(),
                units().flat_map(u16::to_be_bytes).collect(),
                characters().flat_map(u32::to_le_bytes).collect(),
                characters().flat_map(u32::to_be_bytes).collect(),
            ]
        };
        [encoded(json), encoded(&marked)].concat()
    }

    #[test]
    fn json_is_the_same_in_every_encoding() {
        for json in [JSON, "{}", "1"] {
            for bytes in saved(json) {
                assert_eq!(json_as_utf8(&bytes), json.as_bytes(), "{bytes:?}");
            }
        }
        assert_eq!(*json_as_utf8(b""), *b"");
        assert!(matches!(json_as_utf8(JSON.as_bytes()), Cow::Borrowed(_)), "nothing is copied");
    }

    #[test]
    fn pieces_may_end_within_a_character() {
        for bytes in saved(JSON) {
            for length in [1, 2, 3, 5, 7, 1000] {
                let mut pieces = JsonPieces::default();
                let mut text = Vec::new();
                for chunk in bytes.chunks(length) {
                    text.extend_from_slice(&pieces.add(chunk));
                }
                text.extend(pieces.end());
                assert_eq!(text, JSON.as_bytes(), "{length}: {bytes:?}");
            }
        }
        let mut pieces = JsonPieces::default();
        assert!(pieces.add(b"{}").is_empty());
        assert_eq!(pieces.end(), b"{}", "short input should be flushed at the end");
    }

    #[test]
    fn damaged_characters_are_replaced() {
        for (bytes, text) in [
            (&b"\xff\xfe1\0\x00\xd82\0"[..], "1\u{fffd}2"),
            (b"\xff\xfe1\0\x00", "1\u{fffd}"),
            (b"\xff\xfe\0\x001\0\0\0\0\0\x11\0\0\0", "1\u{fffd}\u{fffd}"),
        ] {
            assert_eq!(String::from_utf8_lossy(&json_as_utf8(bytes)), text, "{bytes:?}");
        }
    }
}
