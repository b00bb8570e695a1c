//! Character sets of columns and statements.

use std::borrow::Cow;

use crate::mysql::client::MySqlError;

/// Characters of the bytes 0x80 to 0x9f in `latin1`, which is Windows' code page 1252.
const WINDOWS: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// Character sets that are not served, with their collations.
const OTHERS: [(&str, &[u16]); 32] = [
    ("armscii8", &[32, 64]),
    ("big5", &[1, 84]),
    ("cp1250", &[26, 34, 44, 66, 99]),
    ("cp1251", &[14, 23, 50, 51, 52]),
    ("cp1256", &[57, 67]),
    ("cp1257", &[29, 58, 59]),
    ("cp850", &[4, 80]),
    ("cp852", &[40, 81]),
    ("cp866", &[36, 68]),
    ("cp932", &[95, 96]),
    ("dec8", &[3, 69]),
    ("eucjpms", &[97, 98]),
    ("euckr", &[19, 85]),
    ("gb18030", &[248, 249, 250]),
    ("gb2312", &[24, 86]),
    ("gbk", &[28, 87]),
    ("geostd8", &[92, 93]),
    ("greek", &[25, 70]),
    ("hebrew", &[16, 71]),
    ("hp8", &[6, 72]),
    ("keybcs2", &[37, 73]),
    ("koi8r", &[7, 74]),
    ("koi8u", &[22, 75]),
    ("latin2", &[2, 9, 21, 27, 77]),
    ("latin5", &[30, 78]),
    ("latin7", &[20, 41, 42, 79]),
    ("macce", &[38, 43]),
    ("macroman", &[39, 53]),
    ("sjis", &[13, 88]),
    ("swe7", &[10, 82]),
    ("tis620", &[18, 89]),
    ("ujis", &[12, 91]),
];

/// A character set that is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Charset {
    /// `utf8mb3` and `utf8mb4`.
    Utf8,
    Latin1,
    Ascii,
    /// `utf16` and `ucs2`.
    Utf16,
    Utf16Le,
    Utf32,
    /// Bytes that are no text.
    Binary,
}

impl Charset {
    /// The character set of a name.
    ///
    /// # Errors
    /// It is not served.
    pub fn named(name: &str) -> Result<Charset, MySqlError> {
        Ok(match name.to_ascii_lowercase().as_str() {
            "utf8" | "utf8mb3" | "utf8mb4" => Charset::Utf8,
            "latin1" => Charset::Latin1,
            "ascii" => Charset::Ascii,
            "utf16" | "ucs2" => Charset::Utf16,
            "utf16le" => Charset::Utf16Le,
            "utf32" => Charset::Utf32,
            "binary" => Charset::Binary,
            _ => return Err(refused(name)),
        })
    }

    /// The character set of a collation's number.
    ///
    /// # Errors
    /// It is not served.
    pub fn of_collation(collation: u16) -> Result<Charset, MySqlError> {
        // MariaDB's collations without padding lie 1024 above those with it.
        let number = if (1024..2048).contains(&collation) { collation - 1024 } else { collation };
        Ok(match number {
            33 | 45 | 46 | 76 | 83 | 192..=247 | 255..=323 | 576..=639 | 2048..=2559 => {
                Charset::Utf8
            }
            5 | 8 | 15 | 31 | 47..=49 | 94 => Charset::Latin1,
            11 | 65 => Charset::Ascii,
            35 | 54 | 55 | 90 | 101..=159 | 640..=703 | 2560..=3071 => Charset::Utf16,
            56 | 62 => Charset::Utf16Le,
            60 | 61 | 160..=191 | 736..=767 | 3072..=3327 => Charset::Utf32,
            63 => Charset::Binary,
            _ => {
                return Err(match OTHERS.iter().find(|(_, numbers)| numbers.contains(&number)) {
                    Some((name, _)) => refused(name),
                    None => refused(&format!("of collation {collation}")),
                });
            }
        })
    }

    /// Text of bytes, with U+FFFD for those that are no character. `Binary` is read as UTF-8.
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, str> {
        match self {
            Charset::Latin1 if !bytes.is_ascii() => bytes.iter().copied().map(latin1).collect(),
            Charset::Utf16 => utf16(bytes, u16::from_be_bytes),
            Charset::Utf16Le => utf16(bytes, u16::from_le_bytes),
            Charset::Utf32 => {
                let numbers = bytes.as_chunks::<4>().0.iter().map(|unit| u32::from_be_bytes(*unit));
                numbers.map(|number| char::from_u32(number).unwrap_or('\u{fffd}')).collect()
            }
            // The strict check is the faster one.
            _ => {
                str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
            }
        }
    }
}

fn latin1(byte: u8) -> char {
    WINDOWS.get(usize::from(byte.wrapping_sub(0x80))).copied().unwrap_or(char::from(byte))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Cow<'static, str> {
    let units = bytes.as_chunks::<2>().0.iter().copied().map(unit);
    char::decode_utf16(units).map(|character| character.unwrap_or('\u{fffd}')).collect()
}

fn refused(name: &str) -> MySqlError {
    MySqlError::protocol(format!(
        "the character set {name} is not served; utf8mb4, utf8mb3, latin1, ascii, ucs2, utf16, utf16le and utf32 are"
    ))
}
