//! Decodes non-Unicode character sets.

use std::borrow::Cow;

use encoding_rs::Encoding;

/// First character of Unicode's private use area.
const PRIVATE_USE: u32 = 0xe000;
/// Number of characters in an EUC-JP row.
const EUC_ROW_LENGTH: u32 = 94;
/// Number of user-defined rows in each of the two EUC-JP planes.
const EUC_USER_ROWS: u32 = 10;

/// A non-Unicode character set.
#[derive(Debug, PartialEq, Eq)]
pub struct LegacyCharset {
    pub(super) name: &'static str,
    pub(super) collations: &'static [u16],
    pub(super) layout: Layout,
    /// The standard encoding closest to the server's.
    pub(super) base: &'static Encoding,
    /// Runs of consecutive codes that the server maps differently, as (first code, characters)
    /// pairs. Sorted by code.
    pub(super) overrides: &'static [(u32, &'static str)],
}

/// The rule that determines a character's length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    SingleByte,
    DoubleByte,
    ShiftJis,
    EucJp,
    Gb18030,
}

impl LegacyCharset {
    pub(super) fn decode<'a>(&self, bytes: &'a [u8]) -> Cow<'a, str> {
        let decode_base = |bytes: &'a [u8]| self.base.decode_without_bom_handling(bytes).0;
        if self.overrides.is_empty() {
            return decode_base(bytes);
        }
        let mut text = String::new();
        let mut decoded_end = 0;
        let mut start = 0;
        while start < bytes.len() {
            let end = bytes.len().min(start + self.layout.character_length(&bytes[start..]));
            if let Some(character) = self.overridden(&bytes[start..end]) {
                text.push_str(&decode_base(&bytes[decoded_end..start]));
                text.push(character);
                decoded_end = end;
            }
            start = end;
        }
        if decoded_end == 0 {
            return decode_base(bytes);
        }
        text.push_str(&decode_base(&bytes[decoded_end..]));
        Cow::Owned(text)
    }

    fn overridden(&self, character: &[u8]) -> Option<char> {
        if self.layout == Layout::EucJp
            && let Some(private) = euc_jp_user_defined(character)
        {
            return Some(private);
        }
        let code = character.iter().fold(0, |code, byte| (code << 8) | u32::from(*byte));
        let following = self.overrides.partition_point(|(first, _)| *first <= code);
        let (first, characters) = self.overrides[..following].last()?;
        characters.chars().nth((code - first) as usize)
    }
}

impl Layout {
    /// Returns the length in bytes of the first character.
    fn character_length(self, bytes: &[u8]) -> usize {
        match (self, bytes) {
            (Layout::Gb18030, [0x81..=0xfe, b'0'..=b'9', ..]) => 4,
            (Layout::EucJp, [0x8f, ..]) => 3,
            (Layout::DoubleByte | Layout::Gb18030 | Layout::EucJp, [0x81..=0xfe, ..])
            | (Layout::ShiftJis, [0x81..=0x9f | 0xe0..=0xfc, ..]) => 2,
            _ => 1,
        }
    }
}

/// Maps the user-defined rows of EUC-JP to the private use area, as the server does.
fn euc_jp_user_defined(character: &[u8]) -> Option<char> {
    let (plane, row, cell) = match *character {
        [row @ 0xf5..=0xfe, cell @ 0xa1..=0xfe] => (0, row, cell),
        [0x8f, row @ 0xf5..=0xfe, cell @ 0xa1..=0xfe] => (1, row, cell),
        _ => return None,
    };
    let row = plane * EUC_USER_ROWS + u32::from(row - 0xf5);
    char::from_u32(PRIVATE_USE + row * EUC_ROW_LENGTH + u32::from(cell - 0xa1))
}
