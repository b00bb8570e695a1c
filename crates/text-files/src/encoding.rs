//! Decodes UTF-8 and UTF-16, with or without a byte order mark, and the Latin-1 that older editors
//! write.

use std::borrow::Cow;

use crate::SyntaxError;

/// The Windows-1252 characters for bytes 0x80 to 0x9F. Latin-1 maps these to control characters,
/// which never appear in text files.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// Decodes a file, removing any byte order mark and normalizing line endings to `\n`.
///
/// UTF-16 is detected by its byte order mark or by the zero byte of a leading ASCII character.
/// Lines that are not valid UTF-8 are decoded as Windows-1252, a superset of Latin-1.
///
/// # Errors
/// Rejects UTF-32, invalid UTF-16, and NUL characters, which indicate a binary or corrupt file.
pub fn decode(bytes: &[u8]) -> Result<String, SyntaxError> {
    let text = match bytes {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err(SyntaxError::after("", "the file is UTF-32; save it as UTF-8"));
        }
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        [1..=127, 0, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0, 1..=127, ..] => utf16(bytes, u16::from_be_bytes)?,
        _ => utf8_or_latin1(bytes),
    };
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    match text.split_once('\0') {
        None => Ok(text),
        Some((before, _)) => Err(SyntaxError::after(
            before,
            "unexpected NUL character; the file is damaged or not a text file",
        )),
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, SyntaxError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for decoded in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        match decoded {
            Ok(character) => text.push(character),
            Err(_) => return Err(damaged_utf16(&text)),
        }
    }
    if rest.is_empty() { Ok(text) } else { Err(damaged_utf16(&text)) }
}

fn damaged_utf16(before: &str) -> SyntaxError {
    SyntaxError::after(before, "incomplete character; the file is damaged UTF-16, save it as UTF-8")
}

fn utf8_or_latin1(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        // Decode line by line, because a file saved by different editors can mix encodings.
        Err(_) => bytes.split_inclusive(|&byte| matches!(byte, b'\n' | b'\r')).map(line).collect(),
    }
}

fn line(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => Cow::Owned(bytes.iter().map(|&byte| windows_1252(byte)).collect()),
    }
}

fn windows_1252(byte: u8) -> char {
    match byte {
        0x80..=0x9f => WINDOWS_1252[usize::from(byte) - 0x80],
        _ => char::from(byte),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a=Zürich\n\nb=😀\n";

    #[test]
    fn every_encoding_gives_the_same_text() {
        let units = || TEXT.encode_utf16();
        let little: Vec<u8> = units().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = units().flat_map(u16::to_be_bytes).collect();
        for bytes in [
            TEXT.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", TEXT.as_bytes()].concat(),
            [b"\xff\xfe", &little[..]].concat(),
            [b"\xfe\xff", &big[..]].concat(),
            little,
            big,
            TEXT.replace('\n', "\r").into_bytes(),
            TEXT.replace('\n', "\r\n").into_bytes(),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT), "{bytes:?}");
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn lines_that_are_not_utf8_are_latin1() {
        assert_eq!(decode(b"Z\xfcrich \x96 \x80").as_deref(), Ok("Zürich – €"));
        assert_eq!(decode(b"\xfc\n\xc3\xbc\n").as_deref(), Ok("ü\nü\n"));
    }

    #[test]
    fn unreadable_files_are_rejected_with_their_position() {
        for (bytes, cause) in [
            (&b"\xff\xfe\0\0a\0\0\0"[..], "line 1, column 1: the file is UTF-32"),
            (b"\xff\xfea\0\n\0b", "line 2, column 1: incomplete character"),
            (b"\xff\xfea\0\x00\xd8b\0", "line 1, column 2: incomplete character"),
            (b"ab\nc\0\0", "line 2, column 2: unexpected NUL character"),
        ] {
            let error = decode(bytes).expect_err("decoding should fail").to_string();
            assert!(error.starts_with(cause), "{error}");
        }
    }
}
