//! Character sets of columns and statements.

mod legacy;
mod tables;

use std::borrow::Cow;

use self::legacy::LegacyCharset;
use self::tables::LEGACY_CHARSETS;
use crate::client::MySqlError;

/// A server character set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Charset {
    /// `utf8mb3` and `utf8mb4`.
    Utf8,
    Ascii,
    /// `utf16` and `ucs2`.
    Utf16,
    Utf16Le,
    Utf32,
    /// Binary data rather than text.
    Binary,
    /// Any other character set, such as `latin1` or `gbk`.
    Legacy(&'static LegacyCharset),
}

impl Charset {
    /// Looks up a character set by name.
    ///
    /// # Errors
    /// The character set is unknown.
    pub fn from_name(name: &str) -> Result<Charset, MySqlError> {
        Ok(match name.to_ascii_lowercase().as_str() {
            "utf8" | "utf8mb3" | "utf8mb4" => Charset::Utf8,
            "ascii" => Charset::Ascii,
            "utf16" | "ucs2" => Charset::Utf16,
            "utf16le" => Charset::Utf16Le,
            "utf32" => Charset::Utf32,
            "binary" => Charset::Binary,
            name => {
                let found = LEGACY_CHARSETS.iter().find(|charset| charset.name == name);
                Charset::Legacy(found.ok_or_else(|| unsupported(name))?)
            }
        })
    }

    /// Looks up a character set by collation ID.
    ///
    /// # Errors
    /// The character set is unknown.
    pub fn from_collation(collation: u16) -> Result<Charset, MySqlError> {
        // The IDs of MariaDB's `NO PAD` collations are 1024 higher than their padded counterparts.
        let number = if (1024..2048).contains(&collation) { collation - 1024 } else { collation };
        Ok(match number {
            33 | 45 | 46 | 76 | 83 | 192..=247 | 255..=323 | 576..=639 | 2048..=2559 => {
                Charset::Utf8
            }
            11 | 65 => Charset::Ascii,
            35 | 54 | 55 | 90 | 101..=159 | 640..=703 | 2560..=3071 => Charset::Utf16,
            56 | 62 => Charset::Utf16Le,
            60 | 61 | 160..=191 | 736..=767 | 3072..=3327 => Charset::Utf32,
            63 => Charset::Binary,
            _ => {
                let found =
                    LEGACY_CHARSETS.iter().find(|charset| charset.collations.contains(&number));
                let unknown = || unsupported(&format!("of collation {collation}"));
                Charset::Legacy(found.ok_or_else(unknown)?)
            }
        })
    }

    /// Decodes bytes. Returns `None` if they contain a sequence that is not a character.
    pub fn decode_exactly(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        // The encoding of U+FFFD, which distinguishes a stored character from a replacement.
        let stored: &[u8] = match self {
            Charset::Utf8 | Charset::Ascii | Charset::Binary => {
                return str::from_utf8(bytes).ok().map(Cow::Borrowed);
            }
            Charset::Utf16 | Charset::Utf32 => b"\xff\xfd",
            Charset::Utf16Le => b"\xfd\xff",
            // Of these character sets, only GB 18030 has the character.
            Charset::Legacy(_) => b"\x84\x31\xa4\x37",
        };
        let text = self.decode(bytes);
        let has_replacement = matches!(&text, Cow::Owned(text) if text.contains('\u{fffd}'));
        (!has_replacement || memchr::memmem::find(bytes, stored).is_some()).then_some(text)
    }

    /// Decodes bytes, replacing invalid sequences with U+FFFD. `Binary` is decoded as UTF-8.
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, str> {
        match self {
            Charset::Legacy(charset) => charset.decode(bytes),
            Charset::Utf16 => utf16(bytes, u16::from_be_bytes),
            Charset::Utf16Le => utf16(bytes, u16::from_le_bytes),
            Charset::Utf32 => {
                let numbers = bytes.as_chunks::<4>().0.iter().map(|unit| u32::from_be_bytes(*unit));
                numbers.map(|number| char::from_u32(number).unwrap_or('\u{fffd}')).collect()
            }
            // Try strict validation first because it is faster.
            _ => {
                str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
            }
        }
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Cow<'static, str> {
    let units = bytes.as_chunks::<2>().0.iter().copied().map(unit);
    char::decode_utf16(units).map(|character| character.unwrap_or('\u{fffd}')).collect()
}

fn unsupported(name: &str) -> MySqlError {
    MySqlError::protocol(format!("the character set {name} is not supported"))
}
