//! Splits JSON text into borrowed tokens.

/// A scalar value.
#[derive(Clone, Copy)]
pub(super) enum Token<'a> {
    /// The content of a string without escape sequences.
    String(&'a str),
    /// A number without a fraction or exponent, other than `-0`.
    Integer(i64),
    /// The source text of any other scalar. It has not been validated.
    Other(&'a str),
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

    /// Reads a member's name or value. Returns `None` for an array or object.
    #[inline]
    pub fn scalar(&mut self) -> Option<Token<'a>> {
        match self.peek()? {
            b'"' => self.string(),
            b'[' | b'{' => None,
            _ => self.literal(),
        }
    }

    #[inline]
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

    #[inline]
    fn literal(&mut self) -> Option<Token<'a>> {
        let rest = self.text.get(self.position..)?;
        let length = rest.bytes().position(|byte| matches!(byte, b',' | b'}'))?;
        self.position += length;
        let literal = &rest[..length];
        // Unlike JSON, Rust accepts a plus sign and leading zeros.
        if matches!(literal.as_bytes(), [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..])
            && let Ok(integer) = literal.parse()
        {
            return Some(Token::Integer(integer));
        }
        Some(Token::Other(literal))
    }
}

/// Returns the number of bytes before the first quote, backslash or control character.
#[inline]
pub(super) fn unescaped_len(bytes: &[u8]) -> usize {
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
