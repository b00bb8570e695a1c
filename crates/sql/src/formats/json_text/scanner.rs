//! Splits JSON text into borrowed tokens.

use crate::batch::SmallDecimal;

/// Any number with this many digits fits in 64 bits.
const DIGITS_MAX: usize = 18;

/// A scalar value.
#[derive(Clone, Copy)]
pub(super) enum Token<'a> {
    /// The content of a string without escape sequences.
    String(&'a str),
    /// A number without an exponent whose digits fit in 64 bits, other than a negative zero, and
    /// its source text.
    Number(SmallDecimal, &'a str),
    Boolean(bool),
    Null,
    /// The source text of any other scalar. It has not been validated.
    Other(&'a str),
}

/// The text `"name":`, prepared for comparing eight bytes at a time.
pub(super) struct NamePattern {
    /// Each word of the text, with a mask of the bits that must match.
    words: Vec<(u64, u64)>,
    length: usize,
}

impl NamePattern {
    /// Creates a pattern for an ASCII name that needs no escapes. A name without lowercase letters
    /// matches in any case.
    pub fn new(name: &str) -> Self {
        let text = format!("\"{name}\":");
        let ignores_case = !name.bytes().any(|byte| byte.is_ascii_lowercase());
        let word = |chunk: &[u8]| {
            let mut word = [0; 8];
            let mut mask = [0; 8];
            for (index, byte) in chunk.iter().enumerate() {
                word[index] = *byte;
                mask[index] =
                    if ignores_case && byte.is_ascii_uppercase() { !(b'a' ^ b'A') } else { !0 };
            }
            (u64::from_le_bytes(word), u64::from_le_bytes(mask))
        };
        Self { words: text.as_bytes().chunks(8).map(word).collect(), length: text.len() }
    }
}

/// A position in a document. After a method returns `None`, the position is unspecified.
pub(super) struct Scanner<'a> {
    text: &'a str,
    position: usize,
}

impl<'a> Scanner<'a> {
    pub fn new(text: &'a str) -> Self {
        Self { text, position: 0 }
    }

    /// Skips whitespace and returns the next byte, or `None` at the end of the text.
    #[inline]
    pub fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.as_bytes().get(self.position)? {
                b' ' | b'\n' | b'\r' | b'\t' => self.position += 1,
                byte => return Some(byte),
            }
        }
    }

    /// Consumes a punctuation character. Returns `None` if it is not next.
    #[inline]
    pub fn consume(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.position += 1)
    }

    /// Consumes a name and its colon if they are next. It may miss them near the end of the text.
    #[inline]
    pub fn skip_name(&mut self, pattern: &NamePattern) -> bool {
        self.peek();
        let mut rest = &self.text.as_bytes()[self.position..];
        for (expected, mask) in &pattern.words {
            match rest.split_first_chunk() {
                Some((word, next)) if u64::from_le_bytes(*word) & mask == *expected => rest = next,
                _ => return false,
            }
        }
        self.position += pattern.length;
        true
    }

    /// Reads a member's name or value. Returns `None` for an array or object.
    #[inline(always)]
    pub fn scalar(&mut self) -> Option<Token<'a>> {
        match self.peek()? {
            b'"' => self.string(),
            b'[' | b'{' => None,
            _ => self.number().or_else(|| self.literal()),
        }
    }

    #[inline(always)]
    fn string(&mut self) -> Option<Token<'a>> {
        let bytes = self.text.as_bytes();
        let start = self.position;
        let mut end = start + 1;
        let mut has_escapes = false;
        loop {
            end += unescaped_len(bytes.get(end..)?);
            match bytes.get(end)? {
                b'"' => break,
                b'\\' => {
                    has_escapes = true;
                    end += 2;
                }
                _ => return None,
            }
        }
        self.position = end + 1;
        if has_escapes {
            self.text.get(start..=end).map(Token::Other)
        } else {
            self.text.get(start + 1..end).map(Token::String)
        }
    }

    /// Reads a short number. Returns `None` without advancing if anything else is next.
    #[inline(always)]
    fn number(&mut self) -> Option<Token<'a>> {
        let bytes = self.text.as_bytes();
        let is_negative = bytes.get(self.position) == Some(&b'-');
        let start = self.position + usize::from(is_negative);
        let mut magnitude = 0;
        let mut end = read_digits(bytes, start, &mut magnitude)?;
        let integer_digits = end - start;
        let mut scale = 0;
        if bytes.get(end) == Some(&b'.') {
            let fraction_start = end + 1;
            end = read_digits(bytes, fraction_start, &mut magnitude)?;
            scale = end - fraction_start;
        }
        if integer_digits + scale > DIGITS_MAX
            || integer_digits > 1 && bytes[start] == b'0'
            || is_negative && magnitude == 0
            || matches!(bytes.get(end), Some(b'e' | b'E'))
        {
            return None;
        }
        let source = self.text.get(self.position..end)?;
        self.position = end;
        let unscaled = if is_negative { -magnitude } else { magnitude };
        Some(Token::Number(SmallDecimal { unscaled, scale: scale as u8 }, source))
    }

    fn literal(&mut self) -> Option<Token<'a>> {
        let rest = self.text.get(self.position..)?;
        let length = rest.bytes().position(|byte| matches!(byte, b',' | b'}'))?;
        self.position += length;
        let literal = &rest[..length];
        Some(match literal.as_bytes() {
            b"null" => Token::Null,
            b"true" => Token::Boolean(true),
            b"false" => Token::Boolean(false),
            // Unlike JSON, Rust accepts a plus sign and leading zeros.
            [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]
                if let Ok(integer) = literal.parse::<i64>() =>
            {
                Token::Number(integer.into(), literal)
            }
            _ => Token::Other(literal),
        })
    }
}

/// Appends the digits at `start` to a number, which may wrap. Returns the position after them, or
/// `None` if there are none.
#[inline(always)]
fn read_digits(bytes: &[u8], start: usize, number: &mut i64) -> Option<usize> {
    let mut end = start;
    while let Some(digit @ b'0'..=b'9') = bytes.get(end) {
        *number = number.wrapping_mul(10).wrapping_add((digit - b'0').into());
        end += 1;
    }
    (end > start).then_some(end)
}

/// Returns true if a string contains a quote, a backslash or a control character.
#[inline]
pub(super) fn needs_escapes(text: &str) -> bool {
    unescaped_len(text.as_bytes()) < text.len()
}

/// Returns the number of bytes before the first quote, backslash or control character.
#[inline]
fn unescaped_len(bytes: &[u8]) -> usize {
    let repeated = |byte: u8| u64::from_le_bytes([byte; 8]);
    // Sets the high bit of each byte below `limit`. A borrow can also mark later bytes, but the
    // first mark is always correct.
    let below = |word: u64, limit: u8| word.wrapping_sub(repeated(limit)) & !word & repeated(0x80);
    let (words, rest) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let marks =
            below(word, b' ') | below(word ^ repeated(b'"'), 1) | below(word ^ repeated(b'\\'), 1);
        if marks != 0 {
            return 8 * index + marks.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len() + rest.iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | ..b' ')).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_classified_at_every_position() {
        for byte in 0..=u8::MAX {
            for position in 0..20 {
                let mut bytes = [b' '; 20];
                bytes[position] = byte;
                let is_special = matches!(byte, b'"' | b'\\' | ..b' ');
                let expected = if is_special { position } else { bytes.len() };
                assert_eq!(unescaped_len(&bytes), expected, "{bytes:?}");
            }
        }
    }
}
