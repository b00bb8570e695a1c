//! Decodes text files. A file is UTF-8, unless it starts with the byte order mark of UTF-16.

use encoding_rs::{DecoderResult, Encoding, UTF_8};

use crate::SyntaxError;

/// Decodes a file, removing any byte order mark and normalizing line endings to `\n`.
///
/// # Errors
/// Rejects bytes that are invalid in the file's encoding, and NUL characters.
pub fn decode(bytes: &[u8]) -> Result<String, SyntaxError> {
    let mut decoder = UTF_8.new_decoder();
    let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(capacity.expect("the file fits in memory"));
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    let text = normalize(&text)?;
    if result == DecoderResult::InputEmpty {
        return Ok(text);
    }
    let cause = format!("the text is not {}; save the file as UTF-8", decoder.encoding().name());
    Err(SyntaxError::after(&text, cause))
}

/// Like [`decode`], but for a `.properties` file. Kafka defines these files as Latin-1, so a file
/// that has no byte order mark and is not valid UTF-8 is Latin-1 as a whole.
///
/// # Errors
/// The same as for [`decode`].
pub fn decode_properties(bytes: &[u8]) -> Result<String, SyntaxError> {
    if Encoding::for_bom(bytes).is_some() || str::from_utf8(bytes).is_ok() {
        decode(bytes)
    } else {
        normalize(&encoding_rs::mem::decode_latin1(bytes))
    }
}

/// Normalizes line endings. NUL characters indicate a binary or corrupt file, or another encoding.
fn normalize(text: &str) -> Result<String, SyntaxError> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    match text.split_once('\0') {
        None => Ok(text),
        Some((before, _)) => Err(SyntaxError::after(
            before,
            "unexpected NUL character; the file is damaged, or must be saved as UTF-8",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a=Zürich\n\nb=😀\n";

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [
            TEXT.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            TEXT.replace('\n', "\r").into_bytes(),
            TEXT.replace('\n', "\r\n").into_bytes(),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
            assert_eq!(decode_properties(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn only_properties_that_are_not_utf8_are_latin1_as_a_whole() {
        let bytes = b"\xc3\xbc\r\nZ\xfcrich \x80";
        assert_eq!(decode_properties(bytes).as_deref(), Ok("Ã¼\nZürich \u{80}"));
        assert_eq!(
            decode(bytes).expect_err("the text is not UTF-8").to_string(),
            "line 2, column 2: the text is not UTF-8; save the file as UTF-8"
        );
    }

    #[test]
    fn unreadable_files_are_rejected_with_their_position() {
        for (bytes, cause) in [
            (&b"\xef\xbb\xbfa\xfc"[..], "line 1, column 2: the text is not UTF-8"),
            (b"\xff\xfea\0\n\0b", "line 2, column 1: the text is not UTF-16LE"),
            (b"\xff\xfea\0\x00\xd8b\0", "line 1, column 2: the text is not UTF-16LE"),
            (b"ab\nc\0\0", "line 2, column 2: unexpected NUL character"),
            // UTF-16 without a byte order mark, and UTF-32.
            (b"a\0\xfc\0", "line 1, column 2: unexpected NUL character"),
            (b"\xff\xfe\0\0a\0\0\0", "line 1, column 1: unexpected NUL character"),
        ] {
            for decoded in [decode(bytes), decode_properties(bytes)] {
                let error = decoded.expect_err("decoding should fail").to_string();
                assert!(error.starts_with(cause), "{error}");
            }
        }
    }
}
